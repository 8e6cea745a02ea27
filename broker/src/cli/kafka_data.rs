//! Recognises a log directory of Apache Kafka before a node writes to it.
//!
//! Its `meta.properties` is valid for a node too. But the topics are only in Kafka's metadata, so a
//! broker would set their logs aside, and a controller's store would keep Kafka from starting again.

use std::path::Path;

use base::config::{BrokerConfig, ConfigError, read_text};

const OF_KAFKA: [&str; 2] = ["__cluster_metadata-0", "bootstrap.checkpoint"];

/// A directory with one of these has been in use by a node, and stays so.
const OF_OTTLA: [&str; 2] = ["quorum.properties", "metadata-position.properties"];

pub(super) fn refuse(config: &BrokerConfig) -> Result<(), ConfigError> {
    match config.log_dirs.iter().chain([&config.metadata_log_dir]).find(|dir| is_of_kafka(dir)) {
        None => Ok(()),
        Some(dir) => Err(ConfigError::Rule(format!(
            "{} has the data of Apache Kafka, and was not changed; give this node an empty directory or a new \
             volume, into which `ottla import` can copy the topics (docs/start/migrate.md)",
            dir.display()
        ))),
    }
}

fn is_of_kafka(dir: &Path) -> bool {
    let has = |name: &&str| dir.join(name).exists();
    let is_of_zookeeper = |text: String| text.lines().any(|line| line.starts_with("broker.id="));
    !OF_OTTLA.iter().any(has)
        && (OF_KAFKA.iter().any(has)
            || read_text(&dir.join("meta.properties")).is_ok_and(is_of_zookeeper))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)] // The test writes real files.
mod tests {
    use super::*;

    #[test]
    fn directory_is_kafkas_unless_a_node_has_used_it() {
        for (meta, files, expected) in [
            ("node.id=1", &["orders-0"][..], false),
            ("node.id=1", &["__cluster_metadata-0"], true),
            ("node.id=1", &["__cluster_metadata-0", "quorum.properties"], false),
            ("version=0\nbroker.id=1", &[], true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            for name in files.iter().chain(&["meta.properties"]) {
                std::fs::write(dir.path().join(name), meta).unwrap();
            }
            assert_eq!(is_of_kafka(dir.path()), expected, "{files:?}");
        }
    }
}
