//! Broker heartbeat sessions: the time of each broker's last heartbeat, and session expiry.
//!
//! Sessions are soft state of the active controller, and use the monotonic clock. A newly active
//! controller has received no heartbeats, so it grants every unfenced broker a full session.

use std::{collections::BTreeMap, time::Duration};

use metadata::{BrokerRegistration, ClusterImage, FullLogDirs, record::FenceReason};
use protocol::{BrokerEpoch, BrokerId, DirectoryId, api::broker_heartbeat::UnconfirmedPeer};
use tokio::time::Instant;

use super::{Liveness, METADATA_LAG_MAX, SlowDisks};

/// The number of other brokers that must be silent before the controller suspects its own network.
/// A single one may just be paused.
const SILENT_BROKERS_MIN: usize = 2;

/// The heartbeat sessions of all brokers.
#[derive(Debug)]
pub(crate) struct Sessions {
    timeout: Duration,
    /// The leader term that these sessions belong to.
    term: Option<u64>,
    /// Since when this node has been inactive in that term, because it is stalled or may have been
    /// replaced.
    inactive_since: Option<Instant>,
    /// Since when this node has been able to receive heartbeats without interruption.
    listening_since: Option<Instant>,
    by_broker: BTreeMap<BrokerId, Session>,
    /// The full log directories from each broker's last heartbeat.
    full_log_dirs: FullLogDirs,
    /// The peers that each broker had not reached at its last heartbeat.
    unconfirmed_peers: BTreeMap<BrokerId, Vec<BrokerId>>,
    pub liveness: Liveness,
    pub slow_disks: SlowDisks,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    epoch: BrokerEpoch,
    /// The session expires at this time unless a heartbeat arrives.
    deadline: Instant,
    /// `None` for a grace session that has had no heartbeat yet.
    last_heartbeat: Option<Instant>,
    progress: Progress,
}

/// A broker's position in the metadata log, from its last heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The last applied index; -1 before the first entry.
    pub applied_index: i64,
    /// When the broker was last caught up with this controller.
    pub caught_up_at: Option<Instant>,
    /// An index of this controller that the broker has not reached, and the time of the heartbeat that
    /// first lacked it.
    behind: Option<(i64, Instant)>,
}

impl Default for Progress {
    fn default() -> Self {
        Self { applied_index: -1, caught_up_at: None, behind: None }
    }
}

impl Sessions {
    /// Creates an empty session table with this session timeout.
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            term: None,
            inactive_since: None,
            listening_since: None,
            by_broker: BTreeMap::new(),
            full_log_dirs: FullLogDirs::new(),
            unconfirmed_peers: BTreeMap::new(),
            liveness: Liveness::default(),
            slow_disks: SlowDisks::default(),
        }
    }

    /// `broker.session.timeout.ms`.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Updates the term in which this node is the active controller; `None` if it is not. A new
    /// term restarts all sessions. If the old term resumes, sessions are extended by the inactive
    /// time.
    pub(crate) fn update_term(&mut self, term: Option<u64>, image: &ClusterImage, now: Instant) {
        let Some(term) = term else {
            self.inactive_since.get_or_insert(now);
            return;
        };
        let inactive = self.inactive_since.take().map_or(Duration::ZERO, |since| now - since);
        if self.term != Some(term) || !inactive.is_zero() {
            self.listening_since = Some(now);
        }
        if self.term == Some(term) {
            let latest = now + self.timeout;
            for session in self.by_broker.values_mut() {
                session.deadline = (session.deadline + inactive).min(latest);
            }
            return;
        }
        self.term = Some(term);
        self.by_broker.clear();
        self.full_log_dirs.clear();
        self.unconfirmed_peers.clear();
        self.start_grace_sessions(image, now);
    }

    /// Records that this node could not receive heartbeats since `since`.
    pub(crate) fn mark_inactive_since(&mut self, since: Instant) {
        self.inactive_since.get_or_insert(since);
    }

    /// Gives a grace session to every unfenced broker that has no session.
    fn start_grace_sessions(&mut self, image: &ClusterImage, now: Instant) {
        for broker in image.brokers().iter().filter(|broker| !broker.fenced) {
            let (epoch, deadline) = (broker.epoch, now + self.timeout);
            let session =
                Session { epoch, deadline, last_heartbeat: None, progress: Progress::default() };
            self.by_broker.entry(broker.id).or_insert(session);
        }
    }

    /// Renews a broker's session on a heartbeat.
    pub(crate) fn touch(&mut self, id: BrokerId, epoch: BrokerEpoch, now: Instant) {
        let progress = self.by_broker.get(&id).map(|known| known.progress).unwrap_or_default();
        let deadline = now + self.timeout;
        let session = Session { epoch, deadline, last_heartbeat: Some(now), progress };
        self.by_broker.insert(id, session);
        self.liveness.record_contact(id, now);
    }

    /// Records the metadata index from the heartbeat just received. `own_index` is this
    /// controller's applied index.
    pub(crate) fn record_progress(&mut self, id: BrokerId, applied_index: i64, own_index: i64) {
        let Some(session) = self.by_broker.get_mut(&id) else { return };
        session.progress.applied_index = applied_index;
        if applied_index >= own_index {
            session.progress.caught_up_at = session.last_heartbeat;
        }
        let behind = session.progress.behind.filter(|(index, _)| applied_index < *index);
        let latest = session.last_heartbeat.filter(|_| applied_index < own_index);
        session.progress.behind = behind.or_else(|| Some((own_index, latest?)));
    }

    /// Whether the broker's last heartbeat lacked metadata that is older than [`METADATA_LAG_MAX`].
    pub(crate) fn has_lagging_metadata(&self, id: BrokerId) -> bool {
        let session = self.by_broker.get(&id);
        let behind =
            session.and_then(|session| session.progress.behind.zip(session.last_heartbeat));
        behind.is_some_and(|((_, since), heartbeat)| heartbeat - since >= METADATA_LAG_MAX)
    }

    /// Records the log directories that a broker reports as too full for produce requests.
    pub(crate) fn set_full_log_dirs(&mut self, id: BrokerId, log_dirs: &[DirectoryId]) {
        self.full_log_dirs.insert(id, log_dirs.to_vec());
    }

    /// The full log directories of every broker that has sent a heartbeat in this term.
    pub(crate) fn full_log_dirs(&self) -> &FullLogDirs {
        &self.full_log_dirs
    }

    /// Records the peers that a broker has not connected to.
    pub(crate) fn set_unconfirmed_peers(&mut self, id: BrokerId, peers: &[UnconfirmedPeer]) {
        self.unconfirmed_peers.insert(id, peers.iter().map(|peer| peer.broker_id).collect());
    }

    /// Whether an active broker has neither reached `target`, nor a failure in the image. A reported
    /// failure gets there only after a commit, and an election must not slip in before.
    pub(crate) fn awaits_reachability(
        &self,
        target: &BrokerRegistration,
        image: &ClusterImage,
    ) -> bool {
        self.heartbeats().any(|(id, _, progress)| {
            let is_unconfirmed = progress.applied_index <= target.registered_after
                || self.unconfirmed_peers.get(&id).is_some_and(|peers| peers.contains(&target.id));
            is_unconfirmed
                && !target.unreachable_from.contains(&id)
                && id != target.id
                && image.brokers().is_active(id)
        })
    }

    /// The brokers that have sent a heartbeat, each with its time and the broker's progress.
    pub(crate) fn heartbeats(&self) -> impl Iterator<Item = (BrokerId, Instant, Progress)> {
        let sessions = self.by_broker.iter();
        sessions.filter_map(|(id, session)| Some((*id, session.last_heartbeat?, session.progress)))
    }

    /// Whether a broker is unfenced and has a live session with at least one heartbeat. A fenced
    /// broker may be replaced by a new incarnation immediately.
    pub(crate) fn is_alive(&self, id: BrokerId, image: &ClusterImage, now: Instant) -> bool {
        let unfenced = image.brokers().get(id).is_some_and(|broker| !broker.fenced);
        let session = self.by_broker.get(&id);
        unfenced
            && session
                .is_some_and(|session| session.last_heartbeat.is_some() && now < session.deadline)
    }

    /// Whether a broker's process may be running although it sends no heartbeats. Either it is in
    /// its grace session, and its heartbeats went to the previous controller, or it was fenced as
    /// unresponsive and its session has not expired yet.
    pub(crate) fn is_in_grace_period(
        &self,
        id: BrokerId,
        image: &ClusterImage,
        now: Instant,
    ) -> bool {
        let session = self.by_broker.get(&id).filter(|session| now < session.deadline);
        image.brokers().get(id).zip(session).is_some_and(|(broker, session)| match broker.fenced {
            true => broker.fence_reason == FenceReason::Unresponsive,
            false => session.last_heartbeat.is_none(),
        })
    }

    /// The brokers with a session whose last heartbeat is at least `time` old, or that have sent
    /// none.
    pub(crate) fn overdue_by(&self, time: Duration, now: Instant) -> Vec<(BrokerId, BrokerEpoch)> {
        let sessions = self.by_broker.iter();
        sessions
            .filter(|(_, session)| {
                session.last_heartbeat.is_none_or(|last_heartbeat| now >= last_heartbeat + time)
            })
            .map(|(id, session)| (*id, session.epoch))
            .collect()
    }

    /// Whether a broker other than `own` has sent a heartbeat in this term and still has a session.
    pub(crate) fn has_heartbeat_from_other(&self, own: BrokerId) -> bool {
        self.by_broker.iter().any(|(id, session)| *id != own && session.last_heartbeat.is_some())
    }

    /// Whether there are several other brokers and none has sent a heartbeat for `duration`. Fenced
    /// brokers count, because they send heartbeats too.
    pub(crate) fn all_others_silent(
        &self,
        own: BrokerId,
        image: &ClusterImage,
        duration: Duration,
        now: Instant,
    ) -> bool {
        let others = image.brokers().iter().filter(|broker| broker.id != own).count();
        let sessions = self.by_broker.iter().filter(|(id, _)| **id != own);
        let latest = sessions.filter_map(|(_, session)| session.last_heartbeat).max();
        let is_silent = |since: Instant| now >= since + duration;
        others >= SILENT_BROKERS_MIN
            && self.inactive_since.is_none()
            && self.listening_since.is_some_and(is_silent)
            && latest.is_none_or(is_silent)
    }

    /// Whether this broker epoch has sent a heartbeat after `then`.
    pub(crate) fn has_heartbeat_since(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        then: Instant,
    ) -> bool {
        self.by_broker.get(&id).is_some_and(|session| {
            session.epoch == epoch
                && session.last_heartbeat.is_some_and(|last_heartbeat| last_heartbeat > then)
        })
    }

    /// The unfenced brokers whose session has expired. Every call returns them again until they are
    /// fenced.
    pub(crate) fn expire(
        &mut self,
        image: &ClusterImage,
        now: Instant,
    ) -> Vec<(BrokerId, BrokerEpoch)> {
        if self.inactive_since.is_some() {
            return Vec::new();
        }
        let is_unfenced = |id| image.brokers().get(id).is_some_and(|broker| !broker.fenced);
        self.by_broker.retain(|id, session| now < session.deadline || is_unfenced(*id));
        self.start_grace_sessions(image, now);
        let silent = self.by_broker.iter().filter(|(_, session)| now >= session.deadline);
        silent.map(|(id, session)| (*id, session.epoch)).collect()
    }

    /// The interval between expiry checks: a tenth of the session timeout, which bounds how late an
    /// expiry is detected.
    pub(crate) fn check_interval(&self) -> Duration {
        (self.timeout / 10).max(Duration::from_millis(1))
    }
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataRecord, record::RegisterBrokerRecord};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(9);
    const BROKER: BrokerId = BrokerId(1);
    const EPOCH: BrokerEpoch = BrokerEpoch(5);

    fn image(fenced: bool) -> ClusterImage {
        let mut image = ClusterImage::default();
        let record = RegisterBrokerRecord {
            broker_id: BROKER,
            broker_epoch: EPOCH,
            fenced,
            ..Default::default()
        };
        image.replay(&MetadataRecord::from(record));
        image
    }

    #[test]
    fn expired_broker_is_returned_until_it_is_fenced() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        sessions.touch(BROKER, EPOCH, start + TIMEOUT / 2);
        assert!(sessions.expire(&image(false), start + TIMEOUT).is_empty());
        let late = start + TIMEOUT * 3 / 2;
        assert_eq!(sessions.expire(&image(false), late), [(BROKER, EPOCH)]);
        assert_eq!(
            sessions.expire(&image(false), late),
            [(BROKER, EPOCH)],
            "the fencing may have failed"
        );
        assert!(sessions.expire(&image(true), late).is_empty());
        assert!(
            sessions.expire(&image(false), late).is_empty(),
            "an unfenced broker gets a new session"
        );
    }

    #[test]
    fn reachability_is_awaited_until_each_active_broker_has_checked() {
        let (mut sessions, image) = (Sessions::new(TIMEOUT), image(false));
        let record = RegisterBrokerRecord {
            broker_id: BrokerId(2),
            registered_after: 10,
            ..Default::default()
        };
        let target = BrokerRegistration::from(&record);
        let mut is_awaited_after = |applied_index, peers: &[UnconfirmedPeer]| {
            sessions.touch(BROKER, EPOCH, Instant::now());
            sessions.record_progress(BROKER, applied_index, applied_index);
            sessions.set_unconfirmed_peers(BROKER, peers);
            sessions.awaits_reachability(&target, &image)
        };

        assert!(is_awaited_after(10, &[]), "the broker does not know the registration yet");
        let unchecked = UnconfirmedPeer { broker_id: target.id, ..Default::default() };
        assert!(is_awaited_after(11, &[unchecked]));
        assert!(!is_awaited_after(11, &[]));

        let failed =
            UnconfirmedPeer { broker_id: target.id, has_failed: true, ..Default::default() };
        assert!(is_awaited_after(11, &[failed]), "the failure is not committed yet");
        let recorded = BrokerRegistration { unreachable_from: vec![BROKER], ..target };
        assert!(!sessions.awaits_reachability(&recorded, &image));
    }

    #[test]
    fn detects_that_all_other_brokers_are_silent() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        let mut image = image(false);
        let long = TIMEOUT / 2;
        let mut register = |id| {
            let (broker_id, broker_epoch) = (BrokerId(id), EPOCH);
            let record = RegisterBrokerRecord { broker_id, broker_epoch, ..Default::default() };
            image.replay(&MetadataRecord::from(record));
            image.clone()
        };
        let (two, three) = (register(2), register(3));
        sessions.update_term(Some(1), &three, start);
        let is_isolated =
            |sessions: &Sessions, image, at| sessions.all_others_silent(BROKER, image, long, at);
        assert!(!is_isolated(&sessions, &three, start), "the term has only just started");
        assert!(is_isolated(&sessions, &three, start + long));
        assert!(!is_isolated(&sessions, &two, start + long), "a single other broker may be paused");
        sessions.touch(BrokerId(3), EPOCH, start + long);
        sessions.touch(BROKER, EPOCH, start + 2 * long);
        assert!(!is_isolated(&sessions, &three, start + long));
        assert!(
            is_isolated(&sessions, &three, start + 2 * long),
            "the local broker does not count"
        );
        sessions.update_term(None, &three, start + 2 * long);
        assert!(!is_isolated(&sessions, &three, start + 2 * long));
    }

    #[test]
    fn missed_heartbeats_are_detected_before_the_session_expires() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        assert_eq!(sessions.overdue_by(TIMEOUT / 4, start), [(BROKER, EPOCH)]);
        let heartbeat_at = start + TIMEOUT / 8;
        sessions.touch(BROKER, EPOCH, heartbeat_at);
        assert!(sessions.has_heartbeat_since(BROKER, EPOCH, start));
        assert!(!sessions.has_heartbeat_since(BROKER, EPOCH, heartbeat_at));
        assert!(sessions.overdue_by(TIMEOUT / 4, heartbeat_at).is_empty());
        assert_eq!(sessions.overdue_by(TIMEOUT / 4, heartbeat_at + TIMEOUT / 4), [(BROKER, EPOCH)]);
    }

    #[test]
    fn progress_tracks_the_applied_index_and_last_caught_up_time() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        assert_eq!(sessions.heartbeats().count(), 0);
        sessions.touch(BROKER, EPOCH, start);
        sessions.record_progress(BROKER, 7, 7);
        let later = start + TIMEOUT / 2;
        sessions.touch(BROKER, EPOCH, later);
        sessions.record_progress(BROKER, 8, 9);
        let progress =
            Progress { applied_index: 8, caught_up_at: Some(start), behind: Some((9, later)) };
        assert_eq!(sessions.heartbeats().collect::<Vec<_>>(), [(BROKER, later, progress)]);
    }

    #[test]
    fn fenced_broker_does_not_expire() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(true), start);
        sessions.touch(BROKER, EPOCH, start);
        assert!(sessions.expire(&image(true), start + TIMEOUT).is_empty());
    }

    #[test]
    fn new_controller_waits_a_full_session_before_fencing() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        let later = start + TIMEOUT / 2;
        sessions.update_term(Some(2), &image(false), later);
        assert!(sessions.expire(&image(false), start + TIMEOUT).is_empty());
        assert_eq!(sessions.expire(&image(false), later + TIMEOUT), [(BROKER, EPOCH)]);
    }

    #[test]
    fn only_an_unfenced_broker_with_a_heartbeat_is_alive() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        assert!(!sessions.is_alive(BROKER, &image(false), start));
        sessions.touch(BROKER, EPOCH, start);
        assert!(sessions.is_alive(BROKER, &image(false), start + TIMEOUT / 2));
        assert!(!sessions.is_alive(BROKER, &image(true), start + TIMEOUT / 2));
        assert!(!sessions.is_alive(BROKER, &image(false), start + TIMEOUT));
    }

    #[test]
    fn sessions_are_extended_by_the_inactive_time() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        sessions.touch(BROKER, EPOCH, start);
        sessions.update_term(None, &image(false), start + TIMEOUT / 2);
        sessions.update_term(Some(1), &image(false), start + TIMEOUT);
        let end = start + TIMEOUT + TIMEOUT / 2;
        assert!(sessions.expire(&image(false), end - TIMEOUT / 4).is_empty());
        assert_eq!(sessions.expire(&image(false), end), [(BROKER, EPOCH)]);
    }

    #[test]
    fn sessions_are_extended_after_a_process_pause() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        sessions.touch(BROKER, EPOCH, start);
        let end = start + 3 * TIMEOUT;
        sessions.mark_inactive_since(start);
        sessions.update_term(Some(1), &image(false), end);
        assert!(sessions.expire(&image(false), end + TIMEOUT / 2).is_empty());
        assert_eq!(sessions.expire(&image(false), end + TIMEOUT), [(BROKER, EPOCH)]);
        // The extension is capped at one timeout, even for a heartbeat right after the pause.
        sessions.touch(BROKER, EPOCH, end);
        sessions.mark_inactive_since(start);
        sessions.update_term(Some(1), &image(false), end);
        assert_eq!(sessions.expire(&image(false), end + TIMEOUT), [(BROKER, EPOCH)]);
    }

    #[test]
    fn grace_period_ends_with_a_heartbeat_or_the_timeout() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        assert!(!sessions.is_in_grace_period(BROKER, &image(false), start));
        sessions.update_term(Some(1), &image(false), start);
        assert!(sessions.is_in_grace_period(BROKER, &image(false), start));
        assert!(!sessions.is_in_grace_period(BROKER, &image(true), start));
        assert!(!sessions.is_in_grace_period(BROKER, &image(false), start + TIMEOUT));
        sessions.touch(BROKER, EPOCH, start);
        assert!(!sessions.is_in_grace_period(BROKER, &image(false), start));
    }

    #[test]
    fn broker_fenced_as_unresponsive_keeps_its_id_for_its_session() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.touch(BROKER, EPOCH, start);
        let mut image = ClusterImage::default();
        let record = RegisterBrokerRecord {
            broker_id: BROKER,
            broker_epoch: EPOCH,
            fenced: true,
            fence_reason: FenceReason::Unresponsive,
            ..Default::default()
        };
        image.replay(&record.into());
        assert!(sessions.is_in_grace_period(BROKER, &image, start + TIMEOUT / 2));
        assert!(!sessions.is_in_grace_period(BROKER, &image, start + TIMEOUT));
    }

    #[test]
    fn broker_that_dies_right_after_unfencing_expires() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(true), start);
        assert!(sessions.expire(&image(false), start).is_empty());
        assert_eq!(sessions.expire(&image(false), start + TIMEOUT), [(BROKER, EPOCH)]);
    }

    #[test]
    fn standby_controller_expires_no_sessions() {
        let (mut sessions, start) = (Sessions::new(TIMEOUT), Instant::now());
        sessions.update_term(Some(1), &image(false), start);
        sessions.update_term(None, &image(false), start);
        assert!(sessions.expire(&image(false), start + 2 * TIMEOUT).is_empty());
    }
}
