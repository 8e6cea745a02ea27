//! Two members fetch and acknowledge at random. A reference model predicts the records of every fetch,
//! and whether it waits.

mod model;

use std::time::Duration;

use anyhow::Result;
use futures_util::future::try_join;
use protocol::{
    ErrorCode, Offset,
    api::share_fetch::{
        ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW,
    },
    records::BatchOptions,
};
use tokio::time::{Instant, sleep, sleep_until};

use self::model::Model;
use super::{
    raw_client::{RawClient, SETTLE_TIME},
    transaction_coordinator::produce_request,
};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    scenario::{
        raw_producer::{call_leader, produce_error},
        share_fixture::ShareFixture,
    },
    workload::Flush,
    workload::queue::{
        Queue, QueueSettings,
        history::{Acknowledgements, Fetch},
        session::Session,
    },
    world::World,
};

const STEPS: usize = 300;

/// No lock or back-off may end during a step, which takes at most this long.
const STEP_TIME_MAX: Duration = Duration::from_millis(400);

const MEMBERS: [&str; 2] = ["one", "other"];

pub(in crate::scenario) async fn share_partition_conforms_to_model(world: World) -> Result<()> {
    let settings = QueueSettings {
        lock: Duration::from_secs(3),
        delivery_limit: task_rng().gen_range(2..=6),
        backoff: Duration::from_millis(if task_rng().gen_bool(0.3) { 500 } else { 0 }),
        has_dead_letters: task_rng().gen_bool(0.4),
        ..QueueSettings::random()
    };
    let fixture = ShareFixture::start(world.clone(), settings).await?;
    Queue::create_dead_letter_topic(&fixture.cluster, Flush::Sometime).await?;
    // A read ends with its segment.
    let topic = Some(fixture.partition.topic.as_str());
    RawClient::of_broker(&world).set_config(topic, "internal.segment.bytes", "10000000").await?;

    let (mut run, mut sessions) = (Run { fixture, model: Model::new(settings) }, Vec::new());
    for (member, name) in MEMBERS.into_iter().enumerate() {
        let mut session = run.fixture.session(name).await?;
        run.fixture.fetch(&mut session, 1).await?;
        sessions.push((member, session));
    }
    for _ in 0..STEPS {
        while let Some(end) = run.model.expire_within(STEP_TIME_MAX) {
            sleep_until(end + SETTLE_TIME).await;
        }
        sessions.shuffle(&mut task_rng());
        let [one, other] = &mut sessions[..] else { unreachable!("there are two members") };
        match task_rng().gen_range(0..2) {
            0 => run.fetch(one, other).await?,
            _ => run.change(one).await?,
        }
        sleep(SETTLE_TIME).await;
    }
    drop(sessions);
    run.fixture.finish().await
}

type Member = (usize, Session);

struct Run {
    fixture: ShareFixture,
    model: Model,
}

impl Run {
    /// If there is nothing to acquire, `other` makes a change while the fetch waits.
    async fn fetch(&mut self, (member, session): &mut Member, other: &mut Member) -> Result<()> {
        let (records_max, is_exact) = (1 << task_rng().gen_range(0..8), task_rng().gen_bool(0.5));
        let bytes_min = [1, 1, 50, 1 << 20][task_rng().gen_range(0..4)];
        let fetch =
            Fetch { is_exact, bytes_min, ..self.fixture.fetch_of(i32::try_from(records_max)?) };
        let (wait_max, sent_at) = (fetch.wait_max, Instant::now());
        let fetching = async {
            let reply = session.fetch(fetch, Acknowledgements::new()).await?;
            Ok((reply, sent_at.elapsed() >= wait_max))
        };
        let changing = async {
            // A dead letter frees its record's place later than the rest of its request.
            let is_atomic = !self.fixture.queue.settings.has_dead_letters
                || self.model.held_by(other.0).len() < 2;
            if is_atomic && self.model.clone().acquire(*member, records_max, is_exact).is_empty() {
                sleep(wait_max / 4).await;
                self.change(other).await?;
            }
            anyhow::Ok(())
        };
        let ((reply, has_waited), ()) = try_join(fetching, changing).await?;
        let expected = self.model.acquire(*member, records_max, is_exact);
        let expected =
            Vec::from_iter(expected.into_iter().map(|(at, count)| (self.position(at), count)));
        expect!(
            (records_max, is_exact, reply.acquired()),
            (records_max, is_exact, expected.clone())
        );
        expect!((bytes_min, has_waited), (bytes_min, expected.is_empty() || bytes_min > 50));
        Ok(())
    }

    async fn change(&mut self, member: &mut Member) -> Result<()> {
        match self.model.held_by(member.0) {
            held if !held.is_empty() && task_rng().gen_bool(0.8) => {
                self.acknowledge(member, &held).await
            }
            _ => self.append().await,
        }
    }

    async fn append(&mut self) -> Result<()> {
        let ShareFixture { world, cluster, partition, .. } = &self.fixture;
        let count = [1, 1, 2, 3, 7, 25][task_rng().gen_range(0..6)];
        let mut request =
            produce_request(&RawClient::of_broker(world), &BatchOptions::default(), count);
        request.topic_data[0].name = partition.topic.clone();
        let sent = call_leader((world, cluster), partition, &request, 11, produce_error);
        expect!(sent.await?.0, ErrorCode::None);
        self.model.append(count.try_into()?);
        Ok(())
    }

    /// Acknowledges runs of the held records. One record of the other member fails the whole request.
    async fn acknowledge(&mut self, (member, session): &mut Member, held: &[usize]) -> Result<()> {
        const KINDS: [i8; 6] = [
            ACKNOWLEDGE_ACCEPT,
            ACKNOWLEDGE_ACCEPT,
            ACKNOWLEDGE_RELEASE,
            ACKNOWLEDGE_RELEASE,
            ACKNOWLEDGE_REJECT,
            ACKNOWLEDGE_RENEW,
        ];
        let mut acks = Vec::new();
        for run in held.chunks(task_rng().gen_range(1..=held.len())) {
            let kind = KINDS[task_rng().gen_range(0..KINDS.len())];
            acks.extend(run.iter().map(|offset| (*offset, kind)));
        }
        let foreign = self.model.held_by(1 - *member).pop().filter(|_| task_rng().gen_bool(0.1));
        acks.extend(foreign.map(|offset| (offset, ACKNOWLEDGE_ACCEPT)));
        let request = acks.iter().map(|(offset, kind)| (self.position(*offset), *kind)).collect();
        let error = session.acknowledge(request).await?.partition_error();
        expect!(error, foreign.map(|_| ErrorCode::InvalidRecordState));
        for (offset, kind) in acks.into_iter().filter(|_| foreign.is_none()) {
            self.model.acknowledge(*member, offset, kind);
        }
        Ok(())
    }

    fn position(&self, offset: usize) -> (protocol::PartitionIndex, Offset) {
        (self.fixture.partition.partition, Offset(offset as i64))
    }
}
