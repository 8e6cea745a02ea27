//! Where the active controller is, as far as this broker has heard: its channels share what one of
//! them learns.
//!
//! Two sources tell. Whoever answered what only the active controller answers is it, or was a moment
//! ago. And any controller that's polled for metadata names the leader that it knows, which may be
//! long gone: such a hint counts once, when its term is newer than those heard before.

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
    /// Grows whenever the address changes, and when whoever is there is elected once more.
    moves: u64,
    /// The newest term that a hint was of, and who led it.
    term: i64,
    leader: Option<BrokerId>,
    /// When it was asked for the latest news that this broker has.
    news_of: Option<Instant>,
    /// The news of then are waited for.
    wanted: Option<Instant>,
}

impl ActiveController {
    /// Where it is, and how often it has moved or been elected there once more.
    pub(crate) fn address(&self) -> (Option<Address>, u64) {
        let heard = self.heard();
        (heard.address.clone(), heard.moves)
    }

    /// The node id of the last leader that was heard of.
    pub(crate) fn leader(&self) -> Option<BrokerId> {
        self.heard().leader
    }

    /// A controller has acted as the active one.
    pub(crate) fn confirm(&self, address: &Address) {
        let heard = self.heard();
        if heard.address.as_ref() != Some(address) {
            self.move_to(heard, address);
        }
    }

    /// This broker has all the news that there were when it asked the active controller for them.
    pub(crate) fn told_everything(&self, asked_at: Instant) {
        let mut heard = self.heard();
        heard.news_of = heard.news_of.max(Some(asked_at));
        drop(heard);
        self.told.notify_waiters();
    }

    /// Whether this broker has all news but those of so long a time. That the controller answers it isn't
    /// enough: after a pause it does so before it has told what became of this broker.
    pub(crate) fn has_told_all_but(&self, at_most: Duration) -> bool {
        self.heard().news_of.is_some_and(|at| at.elapsed() <= at_most)
    }

    /// Waits until this broker has all the news that there were at an instant.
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

    /// Waits until somebody waits to hear whether there is anything new. One may wait at a time.
    pub(crate) async fn until_waited_for(&self) {
        while !self.is_waited_for() {
            self.waited_for.notified().await;
        }
    }

    fn is_waited_for(&self) -> bool {
        let heard = self.heard();
        heard.wanted > heard.news_of
    }

    /// A controller names the leader of a term.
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

    /// Waits until it's heard to be elsewhere than at an address. `moves` is what was known when that
    /// address was asked: maybe that it was elsewhere, and not active there any more.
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

    /// Waits until it moves, or is elected once more.
    pub(crate) async fn moved(&self) {
        self.moved.notified().await;
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        self.heard.lock().expect("no panic while it's looked at")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> Address {
        ("host".to_owned(), port)
    }

    #[test]
    fn the_hint_of_a_newer_term_counts_once() {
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
    async fn news_are_as_old_as_the_question_and_not_as_the_answer() {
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
    async fn who_waits_for_news_is_told_of_those_asked_for_since() {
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
    async fn whoever_asks_elsewhere_is_told_of_a_move() {
        let active = ActiveController::default();
        active.confirm(&at(1));
        let (_, moves) = active.address();
        let (one, two) = (at(1), at(2));
        let mut stays = std::pin::pin!(active.moved_from(&one, moves));
        let mut goes = std::pin::pin!(active.moved_from(&two, moves));
        assert!(futures_util::poll!(stays.as_mut()).is_pending());
        // It was elsewhere before, and that's known to whoever asks there all the same.
        assert!(futures_util::poll!(goes.as_mut()).is_pending());
        active.confirm(&at(2));
        assert!(futures_util::poll!(stays.as_mut()).is_ready());
        assert!(futures_util::poll!(goes.as_mut()).is_pending());
    }

    #[tokio::test]
    async fn whoever_asks_elsewhere_is_told_that_the_last_one_is_elected_again() {
        let active = ActiveController::default();
        active.hint(4, BrokerId(1), &at(1));
        let (_, moves) = active.address();
        let elsewhere = at(2);
        let mut waits = std::pin::pin!(active.moved_from(&elsewhere, moves));
        // A late answer, and what was known before.
        active.confirm(&at(1));
        active.hint(4, BrokerId(1), &at(1));
        assert!(futures_util::poll!(waits.as_mut()).is_pending());
        active.hint(5, BrokerId(1), &at(1));
        assert!(futures_util::poll!(waits.as_mut()).is_ready());
    }
}
