//! The log directories of brokers, as tables and as JSON.

use indicatif::BinaryBytes;
use protocol::{BrokerId, api::describe_log_dirs::DescribeLogDirsResult};
use serde::Serialize;

use crate::{
    output::{Table, optional_cell},
    printable::printable,
    trash::{
        summary::{self, TrashSummary},
        survey::Entry,
    },
};

/// How many rows the table of the trash has.
const TRASH_ROWS_MAX: usize = 20;

#[derive(Debug, Serialize)]
pub(super) struct BrokerDirs {
    broker: i32,
    log_dirs: Vec<LogDir>,
    pub(super) moves: Vec<Move>,
}

#[derive(Debug, Serialize)]
struct LogDir {
    path: String,
    /// `online`, `full` or `failed`, as in `ottla cluster status`.
    state: &'static str,
    cordoned: bool,
    /// The size of its logs, including the copies that are moving here.
    log_bytes: u64,
    free_bytes: Option<u64>,
    total_bytes: Option<u64>,
    replicas: Vec<Replica>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    set_aside: Vec<SetAside>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    trash: Vec<TrashSummary>,
}

/// Records that the broker has set aside before a truncation.
#[derive(Debug, Serialize)]
struct SetAside {
    path: String,
    bytes: u64,
    expires_at_ms: Option<i64>,
}

#[derive(Debug, Serialize)]
struct Replica {
    partition: String,
    bytes: u64,
}

#[derive(Debug, Serialize)]
pub(super) struct Move {
    pub(super) partition: String,
    /// `None` if the replica is offline.
    from: Option<String>,
    to: String,
    pub(super) copied_bytes: u64,
    pub(super) total_bytes: u64,
    offset_lag: i64,
}

impl BrokerDirs {
    pub(super) fn of(broker: BrokerId, results: Vec<DescribeLogDirsResult>) -> Self {
        let mut view = Self { broker: broker.0, log_dirs: Vec::new(), moves: Vec::new() };
        for result in results {
            let mut dir = LogDir {
                state: match result.error_code.is_none() {
                    false => "failed",
                    true if result.is_full || result.usable_bytes == 0 => "full",
                    true => "online",
                },
                path: result.log_dir,
                cordoned: result.is_cordoned,
                log_bytes: 0,
                free_bytes: result.usable_bytes.try_into().ok(),
                total_bytes: result.total_bytes.try_into().ok(),
                replicas: Vec::new(),
                trash: Vec::new(),
                set_aside: Vec::from_iter(result.set_aside.into_iter().map(|it| SetAside {
                    path: it.path,
                    bytes: it.bytes.try_into().unwrap_or(0),
                    expires_at_ms: Some(it.expires_at_ms).filter(|at| *at >= 0),
                })),
            };
            for topic in result.topics {
                for log in topic.partitions {
                    let partition = format!("{}-{}", topic.name, log.partition_index);
                    let bytes = u64::try_from(log.partition_size).unwrap_or(0);
                    dir.log_bytes = dir.log_bytes.saturating_add(bytes);
                    if !log.is_future_key {
                        dir.replicas.push(Replica { partition, bytes });
                        continue;
                    }
                    view.moves.push(Move {
                        partition,
                        from: None,
                        to: dir.path.clone(),
                        copied_bytes: bytes,
                        total_bytes: bytes,
                        offset_lag: log.offset_lag,
                    });
                }
            }
            dir.replicas.sort_by(|a, b| a.partition.cmp(&b.partition));
            view.log_dirs.push(dir);
        }

        for moving in &mut view.moves {
            if let Some((dir, replica)) = find(&view.log_dirs, &moving.partition) {
                (moving.from, moving.total_bytes) = (Some(dir.path.clone()), replica.bytes);
            }
        }
        view
    }

    /// Gives each directory the summary of its own entries.
    pub(super) fn with_trash(mut self, entries: &[Entry]) -> Self {
        for dir in &mut self.log_dirs {
            let is_here =
                |entry: &&Entry| entry.broker.0 == self.broker && entry.log_dir == dir.path;
            dir.trash = summary::summarize(entries.iter().filter(is_here));
        }
        self
    }

    /// The path of the directory that holds a partition's current log.
    pub(super) fn directory_of(&self, partition: &str) -> Option<&str> {
        find(&self.log_dirs, partition).map(|(dir, _)| dir.path.as_str())
    }
}

fn find<'a>(dirs: &'a [LogDir], partition: &str) -> Option<(&'a LogDir, &'a Replica)> {
    dirs.iter().find_map(|dir| {
        let at = dir.replicas.binary_search_by(|it| it.partition.as_str().cmp(partition));
        Some((dir, &dir.replicas[at.ok()?]))
    })
}

/// The table of directories, then those of moves, of the trash and, if requested, of replicas.
pub(super) fn text(brokers: &[BrokerDirs], trash: &[Entry], with_replicas: bool) -> String {
    let mut dirs = Table::new([
        "BROKER",
        "DIRECTORY",
        "STATE",
        "CORDONED",
        "REPLICAS",
        "SIZE",
        "FREE",
        "TOTAL",
    ]);
    let mut moves = Table::new(["BROKER", "MOVING", "FROM", "TO", "COPIED", "SIZE", "LAG"]);
    let mut replicas = Table::new(["BROKER", "PARTITION", "DIRECTORY", "SIZE"]);
    let mut set_aside = None;
    let size = |bytes: u64| BinaryBytes(bytes).to_string();

    for broker in brokers {
        let id = || broker.broker.to_string();
        for dir in &broker.log_dirs {
            dirs.row([
                id(),
                printable(&dir.path),
                dir.state.to_owned(),
                if dir.cordoned { "yes" } else { "-" }.to_owned(),
                dir.replicas.len().to_string(),
                size(dir.log_bytes),
                optional_cell(dir.free_bytes.map(size)),
                optional_cell(dir.total_bytes.map(size)),
            ]);
            // A broker that describes its trash lists these there too.
            let unlisted = dir.set_aside.iter().filter(|_| dir.trash.is_empty());
            for SetAside { path, bytes, expires_at_ms } in unlisted {
                let table = set_aside
                    .get_or_insert_with(|| Table::new(["BROKER", "SET ASIDE", "SIZE", "EXPIRES"]));
                table.row([
                    id(),
                    printable(path),
                    size(*bytes),
                    optional_cell(expires_at_ms.map(crate::time::rfc3339)),
                ]);
            }
            for Replica { partition, bytes } in &dir.replicas {
                replicas.row([id(), printable(partition), printable(&dir.path), size(*bytes)]);
            }
        }
        for moving in &broker.moves {
            moves.row([
                id(),
                printable(&moving.partition),
                optional_cell(moving.from.as_deref().map(printable)),
                printable(&moving.to),
                size(moving.copied_bytes),
                size(moving.total_bytes),
                moving.offset_lag.to_string(),
            ]);
        }
    }

    let has_moves = brokers.iter().any(|broker| !broker.moves.is_empty());
    let tables = [
        Some(dirs.to_string()),
        has_moves.then(|| moves.to_string()),
        (!trash.is_empty()).then(|| summary::text(&summary::summarize(trash), TRASH_ROWS_MAX)),
        set_aside.map(|table| table.to_string()),
        with_replicas.then(|| replicas.to_string()),
    ];
    tables.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use protocol::{
        PartitionIndex,
        api::describe_log_dirs::{DescribeLogDirsPartition, DescribeLogDirsTopic},
    };

    use super::*;

    fn dir(path: &str, partition_size: i64, is_future_key: bool) -> DescribeLogDirsResult {
        let log = DescribeLogDirsPartition {
            partition_index: PartitionIndex(0),
            partition_size,
            offset_lag: 7,
            is_future_key,
        };
        DescribeLogDirsResult {
            log_dir: path.to_owned(),
            topics: vec![DescribeLogDirsTopic { name: "t".into(), partitions: vec![log] }],
            is_cordoned: !is_future_key,
            ..DescribeLogDirsResult::default()
        }
    }

    #[test]
    fn future_replica_is_shown_as_a_move() {
        let view = BrokerDirs::of(BrokerId(1), vec![dir("/b", 10, true), dir("/a", 30, false)]);
        assert_eq!(view.directory_of("t-0"), Some("/a"));
        let expected = "\
BROKER  DIRECTORY  STATE   CORDONED  REPLICAS  SIZE  FREE  TOTAL
1       /b         online  -         0         10 B  -     -
1       /a         online  yes       1         30 B  -     -

BROKER  MOVING  FROM  TO  COPIED  SIZE  LAG
1       t-0     /a    /b  10 B    30 B  7
";
        assert_eq!(text(&[view], &[], false), expected);
    }
}
