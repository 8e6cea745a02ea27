//! The JSON file of `kafka-reassign-partitions.sh`.

use std::{collections::BTreeMap, path::Path};

use client::Admin;
use protocol::{BrokerId, PartitionIndex, TopicPartition};
use serde::Deserialize;

use super::Targets;
use crate::{Error, printable::printable};

/// The value of `log_dirs` that leaves the choice of the directory to the broker.
pub(crate) const ANY_LOG_DIR: &str = "any";

/// The content of a file.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) targets: Targets,
    /// The log directories that the file names, by broker.
    pub(crate) log_dirs: BTreeMap<BrokerId, BTreeMap<TopicPartition, String>>,
}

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
pub(crate) fn read(path: &Path) -> Result<Plan, Error> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    let text = bytes.map(|bytes| storage::properties::decode(&bytes));
    let plan = text.and_then(|text| parse(text.trim_start_matches('\u{feff}')));
    plan.map_err(|reason| Error::Usage(printable(&format!("{}: {reason}", path.display()))))
}

fn parse(text: &str) -> Result<Plan, String> {
    let file: File = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if let Some(version) = file.version.filter(|version| *version != 1) {
        return Err(format!("version {version} is not supported, only version 1"));
    }
    if file.partitions.is_empty() {
        return Err("the file lists no partition".to_owned());
    }
    let mut plan = Plan::default();
    for Entry { topic, partition, replicas, log_dirs } in file.partitions {
        let at =
            TopicPartition { topic: topic.as_str().into(), partition: PartitionIndex(partition) };
        let is_named = |dir: &String| dir != ANY_LOG_DIR;
        if log_dirs.len() != replicas.len() && log_dirs.iter().any(is_named) {
            return Err(format!(
                "{at} has {} replicas, but {} log_dirs",
                replicas.len(),
                log_dirs.len()
            ));
        }
        for (broker, dir) in replicas.iter().zip(log_dirs).filter(|(_, dir)| is_named(dir)) {
            plan.log_dirs.entry(BrokerId(*broker)).or_default().insert(at.clone(), dir);
        }
        if plan.targets.insert(at.clone(), replicas.into_iter().map(BrokerId).collect()).is_some() {
            return Err(format!("{at} is listed more than once"));
        }
    }
    Ok(plan)
}

impl Plan {
    /// Checks that the named log directories need no move. The rollback file of Kafka's tool names
    /// the directory of every replica.
    ///
    /// Returns the number of replicas whose broker will choose among several directories.
    pub(super) async fn check_log_dirs(&self, admin: &Admin) -> Result<usize, Error> {
        let mut chosen_by_broker = 0;
        for (broker, named) in &self.log_dirs {
            let partitions: Vec<_> = named.keys().cloned().collect();
            let dirs = admin.describe_log_dirs(*broker, Some(&partitions)).await?;
            for (at, path) in named {
                let current = dirs.iter().find(|dir| {
                    let topics = dir.topics.iter().filter(|topic| topic.name == at.topic);
                    let mut replicas = topics.flat_map(|topic| &topic.partitions);
                    replicas.any(|it| it.partition_index == at.partition && !it.is_future_key)
                });
                let is_named = |dir: &str| Path::new(dir) == Path::new(path);
                let (problem, tip) = match current {
                    _ if !dirs.iter().any(|dir| is_named(&dir.log_dir)) => (
                        format!("broker {broker} has no log directory {path}"),
                        format!(
                            "`ottla cluster log-dirs` lists them, and \"{ANY_LOG_DIR}\" lets the broker choose"
                        ),
                    ),
                    Some(dir) if !is_named(&dir.log_dir) => (
                        format!(
                            "its replica on broker {broker} is in {}, not in {path}",
                            dir.log_dir
                        ),
                        format!(
                            "first run `ottla cluster log-dirs move {at} --broker {broker} --to {path}`"
                        ),
                    ),
                    _ => {
                        chosen_by_broker += usize::from(current.is_none() && dirs.len() > 1);
                        continue;
                    }
                };
                let message = printable(&format!("nothing was moved: {at}: {problem}"));
                return Err(Error::Usage(message).with_tip(printable(&tip)));
            }
        }
        Ok(chosen_by_broker)
    }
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
        let plan = parse(&file(&[r#""replicas":[3,1],"log_dirs":["any","/a"]"#])).unwrap();
        assert_eq!(Vec::from_iter(plan.targets.into_values()), [[BrokerId(3), BrokerId(1)]]);
        assert_eq!(Vec::from_iter(plan.log_dirs.into_keys()), [BrokerId(1)]);
    }

    #[test]
    fn bad_file_is_refused_with_the_reason() {
        for (text, reason) in [
            (file(&[]), "no partition"),
            (file(&[r#""replicas":[1]"#; 2]), "t-0 is listed more than once"),
            (file(&[r#""replicas":[1,2],"log_dirs":["/a"]"#]), "2 replicas, but 1 log_dirs"),
            (file(&[r#""replica":[1]"#]), "missing field `replicas`"),
            (r#"{"version":2,"partitions":[]}"#.to_owned(), "version 2"),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
