//! Produce requests that wait for their acknowledgement: for replication to the ISR, or for a local
//! sync. The counterpart of Kafka's `DelayedProduce` purgatory.
//!
//! Waiters are sorted by offset and progress pops a prefix, so the cost of an acknowledgement does
//! not depend on the queue's length. The replica decides whether a wait is complete.

use std::collections::VecDeque;

use protocol::{ErrorCode, limit, variation::Limit};
use replica::{Acks, ProduceWait};
use tokio::sync::oneshot;

/// Receives the outcome of one waiting produce request.
pub(crate) type PendingAck = oneshot::Receiver<ErrorCode>;

/// The waiting produce requests of one partition.
#[derive(Debug, Default)]
pub(crate) struct AckQueue {
    /// Requests with acks=1, which wait for a sync under `flush.messages=1`.
    acks_leader: VecDeque<Waiter>,
    /// Requests with acks=all.
    acks_all: VecDeque<Waiter>,
    /// The length at which abandoned waiters are purged. While the high watermark is stuck, the
    /// queue thus stays within twice the number of live waiters.
    purge_at: usize,
}

const PURGE_AT_MIN: Limit = limit!(1024, 1..=8);

#[derive(Debug)]
struct Waiter {
    wait: ProduceWait,
    sender: oneshot::Sender<ErrorCode>,
}

impl AckQueue {
    /// Adds a waiter, and returns the receiver of its outcome.
    pub(crate) fn push(&mut self, wait: ProduceWait) -> PendingAck {
        if self.acks_leader.len() + self.acks_all.len() >= self.purge_at.max(PURGE_AT_MIN.get()) {
            for queue in [&mut self.acks_leader, &mut self.acks_all] {
                queue.retain(|waiting| !waiting.sender.is_closed());
            }
            self.purge_at = 2 * (self.acks_leader.len() + self.acks_all.len());
        }
        let (sender, receiver) = oneshot::channel();
        let queue = if wait.acks == Acks::All { &mut self.acks_all } else { &mut self.acks_leader };
        // A duplicate batch waits for its original offset, which may precede other waiters.
        let index = queue.partition_point(|waiting| waiting.wait.end <= wait.end);
        queue.insert(index, Waiter { wait, sender });
        receiver
    }

    /// Completes the waiters at the front of each queue for which `completion` has a result.
    pub(crate) fn progress(
        &mut self,
        completion: impl Fn(&ProduceWait) -> Option<Result<(), ErrorCode>>,
    ) {
        for queue in [&mut self.acks_leader, &mut self.acks_all] {
            while let Some(waiting) = queue.front()
                && let Some(result) = completion(&waiting.wait)
            {
                let Waiter { sender, .. } = queue.pop_front().expect("the queue has a front entry");
                // The request may have timed out and dropped its receiver.
                let _ = sender.send(result.err().unwrap_or(ErrorCode::None));
            }
        }
    }

    /// The waits that complete first.
    pub(crate) fn first_waits(&self) -> impl Iterator<Item = &ProduceWait> {
        self.acks_leader.front().into_iter().chain(self.acks_all.front()).map(|it| &it.wait)
    }

    /// Fails all waiters with `error`.
    pub(crate) fn fail(&mut self, error: ErrorCode) {
        for waiting in self.acks_leader.drain(..).chain(self.acks_all.drain(..)) {
            let _ = waiting.sender.send(error);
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
        let mut duplicate = queue.push(wait(4, Acks::All));
        queue.progress(reached(4));
        assert_eq!(duplicate.try_recv(), Ok(ErrorCode::None));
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
        let mut live = queue.push(wait(0, Acks::All));
        for end in 1..i64::try_from(10 * PURGE_AT_MIN.get()).unwrap() {
            drop(queue.push(wait(end, Acks::All)));
        }
        assert!(queue.acks_all.len() <= PURGE_AT_MIN.get());
        queue.progress(reached(0));
        assert_eq!(live.try_recv(), Ok(ErrorCode::None));
    }

    #[test]
    fn fail_completes_waiters_with_the_error() {
        let mut queue = AckQueue::default();
        let mut waiting = queue.push(wait(1, Acks::All));
        queue.fail(ErrorCode::NotLeaderOrFollower);
        assert_eq!(waiting.try_recv(), Ok(ErrorCode::NotLeaderOrFollower));
    }
}
