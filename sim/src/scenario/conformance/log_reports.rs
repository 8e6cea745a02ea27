//! After a disaster recovery, scripted brokers report random logs. One of them is lost, one cannot
//! read some of its logs, and one is fenced. A reference model predicts every election.

mod model;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use broker::recover::RecoverOptions;
use controller::disaster_recovery::generation::{
    ManageRecoveryRequest, ManageRecoveryResponse, ReportLogsRequest,
};
use metadata::generation::{LogPosition, ReportedLog};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid};

use self::model::{Circumstances, Elected, Model};
use super::{
    raw_client::{RawClient, sleep_ms},
    scripted_broker::ScriptedBroker,
};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    scenario::recovery::{recover, up_to_date_survivor_and_others},
    world::World,
};

const TOPIC: &str = "recovered";
const PARTITIONS: usize = 300;

const BROKERS: [i32; 6] = [11, 12, 13, 14, 15, 16];
const FENCED: BrokerId = BrokerId(14);
const UNREADABLE: BrokerId = BrokerId(15);
const LOST: BrokerId = BrokerId(16);

struct Run {
    controller: RawClient,
    topic_id: TopicId,
    brokers: BTreeMap<BrokerId, ScriptedBroker>,
    partitions: Vec<Model>,
}

pub(in crate::scenario) async fn log_reports_conform_to_model(world: World) -> Result<()> {
    let mut run = Run::start(&world).await?;
    run.lose_and_recover_the_quorum().await?;
    let mut circumstances = Circumstances { lost: BTreeSet::new(), fenced: Some(FENCED) };

    // The report of an earlier process does not count.
    let returning = BROKERS.map(BrokerId).into_iter().filter(|id| *id != LOST);
    for id in returning.clone() {
        run.restart(id).await?;
        run.report(id).await?;
        run.brokers[&id].set_fenced(&run.controller, true).await?;
        run.restart(id).await?;
    }
    while run.give_up_on(&[]).await?.awaited_brokers.contains(&BrokerId(1)) {
        sleep_ms(200).await;
    }
    expect!(run.give_up_on(&[]).await?.awaited_brokers, BROKERS.map(BrokerId));
    for id in returning {
        run.report(id).await?;
    }
    run.brokers[&FENCED].set_fenced(&run.controller, true).await?;
    expect!(run.give_up_on(&[]).await?.awaited_brokers, [LOST]);
    run.compare()?;

    for id in [LOST, UNREADABLE] {
        let recovery = run.give_up_on(&[id]).await?.recovery;
        expect!(recovery.reserved_names, ["later".into()]);
        circumstances.lost.insert(id);
        run.elect(&circumstances)?;
    }
    run.brokers[&FENCED].set_fenced(&run.controller, false).await?;
    run.report(FENCED).await?;
    circumstances.fenced = None;
    run.elect(&circumstances)?;
    expect!(world.view.image().topics().get("__transaction_state").is_some(), true);
    Ok(())
}

impl Run {
    async fn start(world: &World) -> Result<Self> {
        world.start().await?;
        let (controller, mut brokers) = (RawClient::of_controller(world)?, BTreeMap::new());
        for id in BROKERS {
            brokers.insert(BrokerId(id), ScriptedBroker::start(&controller, id, 1).await?);
        }
        let factor = task_rng().gen_range(2..=3);
        let partitions: Vec<_> = (0..PARTITIONS).map(|_| any_partition(factor)).collect();
        let replicas: Vec<_> = partitions.iter().map(|it| it.replicas.clone()).collect();
        // An election without the report of a lost replica is unclean.
        let configs = [("unclean.leader.election.enable", "true")];
        let topic_id = controller.create_topic(TOPIC, &replicas, &configs).await?;
        Ok(Self { controller, topic_id, brokers, partitions })
    }

    async fn lose_and_recover_the_quorum(&mut self) -> Result<()> {
        let world = self.controller.world.clone();
        let (survivor, _) = up_to_date_survivor_and_others(&world).await?;
        world.controllers().for_each(Machine::kill);
        let mut options = RecoverOptions::default();
        options.use_own_store = true;
        recover(&survivor, options).await?;
        survivor.start();
        survivor.wait_until_serving().await?;
        let is_active = || world.view.active_controller() == Some(survivor.id());
        world.wait_for("the recovered controller", is_active).await?;
        sleep_ms(1_000).await;
        self.controller = RawClient::of_controller(&world)?;
        Ok(())
    }

    async fn restart(&mut self, id: BrokerId) -> Result<()> {
        self.brokers.get_mut(&id).context("no such broker")?.restart(&self.controller).await
    }

    async fn report(&self, id: BrokerId) -> Result<()> {
        let broker = &self.brokers[&id];
        let log = |topic: &str, topic_id, partition, is_kept, position| ReportedLog {
            topic: topic.into(),
            topic_id,
            partition: PartitionIndex(partition),
            directory: broker.registration.log_dirs[0],
            is_kept,
            position,
            ..ReportedLog::default()
        };
        let mut logs = Vec::new();
        for (model, index) in self.partitions.iter().zip(0..) {
            let Some(position) = model.logs.get(&id) else { continue };
            logs.push(log(TOPIC, self.topic_id, index, !model.replicas.contains(&id), *position));
            // A further log that the broker has set aside does not count.
            if index % 10 == 0 {
                logs.push(log(TOPIC, self.topic_id, index, true, Some(any_position())));
            }
        }
        // Topics that the metadata lacks: a new one, an internal one, and a former one of a known name.
        if id == BrokerId(BROKERS[0]) {
            for (name, number) in [("later", 1), ("__transaction_state", 2), (TOPIC, 3)] {
                logs.push(log(name, Uuid([number; 16]), 0, true, Some(any_position())));
            }
        }
        let request = ReportLogsRequest {
            broker_id: id,
            broker_epoch: broker.epoch,
            logs,
            ..Default::default()
        };
        expect!(self.controller.call(&request, 0).await?.error_code, ErrorCode::None);
        Ok(())
    }

    /// Declares brokers lost, if there are any, and returns the state of the recovery.
    async fn give_up_on(&self, brokers: &[BrokerId]) -> Result<ManageRecoveryResponse> {
        let request = ManageRecoveryRequest { lost_brokers: brokers.into(), ..Default::default() };
        let response = self.controller.call(&request, 0).await?;
        expect!(response.error_code, ErrorCode::None);
        Ok(response)
    }

    fn elect(&mut self, circumstances: &Circumstances) -> Result<()> {
        self.partitions.iter_mut().for_each(|model| model.elect(circumstances));
        self.compare()
    }

    fn compare(&self) -> Result<()> {
        let image = self.controller.world.view.image();
        for (model, index) in self.partitions.iter().zip(0..) {
            let found = image.topics().partition(self.topic_id, PartitionIndex(index));
            let elected = Elected::of(found.context("no such partition")?);
            expect!((model, &elected), (model, &model.elected));
        }
        Ok(())
    }
}

/// Most replicas have a log. A lost reassignment may have left logs on other brokers.
fn any_partition(replication_factor: usize) -> Model {
    let (mut rng, mut brokers) = (task_rng(), BROKERS.map(BrokerId));
    brokers.shuffle(&mut rng);
    let replicas = brokers[..replication_factor].to_vec();
    let was_moved = rng.gen_bool(0.6) && !replicas.iter().any(|id| [LOST, UNREADABLE].contains(id));
    let mut logs = BTreeMap::new();
    for id in brokers.into_iter().filter(|id| *id != LOST) {
        if rng.gen_bool(if replicas.contains(&id) { 0.9 } else { 0.4 * f64::from(was_moved) }) {
            logs.insert(id, (id != UNREADABLE || rng.gen_bool(0.5)).then(any_position));
        }
    }
    Model { replicas, logs, elected: None }
}

/// Few epochs and offsets, so that many positions are equal in one of them.
fn any_position() -> LogPosition {
    let mut rng = task_rng();
    let end = rng.gen_range(0..4);
    let is_empty = end == 0 || rng.gen_bool(0.15);
    LogPosition {
        last_epoch: LeaderEpoch(if is_empty { -1 } else { rng.gen_range(0..3) }),
        last_epoch_start: Offset(if is_empty { end } else { rng.gen_range(0..end) }),
        log_end_offset: Offset(end),
        high_watermark: Offset(if is_empty { end } else { rng.gen_range(0..=end) }),
        ..LogPosition::default()
    }
}
