//! The cut: the offsets of all groups and the ends of all partitions, read while no transaction can commit.
//!
//! 1. A survey reads the leaders, the log start offsets and the share groups. It waits for unavailable
//!    partitions and groups, so that commits do not have to.
//! 2. Every transaction coordinator refuses new commits, and completes the markers of the earlier ones.
//! 3. The committed offsets are read, and then the high watermarks.
//! 4. The coordinators are released. Each must have been the leader throughout, and the current
//!    metadata must still be the survey's, so that no deposed leader has given a stale response.
//!
//! In step 3 the set of committed transactions is fixed, and each of their markers is below a high
//! watermark. So the cut has exactly their records and offsets as committed, and a restore aborts every
//! other transaction in all its partitions. A plain offset was committed after its input and its
//! acks=all outputs were below the high watermarks, which are read later.

mod coverage;
mod hold;
mod layout;
mod offsets;
mod source;
mod survey;

use std::{collections::BTreeMap, time::Duration};

use archive::{Group, Note, NoteKind};
use client::Cluster;
use protocol::{
    LeaderEpoch, Offset, Timestamp, TopicId, TopicName,
    api::manage_cut::{ManageCutRequest, REPORT},
    bug,
};

use crate::Error;
use hold::NoHold;
pub(crate) use layout::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
pub(crate) use source::{Source, check, omitted, unavailable};
use survey::{Scope, Survey};

/// How often a cut without a hold lists the groups, while their coordinators keep moving.
const LISTINGS_MAX: u32 = 3;

/// How long a report waits for a broker.
const REPORT_WAIT_MAX: Duration = Duration::from_secs(2);

/// The topics to back up, by name: all but the coordinators' internal ones.
pub(crate) type Bounds = BTreeMap<TopicName, TopicBounds>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicBounds {
    /// Zero if the cluster has no topic ids.
    pub(crate) topic_id: TopicId,
    pub(crate) replication_factor: i16,
    /// By index. The error is the reason why a partition is unavailable.
    pub(crate) partitions: Vec<Result<LogBounds, String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogBounds {
    pub(crate) start_offset: Offset,
    /// The high watermark.
    pub(crate) end_offset: Offset,
    /// The epoch of the leader that gave `end_offset`.
    pub(crate) leader_epoch: LeaderEpoch,
}

/// The state of the cluster at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Cut {
    pub(crate) taken_at: Timestamp,
    /// How long commits were refused. `None` if they were not, which a note explains.
    pub(crate) hold: Option<Duration>,
    /// The start offsets were read before `groups`, and the end offsets after them.
    pub(crate) bounds: Bounds,
    pub(crate) groups: Vec<Group>,
    /// About the cut, groups and mirror topics. Unavailable partitions are only in `bounds`.
    pub(crate) notes: Vec<Note>,
}

/// The result of an attempt.
#[derive(Debug)]
pub(crate) enum Attempt {
    Taken(Cut),
    /// The hold was refused or lost, or a leader has changed. Nothing is held any more.
    Retry {
        after: Duration,
        reason: String,
    },
}

/// Reads the current bounds, without a hold. It retries a partition for at most the source's timeout.
pub(crate) async fn read_bounds(source: &Source) -> Result<Bounds, Error> {
    Ok(Survey::take(source, Scope::Logs).await?.bounds())
}

/// Makes one attempt. If the cluster offers this user no hold, it reads without one, and adds a `NoCut` note.
/// If a coordinator stays offline and the hold fails, the note is `FailedCut`.
pub(crate) async fn attempt(source: &Source) -> Result<Attempt, Error> {
    let survey = Survey::take(source, Scope::LogsAndGroups).await?;

    if bug!(BackupSkipsCut) {
        let cut = finish_without_hold(source, survey).await?;
        return Ok(Attempt::Taken(Cut { hold: Some(Duration::ZERO), ..cut }));
    }

    let note = match Box::pin(hold::read(source, &survey)).await {
        Ok(reading) => return Ok(Attempt::Taken(survey.into_held_cut(reading))),
        // A commit may await its marker in an offline coordinator's log, which no further hold changes.
        Err(NoHold::Retry { after, reason }) if survey.layout.offline_coordinators().is_empty() => {
            return Ok(Attempt::Retry { after, reason });
        }
        Err(NoHold::Retry { reason, .. }) => not_held(NoteKind::FailedCut, &reason),
        Err(NoHold::Impossible(reason)) => not_held(NoteKind::NoCut, &reason),
    };

    let mut cut = finish_without_hold(source, survey).await?;
    cut.notes.push(note);
    Ok(Attempt::Taken(cut))
}

/// Reads the same things in the same order while commits go on, after the last hold has failed for `reason`.
pub(crate) async fn take_without_hold(source: &Source, reason: &str) -> Result<Cut, Error> {
    let survey = Survey::take(source, Scope::LogsAndGroups).await?;

    let mut cut = finish_without_hold(source, survey).await?;
    cut.notes.push(not_held(NoteKind::FailedCut, reason));
    Ok(cut)
}

/// Reads the ends after the survey's groups. A group whose coordinator has moved meanwhile may have
/// been in no broker's listing, so the survey is then repeated.
async fn finish_without_hold(source: &Source, mut survey: Survey) -> Result<Cut, Error> {
    let mut listings = 1;
    loop {
        let later = Survey::take(source, Scope::Logs).await?;
        if listings == LISTINGS_MAX || survey.layout.has_group_coordinators_of(&later.layout) {
            return Ok(survey.into_unheld_cut(&later));
        }

        survey = Survey::take(source, Scope::LogsAndGroups).await?;
        listings += 1;
    }
}

fn not_held(kind: NoteKind, reason: &str) -> Note {
    let detail = format!(
        "commits were not held ({reason}), so a transaction may return in part, and a group may \
         disagree with its transactional outputs"
    );
    Note::new(kind, "", detail)
}

/// Reports a complete and consistent backup to every broker that responds soon.
pub(crate) async fn report(cluster: &Cluster, taken_at: Timestamp) {
    let source = Source::with_request_timeout(cluster, REPORT_WAIT_MAX);
    let age_ms = source.now().0.saturating_sub(taken_at.0).max(0);
    let request = ManageCutRequest { action: REPORT, age_ms, ..ManageCutRequest::default() };

    let brokers = source.known_brokers();
    let results = source.call_all(&brokers, &request).await;
    for (broker, result) in results {
        let result = result.and_then(|response| check(response.error_code, "ManageCut", None));
        if let Err(error) = result {
            tracing::warn!(%broker, %error, "cannot report the backup for its metric");
        }
    }
}
