//! A timer for a deadline that moves with every request.

use std::pin::Pin;

use tokio::time::{Instant, Sleep, sleep_until};

/// A reusable timer.
///
/// A new tokio timer takes the runtime's timer lock twice, and interrupts the I/O driver with a
/// system call if it is the earliest. Moving a timer to a later deadline is one atomic operation.
/// The timer stays armed after a cancelled sleep, and may then wake its task once without cause.
#[derive(Debug, Default)]
pub struct Timer {
    sleep: Option<Pin<Box<Sleep>>>,
}

impl Timer {
    pub async fn sleep_until(&mut self, deadline: Instant) {
        let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if sleep.deadline() != deadline {
            sleep.as_mut().reset(deadline);
        }
        sleep.await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_sleep_ends_at_its_own_deadline() {
        let (start, mut timer) = (Instant::now(), Timer::default());
        let at = |seconds| start + Duration::from_secs(seconds);
        for (cancelled, awaited) in [(1, 2), (9, 3), (4, 4)] {
            assert!(timer.sleep_until(at(cancelled)).now_or_never().is_none());
            timer.sleep_until(at(awaited)).await;
            assert_eq!(Instant::now(), at(awaited));
        }
    }
}
