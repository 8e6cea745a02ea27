//! The findings of a scrub, as JSON and as text.

use std::{collections::BTreeMap, fmt::Write as _};

use indicatif::HumanBytes;
use serde::Serialize;

use super::partition::{Replicas, Target};
use crate::{
    Error,
    cluster::status::counted,
    damage::offsets_cell,
    output::{Table, ids_cell},
    printable::printable,
};

#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    partitions: usize,
    /// The number of replicas that were read to their end.
    replicas: usize,
    bytes: u64,
    /// The number of partitions in which at least two replicas were compared.
    compared_partitions: usize,
    /// The number of damaged indexes, snapshots and checkpoints, all of which were rebuilt.
    rebuilt_files: u64,
    findings: Vec<Finding>,
}

#[derive(Debug, Serialize)]
struct Finding {
    topic: String,
    partition: i32,
    brokers: Vec<i32>,
    #[serde(flatten)]
    kind: Kind,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "finding", rename_all = "kebab-case")]
enum Kind {
    Damaged {
        start_offset: i64,
        end_offset: i64,
    },
    /// These replicas agree with each other on the range, but not with all others.
    Different {
        start_offset: i64,
        end_offset: i64,
    },
    NotChecked {
        reason: String,
    },
}

impl Report {
    pub(super) fn add(&mut self, target: &Target, replicas: &Replicas) {
        let mut found = Vec::new();
        let mut by_digest: BTreeMap<_, Vec<i32>> = BTreeMap::new();
        for (id, result) in replicas {
            match result {
                Ok(scrubbed) => {
                    self.replicas += 1;
                    self.bytes += scrubbed.bytes;
                    self.rebuilt_files += scrubbed.rebuilt_files;
                    found.extend(scrubbed.damaged.iter().map(|range| {
                        (
                            vec![id.0],
                            Kind::Damaged { start_offset: range.start.0, end_offset: range.end.0 },
                        )
                    }));
                    if let Some(digest) = &scrubbed.digest {
                        by_digest
                            .entry((digest.offsets.start, digest.offsets.end, digest.value))
                            .or_default()
                            .push(id.0);
                    }
                }
                Err(reason) => {
                    found.push((vec![id.0], Kind::NotChecked { reason: reason.clone() }))
                }
            }
        }
        self.partitions += 1;
        self.compared_partitions += usize::from(by_digest.values().flatten().count() > 1);
        if by_digest.len() > 1 {
            let mut groups = Vec::from_iter(by_digest);
            groups.sort_by(|(_, a), (_, b)| a.cmp(b));
            found.extend(groups.into_iter().map(|((start, end, _), brokers)| {
                (brokers, Kind::Different { start_offset: start.0, end_offset: end.0 })
            }));
        }
        let (topic, partition) = (&target.topic, target.state.partition.0);
        let finding =
            |(brokers, kind)| Finding { topic: topic.to_string(), partition, brokers, kind };
        self.findings.extend(found.into_iter().map(finding));
    }

    pub(super) fn text(&self) -> String {
        let mut text = format!(
            "verified {} of {} ({}), and compared the replicas of {}\n",
            counted(self.replicas, "replica"),
            counted(self.partitions, "partition"),
            HumanBytes(self.bytes),
            self.compared_partitions,
        );
        if self.rebuilt_files > 0 {
            _ = writeln!(
                text,
                "damaged indexes, snapshots and checkpoints that were rebuilt: {}",
                self.rebuilt_files
            );
        }
        if self.findings.is_empty() {
            return text + "no damaged records\n";
        }
        let mut table = Table::new(["PARTITION", "BROKERS", "FINDING"]);
        for Finding { topic, partition, brokers, kind } in &self.findings {
            let finding = match kind {
                Kind::Damaged { start_offset, end_offset } => {
                    format!("offsets {} are damaged", offsets_cell(*start_offset, *end_offset))
                }
                Kind::Different { start_offset, end_offset } => {
                    format!(
                        "offsets {} differ from another replica's",
                        offsets_cell(*start_offset, *end_offset)
                    )
                }
                Kind::NotChecked { reason } => format!("not checked: {}", printable(reason)),
            };
            table.row([format!("{}-{partition}", printable(topic)), ids_cell(brokers), finding]);
        }
        format!("{text}\n{table}")
    }

    /// An error for the worst kind of finding.
    pub(super) fn verdict(&self) -> Result<(), Error> {
        let has = |is_kind: fn(&Kind) -> bool| self.findings.iter().any(|it| is_kind(&it.kind));
        let (message, tip) = if has(|it| matches!(it, Kind::Different { .. })) {
            (
                "replicas differ in committed records",
                "compare the segments, for example with kafka-dump-log.sh; then stop the broker with the wrong copy, move that \
                 partition's directory away, and start the broker",
            )
        } else if has(|it| matches!(it, Kind::Damaged { .. })) {
            (
                "records are damaged",
                "the brokers repair them; `ottla cluster status` lists the damage that remains",
            )
        } else if !self.findings.is_empty() {
            (
                "not all replicas were checked",
                "`ottla cluster status` shows the state of the brokers",
            )
        } else {
            return Ok(());
        };
        Err(Error::Cluster(message.to_owned()).with_tip(tip))
    }
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, Offset};

    use super::{
        super::partition::{Digest, Scrubbed},
        *,
    };

    fn report(digests: [Option<i64>; 3]) -> Report {
        let digest = |value| Digest { offsets: Offset(5)..Offset(9), value };
        let scrubbed =
            |value: Option<i64>| Ok(Scrubbed { digest: value.map(digest), ..Scrubbed::default() });
        let replicas = (1..).map(BrokerId).zip(digests.map(scrubbed)).collect();
        let mut report = Report::default();
        report.add(&Target { topic: "t".into(), state: Default::default() }, &replicas);
        report
    }

    #[test]
    fn replicas_that_differ_are_grouped() {
        let report = report([Some(7), Some(3), Some(7)]);
        let groups: Vec<_> = report.findings.iter().map(|it| it.brokers.clone()).collect();
        assert_eq!(groups, [vec![1, 3], vec![2]]);
        assert_eq!(report.findings[0].kind, Kind::Different { start_offset: 5, end_offset: 9 });
        assert!(report.verdict().is_err());
    }

    #[test]
    fn replica_without_a_digest_is_not_compared() {
        assert!(report([Some(7), None, Some(7)]).verdict().is_ok());
        assert_eq!(report([Some(7), None, None]).compared_partitions, 0);
    }
}
