//! A consumer group member, and the group operations of the client checks.

use std::{
    io::{Read as _, Write as _, stdin, stdout},
    slice::from_ref,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use client::{
    Admin, ConsumerOptions, GroupConsumer, GroupOptions, GroupProtocol, OffsetReset,
    protocol::GroupId,
};
use serde_json::{Value, json};

use crate::adapter::cluster;

/// Consumes in a group until stdin closes, printing each record's partition and offset. `times` is
/// empty, or the session timeout and heartbeat interval in milliseconds.
pub(crate) async fn run_member(
    bootstrap: &str,
    group: &str,
    topic: &str,
    protocol: &str,
    times: &[&str],
) -> Result<()> {
    let offset_reset = OffsetReset::Earliest;
    let mut options = GroupOptions {
        protocol: match protocol {
            "consumer" => GroupProtocol::Consumer { assignor: None },
            _ => GroupProtocol::Classic,
        },
        consumer: ConsumerOptions { offset_reset, ..ConsumerOptions::default() },
        ..GroupOptions::new(group)
    };
    if let [session, heartbeat] = times {
        options.session_timeout = Duration::from_millis(session.parse()?);
        options.heartbeat_interval = Duration::from_millis(heartbeat.parse()?);
    }
    let mut consumer = GroupConsumer::new(cluster(bootstrap).await?, options);
    match topic.starts_with('^') {
        true => consumer.subscribe_pattern(topic),
        false => consumer.subscribe([topic]),
    }
    let stop_signal = tokio::task::spawn_blocking(|| stdin().read(&mut [0]));
    while !stop_signal.is_finished() {
        for record in consumer.poll(Duration::from_millis(100)).await? {
            writeln!(stdout(), "{} {}", record.partition.partition, record.offset)?;
        }
    }
    Ok(consumer.close().await?)
}

pub(crate) async fn perform(admin: &Admin, op: &str, request: &Value) -> Result<Value> {
    let group = GroupId::from(request["group"].as_str().unwrap_or_default());
    match op {
        "groups" => {
            let groups = admin.list_groups().await?.into_iter();
            Ok(groups.map(|group| group.group_id.to_string()).collect())
        }
        "describe_group" => {
            let mut described = admin.describe_consumer_groups(from_ref(&group)).await;
            let described = described.remove(&group).context("the response omits the group")??;
            Ok(json!([described.state, described.members.len()]))
        }
        "committed" => {
            let offsets = admin.list_consumer_group_offsets(&group).await?.into_iter();
            let of_topic = offsets.filter(|(at, _)| request["topic"] == at.topic.as_str());
            Ok(of_topic
                .map(|(at, committed)| json!([at.partition.0, committed.offset.0]))
                .collect())
        }
        "delete_group" => {
            let mut deleted = admin.delete_consumer_groups(from_ref(&group)).await;
            deleted.remove(&group).context("the response omits the group")??;
            Ok(Value::Null)
        }
        unknown => bail!("unknown op {unknown:?}"),
    }
}
