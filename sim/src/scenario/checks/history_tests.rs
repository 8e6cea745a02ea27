//! The history checker, applied to the history of a real run with anomalies planted into it.

use bytes::Bytes;
use client::Acks;
use protocol::{Offset, TopicPartition};

use crate::{
    checker::HistoryReport,
    cluster_spec::ClusterSpec,
    history::{ClientAction, DurabilityGuarantee, HistoryLog, Kind, ProducerMode},
    run::{Plan, run},
    scenario::{self, Scenario},
};

const SAFE: ProducerMode = ProducerMode { acks: Acks::All, is_idempotent: true };

type Plant = fn(&mut HistoryLog);

/// Ways to corrupt a valid history, each with the anomaly that the checker must report.
const PLANTED: &[(&str, Plant)] = &[
    ("unseen", |log| {
        let lost = acknowledged(log).pop().expect("the run acknowledged a record");
        change_polls(log, |records| records.retain(|(_, _, value)| *value != lost));
    }),
    ("lost-write", |log| {
        let lost = acknowledged(log).swap_remove(0);
        change_polls(log, |records| records.retain(|(_, _, value)| *value != lost));
    }),
    ("duplicate", |log| {
        let safe = acknowledged(log);
        change_polls(log, |records| {
            let last = records.last().filter(|(_, _, value)| safe.contains(value));
            if let Some((partition, offset, value)) = last.cloned() {
                records.push((partition, offset.plus(1), value));
            }
        });
    }),
    ("phantom-read", |log| {
        let garbled = acknowledged(log).swap_remove(0);
        change_polls(log, |records| {
            for record in records.iter_mut().filter(|(_, _, value)| *value == garbled) {
                record.2 = Bytes::from_static(b"garbled");
            }
        });
    }),
    ("int-nonmonotonic-poll", |log| {
        change_polls(log, |records| {
            if records.len() > 1 && records[0].0 == records[1].0 {
                records.swap(0, 1);
            }
        });
    }),
    ("int-poll-skip", |log| {
        let mut is_done = false;
        change_polls(log, |records| {
            if !is_done && records.len() > 2 && records[0].0 == records[2].0 {
                records.remove(1);
                is_done = true;
            }
        });
    }),
];

/// The values that idempotent acks=all producers wrote to topics with a full durability guarantee,
/// in the order of their acknowledgements.
fn acknowledged(log: &HistoryLog) -> Vec<Bytes> {
    let sent = log.ops.iter().filter(|op| op.kind == Kind::Ok);
    let safe = sent.filter_map(|op| match &op.action {
        ClientAction::Send { partition: Some(partition), value, mode: SAFE, .. }
            if log.guarantee_of(&partition.topic) == DurabilityGuarantee::AcksAll =>
        {
            Some(value.clone())
        }
        _ => None,
    });
    safe.collect()
}

fn change_polls(
    log: &mut HistoryLog,
    mut change: impl FnMut(&mut Vec<(TopicPartition, Offset, Bytes)>),
) {
    for op in log.ops.iter_mut().filter(|op| op.kind == Kind::Ok) {
        if let ClientAction::Poll { records } = &mut op.action {
            change(records);
        }
    }
}

#[test]
fn real_history_round_trips_and_planted_anomalies_are_found() {
    let scenario = Scenario::new(
        "planted",
        || ClusterSpec::combined(3),
        |world| {
            Box::pin(async move {
                let name = "cluster_swarm_no_faults";
                scenario::pick(Some(name), 1)?.run(world.clone()).await?;
                let log = world.history.take();
                let report = HistoryReport::check(&log)?;
                assert_eq!(report.anomalies(), [""; 0]);
                let history = report.history();
                assert_eq!(jepsen::History::from_edn(&history.to_edn())?, *history);
                assert_eq!(jepsen::History::from_json(&history.to_json())?, *history);
                for (anomaly, plant) in PLANTED {
                    let mut planted = log.clone();
                    plant(&mut planted);
                    let found = HistoryReport::check(&planted)?.anomalies();
                    assert!(found.contains(anomaly), "planted {anomaly}, found {found:?}");
                }
                Ok(())
            })
        },
    );
    run(Plan::new(Box::leak(Box::new(scenario)), 1)).expect("every planted anomaly is found");
}
