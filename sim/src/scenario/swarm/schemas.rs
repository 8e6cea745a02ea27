//! Clients register, read and delete schemas through all brokers of the registry, while `_schemas` is compacted.
//!
//! Each schema is an enum, and is backward compatible exactly if it has all symbols of its predecessor. Two clients that
//! extend the same version therefore conflict, and only one may win.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use client::{Producer, ProducerRecord, cluster::Pool};
use futures_util::future::try_join_all;
use metadata::SCHEMAS_TOPIC;
use protocol::ErrorCode;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{Part, Stage};
use crate::{
    entity::{Entity, Rng, task_rng},
    property::SCHEMAS_KEPT,
    scenario::{checks::eventually, group_fixture::require},
    workload::{
        Flush, create,
        registry::{self, REQUEST_TIMEOUT},
        small_topic,
    },
};

const CLIENTS: usize = 3;
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

/// The subject that only grows, its topic, and the subject that is deleted again and again.
const KEPT: &str = "validated-value";
const TOPIC: &str = "validated";
const DELETED: &str = "drafts";

/// The text of each id that any response has named, and the ids of the acknowledged versions of [`KEPT`].
#[derive(Default)]
struct Model {
    texts: BTreeMap<i64, String>,
    versions: BTreeMap<i64, i64>,
}

struct Client<'a> {
    part: &'a Part<'a>,
    pool: Pool,
    model: &'a RefCell<Model>,
}

pub(super) async fn run(part: &Part<'_>) -> Result<()> {
    // Otherwise the first registration creates it, with segments that never roll.
    if task_rng().gen_bool(0.8) {
        let topic = small_topic(SCHEMAS_TOPIC, 1, Flush::BeforeAcknowledging)
            .config("cleanup.policy", "compact");
        create(
            &part.cluster,
            topic.config("delete.retention.ms", "500").config("min.cleanable.dirty.ratio", "0.01"),
        )
        .await?;
    }
    create(
        &part.cluster,
        small_topic(TOPIC, 1, Flush::BeforeAcknowledging)
            .config("confluent.value.schema.validation", "true"),
    )
    .await?;
    let model = &RefCell::default();
    let client = || Client { part, pool: Pool::new(part.cluster.clone()), model };
    let first = client();
    eventually(SCHEMAS_KEPT, SETTLE_TIME_MAX, async || {
        first.register(KEPT, json!(["A"])).await?.map(drop).context("no registration")
    })
    .await?;
    part.wait_for(Stage::Faults).await;
    let clients = (0..CLIENTS)
        .map(|index| Entity::named(&format!("client {index}")).run(client().work(index)));
    let (result, ()) = futures_util::join!(try_join_all(clients), part.wait_for(Stage::Healed));
    result?;
    part.wait_for(Stage::Quiet).await;
    let last = Client { pool: Pool::new(part.world.client().await?), ..first };
    eventually(SCHEMAS_KEPT, SETTLE_TIME_MAX, async || last.check().await).await
}

impl Client<'_> {
    async fn work(self, index: usize) -> Result<()> {
        let producer = Producer::new(
            self.part.cluster.clone(),
            client::ProducerOptions {
                delivery_timeout: REQUEST_TIMEOUT / 10,
                ..Default::default()
            },
        );
        for round in (0..).take_while(|_| !self.part.stop.is_stopped()) {
            sleep(Duration::from_millis(task_rng().gen_range(1..600))).await;
            let symbol = format!("C{index}_{round}");
            if task_rng().gen_bool(0.6) {
                self.register(DELETED, json!([symbol])).await?;
                for query in ["", "?permanent=true"] {
                    self.call_any("DELETE", &format!("/subjects/{DELETED}{query}"), "").await;
                }
            } else if let Some((200, latest)) =
                self.call_any("GET", &format!("/subjects/{KEPT}/versions/latest"), "").await
            {
                self.observe(&latest)?;
                let Some(id) = self
                    .register(KEPT, symbols(&latest)?.into_iter().chain([symbol]).collect())
                    .await?
                else {
                    continue;
                };
                self.use_at_once(id, &producer).await?;
            }
        }
        Ok(())
    }

    /// Every broker knows an id as soon as it is acknowledged.
    async fn use_at_once(&self, id: i64, producer: &Producer) -> Result<()> {
        let read = self.call_any("GET", &format!("/schemas/ids/{id}"), "").await;
        require(
            !matches!(read, Some((404, _))),
            SCHEMAS_KEPT,
            &format!("the acknowledged schema {id} is not found"),
        )?;
        let is_valid = task_rng().gen_bool(0.8);
        let value = (if is_valid { id } else { id + 1_000_000 }).to_be_bytes()[3..].to_vec();
        let sent = producer.send(ProducerRecord::new(TOPIC, value)).await;
        let is_wrong = sent.as_ref().map_or_else(
            |error| is_valid && error.code() == Some(ErrorCode::InvalidRecord),
            |_| !is_valid,
        );
        require(
            !is_wrong,
            SCHEMAS_KEPT,
            &format!("a record for schema {id} (valid: {is_valid}) got {sent:?}"),
        )
    }

    async fn register(&self, subject: &str, symbols: Value) -> Result<Option<i64>> {
        let broker = self.part.world.any_broker().id();
        let Some(version) = registry::register(&self.pool, broker, subject, symbols).await else {
            return Ok(None);
        };
        let (id, number) =
            (self.observe(&version)?, version["version"].as_i64().context("no version")?);
        let is_unique =
            subject != KEPT || *self.model.borrow_mut().versions.entry(number).or_insert(id) == id;
        require(
            is_unique,
            SCHEMAS_KEPT,
            &format!("version {number} is acknowledged for two schemas"),
        )
        .map(|()| Some(id))
    }

    fn observe(&self, version: &Value) -> Result<i64> {
        let (id, text) =
            version["id"].as_i64().zip(version["schema"].as_str()).context("no id or schema")?;
        let first =
            self.model.borrow_mut().texts.entry(id).or_insert_with(|| text.to_owned()).clone();
        require(first == text, SCHEMAS_KEPT, &format!("the id {id} names {first} and {text}"))
            .map(|()| id)
    }

    /// The brokers agree, whether they have followed the topic or have loaded it after its compaction.
    async fn check(&self) -> Result<()> {
        let mut states = Vec::new();
        for broker in self.part.world.brokers() {
            states.push(
                registry::call(&self.pool, broker.id(), "GET", "/schemas?deleted=true", "")
                    .await
                    .context("no response")?
                    .1,
            );
        }
        states.dedup();
        let [Value::Array(all)] = &states[..] else { anyhow::bail!("the brokers have {states:?}") };
        all.iter().try_for_each(|it| self.observe(it).map(drop))?;
        let kept: Vec<_> = all.iter().filter(|it| it["subject"] == KEPT).collect();
        for (number, id) in &self.model.borrow().versions {
            ensure!(
                kept.iter().any(|it| it["version"] == *number && it["id"] == *id),
                "version {number} with the id {id} is lost"
            );
        }
        for pair in kept.windows(2) {
            ensure!(symbols(pair[0])?.is_subset(&symbols(pair[1])?), "{pair:?} are incompatible");
        }
        Ok(())
    }

    async fn call_any(&self, method: &str, target: &str, body: &str) -> Option<(u16, Value)> {
        registry::call(&self.pool, self.part.world.any_broker().id(), method, target, body).await
    }
}

fn symbols(version: &Value) -> Result<BTreeSet<String>> {
    let mut schema: Value = version["schema"].as_str().context("no schema")?.parse()?;
    Ok(serde_json::from_value(schema["symbols"].take())?)
}
