//! Sums up the predictions of a loss as findings. An internal topic appears as the service that
//! depends on it.

use std::{cmp::Reverse, collections::BTreeMap};

use super::{Finding, FindingKind, Prediction, QuorumOutcome, Row, Service, Space};
use crate::{PartitionSummary, SCHEMAS_TOPIC, generation::reports::INTERNAL_TOPICS};

/// The finding of a partition that is left with this service.
fn kind_of_stop(row: &Row<'_>, service: Service) -> FindingKind {
    let [offsets, share_state, transaction_state] = INTERNAL_TOPICS;
    match row.topic.name.as_str() {
        name if name == offsets => FindingKind::Groups,
        name if name == share_state => FindingKind::ShareGroups,
        name if name == transaction_state => FindingKind::Transactions,
        SCHEMAS_TOPIC => FindingKind::Schemas,
        _ if service == Service::Offline => FindingKind::Offline,
        _ => FindingKind::NoAcksAll,
    }
}

/// The findings that a partition is part of.
pub(super) fn kinds(row: &Row<'_>, prediction: &Prediction) -> impl Iterator<Item = FindingKind> {
    let kinds = [
        prediction.is_unclean_election.then_some(FindingKind::UncleanElection),
        prediction.records_lost.map(|_| FindingKind::RecordsLost),
        prediction.stops().then(|| kind_of_stop(row, prediction.after.service)),
    ];
    kinds.into_iter().flatten()
}

/// The findings of partitions that are offline or refuse `acks=all`.
pub(super) fn of_stopped<'a, 'image: 'a>(
    stopped: impl Iterator<Item = (&'a Row<'image>, Service)>,
) -> Vec<Finding> {
    // With each summary, the partition count of its last topic. An internal topic is alone in its own.
    let mut summaries: BTreeMap<FindingKind, (PartitionSummary, usize)> = BTreeMap::new();
    for (row, service) in stopped {
        let (summary, total) = summaries.entry(kind_of_stop(row, service)).or_default();
        add(summary, row);
        *total = row.topic.partition_count();
    }

    let finding = |(kind, (summary, total)): (FindingKind, (PartitionSummary, usize))| {
        let effect = match kind {
            FindingKind::Groups => "of the groups cannot commit offsets or rebalance",
            FindingKind::Transactions => {
                "of the transactional ids cannot begin or end a transaction"
            }
            FindingKind::ShareGroups => "of the share partitions cannot record acknowledgements",
            FindingKind::Schemas => "of the changes to schemas fail",
            _ => return of_partitions(kind, &summary, ""),
        };
        let percent = (summary.count() * 100).div_ceil(total);
        let message = format!("{percent}% {effect}: {summary}");
        Finding { kind, count: summary.count(), percent: Some(percent), message }
    };
    summaries.into_iter().map(finding).collect()
}

/// The findings of a loss, worst first.
pub(super) fn of_loss(
    quorum: &QuorumOutcome,
    predicted: &[(&Row<'_>, Prediction)],
    space: Option<&Space>,
) -> Vec<Finding> {
    let stopped = predicted.iter().filter(|(_, prediction)| prediction.stops());
    let mut findings =
        of_stopped(stopped.map(|(row, prediction)| (*row, prediction.after.service)));
    findings.extend(of_unclean_elections(predicted));
    findings.extend(of_lost_records(predicted));

    if !quorum.survives {
        let QuorumOutcome { voters, left, needed, .. } = *quorum;
        let message = format!(
            "lost: {left} of {voters} voters are left, and it needs {needed}; no leader is elected, \
             no ISR shrinks, and a new idempotent producer may be unable to write to any partition"
        );
        let count = needed - left;
        findings.push(Finding { kind: FindingKind::Quorum, count, percent: None, message });
    }
    if let Some(space) = space.filter(|space| space.is_short()) {
        let count = space.replicas_without_space;
        let message = format!("{count} of the lost replicas would fit on no remaining broker");
        findings.push(Finding { kind: FindingKind::Space, count, percent: None, message });
    }

    findings.sort_by_key(|finding| finding.kind);
    findings
}

fn of_unclean_elections(predicted: &[(&Row<'_>, Prediction)]) -> Option<Finding> {
    let mut summary = PartitionSummary::default();
    for (row, _) in predicted.iter().filter(|(_, prediction)| prediction.is_unclean_election) {
        add(&mut summary, row);
    }

    let detail = " whose new leader may lack committed records";
    (summary.count() > 0).then(|| of_partitions(FindingKind::UncleanElection, &summary, detail))
}

fn of_lost_records(predicted: &[(&Row<'_>, Prediction)]) -> Option<Finding> {
    let mut summary = PartitionSummary::default();
    let (mut records, mut in_bucket) = (Some(0_u64), 0_u64);
    for (row, prediction) in predicted {
        let Some(lost) = prediction.records_lost else { continue };
        add(&mut summary, row);
        records = records.zip(lost.records).map(|(sum, more)| sum.saturating_add(more));
        in_bucket = in_bucket.saturating_add(lost.in_bucket);
    }

    let mut detail = match records {
        Some(0) => " that would lose only future records, if the disks never return".to_owned(),
        Some(1) => " with up to 1 record, if the disks never return".to_owned(),
        Some(records) => format!(" with up to {records} records, if the disks never return"),
        None => " with an unknown number of records, if the disks never return".to_owned(),
    };
    if in_bucket > 0 {
        detail = format!("{detail} (the bucket keeps {in_bucket})");
    }
    (summary.count() > 0).then(|| of_partitions(FindingKind::RecordsLost, &summary, &detail))
}

fn add(summary: &mut PartitionSummary, row: &Row<'_>) {
    summary.add(format_args!("{}-{}", row.topic.name, row.index));
}

fn of_partitions(kind: FindingKind, summary: &PartitionSummary, detail: &str) -> Finding {
    let count = summary.count();
    let plural = if count == 1 { "" } else { "s" };
    let message = format!("{count} partition{plural}{detail}: {summary}");
    Finding { kind, count, percent: None, message }
}

/// A key that is greater for worse findings: by their worst kind, and then by its count.
pub(super) fn severity(findings: &[Finding]) -> Vec<(Reverse<FindingKind>, usize)> {
    findings.iter().map(|finding| (Reverse(finding.kind), finding.count)).collect()
}
