//! Tracks the address of the active controller for all of a broker's channels, and how fresh the
//! broker's metadata is.
//!
//! The address has two sources. A controller that serves a request which only the active controller
//! serves is confirmed as active. A MetadataPoll response from any controller also names the
//! leader, but may be stale: such a hint is used only if its term is newer than that of every
//! earlier hint.

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use protocol::BrokerId;
use tokio::{sync::Notify, time::Instant};

/// A host and a port.
pub(crate) type Address = (String, u16);

#[derive(Debug, Default)]
pub(crate) struct ActiveController {
    heard: Mutex<Heard>,
    moved: Notify,
    told: Notify,
    waited_for: Notify,
}

#[derive(Debug, Default)]
struct Heard {
    address: Option<Address>,
    /// Incremented when the address changes, and when the same controller is re-elected.
    moves: u64,
    /// The highest term of any hint. `leader` is the leader of that term.
    term: i64,
    leader: Option<BrokerId>,
    /// The local metadata includes everything that was committed before this instant.
    news_of: Option<Instant>,
    /// The latest instant that a read barrier is waiting for.
    wanted: Option<Instant>,
}

impl ActiveController {
    /// The address of the active controller, and its generation.
    pub(crate) fn address(&self) -> (Option<Address>, u64) {
        let heard = self.heard();
        (heard.address.clone(), heard.moves)
    }

    /// The node id of the leader in the latest hint.
    pub(crate) fn leader(&self) -> Option<BrokerId> {
        self.heard().leader
    }

    /// Records that the controller at `address` has served a request as the active controller.
    pub(crate) fn confirm(&self, address: &Address) {
        let heard = self.heard();
        if heard.address.as_ref() != Some(address) {
            self.move_to(heard, address);
        }
    }

    /// Records that the local metadata includes everything that the active controller had committed
    /// when a request was sent to it at `sent_at`.
    pub(crate) fn told_everything(&self, asked_at: Instant) {
        let mut heard = self.heard();
        heard.news_of = heard.news_of.max(Some(asked_at));
        drop(heard);
        self.told.notify_waiters();
    }

    /// Whether the local metadata was up to date at most `max_age` ago. A heartbeat response is not
    /// enough: after a pause, it can arrive before the metadata that fenced this broker.
    pub(crate) fn has_told_all_but(&self, at_most: Duration) -> bool {
        self.heard().news_of.is_some_and(|at| at.elapsed() <= at_most)
    }

    /// Waits until the local metadata includes everything that was committed before `instant`.
    pub(crate) async fn until_told_all(&self, then: Instant) {
        loop {
            let mut told = std::pin::pin!(self.told.notified());
            told.as_mut().enable();
            {
                let mut heard = self.heard();
                if heard.news_of >= Some(then) {
                    return;
                }
                heard.wanted = heard.wanted.max(Some(then));
            }
            self.waited_for.notify_one();
            told.await;
        }
    }

    /// Waits until a read barrier needs a query of the controller. Supports only one waiter.
    pub(crate) async fn until_waited_for(&self) {
        while !self.is_waited_for() {
            self.waited_for.notified().await;
        }
    }

    fn is_waited_for(&self) -> bool {
        let heard = self.heard();
        heard.wanted > heard.news_of
    }

    /// Records a controller's report of the leader of a term, unless the term is not newer.
    pub(crate) fn hint(&self, term: i64, leader: BrokerId, address: &Address) {
        let mut heard = self.heard();
        if term <= heard.term {
            return;
        }
        heard.term = term;
        heard.leader = Some(leader);
        self.move_to(heard, address);
    }

    fn move_to(&self, mut heard: MutexGuard<'_, Heard>, address: &Address) {
        heard.address = Some(address.clone());
        heard.moves += 1;
        drop(heard);
        self.moved.notify_waiters();
    }

    /// Waits until the active controller is at another address, as of a generation after
    /// `generation`. Older information is ignored: the caller had it when it chose `address`.
    pub(crate) async fn moved_from(&self, address: &Address, moves: u64) {
        loop {
            let mut moved = std::pin::pin!(self.moved.notified());
            moved.as_mut().enable();
            let (now_at, now_moves) = self.address();
            if now_moves > moves && now_at.as_ref() != Some(address) {
                return;
            }
            moved.await;
        }
    }

    /// Waits until the active controller changes or is re-elected.
    pub(crate) async fn moved(&self) {
        self.moved.notified().await;
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        self.heard.lock().expect("no panic under this lock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> Address {
        ("host".to_owned(), port)
    }

    #[test]
    fn hint_is_used_only_for_a_newer_term() {
        let active = ActiveController::default();
        active.hint(3, BrokerId(1), &at(1));
        active.confirm(&at(2));
        active.hint(3, BrokerId(1), &at(1));
        active.hint(2, BrokerId(3), &at(3));
        assert_eq!(active.address(), (Some(at(2)), 2));
        active.hint(4, BrokerId(3), &at(3));
        assert_eq!((active.address(), active.leader()), ((Some(at(3)), 3), Some(BrokerId(3))));
    }

    #[tokio::test(start_paused = true)]
    async fn freshness_is_measured_from_the_request_time() {
        let (active, session) = (ActiveController::default(), Duration::from_secs(9));
        assert!(!active.has_told_all_but(session));
        let asked_at = Instant::now();
        tokio::time::sleep(session).await;
        active.told_everything(asked_at);
        assert!(active.has_told_all_but(session));
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(!active.has_told_all_but(session));
    }

    #[tokio::test(start_paused = true)]
    async fn catch_up_wait_needs_a_request_sent_after_it_began() {
        let active = ActiveController::default();
        let before = Instant::now();
        tokio::time::sleep(Duration::from_millis(1)).await;
        let then = Instant::now();
        let mut waits = std::pin::pin!(active.until_told_all(then));
        assert!(futures_util::poll!(waits.as_mut()).is_pending());
        active.told_everything(before);
        assert!(futures_util::poll!(waits.as_mut()).is_pending());
        assert!(active.is_waited_for());
        active.told_everything(then);
        assert!(futures_util::poll!(waits.as_mut()).is_ready());
        assert!(!active.is_waited_for());
    }

    #[tokio::test]
    async fn wait_for_move_ignores_the_generation_already_seen() {
        let active = ActiveController::default();
        active.confirm(&at(1));
        let (_, moves) = active.address();
        let (one, two) = (at(1), at(2));
        let mut stays = std::pin::pin!(active.moved_from(&one, moves));
        let mut goes = std::pin::pin!(active.moved_from(&two, moves));
        assert!(futures_util::poll!(stays.as_mut()).is_pending());
        // The caller chose address 2 although address 1 was already known, so this is no move.
        assert!(futures_util::poll!(goes.as_mut()).is_pending());
        active.confirm(&at(2));
        assert!(futures_util::poll!(stays.as_mut()).is_ready());
        assert!(futures_util::poll!(goes.as_mut()).is_pending());
    }

    #[tokio::test]
    async fn reelection_wakes_a_waiter_at_another_address() {
        let active = ActiveController::default();
        active.hint(4, BrokerId(1), &at(1));
        let (_, moves) = active.address();
        let elsewhere = at(2);
        let mut waits = std::pin::pin!(active.moved_from(&elsewhere, moves));
        // A late response and a repeated hint carry no new information.
        active.confirm(&at(1));
        active.hint(4, BrokerId(1), &at(1));
        assert!(futures_util::poll!(waits.as_mut()).is_pending());
        active.hint(5, BrokerId(1), &at(1));
        assert!(futures_util::poll!(waits.as_mut()).is_ready());
    }
}
