//! The `--offset-json-file` of `kafka-delete-records.sh`.

use std::{fs::File, io::Read as _, path::Path};

use protocol::{Offset, PartitionIndex, TopicPartition, api::delete_records::HIGH_WATERMARK};
use serde::Deserialize;

use crate::{Error, offset_lookup::Offsets, printable};

const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Deserialize)]
struct OffsetFile {
    version: Option<i32>,
    partitions: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: i32,
    offset: i64,
}

/// Each partition's new start offset. -1 stands for its high watermark.
#[allow(clippy::disallowed_methods)] // The user's file is not on the simulated disk.
pub(super) fn read(path: &Path) -> Result<Offsets, Error> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| error.to_string()).and_then(|_| parse(&bytes)).map_err(|problem| {
        Error::Usage(format!("--offset-json-file {}: {}", path.display(), printable(&problem)))
            .with_tip(r#"the format is {"partitions": [{"topic": "orders", "partition": 0, "offset": 5}]}"#)
    })
}

fn parse(bytes: &[u8]) -> Result<Offsets, String> {
    let file: OffsetFile =
        serde_json::from_str(storage::properties::decode(bytes).trim_start_matches('\u{feff}'))
            .map_err(|error| error.to_string())?;
    if let Some(version) = file.version.filter(|version| *version != 1) {
        return Err(format!("version {version} is not supported"));
    }
    let mut offsets = Offsets::new();
    for Entry { topic, partition, offset } in file.partitions {
        let at =
            TopicPartition { topic: topic.as_str().into(), partition: PartitionIndex(partition) };
        if offset < HIGH_WATERMARK.0 {
            return Err(format!(
                "{at} has the offset {offset}; only -1, for the end, may be negative"
            ));
        }
        if offsets.insert(at.clone(), Offset(offset)).is_some() {
            return Err(format!("{at} is listed twice"));
        }
    }
    if offsets.is_empty() { Err("it lists no partition".to_owned()) } else { Ok(offsets) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_files_are_refused() {
        let entry = |offset| format!(r#"{{"topic": "a", "partition": 0, "offset": {offset}}}"#);
        for (text, problem) in [
            (format!(r#"{{"partitions": [{}, {}]}}"#, entry(1), entry(2)), "listed twice"),
            (format!(r#"{{"partitions": [{}]}}"#, entry(-2)), "only -1"),
            (format!(r#"{{"version": 2, "partitions": [{}]}}"#, entry(1)), "version 2"),
            (r#"{"partitions": [{"topic": "a", "partition": 0}]}"#.to_owned(), "`offset`"),
            (r#"{"partitions": []}"#.to_owned(), "no partition"),
        ] {
            assert!(parse(text.as_bytes()).unwrap_err().contains(problem), "{text}");
        }
    }
}
