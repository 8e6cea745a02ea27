//! Retention, compaction and syncs happen when a topic's settings make them due, and no sooner.

use anyhow::Result;
use client::{Cluster, OffsetSpec};
use protocol::{
    ErrorCode, Offset, PartitionIndex, Timestamp, TopicPartition,
    records::{BatchOptions, Compression},
};

use super::{
    group_clients::on_one_node,
    raw_client::{RawClient, sleep_ms},
};
use crate::{
    cluster_spec::ClusterSpec,
    env::true_time,
    scenario::raw_producer::{produce_error, produce_request},
    workload::transactions::readers::read_from,
    world::World,
};

/// A batch of [`Topic::write`] has 70 bytes.
const TWO_BATCHES: (&str, &str) = ("internal.segment.bytes", "140");
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");

pub(in crate::scenario) fn with_frequent_checks() -> ClusterSpec {
    ClusterSpec::single()
        .with("log.cleaner.backoff.ms=200")
        .with("log.retention.check.interval.ms=200")
}

pub(in crate::scenario) async fn topic_settings_conform(world: World) -> Result<()> {
    world.start().await?;
    retention_deletes_whole_segments(&world).await?;
    compaction_waits_for_its_ratio(&world).await?;
    compaction_keeps_its_lags(&world).await?;
    syncs_follow_the_flush_settings(&world).await?;
    records_are_validated_in_every_codec(&world).await
}

async fn retention_deletes_whole_segments(world: &World) -> Result<()> {
    let topic = Topic::create(world, &[TWO_BATCHES, ("retention.bytes", "280")]).await?;
    expect!(topic.write("abcdefghi", 1_000).await?, "efghi");
    expect!(topic.write("j", 1_000).await?, "ghij");

    let topic = Topic::create(world, &[TWO_BATCHES, ("retention.ms", "5000")]).await?;
    expect!(topic.write("abc", 3_000).await?, "abc");
    expect!(topic.write("de", 1_000).await?, "abcde");
    expect!(topic.write("", 2_000).await?, "cde");
    expect!(topic.write("", 3_000).await?, "");
    Ok(())
}

async fn compaction_waits_for_its_ratio(world: &World) -> Result<()> {
    let topic = Topic::create(world, &[TWO_BATCHES, ("min.cleanable.dirty.ratio", "0.5")]).await?;
    expect!(topic.write("aabbcde", 1_000).await?, "aabbcde");
    topic.client.set_config(Some(topic.partition.topic.as_str()), COMPACT.0, COMPACT.1).await?;
    expect!(topic.write("", 1_000).await?, "abcde");
    expect!(topic.write("cf", 1_000).await?, "abcdecf");
    expect!(topic.write("ghij", 1_000).await?, "abdecfghij");
    Ok(())
}

async fn compaction_keeps_its_lags(world: &World) -> Result<()> {
    for (lag, ratio) in [("min.compaction.lag.ms", "0"), ("max.compaction.lag.ms", "1")] {
        let configs = [TWO_BATCHES, COMPACT, (lag, "3000"), ("min.cleanable.dirty.ratio", ratio)];
        let topic = Topic::create(world, &configs).await?;
        expect!((lag, topic.write("aab", 2_000).await?.as_str()), (lag, "aab"));
        expect!((lag, topic.write("", 2_000).await?.as_str()), (lag, "ab"));
    }
    // Only a closed segment is compacted.
    let topic = Topic::create(world, &[COMPACT, ("segment.ms", "3000")]).await?;
    expect!(topic.write("aa", 1_000).await?, "aa");
    expect!(topic.write("a", 1_000).await?, "aaa");
    sleep_ms(1_500).await;
    expect!(topic.write("b", 1_000).await?, "ab");
    Ok(())
}

async fn syncs_follow_the_flush_settings(world: &World) -> Result<()> {
    let by_count = [("ab", 2_000, 0), ("c", 100, 3), ("de", 2_000, 3)];
    let by_time = [("a", 2_000, 0), ("b", 2_200, 2), ("c", 2_000, 2)];
    for (config, steps) in [(("flush.messages", "3"), by_count), (("flush.ms", "3000"), by_time)] {
        let topic = Topic::create(world, &[config]).await?;
        for (keys, wait_ms, synced_end) in steps {
            topic.write(keys, wait_ms).await?;
            expect!(
                (config, keys, world.view.synced_end_of(&topic.partition)),
                (config, keys, Offset(synced_end))
            );
        }
    }
    Ok(())
}

async fn records_are_validated_in_every_codec(world: &World) -> Result<()> {
    use ErrorCode::{InvalidRecord, InvalidTimestamp};
    for stored in ["producer", "uncompressed", "lz4"] {
        let limits = [
            ("message.timestamp.before.max.ms", "5000"),
            ("message.timestamp.after.max.ms", "2000"),
        ];
        let topic =
            Topic::create(world, &[COMPACT, ("compression.type", stored), limits[0], limits[1]])
                .await?;
        for codec in Compression::ALL {
            expect!(topic.produce(None, 0, codec).await?, InvalidRecord);
            expect!(topic.produce(Some(b"x"), -6_000, codec).await?, InvalidTimestamp);
            expect!(topic.produce(Some(b"x"), 3_000, codec).await?, InvalidTimestamp);
            expect!(topic.produce(Some(b"a"), -4_000, codec).await?, ErrorCode::None);
        }
        expect!(topic.write("", 0).await?, "aaaaa");
    }
    Ok(())
}

struct Topic {
    client: RawClient,
    cluster: Cluster,
    partition: TopicPartition,
}

impl Topic {
    async fn create(world: &World, configs: &[(&str, &str)]) -> Result<Self> {
        let (client, name) =
            (RawClient::of_broker(world), format!("topic-{}", world.view.applied()));
        client.create_topic(&name, &on_one_node(1), configs).await?;
        let partition =
            TopicPartition { topic: name.as_str().into(), partition: PartitionIndex(0) };
        Ok(Self { client, cluster: world.client().await?, partition })
    }

    /// Writes a batch for each key of one letter, waits, and returns the keys of the whole log.
    async fn write(&self, keys: &str, wait_ms: u64) -> Result<String> {
        for key in keys.as_bytes().chunks(1) {
            expect!(self.produce(Some(key), 0, Compression::None).await?, ErrorCode::None);
        }
        sleep_ms(wait_ms).await;
        let log = read_from(&self.cluster, &self.partition, OffsetSpec::Beginning).await?;
        Ok(log.into_iter().filter_map(|record| record.key).flatten().map(char::from).collect())
    }

    async fn produce(
        &self,
        key: Option<&[u8]>,
        skew_ms: i64,
        compression: Compression,
    ) -> Result<ErrorCode> {
        let (timestamp, options) = (
            Timestamp(true_time().0 + skew_ms),
            BatchOptions { compression, ..Default::default() },
        );
        let request = produce_request(&self.partition, timestamp, key, "v", &options);
        Ok(produce_error(&self.client.call(&request, 11).await?))
    }
}
