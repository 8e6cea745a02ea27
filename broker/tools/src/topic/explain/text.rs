//! The text form of a report.

use std::{collections::BTreeSet, fmt::Write as _};

use super::{
    cause::{Cause, Role},
    commands::Commands,
    facts::LogSource,
    loss::UncleanElection,
    report::{Condition, PartitionReport, Problem, Report},
};
use crate::{
    output::{Table, ids_cell, optional_cell},
    printable::printable,
    time::rfc3339,
    topic::partition_list::PartitionList,
};

/// How many ranges of partitions a heading lists.
const RANGES_LISTED_MAX: usize = 8;

/// How many groups a warning names.
const GROUPS_NAMED_MAX: usize = 5;

/// Prose is wrapped at this column. Commands and tables never are.
const WIDTH: usize = 100;

impl Condition {
    fn name(self) -> &'static str {
        match self {
            Self::Offline => "offline",
            Self::LeaderUnavailable => "leader unavailable",
            Self::Unreadable => "unreadable records",
            Self::LeaderDiskFull => "leader's disk full",
            Self::UnderMinIsr => "under min ISR",
            Self::Restoring => "being restored",
            Self::IsrUnavailable => "ISR member unavailable",
            Self::HangingTransaction => "hanging transaction",
            Self::UnderReplicated => "under-replicated",
            Self::Lagging => "lagging",
            Self::TieringProblem => "tiering problem",
        }
    }

    fn effect(self) -> &'static str {
        match self {
            Self::Offline => "There is no leader, so nothing can be written or read.",
            Self::LeaderUnavailable => "Requests fail until the leader returns or is replaced.",
            Self::Unreadable => "Writes work, but consumers stop before the damaged offsets.",
            Self::LeaderDiskFull => "Writes fail with KAFKA_STORAGE_ERROR.",
            Self::UnderMinIsr => {
                "Writes with acks=all fail, and other new records are not committed."
            }
            Self::Restoring => {
                "The restore of a backup is unfinished, so clients can neither write nor read."
            }
            Self::IsrUnavailable => {
                "Writes with acks=all time out, and other new records are not committed, until the \
                 member returns or a controller removes it from the ISR."
            }
            Self::HangingTransaction => {
                "A transaction is open, and no coordinator will end it. Consumers with \
                 read_committed stop at its first record, and so do retention and compaction."
            }
            Self::UnderReplicated => "Writes and reads work, with fewer copies.",
            Self::Lagging => "Writes with acks=all wait for an ISR member until it leaves the ISR.",
            Self::TieringProblem => {
                "Writes and reads of the local log work. Local segments may pile up, and reads from \
                 the bucket may fail."
            }
        }
    }
}

/// Shows at most `limit` problems, and `limit` partitions of each.
pub(super) fn report(report: &Report, commands: &Commands, limit: usize) -> String {
    let mut text = format!("topic {}: {}\n", printable(&report.topic), summary(report));
    for problem in report.problems.iter().take(limit) {
        write_problem(&mut text, problem, limit);
    }
    if let Some(rest @ [_, ..]) = report.problems.get(limit..) {
        let partitions: usize = rest.iter().map(|problem| problem.partitions.len()).sum();
        _ = writeln!(text, "\n{} with other causes; --limit shows them.", count(partitions));
    }
    if report.not_preferred_leaders > 0 && report.problems.is_empty() && report.active_controller {
        let partitions = count(report.not_preferred_leaders);
        _ = writeln!(text, "\nThe preferred replica does not lead {partitions}. To restore it:");
        _ = writeln!(text, "  {}", printable(&commands.elect_preferred()));
    }
    for (position, note) in report.notes.iter().enumerate() {
        text.push_str(if position == 0 { "\n" } else { "" });
        wrap(&mut text, "note: ", note);
    }
    text
}

fn summary(report: &Report) -> String {
    let conditions: BTreeSet<_> = report.problems.iter().map(|it| it.condition).collect();
    let mut parts: Vec<_> = conditions
        .into_iter()
        .map(|condition| {
            let problems = report.problems.iter().filter(|it| it.condition == condition);
            let partitions: usize = problems.map(|it| it.partitions.len()).sum();
            format!("{partitions} {}", condition.name())
        })
        .collect();
    if report.healthy_partitions > 0 {
        parts.push(format!("{} healthy", report.healthy_partitions));
    }
    let min_isr = report.min_insync_replicas.map(|it| format!("; min.insync.replicas={it}"));
    format!("{}: {}{}", count(report.partitions), parts.join(", "), min_isr.unwrap_or_default())
}

pub(in crate::topic) fn count(partitions: usize) -> String {
    format!("{partitions} {}", if partitions == 1 { "partition" } else { "partitions" })
}

fn write_problem(text: &mut String, problem: &Problem, limit: usize) {
    let Problem { condition, causes, remedies, partitions } = problem;
    let list = PartitionList::of(partitions.iter().map(|partition| partition.partition));
    let noun = if partitions.len() == 1 { "partition" } else { "partitions" };
    let name = condition.name().to_uppercase();
    _ = writeln!(text, "\n{name}: {noun} {}", list.abbreviated(RANGES_LISTED_MAX));
    wrap(text, "  ", condition.effect());

    if !causes.is_empty() {
        text.push_str("\n  Why:\n");
    }
    for cause in causes {
        wrap(text, "  - ", &cause_line(cause));
    }

    let shown = &partitions[..limit.min(partitions.len())];
    text.push('\n');
    indent(text, "  ", &states(shown));
    if shown.len() < partitions.len() {
        let more = partitions.len() - shown.len();
        _ = writeln!(text, "  ({more} more; --limit or --partition shows them)");
    }

    let elections =
        shown.iter().filter_map(|it| Some((it.partition, it.unclean_election.as_ref()?)));
    let elections: Vec<_> = elections.collect();
    if !elections.is_empty() {
        text.push_str("\n  An unclean election:\n");
        write_elections(text, "  ", &elections, limit);
    }

    if !remedies.is_empty() {
        text.push_str("\n  Repair, safest first:\n");
    }
    for (remedy, number) in remedies.iter().zip(1..) {
        wrap(text, &format!("  {number}. "), &remedy.description);
        if let Some(command) = &remedy.command {
            _ = writeln!(text, "       {}", printable(command));
        }
    }
}

fn cause_line(cause: &Cause) -> String {
    let role = match (cause.role, cause.last_known_leader) {
        (Role::Leader, _) => " (leader)",
        (Role::Isr, _) => " (ISR)",
        (Role::Elr, true) => " (ELR, last known leader)",
        (Role::Elr, false) => " (ELR)",
        (Role::OutOfSync, true) => " (last known leader)",
        (Role::OutOfSync, false) => "",
    };
    format!("broker {}{role} {}", cause.broker, cause.description)
}

fn states(partitions: &[PartitionReport]) -> Table {
    let mut table =
        Table::new(["PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "ELR", "BEHIND"]);
    for partition in partitions {
        let lags =
            partition.lags.iter().map(|it| format!("broker {} by {}", it.broker, it.records));
        let lags: Vec<_> = lags.collect();
        table.row([
            partition.partition.to_string(),
            partition.leader.map_or_else(|| "none".to_owned(), |id| id.to_string()),
            partition.leader_epoch.to_string(),
            ids_cell(&partition.replicas),
            ids_cell(&partition.isr),
            ids_cell(&partition.elr),
            optional_cell((!lags.is_empty()).then(|| lags.join(", "))),
        ]);
    }
    table
}

/// The candidates of each partition, up to `limit` partitions, followed by the limits of all
/// their numbers.
pub(in crate::topic) fn write_elections(
    text: &mut String,
    margin: &str,
    elections: &[(i32, &UncleanElection)],
    limit: usize,
) {
    let mut table =
        Table::new(["PARTITION", "BROKER", "ELECTION", "LOG END", "LAST EPOCH", "WOULD LOSE"]);
    let (mut unread, mut groups, mut remarks) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for (_, election) in elections {
        let replicas = election.replicas.iter();
        unread.extend(replicas.filter(|it| it.read_from.is_none()).map(|it| it.broker));
        groups.extend(&election.groups_ahead);
    }
    for (partition, election) in elections.iter().take(limit) {
        for replica in &election.replicas {
            let outcome = match (replica.candidate, replica.read_from) {
                _ if election.winner == Some(replica.broker) => "WINS",
                (true, _) => "candidate",
                (false, Some(LogSource::Directory)) => "down, from disk",
                (false, Some(LogSource::Broker)) => "cannot lead",
                (false, None) => "down",
            };
            table.row([
                partition.to_string(),
                replica.broker.to_string(),
                outcome.to_owned(),
                optional_cell(replica.log_end_offset),
                optional_cell(replica.last_epoch),
                optional_cell(replica.loss),
            ]);
        }
        remarks.extend(remark(*partition, election));
    }
    indent(text, margin, &table);
    if let more @ 1.. = elections.len().saturating_sub(limit) {
        _ = writeln!(text, "{margin}({more} more; --partition or -o json shows them)");
    }
    if elections.iter().all(|(_, election)| election.winner.is_none()) {
        remarks.push("No replica can be elected now, not even uncleanly.".to_owned());
    } else if !unread.is_empty() {
        let noun = if unread.len() == 1 { "broker" } else { "brokers" };
        remarks.push(format!(
            "The loss is a lower bound: {noun} {} may have more records. For an exact number, give \
             each one's log directory with --replica-dir.",
            ids_cell(&Vec::from_iter(unread))
        ));
    }
    if !groups.is_empty() {
        let named: Vec<_> = groups.iter().take(GROUPS_NAMED_MAX).map(|it| it.as_str()).collect();
        remarks.push(format!(
            "Groups with offsets beyond the winner's log (consumer groups will reset them or skip new records): {}{}",
            named.join(", "),
            if groups.len() > named.len() { ", .." } else { "" }
        ));
    }
    for remark in remarks {
        wrap(text, &format!("{margin}- "), &remark);
    }
}

/// The evidence for the committed records that a winner lacks, or else the age of its log.
fn remark(partition: i32, election: &UncleanElection) -> Option<String> {
    let winner = election.replicas.iter().find(|it| Some(it.broker) == election.winner)?;
    let loss = winner.loss?;
    if let Some(committed) = election.committed.as_ref().filter(|_| loss.committed_records > 0) {
        let (offset, evidence) = (committed.offset, &committed.evidence);
        return Some(format!("Partition {partition} was committed up to {offset}: {evidence}."));
    }
    if election.winner_led_last && loss.records == 0 && !loss.exact {
        return Some(format!(
            "Partition {partition}: the winner led last, so it lacks records only if its host lost \
             unsynced writes or its disk."
        ));
    }
    let newest = rfc3339(winner.max_timestamp.filter(|_| !loss.exact)?);
    Some(format!("Partition {partition}: the winner's newest record is from {newest}."))
}

fn indent(text: &mut String, margin: &str, table: &Table) {
    for line in table.to_string().lines() {
        _ = writeln!(text, "{margin}{line}");
    }
}

/// Appends a paragraph whose further lines are aligned with the text after `prefix`. Text in
/// backticks stays on one line.
pub(in crate::topic) fn wrap(text: &mut String, prefix: &str, paragraph: &str) {
    let mut line = prefix.to_owned();
    let mut is_in_code = false;
    let is_break = |c: char| {
        is_in_code ^= c == '`';
        c == ' ' && !is_in_code
    };
    for word in printable(paragraph).split(is_break) {
        if line.len() > prefix.len() && line.len() + word.len() > WIDTH {
            _ = writeln!(text, "{}", line.trim_end());
            line = " ".repeat(prefix.len());
        }
        _ = write!(line, "{word} ");
    }
    _ = writeln!(text, "{}", line.trim_end());
}
