//! DescribeTrash and PurgeTrash (Ottla extensions): the entries in this broker's trash.

use std::{
    collections::BTreeSet,
    path::{Path, absolute},
    sync::Arc,
};

use base::security::{Audit, Operation, Resource};
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp, TopicId, Uuid,
    api::{
        describe_trash::{
            CHANGED_RETENTION, DELETED_TOPIC, DescribeTrashRequest, DescribeTrashResponse,
            POSSIBLE_LAST_COPY, RECORDED, SCANNED, TrashDirectory, TrashEntryDescription,
            TrashTotal, TrashedTransaction, UNTIL_COMMAND, UNVERIFIED,
        },
        purge_trash::{PurgeTrashRequest, PurgeTrashResponse, PurgedEntry},
    },
};
use replica_manager::{
    BucketEntry,
    log_dirs::{self, ListedEntry, PurgeError},
};
use storage::trash::{Certainty, TrashClass, TrashEntry};

use super::{Broker, RequestContext};

/// The entries that a DescribeTrash request selects.
struct Selection {
    topic_ids: Option<BTreeSet<TopicId>>,
    entry_ids: BTreeSet<Uuid>,
    scan: bool,
}

impl Selection {
    fn contains(&self, entry: &TrashEntry) -> bool {
        self.topic_ids.as_ref().is_none_or(|ids| ids.contains(&entry.topic_id))
            && (self.entry_ids.is_empty() || self.entry_ids.contains(&entry.id))
    }

    fn needs_scan(&self, entry: &TrashEntry) -> bool {
        // An undelete has no use for the entries of a changed retention.
        let is_wanted = entry.class() != TrashClass::ChangedRetention || !self.entry_ids.is_empty();
        self.scan && is_wanted && entry.certainty == Certainty::Unverified && self.contains(entry)
    }
}

pub(super) async fn describe(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeTrashRequest,
) -> DescribeTrashResponse {
    if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return DescribeTrashResponse { error_code, directories: Vec::new() };
    }

    let selection = Selection {
        topic_ids: request.topic_ids.map(BTreeSet::from_iter),
        entry_ids: BTreeSet::from_iter(request.entry_ids),
        scan: request.scan,
    };
    let mut directories = Vec::new();
    for path in &broker.config.log_dirs {
        directories.push(describe_directory(&broker, path, &selection).await);
    }
    add_bucket_entries(&broker, &selection, &mut directories);
    DescribeTrashResponse { error_code: ErrorCode::None, directories }
}

/// Adds each entry in the bucket to the directory of its partition, unless its download is listed. It is
/// not part of that directory's totals.
fn add_bucket_entries(broker: &Broker, selection: &Selection, directories: &mut [TrashDirectory]) {
    let local = directories.iter().flat_map(|directory| &directory.entries);
    let local: BTreeSet<_> = local.map(|entry| entry.entry_id).collect();
    let mut in_bucket = broker.replicas.trash_in_bucket();
    in_bucket.retain(|BucketEntry { entry, .. }| {
        selection.contains(entry) && !local.contains(&entry.id)
    });

    let listed = broker.replicas.list_bucket_entries(&in_bucket);
    for (source, listed) in in_bucket.into_iter().zip(listed) {
        let id = source.partition.log_dir().id();
        if let Some(directory) =
            directories.iter_mut().find(|directory| directory.directory_id == id)
        {
            let path = format!("bucket:{}", listed.entry.path.display());
            directory.entries.push(TrashEntryDescription { path, ..describe_entry(listed) });
        }

        // A download is too costly for a scan of a whole topic's entries.
        if selection.scan && !selection.entry_ids.is_empty() {
            broker.replicas.download_trash_entry(source);
        }
    }
}

async fn describe_directory(broker: &Broker, path: &Path, selection: &Selection) -> TrashDirectory {
    let mut failed = TrashDirectory {
        error_code: ErrorCode::KafkaStorageError,
        log_dir: shown_path(path),
        ..TrashDirectory::default()
    };

    // It has no handle if it failed to open at startup.
    let all = broker.replicas.log_dirs.all();
    let Some(dir) = all.iter().find(|dir| dir.path() == path) else { return failed };
    failed.directory_id = dir.id();
    let Some(mut listed) = broker.replicas.list_trash(dir).await else { return failed };

    let unverified = listed.iter().filter(|one| selection.needs_scan(&one.entry));
    let unverified: Vec<_> = unverified.map(|one| one.entry.id).collect();
    if !unverified.is_empty() {
        broker.replicas.scan_trash_entries(dir, unverified).await;
        let Some(scanned) = broker.replicas.list_trash(dir).await else { return failed };
        listed = scanned;
    }

    let totals =
        log_dirs::TrashTotal::by_class(&listed).into_iter().map(|(class, total)| TrashTotal {
            class: class_code(class),
            entries: i32::try_from(total.entries).unwrap_or(i32::MAX),
            bytes: signed(total.bytes),
        });
    let is_selected = |one: &ListedEntry| selection.contains(&one.entry);
    TrashDirectory {
        error_code: ErrorCode::None,
        evicts_deleted_topics: dir.evicts_deleted_topics(),
        totals: totals.collect(),
        entries: listed.into_iter().filter(is_selected).map(describe_entry).collect(),
        ..failed
    }
}

fn describe_entry(ListedEntry { entry, standing }: ListedEntry) -> TrashEntryDescription {
    let transactions = entry.open_transactions.iter().map(|open| TrashedTransaction {
        producer_id: open.producer_id,
        producer_epoch: open.producer_epoch,
        first_offset: open.first_offset,
    });

    let extent = entry.extent;
    TrashEntryDescription {
        entry_id: entry.id,
        path: shown_path(&entry.path),
        topic: entry.partition.topic.clone(),
        topic_id: entry.topic_id,
        partition_index: entry.partition.partition,
        reason: entry.reason.to_string(),
        class: class_code(standing.class),
        is_tail: entry.reason.is_partial(),
        bytes: signed(entry.bytes),
        trashed_at: entry.time.unwrap_or(Timestamp(-1)),
        expires_at: standing.expires_at.unwrap_or(Timestamp(-1)),
        first_offset: extent.map_or(Offset(-1), |extent| extent.log_start_offset),
        log_end_offset: extent.map_or(Offset(-1), |extent| extent.log_end_offset),
        high_watermark: extent.map_or(Offset(-1), |extent| extent.high_watermark),
        last_epoch: extent.map_or(LeaderEpoch(-1), |extent| extent.last_epoch),
        open_transactions: transactions.collect(),
        certainty: match entry.certainty {
            Certainty::Recorded => RECORDED,
            Certainty::Unverified => UNVERIFIED,
            Certainty::Scanned => SCANNED,
        },
    }
}

pub(super) async fn purge(
    broker: Arc<Broker>,
    context: RequestContext,
    request: PurgeTrashRequest,
) -> PurgeTrashResponse {
    if !context.allows(&broker, Operation::Alter, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return PurgeTrashResponse { error_code, entries: Vec::new() };
    }

    // On its own task, so that an entry is audited even if the client disconnects.
    let purged = tokio::spawn(purge_and_audit(broker, context, request)).await;
    match purged {
        Ok(entries) => PurgeTrashResponse { error_code: ErrorCode::None, entries },
        Err(_) => {
            PurgeTrashResponse { error_code: ErrorCode::UnknownServerError, entries: Vec::new() }
        }
    }
}

async fn purge_and_audit(
    broker: Arc<Broker>,
    context: RequestContext,
    PurgeTrashRequest { entry_ids, validate_only }: PurgeTrashRequest,
) -> Vec<PurgedEntry> {
    let (mut results, mut erased) = (Vec::new(), Vec::new());
    for entry_id in entry_ids {
        let mut result = PurgedEntry { entry_id, ..PurgedEntry::default() };
        if broker.shutdown.draining.is_requested() {
            result.error_code = ErrorCode::BrokerNotAvailable;
            results.push(result);
            continue;
        }

        match broker.replicas.purge_trash_entry(entry_id, validate_only).await {
            Ok(entry) => {
                result.bytes = signed(entry.bytes);
                erased.push((entry.partition.topic, entry_id));
            }
            // No message, so that a response stays proportional to its request.
            Err(PurgeError::NotFound) => result.error_code = ErrorCode::ResourceNotFound,
            Err(error) => {
                result.error_code = match error {
                    PurgeError::Storage(_) | PurgeError::Bucket => ErrorCode::KafkaStorageError,
                    _ => ErrorCode::InvalidRequest,
                };
                result.error_message = Some(error.to_string());
            }
        }
        results.push(result);
    }

    if !validate_only {
        let (principal, host) = (&context.principal, context.client_address);
        let entries = erased.iter().map(|(topic, id)| (topic.as_str(), *id));
        Audit::trash_changed(principal, host, "trash entry purged", entries, None);
    }
    results
}

fn class_code(class: TrashClass) -> i8 {
    match class {
        TrashClass::DeletedTopic => DELETED_TOPIC,
        TrashClass::ChangedRetention => CHANGED_RETENTION,
        TrashClass::PossibleLastCopy => POSSIBLE_LAST_COPY,
        TrashClass::UntilCommand => UNTIL_COMMAND,
    }
}

fn shown_path(path: &Path) -> String {
    absolute(path).as_deref().unwrap_or(path).display().to_string()
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
