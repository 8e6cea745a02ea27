//! `schemas-kept` across the lives of a registry: no id is given to a second schema.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::cluster::Pool;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::STEP_TIME_MAX;
use crate::{
    property::SCHEMAS_KEPT,
    scenario::{checks::eventually, group_fixture::violation},
    workload::registry,
    world::World,
};

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The acknowledged schemas. Each has a subject of its own, whose name is also its only symbol.
#[derive(Debug, Default)]
pub(in crate::scenario::swarm) struct SchemaIds {
    subjects: BTreeMap<i64, String>,
    attempts: usize,
}

impl SchemaIds {
    /// Sends one registration of a new schema. Returns its id, if it is acknowledged.
    pub(in crate::scenario::swarm) async fn try_to_register(
        &mut self,
        world: &World,
    ) -> Result<Option<i64>> {
        let broker = world.any_broker().id();
        self.attempts += 1;
        let subject = format!("subject_{:05}_via_{broker}", self.attempts);

        let pool = Pool::new(world.client().await?);
        let Some(version) = registry::register(&pool, broker, &subject, json!([subject])).await
        else {
            return Ok(None);
        };
        let id = version["id"].as_i64().context("the response has no id")?;

        world.observer.keep_uploads_of(&subject);
        match self.subjects.insert(id, subject.clone()) {
            None => Ok(Some(id)),
            Some(first) => {
                Err(violation(SCHEMAS_KEPT, format!("the id {id} names {first} and {subject}")))
            }
        }
    }

    /// Registers a new schema in a healed cluster, and returns its id.
    pub(in crate::scenario::swarm) async fn register(&mut self, world: &World) -> Result<i64> {
        let deadline = Instant::now() + STEP_TIME_MAX;
        while Instant::now() < deadline {
            if let Some(id) = self.try_to_register(world).await? {
                return Ok(id);
            }
            sleep(RETRY_PAUSE).await;
        }
        Err(violation(SCHEMAS_KEPT, "the registry takes no new schema".to_owned()))
    }

    /// Stops expecting the schemas so far, and lets the registry use their ids again.
    pub(super) fn forget(&mut self) {
        self.subjects.clear();
    }

    /// Waits until every broker has all schemas.
    pub(in crate::scenario::swarm) async fn expect_all(&self, world: &World) -> Result<()> {
        self.expect(world, &Vec::from_iter(self.subjects.keys().copied())).await
    }

    /// Waits until every broker has these schemas.
    pub(super) async fn expect(&self, world: &World, ids: &[i64]) -> Result<()> {
        let pool = Pool::new(world.client().await?);
        let has_all = async || -> Result<()> {
            for broker in world.brokers() {
                for id in ids {
                    let (subject, target) = (&self.subjects[id], format!("/schemas/ids/{id}"));
                    let found = registry::call(&pool, broker.id(), "GET", &target, "").await;
                    let text = found.as_ref().and_then(|(_, body)| body["schema"].as_str());
                    ensure!(
                        text.is_some_and(|text| text.contains(subject.as_str())),
                        "the id {id} was that of {subject}, but broker {} has {found:?}",
                        broker.id()
                    );
                }
            }
            Ok(())
        };
        eventually(SCHEMAS_KEPT, STEP_TIME_MAX, has_all).await
    }
}
