//! The rules for fencing an unresponsive broker. Sans-IO.
//!
//! A healthy broker polls the active controller for metadata every second. If a poll is overdue, the
//! controller probes the broker, and has some of the brokers that replicate with it, the
//! *witnesses*, do the same. It fences the broker only if all of this holds:
//!
//! - No request of the broker has arrived since the probes began, so its leases have expired.
//! - The broker responded to no probe, and two witnesses report that.
//! - Few brokers were fenced this way recently, and this one not repeatedly.
//!
//! In every other case the session timeout decides.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use metadata::ClusterImage;
use protocol::{BrokerEpoch, BrokerId, bug};
use tokio::time::Instant;

use super::affected_max;

/// A broker is probed after this long without a request: its metadata poll is then overdue.
const SUSPECT_AFTER: Duration = Duration::from_millis(1150);

/// How often the brokers are checked while one of them is overdue.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The pause between two rounds of probes of one broker.
const PROBE_BACKOFF: Duration = Duration::from_millis(500);

/// The number of witnesses that are asked, and the number that must report the broker as silent.
const WITNESSES_MAX: usize = 4;
const REPORTS_MIN: usize = 2;

/// A broker that was fenced early this often within [`REPEAT_WINDOW`] gets its whole session.
const REPEATS_MAX: usize = 3;
const REPEAT_WINDOW: Duration = Duration::from_secs(60);

/// The active controller's knowledge of which brokers respond.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    by_broker: BTreeMap<BrokerId, BrokerLiveness>,
}

#[derive(Debug, Default)]
struct BrokerLiveness {
    /// The arrival of its last heartbeat or metadata poll.
    last_contact: Option<Instant>,
    is_being_probed: bool,
    next_probe_at: Option<Instant>,
    /// Whether its fencing is decided, but may not be applied yet.
    is_being_fenced: bool,
    /// The times of its early fencings within [`REPEAT_WINDOW`].
    fenced_at: Vec<Instant>,
}

/// Why a broker that responded to no probe is not fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Declined {
    #[error("a request of the broker has arrived meanwhile")]
    Contact,
    #[error("the broker was fenced as unresponsive too often within the last minute")]
    Repeated,
    #[error("too many brokers are unresponsive at once")]
    TooMany,
    #[error("fencing the broker would start an unclean election")]
    UncleanElection,
}

impl Liveness {
    /// Records the arrival of a request from a registered broker.
    pub(crate) fn record_contact(&mut self, id: BrokerId, now: Instant) {
        self.by_broker.entry(id).or_default().last_contact = Some(now);
    }

    /// Whether a response may renew the broker's leases. It may not between the decision to fence
    /// the broker and the moment when the image shows that.
    pub(crate) fn may_renew_lease(&self, id: BrokerId) -> bool {
        self.by_broker.get(&id).is_none_or(|broker| !broker.is_being_fenced)
    }

    fn is_overdue(&self, id: BrokerId, now: Instant) -> bool {
        let last_contact = self.by_broker.get(&id).and_then(|broker| broker.last_contact);
        last_contact.is_none_or(|at| now >= at + SUSPECT_AFTER)
    }

    /// The brokers to probe now. `own` is this node, which is evidently running.
    pub(super) fn start_probes(
        &mut self,
        image: &ClusterImage,
        own: BrokerId,
        now: Instant,
    ) -> Vec<(BrokerId, BrokerEpoch)> {
        self.by_broker.retain(|id, _| image.brokers().get(*id).is_some());
        let mut due = Vec::new();
        for broker in image.brokers().unfenced() {
            if broker.id == own || !self.is_overdue(broker.id, now) {
                continue;
            }
            let state = self.by_broker.entry(broker.id).or_default();
            if !state.is_being_probed && state.next_probe_at.is_none_or(|at| now >= at) {
                state.is_being_probed = true;
                due.push((broker.id, broker.epoch));
            }
        }
        due
    }

    /// How long [`Self::start_probes`] cannot find another broker to probe.
    pub(super) fn next_check(&self, image: &ClusterImage, own: BrokerId, now: Instant) -> Duration {
        let others = image.brokers().iter().filter(|broker| broker.id != own);
        // A fenced broker in contact counts too: it may be unfenced meanwhile.
        let pauses = others.filter_map(|broker| match self.is_overdue(broker.id, now) {
            true => (!broker.fenced).then_some(CHECK_INTERVAL),
            false => Some(self.by_broker.get(&broker.id)?.last_contact? + SUSPECT_AFTER - now),
        });
        pauses.min().unwrap_or(SUSPECT_AFTER)
    }

    /// Ends a round of probes, and the fencing that may have followed it.
    pub(super) fn finish_probes(&mut self, id: BrokerId, now: Instant) {
        let state = self.by_broker.entry(id).or_default();
        (state.is_being_probed, state.is_being_fenced) = (false, false);
        state.next_probe_at = Some(now + PROBE_BACKOFF);
    }

    /// Chooses the witnesses of `target`: first its `isr_peers`, and of those the ones that are not
    /// overdue themselves. There are none if no partition would gain from the fencing.
    pub(super) fn witnesses(
        &self,
        image: &ClusterImage,
        target: BrokerId,
        isr_peers: &BTreeSet<BrokerId>,
        now: Instant,
    ) -> Vec<BrokerId> {
        if isr_peers.is_empty() {
            return Vec::new();
        }
        let others = image.brokers().unfenced().map(|broker| broker.id);
        let mut witnesses: Vec<_> = others.filter(|id| *id != target).collect();
        witnesses.sort_by_key(|id| (!isr_peers.contains(id), self.is_overdue(*id, now)));
        witnesses.truncate(WITNESSES_MAX);
        witnesses
    }

    /// Checks whether a broker that has responded to no probe since `probed_at` may be fenced. After
    /// `session_timeout` an earlier fencing no longer counts, since it would have happened anyway.
    pub(super) fn check_fencing(
        &self,
        image: &ClusterImage,
        id: BrokerId,
        probed_at: Instant,
        session_timeout: Duration,
        now: Instant,
    ) -> Result<(), Declined> {
        if let Some(state) = self.by_broker.get(&id) {
            if state.last_contact >= Some(probed_at) {
                return Err(Declined::Contact);
            }
            let repeats = state.fenced_at.iter().filter(|at| now < **at + REPEAT_WINDOW);
            if repeats.count() >= REPEATS_MAX {
                return Err(Declined::Repeated);
            }
        }
        let fenced_early = self.by_broker.iter().filter(|(id, state)| {
            state.fenced_at.last().is_some_and(|at| now < *at + session_timeout)
                && image.brokers().get(**id).is_some_and(|broker| broker.fenced)
        });
        if fenced_early.count() >= affected_max(image.brokers().len()) {
            return Err(Declined::TooMany);
        }
        Ok(())
    }

    /// Records the decision to fence a broker.
    pub(super) fn record_fencing(&mut self, id: BrokerId, now: Instant) {
        let state = self.by_broker.entry(id).or_default();
        state.is_being_fenced = true;
        state.fenced_at.retain(|at| now < *at + REPEAT_WINDOW);
        state.fenced_at.push(now);
    }
}

/// The witnesses' reports in one round of probes.
#[derive(Debug)]
pub(super) struct Reports {
    controller: BrokerId,
    isr_peers: BTreeSet<BrokerId>,
    needed: usize,
    silent_to: Vec<BrokerId>,
}

/// The conclusion of a round of probes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Responsive,
    /// The broker did not respond to these witnesses.
    Unresponsive(Vec<BrokerId>),
}

impl Reports {
    pub(super) fn new(controller: BrokerId, isr_peers: BTreeSet<BrokerId>, asked: usize) -> Self {
        Self { controller, isr_peers, needed: REPORTS_MIN.min(asked), silent_to: Vec::new() }
    }

    /// Adds a report, and returns the verdict once there is one. A witness reports silence only after
    /// the whole timeout, so a report of a response arrives earlier.
    pub(super) fn add(&mut self, witness: BrokerId, has_responded: bool) -> Option<Verdict> {
        if !has_responded {
            self.silent_to.push(witness);
        }
        if bug!(OneWitnessFencesBroker) {
            return (!has_responded).then(|| Verdict::Unresponsive(self.silent_to.clone()));
        }
        if has_responded {
            return Some(Verdict::Responsive);
        }
        // A witness in the controller's process shares its links, and so adds no evidence by itself.
        let is_conclusive = self.silent_to.len() >= self.needed
            && self.silent_to.iter().any(|id| *id != self.controller)
            && self.silent_to.iter().any(|id| self.isr_peers.contains(id));
        is_conclusive.then(|| Verdict::Unresponsive(self.silent_to.clone()))
    }
}

#[cfg(test)]
mod tests;
