//! Keeps the responses that list a whole cluster within the memory budget.
//!
//! Their size is known only once they are built, and a client need not read them. A large one that does
//! not fit the budget is dropped, and built again when its memory is reserved. These APIs only read, so
//! the repetition has no effect.

use base::network::{Handled, MemoryBudget, Outcome, SizeClass};

/// A response up to this size never waits. A connection queues no further one behind it.
const UNRESERVED_BYTES_MAX: usize = 1 << 20;

pub(in crate::api) async fn within_budget<F>(
    memory: &MemoryBudget,
    serve: impl Fn() -> F,
) -> Handled
where
    F: Future<Output = Handled>,
{
    let bytes = match serve().await {
        Handled { outcome: Outcome::Response(response), waits }
            if response.len() > UNRESERVED_BYTES_MAX =>
        {
            match memory.try_acquire(SizeClass::of(response.len()), response.len()) {
                Some(permit) => {
                    return Handled { outcome: Outcome::Response(response.holding(permit)), waits };
                }
                None => response.len(),
            }
        }
        served => return served,
    };
    let permit = memory.acquire(SizeClass::of(bytes), bytes).await;
    match serve().await {
        Handled { outcome: Outcome::Response(response), waits } => {
            Handled { outcome: Outcome::Response(response.holding(permit)), waits }
        }
        served => served,
    }
}

#[cfg(test)]
mod tests {
    use std::{future::ready, pin::pin};

    use futures_util::{FutureExt as _, poll};

    use super::*;
    use base::{metrics::Waits, network::EncodedResponse};

    #[tokio::test]
    async fn large_response_waits_for_an_unread_one_but_a_small_one_does_not() {
        let memory = MemoryBudget::new(3 << 20);
        let of = |bytes: usize| {
            move || {
                let response = EncodedResponse::bare(vec![0; bytes].into());
                ready(Handled { outcome: Outcome::Response(response), waits: Waits::default() })
            }
        };
        let unread = within_budget(&memory, of(2 << 20)).await;
        let mut waiting = pin!(within_budget(&memory, of(2 << 20)));
        assert!(poll!(waiting.as_mut()).is_pending());
        assert!(within_budget(&memory, of(1000)).now_or_never().is_some());
        drop(unread);
        let _served = waiting.await;
        assert_eq!(memory.free_bytes(), 1 << 20);
    }
}
