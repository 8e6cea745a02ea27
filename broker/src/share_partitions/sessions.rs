//! Share sessions: the partitions from which a member fetches on this broker. A session has no idle
//! timeout. It ends with its last request, or with its connection.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use coordinator::share::Refusal;
use protocol::{
    ErrorCode, GroupId, MemberId,
    api::share_fetch::{SESSION_EPOCH_FINAL, SESSION_EPOCH_INITIAL},
    bug, rarely,
    sync::Mutex,
};

use super::{Attachment, PartitionKey, SharePartitionManager};

/// The limit on the partitions of all sessions. They need not exist, so nothing else bounds them.
const PARTITIONS_MAX: usize = 500_000;

/// The part of a ShareFetch or ShareAcknowledge that concerns its session.
#[derive(Debug)]
pub(crate) struct SessionRequest<'a> {
    pub(crate) group: &'a GroupId,
    pub(crate) member: &'a MemberId,
    pub(crate) epoch: i32,
    /// The sequence number of the request's connection.
    pub(crate) connection: u64,
    pub(crate) added: &'a [PartitionKey],
    pub(crate) forgotten: &'a [PartitionKey],
}

#[derive(Debug)]
pub(crate) struct ShareSession {
    pub(crate) group: GroupId,
    pub(crate) member: MemberId,
    /// Stops a waiting fetch from acquiring records that nobody would release.
    has_ended: AtomicBool,
    partitions: Mutex<BTreeMap<PartitionKey, Option<Arc<Attachment>>>>,
    /// The first partition with records in the last response that had any.
    pub(super) cursor: Mutex<Option<PartitionKey>>,
}

#[derive(Debug)]
struct Entry {
    session: Arc<ShareSession>,
    next_epoch: i32,
    /// KAFKA-19950: the close of a member's earlier connection must not end its new session.
    connection: u64,
    partition_count: usize,
}

#[derive(Debug)]
pub(super) struct ShareSessions {
    entries: BTreeMap<(GroupId, MemberId), Entry>,
    sessions_max: usize,
    partition_count: usize,
}

impl ShareSessions {
    pub(super) fn new(sessions_max: usize) -> Self {
        Self { entries: BTreeMap::new(), sessions_max, partition_count: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Opens or continues a session. A final request removes it, and the caller releases its records
    /// after the request's acknowledgements. A new session leaves the member's records acquired.
    ///
    /// # Errors
    /// SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH, SHARE_SESSION_LIMIT_REACHED.
    pub(super) fn begin(
        &mut self,
        request: &SessionRequest<'_>,
    ) -> Result<Arc<ShareSession>, Refusal> {
        let key = (request.group.clone(), request.member.clone());
        if request.epoch == SESSION_EPOCH_FINAL {
            return self.remove(&key).ok_or_else(|| ErrorCode::ShareSessionNotFound.into());
        }

        let is_initial = request.epoch == SESSION_EPOCH_INITIAL;
        let is_new = is_initial && !self.entries.contains_key(&key);
        let limit_reached =
            |message| Err(Refusal::new(ErrorCode::ShareSessionLimitReached, message));
        if is_new
            && (self.entries.len() >= self.sessions_max || rarely!("a share session is refused"))
        {
            return limit_reached("The broker has group.share.max.share.sessions sessions.");
        }
        let growth = match self.entries.get(&key).filter(|_| !is_initial) {
            Some(entry) => entry.session.count_new(request.added),
            None => request.added.len(),
        };
        if self.partition_count + growth > PARTITIONS_MAX {
            return limit_reached("The broker's share sessions would exceed 500,000 partitions.");
        }

        let stale = self.entries.get(&key).filter(|_| bug!(OldConnectionEndsShareSession));
        let connection = stale.map_or(request.connection, |entry| entry.connection);
        if is_initial {
            let cursor = self.remove(&key).and_then(|old| *old.cursor.lock());
            let session = Arc::new(ShareSession {
                group: key.0.clone(),
                member: key.1.clone(),
                has_ended: AtomicBool::new(false),
                partitions: Mutex::default(),
                cursor: Mutex::new(cursor),
            });
            let entry =
                Entry { session, next_epoch: request.epoch, connection: 0, partition_count: 0 };
            self.entries.insert(key.clone(), entry);
        }

        let entry = self.entries.get_mut(&key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if request.epoch != entry.next_epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch.into());
        }
        entry.next_epoch = request.epoch.checked_add(1).unwrap_or(1);
        entry.connection = connection;

        let mut partitions = entry.session.partitions.lock();
        request.added.iter().for_each(|key| _ = partitions.entry(*key).or_default());
        request.forgotten.iter().for_each(|key| drop(partitions.remove(key)));
        self.partition_count = self.partition_count + partitions.len() - entry.partition_count;
        entry.partition_count = partitions.len();
        drop(partitions);
        let session = Arc::clone(&entry.session);
        debug_assert_eq!(
            self.partition_count,
            self.entries.values().map(|it| it.partition_count).sum::<usize>()
        );
        Ok(session)
    }

    pub(super) fn remove_connection(&mut self, connection: u64) -> Vec<Arc<ShareSession>> {
        let entries = self.entries.iter().filter(|(_, entry)| entry.connection == connection);
        let keys: Vec<_> = entries.map(|(key, _)| key.clone()).collect();
        keys.iter().filter_map(|key| self.remove(key)).collect()
    }

    fn remove(&mut self, key: &(GroupId, MemberId)) -> Option<Arc<ShareSession>> {
        let Entry { session, partition_count, .. } = self.entries.remove(key)?;
        self.partition_count -= partition_count;
        session.has_ended.store(true, Ordering::SeqCst);
        Some(session)
    }
}

impl ShareSession {
    /// The partitions, from the one after the cursor. Each comes first in turn, however the member's other
    /// requests and empty partitions fall in between.
    pub(crate) fn partitions(&self) -> Vec<PartitionKey> {
        let mut keys: Vec<_> = self.partitions.lock().keys().copied().collect();
        let first = match *self.cursor.lock() {
            Some(cursor) => keys.partition_point(|key| *key <= cursor),
            // Members that fetch only once, each with a new random id, must not all start at the same partition.
            None => {
                self.member.as_str().bytes().map(usize::from).sum::<usize>() % keys.len().max(1)
            }
        };
        keys.rotate_left(first);
        keys
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }

    fn count_new(&self, keys: &[PartitionKey]) -> usize {
        let partitions = self.partitions.lock();
        keys.iter().filter(|key| !partitions.contains_key(key)).count()
    }

    /// The session's attachment to a share-partition. One that has closed is replaced.
    pub(super) fn attachment(
        &self,
        manager: &Arc<SharePartitionManager>,
        key: PartitionKey,
    ) -> Result<Arc<Attachment>, ErrorCode> {
        let mut partitions = self.partitions.lock();
        let slot = partitions.get_mut(&key).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let attachment = match slot.take().filter(|it| it.handle.inspect(|_| ()).is_ok()) {
            Some(attachment) => attachment,
            None => Arc::new(manager.attach(&self.group, key)?),
        };
        Ok(Arc::clone(slot.insert(attachment)))
    }
}
