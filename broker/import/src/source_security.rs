//! Looks for ACLs and credentials in Kafka's metadata log. None is imported, but they show that the
//! source was secured, and that an open cluster is probably a mistake.

use std::{
    fs::{self, File},
    io::{BufReader, Read as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use protocol::records::{Batch, LOG_OVERHEAD};

use crate::{Error, Progress, error::at};

const METADATA_LOG: &str = "__cluster_metadata-0";

/// Kafka writes no batch above 8 MiB.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// Kafka's record types. A record's value starts with a frame version, 1, and then the type.
const DELEGATION_TOKEN: u8 = 10;
const SCRAM_CREDENTIAL: u8 = 11;
const CLIENT_QUOTA: u8 = 14;
const ACCESS_CONTROL_ENTRY: u8 = 18;

/// The kinds of records in Kafka's metadata log and snapshots, even if they were deleted later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SourceSecurity {
    /// Whether a source directory has a metadata log. If not, nothing is known.
    pub has_metadata_log: bool,
    /// Whether it has ACLs.
    pub has_acls: bool,
    /// Whether it has SCRAM credentials or delegation tokens.
    pub has_credentials: bool,
    /// Whether it has client quotas.
    pub has_quotas: bool,
}

impl SourceSecurity {
    /// Reads the metadata log of each source directory that has one.
    ///
    /// # Errors
    /// A failed read, or [`Error::Interrupted`].
    pub fn read(sources: &[PathBuf], progress: &Progress) -> Result<Self, Error> {
        let mut found = Self::default();
        for dir in sources.iter().map(|dir| dir.join(METADATA_LOG)).filter(|dir| dir.is_dir()) {
            for entry in fs::read_dir(&dir).map_err(at(&dir))? {
                let path = entry.map_err(at(&dir))?.path();
                if path.extension().is_some_and(|it| it == "log" || it == "checkpoint") {
                    found.read_file(&path, progress)?;
                }
            }
        }
        Ok(found)
    }

    /// Reads up to the first invalid batch, which is normally a torn write at the end.
    fn read_file(&mut self, path: &Path, progress: &Progress) -> Result<(), Error> {
        let mut file = BufReader::new(File::open(path).map_err(at(path))?);
        loop {
            progress.advance(0)?;
            let mut bytes = Vec::new();
            let mut append = |bytes: &mut Vec<u8>, count: usize| {
                file.by_ref().take(count as u64).read_to_end(bytes).map_err(at(path))
            };
            append(&mut bytes, LOG_OVERHEAD)?;
            let Ok(length) = <[u8; 4]>::try_from(bytes.get(8..).unwrap_or_default()) else {
                return Ok(());
            };
            append(&mut bytes, (u32::from_be_bytes(length) as usize).min(BATCH_BYTES_MAX))?;
            let Ok(batch) = Batch::decode(&Bytes::from(bytes), BATCH_BYTES_MAX) else {
                return Ok(());
            };
            self.has_metadata_log = true;
            // Only Raft's control records have a key.
            for record in batch.owned_records().map_while(Result::ok).filter(|it| it.key.is_none())
            {
                match record.value.as_deref() {
                    Some([1, ACCESS_CONTROL_ENTRY, ..]) => self.has_acls = true,
                    Some([1, SCRAM_CREDENTIAL | DELEGATION_TOKEN, ..]) => {
                        self.has_credentials = true
                    }
                    Some([1, CLIENT_QUOTA, ..]) => self.has_quotas = true,
                    _ => {}
                }
            }
        }
    }
}
