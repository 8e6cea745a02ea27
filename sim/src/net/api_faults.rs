//! Faults that affect the requests of one API: lost responses, stalled responses, delays and duplicates.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use protocol::ApiKey;
use tokio::time::sleep;

use super::{Network, RETRANSMISSION_INTERVAL, Request, State};
use crate::entity::Rng;

/// The longest delay of a duplicate is two to this power, in milliseconds.
const DUPLICATE_DELAY_EXPONENT_MAX: u32 = 12;

/// The delay of a request. Most outlast the session of a group's member.
const REQUEST_DELAY: Range<Duration> = Duration::from_secs(2)..Duration::from_secs(6);

/// The faults in effect, by API key.
#[derive(Debug, Default)]
pub(super) struct ApiFaults {
    /// The probability with which a response is lost.
    response_loss: BTreeMap<i16, f64>,
    /// The probability with which a request is delivered again.
    duplication: BTreeMap<i16, f64>,
    /// The probability with which a request is delayed.
    delay: BTreeMap<i16, f64>,
    stalled_responses: BTreeSet<i16>,
}

impl Network {
    /// Loses responses of an API with the given probability, until [`Network::heal`]. The server
    /// handles the request, and the connection is reset in place of the response.
    pub(crate) fn lose_responses(&self, api: ApiKey, probability: f64) {
        self.state().api_faults.response_loss.insert(api as i16, probability);
    }

    /// How many responses [`Network::lose_responses`] has picked so far.
    #[must_use]
    pub(crate) fn responses_lost(&self) -> u64 {
        self.state().responses_lost
    }

    /// Delivers requests of an API again with the given probability, up to four seconds later and
    /// on a new connection, until [`Network::heal`].
    pub(crate) fn duplicate_requests(&self, api: ApiKey, probability: f64) {
        self.state().api_faults.duplication.insert(api as i16, probability);
    }

    /// Delays requests of an API by some seconds with the given probability, until [`Network::heal`].
    /// Later requests on their connections wait too, so the API must have connections of its own.
    pub(crate) fn delay_requests(&self, api: ApiKey, probability: f64) {
        self.state().api_faults.delay.insert(api as i16, probability);
    }

    /// Holds back the responses of an API, and all later ones on their connections, until
    /// [`Network::heal`].
    pub(crate) fn stall_responses(&self, api: ApiKey) {
        self.state().api_faults.stalled_responses.insert(api as i16);
    }

    /// Decides whether the response to this request is lost.
    pub(super) fn loses_response(&self, request: &Request) -> bool {
        let mut state = self.state();
        let is_lost = state.picks(|faults| &faults.response_loss, request);
        state.responses_lost += u64::from(is_lost);
        is_lost
    }

    /// The extra delay of a segment that completes these requests, if chance picks one of them.
    pub(super) fn delay_of_requests(&self, requests: &[Request]) -> Option<Duration> {
        let mut state = self.state();
        let request =
            requests.iter().find(|request| state.picks(|faults| &faults.delay, request))?;
        Some(state.stream_of((request.from, request.to.ip())).gen_range(REQUEST_DELAY))
    }

    /// Schedules a duplicate of this request, if chance picks it.
    pub(super) fn maybe_duplicate(&self, request: &Request) {
        let mut state = self.state();
        if !request.may_be_duplicated() || !state.picks(|faults| &faults.duplication, request) {
            return;
        }
        let rng = state.stream_of((request.from, request.to.ip()));
        let most = 1 << rng.gen_range(3..=DUPLICATE_DELAY_EXPONENT_MAX);
        let delay = Duration::from_millis(rng.gen_range(0..most));
        let (network, request) = (self.clone(), request.clone());
        self.carrier.spawn(async move { network.send_after(delay, request).await });
    }

    pub(super) fn stalls_responses(&self, api_key: i16) -> bool {
        self.state().api_faults.stalled_responses.contains(&api_key)
    }

    pub(super) async fn wait_while_stalled(&self, api_key: i16) {
        while self.stalls_responses(api_key) {
            sleep(RETRANSMISSION_INTERVAL).await;
        }
    }
}

impl State {
    /// Draws whether a request gets the fault that has these probabilities.
    fn picks(&mut self, fault: fn(&ApiFaults) -> &BTreeMap<i16, f64>, request: &Request) -> bool {
        let probability = request.api_key().and_then(|key| fault(&self.api_faults).get(&key));
        let link = (request.from, request.to.ip());
        probability.copied().is_some_and(|probability| self.stream_of(link).gen_bool(probability))
    }
}
