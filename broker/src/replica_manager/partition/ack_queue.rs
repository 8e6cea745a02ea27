//! Produce requests that wait for their acknowledgement: for replication to the ISR, or for a local
//! sync. The counterpart of Kafka's `DelayedProduce` purgatory.
//!
//! Waiters are sorted by offset and progress pops a prefix, so the cost of an acknowledgement does
//! not depend on the queue's length. The replica decides whether a wait is complete.

use std::collections::VecDeque;

use protocol::ErrorCode;
use replica::{Acks, ProduceWait};
use tokio::sync::oneshot;

/// Receives the outcome of one waiting produce request.
pub(crate) type Acknowledged = oneshot::Receiver<ErrorCode>;

/// The waiting produce requests of one partition.
#[derive(Debug, Default)]
pub(crate) struct AckQueue {
    /// Requests with acks=1, which wait for a sync under `flush.messages=1`.
    by_leader: VecDeque<Waiting>,
    /// Requests with acks=all.
    by_all: VecDeque<Waiting>,
    /// The length at which abandoned waiters are purged. While the high watermark is stuck, the
    /// queue thus stays within twice the number of live waiters.
    clear_at: usize,
}

const CLEAR_AT_MIN: usize = 1024;

#[derive(Debug)]
struct Waiting {
    wait: ProduceWait,
    answer: oneshot::Sender<ErrorCode>,
}

impl AckQueue {
    /// Adds a waiter, and returns the receiver of its outcome.
    pub(crate) fn push(&mut self, wait: ProduceWait) -> Acknowledged {
        if self.by_leader.len() + self.by_all.len() >= self.clear_at.max(CLEAR_AT_MIN) {
            for queue in [&mut self.by_leader, &mut self.by_all] {
                queue.retain(|waiting| !waiting.answer.is_closed());
            }
            self.clear_at = 2 * (self.by_leader.len() + self.by_all.len());
        }
        let (answer, acknowledged) = oneshot::channel();
        let queue = if wait.acks == Acks::All { &mut self.by_all } else { &mut self.by_leader };
        // A duplicate batch waits for its original offset, which may precede other waiters.
        let place = queue.partition_point(|waiting| waiting.wait.end <= wait.end);
        queue.insert(place, Waiting { wait, answer });
        acknowledged
    }

    /// Completes the waiters at the front of each queue for which `completion` has a result.
    pub(crate) fn progress(
        &mut self,
        completion: impl Fn(&ProduceWait) -> Option<Result<(), ErrorCode>>,
    ) {
        for queue in [&mut self.by_leader, &mut self.by_all] {
            while let Some(waiting) = queue.front()
                && let Some(result) = completion(&waiting.wait)
            {
                let Waiting { answer, .. } =
                    queue.pop_front().expect("the queue has a front entry");
                // The request may have timed out and dropped its receiver.
                let _ = answer.send(result.err().unwrap_or(ErrorCode::None));
            }
        }
    }

    /// Fails all waiters with `error`.
    pub(crate) fn fail(&mut self, error: ErrorCode) {
        for waiting in self.by_leader.drain(..).chain(self.by_all.drain(..)) {
            let _ = waiting.answer.send(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, Offset};

    use super::*;

    fn wait(end: i64, acks: Acks) -> ProduceWait {
        ProduceWait { end: Offset(end), leader_epoch: LeaderEpoch(0), acks }
    }

    fn reached(offset: i64) -> impl Fn(&ProduceWait) -> Option<Result<(), ErrorCode>> {
        move |wait| (wait.end <= Offset(offset)).then_some(Ok(()))
    }

    #[test]
    fn progress_completes_a_prefix() {
        let mut queue = AckQueue::default();
        let mut waiting = [3, 5, 9].map(|end| queue.push(wait(end, Acks::All)));
        queue.progress(reached(5));
        assert_eq!(waiting[0].try_recv(), Ok(ErrorCode::None));
        assert_eq!(waiting[1].try_recv(), Ok(ErrorCode::None));
        assert!(waiting[2].try_recv().is_err());
    }

    #[test]
    fn duplicate_batch_completes_at_its_original_offset() {
        let mut queue = AckQueue::default();
        let mut later = queue.push(wait(9, Acks::All));
        let mut repeated = queue.push(wait(4, Acks::All));
        queue.progress(reached(4));
        assert_eq!(repeated.try_recv(), Ok(ErrorCode::None));
        assert!(later.try_recv().is_err());
    }

    #[test]
    fn sync_completes_only_acks_1_waiters() {
        let mut queue = AckQueue::default();
        let mut all = queue.push(wait(4, Acks::All));
        let mut leader = queue.push(wait(9, Acks::Leader));
        queue.progress(|wait| (wait.acks == Acks::Leader).then_some(Ok(())));
        assert_eq!(leader.try_recv(), Ok(ErrorCode::None));
        assert!(all.try_recv().is_err());
    }

    #[test]
    fn abandoned_waiters_are_purged() {
        let mut queue = AckQueue::default();
        let mut waits = queue.push(wait(0, Acks::All));
        for end in 1..i64::try_from(10 * CLEAR_AT_MIN).unwrap() {
            drop(queue.push(wait(end, Acks::All)));
        }
        assert!(queue.by_all.len() <= CLEAR_AT_MIN);
        queue.progress(reached(0));
        assert_eq!(waits.try_recv(), Ok(ErrorCode::None));
    }

    #[test]
    fn fail_completes_waiters_with_the_error() {
        let mut queue = AckQueue::default();
        let mut waiting = queue.push(wait(1, Acks::All));
        queue.fail(ErrorCode::NotLeaderOrFollower);
        assert_eq!(waiting.try_recv(), Ok(ErrorCode::NotLeaderOrFollower));
    }
}
