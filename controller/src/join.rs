//! A `join_all` that generates little code. That of `futures_util` is compiled again, with its
//! queues, for every type of future.

use futures_util::future::BoxFuture;

/// Runs futures concurrently, and returns their outputs in the same order. It allocates twice for
/// each future, so it is not for the path of a record.
pub fn join_all<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    let mut boxed: Vec<BoxFuture<'a, T>> = Vec::new();
    for future in futures {
        boxed.push(Box::pin(future));
    }
    Box::pin(collect(boxed))
}

async fn collect<T: Send>(futures: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut outputs: Vec<Option<T>> = Vec::new();
    outputs.resize_with(futures.len(), || None);
    let mut storing: Vec<BoxFuture<'_, ()>> = Vec::new();
    for (future, output) in futures.into_iter().zip(&mut outputs) {
        storing.push(Box::pin(async move { *output = Some(future.await) }));
    }
    futures_util::future::join_all(storing).await;
    outputs.into_iter().map(|output| output.expect("every future has completed")).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn futures_run_concurrently_and_keep_their_order() {
        let start = Instant::now();
        let wait = |seconds| async move {
            sleep(Duration::from_secs(seconds)).await;
            start.elapsed().as_secs()
        };
        assert_eq!(super::join_all([3, 1, 2].map(wait)).await, [3, 1, 2]);
    }
}
