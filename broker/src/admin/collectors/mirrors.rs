//! Metrics of mirrors: the partitions that this broker leads, and its own problems and copies.

use std::time::Duration;

use base::metrics::count;
use protocol::api::describe_mirrors::DescribedMirror;

use crate::{
    admin::{
        catalog,
        exposition::{Exposition, Metric},
        mirror_progress::{Progress, known, read_only_topics},
    },
    api::Broker,
    mirroring::Totals,
};

/// The limit on topics with series, taken in the order of their mirrors' names and their own. The
/// totals cover every topic.
const TOPIC_SERIES_MAX: usize = 1000;

/// A counter by mirror, and the accessor of its value.
type MirrorCounter = (Metric, fn(&Totals) -> u64);

const COUNTERS: [MirrorCounter; 3] = [
    (catalog::MIRROR_COPIED_BYTES, |totals| totals.copied_bytes),
    (catalog::MIRROR_COPIED_RECORDS, |totals| totals.copied_records),
    (catalog::MIRROR_SKIPPED_OFFSETS, |totals| totals.skipped_offsets),
];

/// A stopped mirror has no series.
pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    if broker.cluster.metadata.owned_image().mirrors().iter().all(|it| it.is_stopped()) {
        return;
    }
    let mut mirrors = broker.mirrors.describe_local(None);
    mirrors.retain(|mirror| !mirror.is_stopped);
    write_states(&mirrors, page);
    write_progress(&mirrors, page);
    let mut totals = broker.mirrors.totals();
    totals.retain(|(name, _)| mirrors.iter().any(|mirror| mirror.name == *name));
    for (metric, value) in COUNTERS {
        let mut family = page.family(&metric);
        for (name, totals) in &totals {
            family.sample(&[name], value(totals));
        }
    }
}

fn write_states(mirrors: &[DescribedMirror], page: &mut Exposition) {
    let mut by_mirror = |metric: Metric, value: fn(&DescribedMirror) -> u64| {
        let mut family = page.family(&metric);
        for mirror in mirrors {
            family.sample(&[&mirror.name], value(mirror));
        }
    };
    by_mirror(catalog::MIRROR_PAUSED, |it| it.is_paused.into());
    by_mirror(catalog::MIRROR_PROBLEMS, |it| count(it.problems.len()));
    by_mirror(catalog::MIRROR_UNKNOWN_LAG, |it| Progress::of_mirror(it).unknown);
    let mut ages = page.family(&catalog::MIRROR_OFFSETS_AGE);
    for mirror in mirrors {
        if let Some(ms) = known(mirror.offsets_age_ms) {
            ages.sample_seconds(&[&mirror.name], Duration::from_millis(ms.unsigned_abs()));
        }
    }
}

fn write_progress(mirrors: &[DescribedMirror], page: &mut Exposition) {
    let totals = mirrors.iter().map(|it| (vec![it.name.as_str()], Progress::of_mirror(it)));
    let topics = mirrors.iter().flat_map(|mirror| {
        read_only_topics(mirror).filter(|topic| !topic.partitions.is_empty()).map(|topic| {
            (vec![mirror.name.as_str(), topic.name.as_str()], Progress::of(topic.partitions.iter()))
        })
    });
    let series: Vec<_> = totals.chain(topics.take(TOPIC_SERIES_MAX)).collect();
    let mut failed = page.family(&catalog::MIRROR_FAILED_PARTITIONS);
    for (labels, progress) in &series {
        failed.sample_or_total(labels, progress.failed);
    }
    let mut lags = page.family(&catalog::MIRROR_LAG_RECORDS);
    for (labels, progress) in &series {
        if let Some(records) = progress.lag_records {
            lags.sample_or_total(labels, records);
        }
    }
    let mut lags = page.family(&catalog::MIRROR_LAG_SECONDS);
    for (labels, progress) in &series {
        if let Some(ms) = progress.lag_ms {
            lags.sample_seconds(labels, Duration::from_millis(ms.unsigned_abs()));
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        BrokerId,
        api::describe_mirrors::{MirrorPartition, MirrorProblem, MirrorTopic},
    };

    use super::*;
    use crate::admin::exposition::Format;

    fn topic(name: &str, lags: &[(i64, i64)]) -> MirrorTopic {
        let partition = |&(lag_records, lag_ms): &(i64, i64)| MirrorPartition {
            leader_id: BrokerId(1),
            lag_records,
            lag_ms,
            ..Default::default()
        };
        let partitions = lags.iter().map(partition).collect();
        MirrorTopic { name: name.into(), partitions, ..Default::default() }
    }

    /// The samples of a mirror with these topics, without the prefix of their names.
    fn samples(topics: Vec<MirrorTopic>) -> Vec<String> {
        let mirrors = [DescribedMirror { name: "m".to_owned(), topics, ..Default::default() }];
        let mut page = Exposition::new(Format::Text);
        write_states(&mirrors, &mut page);
        write_progress(&mirrors, &mut page);
        let page = page.finish();
        page.lines().filter_map(|it| it.strip_prefix("ottla_mirror_")).map(str::to_owned).collect()
    }

    #[test]
    fn unknown_lag_has_no_series_and_leaves_no_partial_total() {
        let mut failed = topic("b", &[(7, 10), (-1, -1)]);
        failed.partitions[1].problem = Some(MirrorProblem::default());
        assert_eq!(
            samples(vec![topic("a", &[(2, 1500), (3, 20)]), failed]),
            [
                r#"paused{mirror="m"} 0"#,
                r#"problems{mirror="m"} 0"#,
                r#"unknown_lag_partitions{mirror="m"} 1"#,
                r#"failed_partitions{mirror="m"} 1"#,
                r#"failed_partitions{mirror="m",topic="a"} 0"#,
                r#"failed_partitions{mirror="m",topic="b"} 1"#,
                r#"lag_records{mirror="m",topic="a"} 5"#,
                r#"lag_seconds{mirror="m",topic="a"} 1.5"#,
            ]
        );
    }

    #[test]
    fn broker_that_leads_no_read_only_partition_reports_no_lag() {
        let promoted = MirrorTopic { is_stopped: true, ..topic("a", &[(-1, -1)]) };
        assert_eq!(
            samples(vec![promoted, topic("b", &[])])[2..],
            [r#"unknown_lag_partitions{mirror="m"} 0"#, r#"failed_partitions{mirror="m"} 0"#]
        );
    }

    #[test]
    fn total_covers_the_topics_beyond_the_limit() {
        let samples = samples((0..1500).map(|it| topic(&format!("t{it}"), &[(2, 0)])).collect());
        let lags: Vec<_> = samples.iter().filter(|it| it.starts_with("lag_records")).collect();
        assert_eq!(lags[0], r#"lag_records{mirror="m"} 3000"#);
        assert_eq!(lags.len(), 1 + TOPIC_SERIES_MAX);
    }
}
