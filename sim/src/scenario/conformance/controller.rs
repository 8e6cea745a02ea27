//! Scripted brokers and an operator send the controller random requests, valid or not. A reference
//! model predicts each response, and the state of every partition after it.

mod brokers;
mod model;
mod partitions;

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use client::Connection;
use metadata::{ClusterImage, Partition};
use protocol::{BrokerId, PartitionIndex, Request, TopicName};

use self::model::{Brokers, Model, State};
use super::{raw_client::RawClient, scripted_broker::ScriptedBroker};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    world::World,
};

const STEPS: usize = 2_500;

/// The name of each topic, its `min.insync.replicas`, and whether it allows unclean elections.
const TOPICS: [(&str, usize, bool); 5] = [
    ("one", 1, false),
    ("two", 2, false),
    ("three", 3, false),
    ("unclean", 2, true),
    (CHANGING_TOPIC, 3, false),
];

/// The topic whose `min.insync.replicas` changes.
const CHANGING_TOPIC: &str = "changing";

type Key = (TopicName, PartitionIndex);

struct Run {
    controller: RawClient,
    connection: Connection,
    brokers: Vec<ScriptedBroker>,
    /// The image before the current step.
    image: ClusterImage,
    /// The partitions as they should be after it.
    models: BTreeMap<Key, Model>,
    /// The `min.insync.replicas` of [`CHANGING_TOPIC`].
    min_isr: usize,
}

pub(in crate::scenario) async fn controller_conforms_to_model(world: World) -> Result<()> {
    world.start().await?;
    let controller = RawClient::of_controller(&world)?;
    let mut brokers = Vec::new();
    for (id, log_dirs) in [(0, 1), (12, 1), (13, 1), (14, 2), (15, 2)] {
        brokers.push(ScriptedBroker::start(&controller, id, log_dirs).await?);
    }
    let (connection, image) = (controller.connect().await?, world.view.image());
    let mut run =
        Run { controller, connection, brokers, image, models: BTreeMap::new(), min_isr: 3 };
    for (name, min_isr, is_unclean) in TOPICS {
        let (min_isr, is_unclean) = (min_isr.to_string(), is_unclean.to_string());
        let configs =
            [("min.insync.replicas", &*min_isr), ("unclean.leader.election.enable", &*is_unclean)];
        let replicas = [(); 2].map(|()| run.any_brokers(3));
        run.controller.create_topic(name, &replicas, &configs).await?;
    }
    for _ in 0..STEPS {
        run.begin_step();
        let step = task_rng().gen_range(0..21);
        match step {
            0..7 => run.heartbeat().await,
            7..9 => run.register().await,
            9..15 => run.alter_partition().await,
            15..17 => run.elect_leader().await,
            17..20 => run.reassign().await,
            _ => run.change_min_isr().await,
        }?;
        // AlterPartition bumps the partition epoch even if it changes nothing.
        run.compare((9..15).contains(&step))?;
    }
    Ok(())
}

impl Run {
    fn begin_step(&mut self) {
        self.image = self.controller.world.view.image();
        let partitions = self.controller.world.view.partitions().into_iter();
        let model = |(name, before): (protocol::TopicPartition, Partition)| {
            let (_, min_isr, is_unclean_allowed) =
                *TOPICS.iter().find(|(topic, ..)| *topic == name.topic.as_str())?;
            let min_isr =
                if name.topic.as_str() == CHANGING_TOPIC { self.min_isr } else { min_isr };
            let (state, available) = (State::from(&before), self.available(&before));
            let model = Model {
                state,
                before,
                min_isr,
                is_unclean_allowed,
                compares_logs: true,
                available,
            };
            Some(((name.topic, name.partition), model))
        };
        self.models = partitions.filter_map(model).collect();
    }

    fn available(&self, partition: &Partition) -> Brokers {
        let active = self.image.brokers().iter().filter(|broker| broker.is_active());
        let online =
            active.filter(|it| it.has_online(partition.directory(it.id).unwrap_or_default()));
        online.map(|broker| broker.id).collect()
    }

    async fn change_min_isr(&mut self) -> Result<()> {
        self.min_isr = (self.min_isr + task_rng().gen_range(0..2)) % 3 + 1;
        let value = self.min_isr.to_string();
        self.controller.set_config(Some(CHANGING_TOPIC), "min.insync.replicas", &value).await?;
        for ((topic, _), model) in &mut self.models {
            if topic.as_str() == CHANGING_TOPIC {
                model.min_isr = self.min_isr;
            }
            model.reevaluate();
        }
        Ok(())
    }

    fn compare(&self, may_bump_epoch: bool) -> Result<()> {
        for (name, found) in self.controller.world.view.partitions() {
            let model = &self.models[&(name.topic, name.partition)];
            let compared = || {
                expect!(State::from(&found), model.state);
                // At the minimum ISR records are committed again, which a former ELR member lacks.
                if found.isr.len() >= model.min_isr && !model.before.former_elr.is_empty() {
                    expect!(found.former_elr.len(), 0);
                } else if !may_bump_epoch && model.state == State::from(&model.before) {
                    expect!(found, model.before);
                }
                Ok(())
            };
            compared().with_context(|| format!("it was {:?}", model.before))?;
        }
        Ok(())
    }

    async fn call<R: Request + std::fmt::Debug>(&self, request: &R, v: i16) -> Result<R::Response> {
        tracing::debug!(target: "sim", "{request:?}");
        self.connection.call_at(request, v).await.context(R::NAME)
    }

    fn any_brokers(&self, count: usize) -> Vec<BrokerId> {
        let mut ids: Vec<_> = self.brokers.iter().map(|broker| broker.id).collect();
        ids.shuffle(&mut task_rng());
        ids[..count].to_vec()
    }
}

fn chance(probability: f64) -> bool {
    task_rng().gen_bool(probability)
}
