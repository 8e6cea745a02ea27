//! Reads logs directly from a machine's disk, independently of the recovery code under test.

use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    path::{Path, PathBuf},
};

use protocol::{
    Offset, TopicId,
    records::{BatchHeader, Batches, validate},
};
use simdisk::{Crash, SimDisk};
use storage::formats::{JOURNAL_FILES, journal_entries, journal_marker_name};

use super::log::{BatchInfo, Log};

/// Read access to a machine's partition directories.
pub(crate) trait LogFiles: Send + Sync {
    /// The files, by name, of a partition directory such as `orders-0`. If several log directories
    /// have one, prefers the one with this topic id. `None` if there is none.
    fn partition(&self, directory: &str, topic: TopicId) -> Option<BTreeMap<String, Vec<u8>>>;

    /// The files of this topic's partition that would survive a power loss now, starting at the
    /// segment that contains `from`.
    fn on_device(
        &self,
        directory: &str,
        topic: TopicId,
        from: Offset,
    ) -> Option<BTreeMap<String, Vec<u8>>>;

    /// Like [`LogFiles::on_device`], with the journal's durable entries written into their segments.
    fn on_device_with_journal(
        &self,
        directory: &str,
        topic: TopicId,
        from: Offset,
    ) -> Option<BTreeMap<String, Vec<u8>>> {
        self.on_device(directory, topic, from)
    }

    /// The current content of the segment of this topic's partition that contains `offset`.
    fn segment(&self, directory: &str, topic: TopicId, offset: Offset) -> Option<Vec<u8>> {
        let mut files = self.partition(directory, topic)?;
        let name = segment_name(&mut files.keys().map(String::as_str), offset)?;
        files.remove(&name)
    }
}

/// The [`LogFiles`] of a simulated disk.
pub(crate) struct DiskFiles {
    disk: SimDisk,
    log_dirs: Vec<PathBuf>,
}

/// The current content of a segment.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) base_offset: Offset,
    pub(super) bytes: Vec<u8>,
}

impl DiskFiles {
    /// Reads from these log directories of `disk`.
    #[must_use]
    pub(crate) fn new(disk: SimDisk, log_dirs: Vec<PathBuf>) -> Self {
        Self { disk, log_dirs }
    }

    /// All partition directories with this name. A log directory that was offline during a topic's
    /// deletion still has the old one, while another may have that of the recreated topic.
    ///
    /// The copy of a moving log comes last: it is the log only once its source is renamed.
    fn directories_named(&self, directory: &str) -> impl Iterator<Item = PathBuf> {
        let paths = self.log_dirs.iter().map(|log_dir| log_dir.join(directory));
        let mut paths: Vec<_> =
            paths.filter(|path| self.disk.look_at_names(path, |_| ()).is_some()).collect();
        paths.sort_by_key(|path| self.disk.look_at(&path.join(UNCONFIRMED_COPY)).is_some());
        paths.into_iter()
    }

    /// The segments in all log directories, also those of logs that are not in service.
    pub(super) fn all_segments(&self) -> Vec<PathBuf> {
        self.log_dirs.iter().flat_map(|log_dir| segments_below(&self.disk, log_dir)).collect()
    }

    pub(super) fn content(&self, path: &Path) -> Vec<u8> {
        self.disk.look_at(path).unwrap_or_default()
    }

    /// The contents of the segments that are about to replace the one at `original`.
    pub(super) fn swapped_segments(&self, original: &Path) -> impl Iterator<Item = Vec<u8>> {
        let mut paths = segments_below(&self.disk, &original.with_file_name(""));
        paths.retain(|path| path.to_string_lossy().ends_with(SWAP));
        paths.into_iter().map(|path| self.content(&path))
    }

    /// The segments of this topic's partition that overlap `offsets`, in order. `None` unless exactly one
    /// log directory has the log.
    pub(super) fn segments_in(
        &self,
        directory: &str,
        topic: TopicId,
        offsets: &Range<Offset>,
    ) -> Option<Vec<Segment>> {
        let mut paths =
            self.directories_named(directory).filter(|path| self.belongs_to(topic, path));
        let path = paths.next().filter(|_| paths.next().is_none())?;

        let mut wanted = Vec::new();
        self.disk.look_at_names(&path, |names| {
            for name in names.rev() {
                let Some(base_offset) = base_offset_of(name, LOG) else { continue };
                if base_offset < offsets.end {
                    wanted.push((base_offset, path.join(name)));
                }
                if base_offset <= offsets.start {
                    break;
                }
            }
        })?;

        let read = |(base_offset, path): (Offset, PathBuf)| Segment {
            base_offset,
            bytes: self.content(&path),
        };
        Some(wanted.into_iter().rev().map(read).collect())
    }

    pub(super) fn log_dirs(&self) -> &[PathBuf] {
        &self.log_dirs
    }

    /// A separate disk with the files that a power loss would leave now.
    pub(super) fn after_power_loss(&self, seed: u64) -> SimDisk {
        let fork = self.disk.fork(seed);
        fork.crash(Crash::Power);
        fork.reopen()
    }

    fn belongs_to(&self, topic: TopicId, path: &Path) -> bool {
        let metadata = self.disk.look_at(&path.join(METADATA));
        metadata.and_then(|text| topic_in(&text)) == Some(topic)
    }
}

impl LogFiles for DiskFiles {
    fn partition(&self, directory: &str, topic: TopicId) -> Option<BTreeMap<String, Vec<u8>>> {
        let mut paths: Vec<_> = self.directories_named(directory).collect();
        let own = paths.iter().position(|path| self.belongs_to(topic, path));
        let path = (!paths.is_empty()).then(|| paths.swap_remove(own.unwrap_or(0)))?;
        let names: Vec<String> =
            self.disk.look_at_names(&path, |names| names.map(str::to_owned).collect())?;
        let read = |name: String| {
            let bytes = self.disk.look_at(&path.join(&name))?;
            Some((name, bytes))
        };
        Some(names.into_iter().filter_map(read).collect())
    }

    fn on_device(
        &self,
        directory: &str,
        topic: TopicId,
        from: Offset,
    ) -> Option<BTreeMap<String, Vec<u8>>> {
        // The directory may belong to a recreated topic by now.
        let path = self.directories_named(directory).find(|path| self.belongs_to(topic, path))?;
        let wanted = self.disk.look_at_names(&path, |names| names_from(names, from))?;
        let read = |name: String| {
            let bytes = self.disk.durable(&path.join(&name))?;
            Some((name, bytes))
        };
        Some(wanted.into_iter().filter_map(read).collect())
    }

    fn on_device_with_journal(
        &self,
        directory: &str,
        topic: TopicId,
        from: Offset,
    ) -> Option<BTreeMap<String, Vec<u8>>> {
        let mut files = self.on_device(directory, topic, from)?;
        let path = self.directories_named(directory).find(|path| self.belongs_to(topic, path))?;
        let journals = JOURNAL_FILES.map(|name| self.disk.durable(&path.with_file_name(name)));
        let mut markers = BTreeMap::new();
        for (entry, _) in journals.iter().flatten().flat_map(|bytes| journal_entries(bytes)) {
            let is_marked =
                || self.disk.durable(&path.join(journal_marker_name(entry.id))).is_some();
            if *markers.entry(entry.id).or_insert_with(is_marked)
                && let Some(segment) = files.get_mut(&format!("{:020}{LOG}", entry.segment.0))
            {
                let start = usize::try_from(entry.position).ok()?;
                let end = start + entry.batches.len();
                segment.resize(segment.len().max(end), 0);
                segment[start..end].copy_from_slice(entry.batches);
            }
        }
        Some(files)
    }

    fn segment(&self, directory: &str, topic: TopicId, offset: Offset) -> Option<Vec<u8>> {
        let path = self.directories_named(directory).find(|path| self.belongs_to(topic, path))?;
        let name = self.disk.look_at_names(&path, |names| segment_name(names, offset))??;
        self.disk.look_at(&path.join(name))
    }
}

impl fmt::Debug for DiskFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskFiles").field("log_dirs", &self.log_dirs).finish_non_exhaustive()
    }
}

/// A replica's log as read from the disk.
#[derive(Clone, Debug)]
pub(crate) struct DiskLog {
    /// The topic id in `partition.metadata`.
    pub(crate) topic: Option<TopicId>,
    /// The batches, or the reason why they cannot be read.
    pub(crate) log: Result<Log, String>,
    /// A wrong entry in an offset index or in the leader epoch checkpoint, if those were checked.
    pub(crate) bad_entry: Option<String>,
}

impl DiskLog {
    /// Creates a result without checking the indexes.
    pub(crate) fn new(topic: Option<TopicId>, log: Result<Log, String>) -> Self {
        Self { topic, log, bad_entry: None }
    }

    /// Reads a partition's directory.
    pub(crate) fn read(files: &BTreeMap<String, Vec<u8>>) -> Self {
        Self::new(topic_of(files), read_segments(files, None))
    }

    /// Reads a partition's directory up to `synced_end`, and checks the leader epoch checkpoint and
    /// the indexes of closed segments.
    pub(crate) fn read_synced(files: &BTreeMap<String, Vec<u8>>, synced_end: Offset) -> Self {
        let log = read_segments(files, Some(synced_end));
        let bad_entry =
            find_bad_index_entry(files).or_else(|| find_bad_epoch_entry(files, synced_end));
        Self { bad_entry, ..Self::new(topic_of(files), log) }
    }
}

const LOG: &str = ".log";
const SWAP: &str = ".log.swap";
const INDEX: &str = ".index";
const METADATA: &str = "partition.metadata";
const UNCONFIRMED_COPY: &str = "unconfirmed-copy";
const EPOCHS: &str = "leader-epoch-checkpoint";

/// Whether a path is that of a segment, or of one that a committed swap puts in place.
pub(super) fn is_segment(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    [LOG, SWAP].iter().any(|extension| base_offset_of(name, extension).is_some())
}

/// The base offset of a segment's `.log` file; `None` for any other path.
pub(super) fn segment_base_offset(path: &Path) -> Option<Offset> {
    base_offset_of(path.file_name()?.to_str()?, LOG)
}

/// Whether a path is that of a directory which only awaits its removal.
pub(super) fn is_deleted_directory(path: &Path) -> bool {
    path.to_string_lossy().ends_with("-delete")
}

/// The segments in a directory and its subdirectories, or the path itself if it is that of a segment.
pub(super) fn segments_below(disk: &SimDisk, path: &Path) -> Vec<PathBuf> {
    if is_segment(path) {
        return vec![path.to_owned()];
    }
    if is_deleted_directory(path) {
        return Vec::new();
    }

    let entries: Option<Vec<PathBuf>> =
        disk.look_at_names(path, |names| names.map(|name| path.join(name)).collect());
    entries.into_iter().flatten().flat_map(|entry| segments_below(disk, &entry)).collect()
}

/// The base offset in the name of a segment's file.
fn base_offset_of(name: &str, extension: &str) -> Option<Offset> {
    name.strip_suffix(extension)?.parse().ok().map(Offset)
}

/// The name of the segment that contains `offset`, among sorted file names.
fn segment_name(
    names: &mut dyn DoubleEndedIterator<Item = &str>,
    offset: Offset,
) -> Option<String> {
    let contains = |name: &&str| base_offset_of(name, LOG).is_some_and(|base| base <= offset);
    names.rev().find(contains).map(str::to_owned)
}

/// The contents of the segments among a partition's files.
pub(super) fn segments(files: &BTreeMap<String, Vec<u8>>) -> impl Iterator<Item = &[u8]> {
    let segments = files.iter().filter(|(name, _)| base_offset_of(name, LOG).is_some());
    segments.map(|(_, bytes)| bytes.as_slice())
}

/// Selects the files of a partition directory that are needed to read the log from `from` on.
fn names_from(names: &mut dyn DoubleEndedIterator<Item = &str>, from: Offset) -> Vec<String> {
    let (mut wanted, mut first) = (Vec::new(), None);
    // Iterate backwards, since hundreds of older segments may precede the wanted ones.
    for name in names.rev() {
        let log = base_offset_of(name, LOG);
        match log.or_else(|| base_offset_of(name, INDEX)) {
            Some(start) if first.is_some_and(|first| start < first) => break,
            Some(_) => {
                first = first.or_else(|| log.filter(|start| *start <= from));
                wanted.push(name.to_owned());
            }
            None if [METADATA, EPOCHS].contains(&name) => wanted.push(name.to_owned()),
            None => {}
        }
    }
    wanted
}

fn topic_of(files: &BTreeMap<String, Vec<u8>>) -> Option<TopicId> {
    topic_in(files.get(METADATA)?)
}

fn topic_in(metadata: &[u8]) -> Option<TopicId> {
    let text = std::str::from_utf8(metadata).ok()?;
    let id = text.lines().find_map(|line| line.strip_prefix("topic_id:"))?;
    id.trim().parse().ok()
}

/// Finds an index entry of a closed segment that does not point to the batch ending at its offset.
fn find_bad_index_entry(files: &BTreeMap<String, Vec<u8>>) -> Option<String> {
    let mut segments: Vec<(Offset, &Vec<u8>)> = files
        .iter()
        .filter_map(|(name, bytes)| Some((base_offset_of(name, LOG)?, bytes)))
        .collect();
    segments.pop();
    for (start, log) in segments {
        let name = format!("{:020}{INDEX}", start.0);
        for entry in files.get(&name).into_iter().flat_map(|index| index.chunks_exact(8)) {
            let number = |bytes: &[u8]| u32::from_be_bytes(bytes.try_into().expect("four bytes"));
            let (last, position) = (start.0 + i64::from(number(&entry[..4])), number(&entry[4..]));
            let rest = usize::try_from(position).ok().and_then(|position| log.get(position..));
            let batch = rest.and_then(|rest| BatchHeader::parse(rest).ok());
            if batch.is_none_or(|batch| batch.last_offset() != Offset(last)) {
                return Some(format!("{name} wrongly maps offset {last} to position {position}"));
            }
        }
    }
    None
}

/// Finds a batch before `end` whose leader epoch differs from the checkpoint's. Entries for the
/// deleted prefix of the log are ignored.
fn find_bad_epoch_entry(files: &BTreeMap<String, Vec<u8>>, end: Offset) -> Option<String> {
    let text = std::str::from_utf8(files.get(EPOCHS)?).ok()?;
    let entry = |line: &str| {
        let (epoch, start) = line.split_once(' ')?;
        Some((start.parse::<i64>().ok()?, epoch.parse::<i32>().ok()?))
    };
    let starts: BTreeMap<i64, i32> = text.lines().skip(2).filter_map(entry).collect();
    let batches = segments(files).flat_map(Batches::new).map_while(Result::ok);
    batches.take_while(|(header, _)| header.base_offset < end).find_map(|(header, _)| {
        let (at, epoch) = (header.base_offset, header.partition_leader_epoch);
        let listed = starts.range(..=at.0).next_back()?.1;
        (*listed != epoch.0).then(|| {
            format!("{EPOCHS} maps offset {at} to epoch {listed}, but the batch has epoch {epoch}")
        })
    })
}

/// Reads and validates the batches of all segments. It stops at `up_to`, since later data may be
/// torn.
fn read_segments(files: &BTreeMap<String, Vec<u8>>, up_to: Option<Offset>) -> Result<Log, String> {
    let mut log: Option<Log> = None;
    for (name, bytes) in files {
        let Some(base) = name.strip_suffix(".log") else { continue };
        let base = Offset(base.parse().map_err(|_| format!("invalid segment name {name}"))?);
        let log = log.get_or_insert_with(|| Log::empty_at(base));
        if up_to.is_some_and(|up_to| log.end() >= up_to) {
            break;
        }
        if base != log.end() {
            return Err(format!(
                "segment {name} does not start at the previous end offset {}",
                log.end()
            ));
        }
        let mut batches = Batches::new(bytes);
        for batch in batches.by_ref() {
            let (header, batch) = batch.map_err(|error| format!("in {name}: {error}"))?;
            validate(batch).map_err(|error| {
                format!("in {name}, the batch at offset {}: {error}", header.base_offset)
            })?;
            if header.base_offset < log.end() {
                return Err(format!(
                    "in {name}, the batch at offset {} overlaps the log, which ends at {}",
                    header.base_offset,
                    log.end()
                ));
            }
            log.append(BatchInfo::from(&header));
            if up_to.is_some_and(|up_to| log.end() >= up_to) {
                return Ok(std::mem::take(log));
            }
        }
        if !batches.rest().is_empty() {
            return Err(format!("{name} ends with {} torn bytes", batches.rest().len()));
        }
    }
    Ok(log.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::{
        LeaderEpoch, Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    fn batch(base: i64, records: usize) -> Bytes {
        let mut builder = BatchBuilder::new();
        for _ in 0..records {
            builder.append(Timestamp(1), None, Some(b"v"), &[]);
        }
        builder.finish(&BatchOptions {
            base_offset: Offset(base),
            partition_leader_epoch: LeaderEpoch(0),
            ..BatchOptions::default()
        })
    }

    fn files(files: &[(&str, Vec<u8>)]) -> BTreeMap<String, Vec<u8>> {
        files.iter().map(|(name, bytes)| ((*name).to_owned(), bytes.clone())).collect()
    }

    #[test]
    fn only_segments_from_the_offset_on_are_selected() {
        let names = |from| {
            let names =
                ["00.index", "00.log", "05.index", "05.log", "05.snapshot", "09.log", METADATA];
            names_from(&mut names.into_iter(), Offset(from))
        };
        assert_eq!(names(9), [METADATA, "09.log"]);
        assert_eq!(names(8), [METADATA, "09.log", "05.log", "05.index"]);
        assert_eq!(names(0).len(), 6);
    }

    const FIRST: &str = "00000000000000000000.log";
    const SECOND: &str = "00000000000000000005.log";

    #[test]
    fn segments_are_read_one_after_another() {
        let first = [batch(0, 2), batch(2, 3)].concat();
        let found = DiskLog::read(&files(&[(FIRST, first), (SECOND, batch(5, 1).to_vec())]));
        let log = found.log.unwrap();
        assert_eq!((log.start(), log.end(), log.batches().count()), (Offset(0), Offset(6), 3));
    }

    #[test]
    fn torn_corrupt_or_missing_data_is_reported() {
        let whole = [batch(0, 2), batch(2, 3)].concat();
        let torn = whole[..whole.len() - 1].to_vec();
        let mut damaged = whole;
        *damaged.last_mut().unwrap() ^= 1;
        for bytes in [torn, damaged] {
            assert!(DiskLog::read(&files(&[(FIRST, bytes)])).log.is_err());
        }
        let gap = files(&[(FIRST, batch(0, 2).to_vec()), (SECOND, batch(5, 1).to_vec())]);
        assert!(DiskLog::read(&gap).log.is_err());
    }

    #[test]
    fn data_after_the_synced_end_is_ignored() {
        let torn = [batch(0, 2), batch(2, 3), batch(5, 1).slice(..30)].concat();
        let found = DiskLog::read_synced(&files(&[(FIRST, torn)]), Offset(5));
        assert_eq!(found.log.unwrap().end(), Offset(5));
    }

    #[test]
    fn epoch_checkpoint_must_match_the_batches() {
        let log = [batch(0, 2), batch(2, 3)].concat();
        for (epochs, end, is_wrong) in [
            ("0\n1\n0 0\n", 5, false),
            ("0\n2\n0 0\n1 2\n", 5, true),
            ("0\n2\n0 0\n1 2\n", 2, false),
            ("0\n1\n3 2\n", 5, true),
        ] {
            let found = files(&[(FIRST, log.clone()), (EPOCHS, epochs.as_bytes().to_vec())]);
            let found = DiskLog::read_synced(&found, Offset(end));
            assert_eq!(found.bad_entry.is_some(), is_wrong, "{epochs:?} up to {end}");
        }
    }

    #[test]
    fn index_of_a_closed_segment_must_match_its_batches() {
        let first = [batch(0, 2), batch(2, 3)].concat();
        let position = u32::try_from(batch(0, 2).len()).unwrap();
        for (offset, is_wrong) in [(4_u32, false), (5, true)] {
            let index = [offset.to_be_bytes(), position.to_be_bytes()].concat();
            let index_file = "00000000000000000000.index";
            let segments = [(FIRST, first.clone()), (SECOND, batch(5, 1).to_vec())];
            let [first, second] = segments;
            let found =
                DiskLog::read_synced(&files(&[first, (index_file, index), second]), Offset(6));
            assert_eq!(found.bad_entry.is_some(), is_wrong, "{offset}");
        }
    }
}
