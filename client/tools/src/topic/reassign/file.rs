//! The JSON file of `kafka-reassign-partitions.sh`.

use std::path::Path;

use protocol::{BrokerId, PartitionIndex, TopicPartition};
use serde::Deserialize;

use super::Targets;
use crate::{Error, printable::printable};

/// The value of `log_dirs` that leaves the choice of the directory to the broker.
const ANY_LOG_DIR: &str = "any";

#[derive(Deserialize)]
struct File {
    version: Option<i64>,
    partitions: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    #[serde(default)]
    log_dirs: Vec<String>,
}

#[allow(clippy::disallowed_methods, reason = "a command's input file is not simulated")]
pub(super) fn read(path: &Path) -> Result<Targets, Error> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string());
    let targets = text.and_then(|text| parse(&text));
    targets.map_err(|reason| Error::Usage(printable(&format!("{}: {reason}", path.display()))))
}

fn parse(text: &str) -> Result<Targets, String> {
    let file: File = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if let Some(version) = file.version.filter(|version| *version != 1) {
        return Err(format!("version {version} is not supported, only version 1"));
    }
    if file.partitions.is_empty() {
        return Err("the file lists no partition".to_owned());
    }
    let mut targets = Targets::new();
    for Entry { topic, partition, replicas, log_dirs } in file.partitions {
        let at =
            TopicPartition { topic: topic.as_str().into(), partition: PartitionIndex(partition) };
        if let Some(dir) = log_dirs.iter().find(|dir| *dir != ANY_LOG_DIR) {
            return Err(format!(
                "{at} names the log directory {dir}, but this command accepts only \"{ANY_LOG_DIR}\"; \
                 kafka-reassign-partitions.sh also moves replicas between directories"
            ));
        }
        if targets.insert(at.clone(), replicas.into_iter().map(BrokerId).collect()).is_some() {
            return Err(format!("{at} is listed more than once"));
        }
    }
    Ok(targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(entries: &[&str]) -> String {
        let entry = |rest: &&str| format!(r#"{{"topic":"t","partition":0,{rest}}}"#);
        let entries: Vec<_> = entries.iter().map(entry).collect();
        format!(r#"{{"version":1,"partitions":[{}]}}"#, entries.join(","))
    }

    #[test]
    fn output_of_kafkas_tool_is_read() {
        let targets = parse(&file(&[r#""replicas":[3,1],"log_dirs":["any","any"]"#])).unwrap();
        assert_eq!(Vec::from_iter(targets.into_values()), [[BrokerId(3), BrokerId(1)]]);
    }

    #[test]
    fn bad_file_is_refused_with_the_reason() {
        for (text, reason) in [
            (file(&[]), "no partition"),
            (file(&[r#""replicas":[1]"#; 2]), "t-0 is listed more than once"),
            (file(&[r#""replicas":[1],"log_dirs":["/a"]"#]), "log directory /a"),
            (file(&[r#""replica":[1]"#]), "missing field `replicas`"),
            (r#"{"version":2,"partitions":[]}"#.to_owned(), "version 2"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
