//! Implements the operations of the client checks with Ottla's client library.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use client::{
    Acks, Admin, Cluster, ClusterOptions, ConfigResource, Consumer, ConsumerOptions,
    ConsumerRecord, Endpoint, Env, Error, Isolation, NewTopic, OffsetReset, OffsetSpec, Producer,
    ProducerOptions,
    admin::TopicResults,
    protocol::{Offset, TopicPartition, records::Compression},
};
use serde_json::{Map, Value, json};

use crate::groups;
use crate::json::{int32, integer, partition, record, record_to_json, timestamp};

/// The limit for one call, after which the check fails.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Adapter {
    cluster: Cluster,
    admin: Admin,
}

impl Adapter {
    pub(crate) async fn connect(bootstrap: &str) -> Result<Self> {
        let cluster = cluster(bootstrap).await?;
        Ok(Self { admin: Admin::new(cluster.clone()), cluster })
    }

    pub(crate) async fn perform(&self, request: &Value) -> Result<Value> {
        let topic = request["topic"].as_str().unwrap_or_default();
        match request["op"].as_str().unwrap_or_default() {
            "create_topic" => self.create_topic(topic, request).await,
            "delete_topic" => check_results(self.admin.delete_topics(&[topic.into()]).await?),
            "grow_topic" => {
                let total = int32(&request["partitions"])?;
                let counts = BTreeMap::from([(topic.into(), total)]);
                check_results(self.admin.create_partitions(&counts, false).await?)
            }
            "topics" => self.topics().await,
            "topic_config" => self.topic_config(topic, &request["key"]).await,
            "produce" => {
                self.produce(topic, request).await?;
                Ok(Value::Null)
            }
            "read" => self.read(topic, request).await,
            "bounds" => {
                let at = self.partition(topic, request)?;
                let first = self.offset(&at, OffsetSpec::Beginning).await?;
                let end = self.offset(&at, OffsetSpec::End).await?;
                Ok(json!([first, end]))
            }
            "offset_at" => {
                let at = self.partition(topic, request)?;
                let time = timestamp(&request["timestamp"])?;
                Ok(json!(self.offset(&at, OffsetSpec::Time(time)).await?))
            }
            "tail" => self.tail(topic, request).await,
            op => groups::perform(&self.admin, op, request).await,
        }
    }

    async fn create_topic(&self, topic: &str, request: &Value) -> Result<Value> {
        let partitions: i32 = int32(&request["partitions"])?;
        let replicas = i16::try_from(int32(&request["replication_factor"])?)?;
        let mut new_topic =
            NewTopic::new(topic).partitions(partitions).replication_factor(replicas);
        for (key, value) in request["configs"].as_object().context("configs")? {
            let value = value.as_str().context("config value is not a string")?;
            new_topic = new_topic.config(key, value);
        }
        check_results(self.admin.create_topics(&[new_topic], false).await?)
    }

    async fn topics(&self) -> Result<Value> {
        let topics = self.admin.list_topics().await?.into_iter();
        let topics: Map<String, Value> =
            topics.map(|topic| (topic.name.to_string(), topic.partitions.len().into())).collect();
        Ok(topics.into())
    }

    async fn topic_config(&self, topic: &str, key: &Value) -> Result<Value> {
        let key = key.as_str().context("key")?;
        let resource = ConfigResource::Topic(topic.into());
        let configs = self.admin.describe_configs(&resource).await?;
        let config = configs.into_iter().find(|config| config.name == key);
        Ok(config.context("no such config")?.value.into())
    }

    async fn produce(&self, topic: &str, request: &Value) -> Result<()> {
        let codec = request["codec"].as_str().and_then(Compression::from_name);
        let options = ProducerOptions {
            acks: acks(&request["acks"])?,
            idempotence: request["idempotent"].as_bool().context("idempotent")?,
            compression: codec.context("codec")?,
            linger: Duration::from_millis(20),
            request_bytes_max: 2 << 20,
            delivery_timeout: CALL_TIMEOUT,
            ..ProducerOptions::default()
        };
        let producer = Producer::new(self.cluster.clone(), options);
        let mut sent = Vec::new();
        for one in request["records"].as_array().context("records")? {
            sent.push(producer.queue(record(topic, one)?).await?);
        }
        producer.flush().await;
        for one in sent {
            one.delivery().await?;
        }
        Ok(())
    }

    async fn read(&self, topic: &str, request: &Value) -> Result<Value> {
        let mut positions = BTreeMap::new();
        for start in request["starts"].as_array().context("starts")? {
            let position = match &start[1] {
                Value::Null => OffsetSpec::Beginning,
                offset => OffsetSpec::At(Offset(integer(offset)?)),
            };
            let partition = partition(&start[0])?;
            positions.insert(TopicPartition { topic: topic.into(), partition }, position);
        }
        let mut consumer = self.consumer(&positions)?;
        let count = usize::try_from(integer(&request["count"])?)?;
        let records = receive(&mut consumer, count).await?;
        Ok(records.iter().map(record_to_json).collect())
    }

    /// Starts a consumer at the log end, then produces one record and expects to receive it.
    async fn tail(&self, topic: &str, request: &Value) -> Result<Value> {
        let at = self.partition(topic, request)?;
        let mut consumer = self.consumer(&BTreeMap::from([(at.clone(), OffsetSpec::End)]))?;
        consumer.position(&at).await?;
        let early = consumer.poll(Duration::from_millis(100)).await?;
        ensure!(
            early.is_empty(),
            "received offset {} while positioned at the log end",
            early[0].offset
        );
        let one = json!({
            "records": [&request["record"]], "codec": "none", "acks": 1, "idempotent": false,
        });
        self.produce(topic, &one).await?;
        let records = receive(&mut consumer, 1).await?;
        Ok(record_to_json(&records[0]))
    }

    fn consumer(&self, positions: &BTreeMap<TopicPartition, OffsetSpec>) -> Result<Consumer> {
        let options = ConsumerOptions {
            offset_reset: OffsetReset::None,
            ..ConsumerOptions::kafka_defaults()
        };
        let mut consumer = Consumer::new(self.cluster.clone(), options);
        consumer.assign(positions.keys().cloned());
        for (partition, position) in positions {
            consumer.seek(partition, *position)?;
        }
        Ok(consumer)
    }

    async fn offset(
        &self,
        partition: &TopicPartition,
        position: OffsetSpec,
    ) -> Result<Option<i64>> {
        let positions = BTreeMap::from([(partition.clone(), position)]);
        let found = self.admin.list_offsets(&positions, Isolation::ReadUncommitted).await?;
        Ok(found[partition].offset.map(|offset| offset.0))
    }

    fn partition(&self, topic: &str, request: &Value) -> Result<TopicPartition> {
        Ok(TopicPartition { topic: topic.into(), partition: partition(&request["partition"])? })
    }
}

pub(crate) async fn cluster(bootstrap: &str) -> Result<Cluster> {
    let options = ClusterOptions { retry_for: CALL_TIMEOUT, ..ClusterOptions::default() };
    Ok(Cluster::connect(Env::system(), Endpoint::parse_list(bootstrap)?, options).await?)
}

fn acks(value: &Value) -> Result<Acks> {
    match integer(value)? {
        0 => Ok(Acks::None),
        1 => Ok(Acks::Leader),
        -1 => Ok(Acks::All),
        other => bail!("invalid acks value {other}"),
    }
}

/// Receives exactly `count` records.
async fn receive(consumer: &mut Consumer, count: usize) -> Result<Vec<ConsumerRecord>> {
    let deadline = Instant::now() + CALL_TIMEOUT;
    let mut records = Vec::new();
    while records.len() < count {
        let remaining = deadline.saturating_duration_since(Instant::now());
        ensure!(
            !remaining.is_zero(),
            "received only {} of {count} records within {CALL_TIMEOUT:?}",
            records.len()
        );
        records.extend(consumer.poll(remaining).await?);
    }
    // Surplus records are dropped here: the caller checks where the log ends.
    records.truncate(count);
    Ok(records)
}

fn check_results(results: TopicResults) -> Result<Value> {
    let all: Result<Vec<()>, Error> = results.into_values().collect();
    all?;
    Ok(Value::Null)
}
