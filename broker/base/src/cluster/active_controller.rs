//! Tracks the address of the active controller for all of a broker's channels, and how fresh the
//! broker's metadata is.
//!
//! The address has two sources. A controller that serves a request which only the active controller
//! serves is confirmed as active. A MetadataPoll response from any controller also names the
//! leader, but may be stale: such a hint is used only if its term is newer than that of every
//! earlier hint.

use std::{sync::MutexGuard, time::Duration};

use protocol::{BrokerId, sync::Mutex};
use tokio::{sync::Notify, time::Instant};

use super::refused_voters::RefusedVoters;

/// A host and a port.
pub(crate) type Address = (String, u16);

#[derive(Debug, Default)]
pub struct ActiveController {
    state: Mutex<State>,
    changed: Notify,
    caught_up: Notify,
    catch_up_requested: Notify,
    refused_voters: RefusedVoters,
}

#[derive(Debug, Default)]
struct State {
    address: Option<Address>,
    /// The addresses of the current voters. Empty if the quorum's members have never changed.
    voters: Vec<Address>,
    /// Incremented when the address changes, and when the same controller is re-elected.
    generation: u64,
    /// The highest term of any hint. `leader` is the leader of that term.
    term: i64,
    leader: Option<BrokerId>,
    /// The local metadata includes everything that was committed before this instant.
    caught_up_as_of: Option<Instant>,
    /// The latest instant that a read barrier is waiting for.
    requested_as_of: Option<Instant>,
}

impl ActiveController {
    /// The address of the active controller, and its generation.
    pub fn address(&self) -> (Option<Address>, u64) {
        let state = self.state.lock();
        (state.address.clone(), state.generation)
    }

    /// The addresses of the voters, if they may differ from the configured ones.
    pub fn voters(&self) -> Vec<Address> {
        self.state.lock().voters.clone()
    }

    pub(crate) fn set_voters(&self, voters: Vec<Address>) {
        self.state.lock().voters = voters;
    }

    pub fn refused_voters(&self) -> &RefusedVoters {
        &self.refused_voters
    }

    /// The node id of the leader in the latest hint.
    pub fn leader(&self) -> Option<BrokerId> {
        self.state.lock().leader
    }

    /// The term of the latest hint.
    pub fn term(&self) -> i64 {
        self.state.lock().term
    }

    /// Records that the controller at `address` has served a request as the active controller.
    pub(crate) fn confirm(&self, address: &Address) {
        let state = self.state.lock();
        if state.address.as_ref() != Some(address) {
            self.set_address(state, address);
        }
    }

    /// Records that the local metadata includes everything that the active controller had committed
    /// when a request was sent to it at `sent_at`.
    pub(crate) fn mark_caught_up(&self, sent_at: Instant) {
        let mut state = self.state.lock();
        state.caught_up_as_of = state.caught_up_as_of.max(Some(sent_at));
        drop(state);
        self.caught_up.notify_waiters();
    }

    /// Whether the local metadata was up to date at most `max_age` ago. A heartbeat response is not
    /// enough: after a pause, it can arrive before the metadata that fenced this broker.
    pub fn is_caught_up_within(&self, max_age: Duration) -> bool {
        self.state.lock().caught_up_as_of.is_some_and(|at| at.elapsed() <= max_age)
    }

    /// Waits until the local metadata includes everything that was committed before `instant`.
    pub async fn wait_for_catch_up(&self, instant: Instant) {
        loop {
            let mut caught_up = std::pin::pin!(self.caught_up.notified());
            caught_up.as_mut().enable();
            {
                let mut state = self.state.lock();
                if state.caught_up_as_of >= Some(instant) {
                    return;
                }
                state.requested_as_of = state.requested_as_of.max(Some(instant));
            }
            self.catch_up_requested.notify_one();
            caught_up.await;
        }
    }

    /// Waits until a read barrier needs a query of the controller. Supports only one waiter.
    pub(crate) async fn wait_for_catch_up_request(&self) {
        while !self.is_catch_up_requested() {
            self.catch_up_requested.notified().await;
        }
    }

    fn is_catch_up_requested(&self) -> bool {
        let state = self.state.lock();
        state.requested_as_of > state.caught_up_as_of
    }

    /// Records a controller's report of the leader of a term, unless the term is not newer.
    pub fn hint(&self, term: i64, leader: BrokerId, address: &Address) {
        let mut state = self.state.lock();
        if term <= state.term {
            return;
        }
        state.term = term;
        state.leader = Some(leader);
        self.set_address(state, address);
    }

    fn set_address(&self, mut state: MutexGuard<'_, State>, address: &Address) {
        state.address = Some(address.clone());
        state.generation += 1;
        drop(state);
        self.changed.notify_waiters();
    }

    /// Waits until the active controller is at another address, as of a generation after
    /// `generation`. Older information is ignored: the caller had it when it chose `address`.
    pub(crate) async fn wait_for_move_from(&self, address: &Address, generation: u64) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            let (current_address, current_generation) = self.address();
            if current_generation > generation && current_address.as_ref() != Some(address) {
                return;
            }
            changed.await;
        }
    }

    /// Waits until the active controller changes or is re-elected.
    pub async fn wait_for_change(&self) {
        self.changed.notified().await;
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
        assert!(!active.is_caught_up_within(session));
        let sent_at = Instant::now();
        tokio::time::sleep(session).await;
        active.mark_caught_up(sent_at);
        assert!(active.is_caught_up_within(session));
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(!active.is_caught_up_within(session));
    }

    #[tokio::test(start_paused = true)]
    async fn catch_up_wait_needs_a_request_sent_after_it_began() {
        let active = ActiveController::default();
        let before = Instant::now();
        tokio::time::sleep(Duration::from_millis(1)).await;
        let instant = Instant::now();
        let mut waiter = std::pin::pin!(active.wait_for_catch_up(instant));
        assert!(futures_util::poll!(waiter.as_mut()).is_pending());
        active.mark_caught_up(before);
        assert!(futures_util::poll!(waiter.as_mut()).is_pending());
        assert!(active.is_catch_up_requested());
        active.mark_caught_up(instant);
        assert!(futures_util::poll!(waiter.as_mut()).is_ready());
        assert!(!active.is_catch_up_requested());
    }

    #[tokio::test]
    async fn wait_for_move_ignores_the_generation_already_seen() {
        let active = ActiveController::default();
        active.confirm(&at(1));
        let (_, generation) = active.address();
        let (one, two) = (at(1), at(2));
        let mut from_one = std::pin::pin!(active.wait_for_move_from(&one, generation));
        let mut from_two = std::pin::pin!(active.wait_for_move_from(&two, generation));
        assert!(futures_util::poll!(from_one.as_mut()).is_pending());
        // The caller chose address 2 although address 1 was already known, so this is no move.
        assert!(futures_util::poll!(from_two.as_mut()).is_pending());
        active.confirm(&at(2));
        assert!(futures_util::poll!(from_one.as_mut()).is_ready());
        assert!(futures_util::poll!(from_two.as_mut()).is_pending());
    }

    #[tokio::test]
    async fn reelection_wakes_a_waiter_at_another_address() {
        let active = ActiveController::default();
        active.hint(4, BrokerId(1), &at(1));
        let (_, generation) = active.address();
        let elsewhere = at(2);
        let mut waiter = std::pin::pin!(active.wait_for_move_from(&elsewhere, generation));
        // A late response and a repeated hint carry no new information.
        active.confirm(&at(1));
        active.hint(4, BrokerId(1), &at(1));
        assert!(futures_util::poll!(waiter.as_mut()).is_pending());
        active.hint(5, BrokerId(1), &at(1));
        assert!(futures_util::poll!(waiter.as_mut()).is_ready());
    }
}
