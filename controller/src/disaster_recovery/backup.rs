//! Metadata backups: the file format, and MetadataBackup, the Ottla-specific API that takes one.
//!
//! ```text
//! "OTTLA-METADATA\n"   the length of the body, 8 bytes   the body   its CRC-32C, 4 bytes
//! ```
//!
//! The body has a type and a version like every stored value, and holds the image as records.

use std::{panic::catch_unwind, sync::Arc};

use bytes::{BufMut, Bytes, BytesMut};
use metadata::{ClusterImage, RecordBatch, record::QuorumGeneration};
use protocol::{BrokerId, DecodeError, ErrorCode, Stored, Timestamp, records::crc32c};

use crate::{inspection::StoredMetadata, raft::check_level};

const MAGIC: &[u8] = b"OTTLA-METADATA\n";

protocol::api! {
    key MetadataBackup, versions 0..=0, flexible 0..;

    /// Requests the metadata that the receiving node has. It is not forwarded.
    request MetadataBackupRequest {
        /// Whether a broker first catches up with the active controller, if there is one.
        catch_up: bool { 0.. },
    }

    response MetadataBackupResponse {
        error_code: ErrorCode { 0.. },
        /// Whether the node is the active controller, or has just caught up with it.
        is_current: bool { 0.. },
        /// The content of a backup file.
        file: Bytes { 0.. },
    }
}

protocol::stored! {
    /// The body of a backup file. [`Backup`] describes the fields.
    type 9, versions 0..=0;
    StoredBackup {
        cluster_id: String { 0.. },
        node_id: BrokerId { 0.. },
        taken_at: Timestamp { 0.. },
        index: i64 { 0.. },
        committed_index: i64 { 0.. },
        /// -1 if unknown.
        last_term: i64 { 0.. },
        term: u64 { 0.. },
        latest_generation: QuorumGeneration { 0.. },
        /// An encoded [`RecordBatch`].
        image: Bytes { 0.. },
    }
}

/// One node's copy of the metadata, with its position in the metadata log.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Backup {
    /// The cluster's id.
    pub cluster_id: String,
    /// The node that had this copy.
    pub node_id: BrokerId,
    /// When the copy was taken, by that node's clock.
    pub taken_at: Timestamp,
    /// The last entry that the image includes; -1 if none.
    pub index: i64,
    /// The last entry that the node knew to be committed. Only a stopped store has later ones.
    pub committed_index: i64,
    /// The term of entry `index`. A broker does not know it.
    pub last_term: Option<u64>,
    /// The highest term that the node knew.
    pub term: u64,
    /// The highest generation that the node knew, which may supersede the image's.
    pub latest_generation: QuorumGeneration,
    /// The metadata, including sensitive values.
    pub image: Arc<ClusterImage>,
}

/// Why bytes are not a usable backup.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidBackup {
    /// The magic string is missing.
    #[error("it is not an Ottla metadata backup")]
    Foreign,
    /// The file is shorter or longer than its header says.
    #[error("it is truncated or has extra bytes: its length of {0} differs from its header's")]
    Length(usize),
    /// The checksum does not match.
    #[error("it is damaged: its checksum does not match")]
    Checksum,
    /// The body has a version or a record that this build does not know.
    #[error("it was written by a newer version of ottla: {0}")]
    Unsupported(String),
    /// The records contradict each other.
    #[error("its records are inconsistent")]
    Inconsistent,
}

impl Backup {
    /// The copy in a stopped controller's store. It includes the entries that the controller did
    /// not know to be committed: they may have been, and Raft would commit them if it were elected.
    #[must_use]
    pub fn of_store(stored: &StoredMetadata, now: Timestamp) -> Self {
        let index = |index: Option<u64>| index.map_or(-1, crate::published::signed);
        Self {
            cluster_id: stored.format.cluster_id.clone(),
            node_id: stored.format.key.node_id,
            taken_at: now,
            index: index(stored.last_entry.map(|(_, index)| index)),
            committed_index: index(stored.committed_index),
            last_term: stored.last_entry.map(|(term, _)| term),
            term: stored.term.unwrap_or(0),
            latest_generation: stored
                .superseded_by
                .unwrap_or_else(|| stored.last_image.generation()),
            image: Arc::clone(&stored.last_image),
        }
    }

    /// The content of a backup file.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let image = RecordBatch::pack(&self.image.to_records(), self.image.metadata_version());
        let stored = StoredBackup {
            cluster_id: self.cluster_id.clone(),
            node_id: self.node_id,
            taken_at: self.taken_at,
            index: self.index,
            committed_index: self.committed_index,
            last_term: self.last_term.and_then(|term| i64::try_from(term).ok()).unwrap_or(-1),
            term: self.term,
            latest_generation: self.latest_generation,
            image: image.to_bytes(),
        };
        frame(&stored.to_bytes())
    }

    /// Decodes the content of a backup file.
    ///
    /// # Errors
    /// [`InvalidBackup`].
    pub fn decode(file: &Bytes) -> Result<Self, InvalidBackup> {
        let unsupported = |error: DecodeError| InvalidBackup::Unsupported(error.to_string());
        let stored = StoredBackup::from_bytes(body(file)?).map_err(unsupported)?;
        let records = RecordBatch::from_bytes(stored.image).and_then(|batch| batch.unpack());
        let records = records.map_err(unsupported)?;
        let level = records.iter().try_for_each(check_level);
        level.map_err(|error| InvalidBackup::Unsupported(error.to_string()))?;
        // A replay asserts that each record fits the image.
        let image = catch_unwind(|| {
            let mut image = ClusterImage::default();
            records.iter().for_each(|record| image.replay(record));
            image
        });
        Ok(Self {
            cluster_id: stored.cluster_id,
            node_id: stored.node_id,
            taken_at: stored.taken_at,
            index: stored.index,
            committed_index: stored.committed_index,
            last_term: u64::try_from(stored.last_term).ok(),
            term: stored.term,
            latest_generation: stored.latest_generation,
            image: Arc::new(image.map_err(|_| InvalidBackup::Inconsistent)?),
        })
    }
}

fn frame(body: &[u8]) -> Bytes {
    let mut file = BytesMut::from(MAGIC);
    file.put_u64(body.len() as u64);
    file.put_slice(body);
    file.put_u32(crc32c(body));
    file.freeze()
}

/// The verified body of a file.
fn body(file: &Bytes) -> Result<Bytes, InvalidBackup> {
    let rest = file.strip_prefix(MAGIC).ok_or(InvalidBackup::Foreign)?;
    let wrong_length = || InvalidBackup::Length(file.len());
    let (length, rest) = rest.split_first_chunk().ok_or_else(wrong_length)?;
    let (body, checksum) = rest.split_last_chunk().ok_or_else(wrong_length)?;
    if u64::from_be_bytes(*length) != body.len() as u64 {
        return Err(wrong_length());
    }
    if u32::from_be_bytes(*checksum) != crc32c(body) {
        return Err(InvalidBackup::Checksum);
    }
    Ok(file.slice_ref(body))
}

#[cfg(test)]
mod tests {
    use metadata::{MetadataVersion, record::RemoveTopicRecord};

    use super::*;

    fn example() -> Backup {
        let mut image = ClusterImage::default();
        ClusterImage::bootstrap_records().iter().for_each(|record| image.replay(record));
        let (cluster_id, image) = ("cluster".to_owned(), Arc::new(image));
        Backup { cluster_id, image, index: 7, last_term: Some(2), term: 3, ..Backup::default() }
    }

    #[test]
    fn backup_round_trips() {
        assert_eq!(Backup::decode(&example().encode()), Ok(example()));
    }

    #[test]
    fn every_truncation_and_every_flipped_bit_is_refused() {
        let file = example().encode();
        for at in 0..file.len() {
            let expected =
                if at < MAGIC.len() { InvalidBackup::Foreign } else { InvalidBackup::Length(at) };
            assert_eq!(Backup::decode(&file.slice(..at)), Err(expected));
            let mut damaged = file.to_vec();
            damaged[at] ^= 1;
            assert!(Backup::decode(&damaged.into()).is_err(), "byte {at}");
        }
    }

    #[test]
    fn newer_and_inconsistent_contents_are_refused() {
        let newer = Backup::decode(&frame(&[9, 1]));
        assert!(matches!(newer, Err(InvalidBackup::Unsupported(_))), "{newer:?}");
        let records = [RemoveTopicRecord::default().into()];
        let image = RecordBatch::pack(&records, MetadataVersion::CURRENT).to_bytes();
        let body = StoredBackup { image, ..StoredBackup::default() }.to_bytes();
        assert_eq!(Backup::decode(&frame(&body)), Err(InvalidBackup::Inconsistent));
    }
}
