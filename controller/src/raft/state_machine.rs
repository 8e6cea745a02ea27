//! The state machine: applies committed entries to the image.
//!
//! The image is never stored on its own. It is derived from the snapshot and the log up to the last
//! applied entry, both of which are in the store. The state and the applied index are thus not
//! separate writes, and a crash cannot make them disagree.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use metadata::MetadataRecord;
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use protocol::{BrokerId, bug, sometimes};

use super::{
    fault_handler::FaultHandler,
    log_store::{LogEnd, LogStore},
    snapshots::{self, Snapshots},
    stored::Position,
    type_config::{
        Entry, LogId, Outcome, Proposal, Snapshot, SnapshotMeta, StoredMembership, TypeConfig,
    },
};
use crate::{
    Error, Milestone, Observer, blocking,
    events::EventLog,
    published::{AppliedImage, Change, Published, signed},
};

/// openraft's state machine over the metadata image.
#[derive(Debug)]
pub(crate) struct StateMachine {
    log: LogEnd,
    snapshots: Arc<Snapshots>,
    publisher: Publisher,
    fault_handler: Arc<FaultHandler>,
    applied: AppliedImage,
    membership: StoredMembership,
}

/// Passes applied state to the published image, the event log and the observer.
#[derive(Clone, Debug)]
pub(crate) struct Publisher {
    /// This node.
    pub node: BrokerId,
    pub published: Arc<Published>,
    pub events: Arc<EventLog>,
    pub observer: Arc<dyn Observer>,
}

impl Publisher {
    fn report_applied(&self, entry: &Entry, records: &[MetadataRecord], applied: &AppliedImage) {
        let Position { term, index } = entry.log_id.into();
        self.observer.applied(self.node, term, index, records, &applied.image);
    }

    fn report_voters(&self, membership: &StoredMembership) {
        if let Some(id) = membership.log_id() {
            let voters: Vec<_> = membership.voter_ids().map(|key| key.node_id).collect();
            self.observer.voters_applied(self.node, id.index, &voters);
        }
    }

    /// Publishes an image loaded from a snapshot.
    fn publish_snapshot(&self, applied: &AppliedImage) {
        self.published.reset(applied.clone());
        self.events.reset_to(applied.last);
    }

    /// Reports the snapshot's last index to the observer.
    fn report_snapshot(&self, last: Option<Position>) {
        if let Some(Position { index, .. }) = last {
            self.observer.reached(self.node, Milestone::InSnapshot, index);
        }
    }

    /// Reports an image that was restored, not reached by applying entries, to the observer.
    fn report_restored(&self, applied: &AppliedImage) {
        if let Some(Position { term, index }) = applied.last {
            self.observer.restored(self.node, term, index, &applied.image);
        }
    }
}

impl StateMachine {
    /// Rebuilds the image from the snapshot and the committed entries after it. Uncommitted entries
    /// are decoded too, because a node must not start if it cannot read entries that it may have to
    /// apply.
    ///
    /// # Errors
    /// A store error, a value, entry or record that cannot be decoded, or a gap in the log.
    pub(crate) fn load(
        log: &LogStore,
        snapshots: Arc<Snapshots>,
        publisher: Publisher,
        fault_handler: Arc<FaultHandler>,
    ) -> Result<Self, Error> {
        let (applied, membership) = match snapshots.load()? {
            Some(snapshot) => {
                let membership = snapshot.meta.last_membership.clone();
                (snapshots::decode(snapshot)?, membership)
            }
            None => (AppliedImage::default(), StoredMembership::default()),
        };
        let in_snapshot = applied.last;
        publisher.publish_snapshot(&applied);
        let mut machine =
            Self { log: log.end(), snapshots, publisher, fault_handler, applied, membership };

        let next = machine.applied.last.map_or(0, |position| position.index + 1);
        let committed = log.committed().map(|id| id.index);
        let entries = log.entries_from(next)?;
        if entries.first().is_some_and(|entry| entry.log_id.index != next) {
            return Err(Error::Hole { index: next });
        }
        let mut changes = Vec::new();
        for entry in entries {
            if Some(entry.log_id.index) <= committed {
                changes.extend(machine.apply_entry(&entry)?.change);
            } else if let EntryPayload::Normal(proposal) = &entry.payload {
                unpack(&entry, proposal)?;
            }
        }
        machine.publisher.published.advance(machine.applied.clone(), changes);
        machine.publisher.report_restored(&machine.applied);
        machine.publisher.report_voters(&machine.membership);
        machine.publisher.report_snapshot(in_snapshot);
        Ok(machine)
    }

    /// Applies the next entry.
    fn apply_entry(&mut self, entry: &Entry) -> Result<Applied, Error> {
        let position = Position::from(entry.log_id);
        let _panic_guard =
            self.fault_handler.panic_guard(format!("entry {} of the metadata log", position.index));
        if let Some(last) = self.applied.last {
            assert!(position.index > last.index, "{position:?} is applied after {last:?}");
        }
        let applied = match &entry.payload {
            EntryPayload::Blank => Applied::without_effect(Outcome::Nothing),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                if self.applied.initial_voters.is_empty() {
                    self.applied.initial_voters = membership.voter_ids().collect();
                }
                Applied::without_effect(Outcome::Nothing)
            }
            // The entry was decided on another image, so it is a no-op on every node.
            EntryPayload::Normal(proposal) if proposal.base != self.applied.changed => {
                Applied::without_effect(Outcome::Stale)
            }
            EntryPayload::Normal(proposal) => {
                let records = unpack(entry, proposal)?;
                let image = Arc::make_mut(&mut self.applied.image);
                let mut events = Vec::new();
                for record in &records {
                    events.extend(image.events(record));
                    image.replay(record);
                }
                self.publisher.events.record(position, proposal.stamp, events);
                self.applied.changed = Some(position);
                let batch = proposal.batch.clone();
                let change = Some(Change { index: signed(position.index), batch });
                Applied { outcome: Outcome::Replayed, records, change }
            }
        };
        self.applied.last = Some(position);
        Ok(applied)
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.applied.last.map(LogId::from),
            last_membership: self.membership.clone(),
        }
    }
}

/// The result of applying an entry.
struct Applied {
    outcome: Outcome,
    records: Vec<MetadataRecord>,
    change: Option<Change>,
}

impl Applied {
    fn without_effect(outcome: Outcome) -> Self {
        Self { outcome, records: Vec::new(), change: None }
    }
}

/// Decodes the records of an entry.
///
/// # Errors
/// A record or a `metadata.version` is unknown to this build, which could then misinterpret the
/// rest of the log.
pub(super) fn unpack(entry: &Entry, proposal: &Proposal) -> Result<Vec<MetadataRecord>, Error> {
    let index = entry.log_id.index;
    let records = proposal.batch.unpack().map_err(|source| Error::Entry { index, source })?;
    records.iter().try_for_each(snapshots::check_level)?;
    Ok(records)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied.last.map(LogId::from), self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut changes, mut responders) = (Vec::new(), Vec::new());
        while let Some((entry, responder)) = entries.try_next().await? {
            // Other voters can commit an entry before this node has synced it. The image must not
            // get ahead of the local log.
            tokio::select! {
                biased;
                () = self.log.wait_for_durable(entry.log_id.index) => {}
                failure = self.fault_handler.wait_for_fault() => return Err(failure.into()),
            }
            let Applied { outcome, records, change } = self.apply_entry(&entry)?;
            self.publisher.report_applied(&entry, &records, &self.applied);
            if matches!(entry.payload, EntryPayload::Membership(_)) {
                self.publisher.report_voters(&self.membership);
            }
            changes.extend(change);
            responders.extend(responder.map(|responder| (responder, outcome)));
        }
        // Publish before responding, so that a caller that created a topic finds it in the image.
        self.publisher.published.advance(self.applied.clone(), changes);
        for (responder, outcome) in responders {
            responder.send(outcome);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            snapshots: self.snapshots.clone(),
            meta: self.meta(),
            applied: self.applied.clone(),
            publisher: self.publisher.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        image: Bytes,
    ) -> Result<(), io::Error> {
        let snapshot = Snapshot { meta: meta.clone(), snapshot: image.clone() };
        let applied = snapshots::decode(snapshot)?;
        sometimes!("a controller installs a snapshot");
        sometimes!(
            "a snapshot changes a controller's members",
            self.membership != meta.last_membership
        );
        self.snapshots.save(meta.clone(), image).await?;
        self.applied = applied;
        self.membership = meta.last_membership.clone();
        self.publisher.publish_snapshot(&self.applied);
        self.publisher.report_restored(&self.applied);
        self.publisher.report_snapshot(self.applied.last);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let snapshots = Arc::clone(&self.snapshots);
        Ok(blocking::run(move || snapshots.load()).await?)
    }
}

/// Builds a snapshot of the state at the builder's creation, while the state machine continues.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    snapshots: Arc<Snapshots>,
    meta: SnapshotMeta,
    applied: AppliedImage,
    publisher: Publisher,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        if bug!(AppliedIndexWrittenSeparately) {
            // The published image advances during this sleep.
            tokio::time::sleep(Duration::from_millis(500)).await;
            self.applied.image = self.publisher.published.current().image.clone();
        }
        let image = snapshots::encode(&self.applied, &self.meta);
        self.snapshots.save(self.meta.clone(), image.clone()).await?;
        self.publisher.report_snapshot(self.applied.last);
        Ok(Snapshot { meta: self.meta.clone(), snapshot: image })
    }
}

#[cfg(test)]
mod tests;
