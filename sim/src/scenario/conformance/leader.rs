//! A real leader with two scripted followers: its high watermark, its ISR and its acknowledgements.

use anyhow::{Context, Result};
use protocol::{
    BrokerId,
    ErrorCode::{
        self, FencedLeaderEpoch, None as Success, NotEnoughReplicas, NotLeaderOrFollower,
        OffsetOutOfRange, UnknownLeaderEpoch,
    },
    LeaderEpoch, Offset, PartitionIndex, TopicId,
    api::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        fetch::{
            FetchPartition, FetchRequest, FetchTopic, PartitionData, ReplicaState, StalledPartition,
        },
        produce::{ProduceRequest, ProduceResponse},
    },
    records::BatchOptions,
};
use tokio::time::Instant;

use super::{
    raw_client::{Pending, RawClient, sleep_ms},
    scripted_broker::ScriptedBroker,
    transaction_coordinator::{TOPIC, produce_request},
};
use crate::{scenario::raw_producer::produce_error, world::World};

const LEADER: BrokerId = BrokerId(1);
const PARTITION: PartitionIndex = PartitionIndex(0);

/// Followers leave the ISR after 2 s of lag, and the leader checks that every second.
const SHRINK_TIME_MAX_MS: u64 = 3_300;

/// The partition, with broker 11 as `a` and broker 12 as `b`.
struct Fixture {
    leader: RawClient,
    controller: RawClient,
    topic_id: TopicId,
    a: ScriptedBroker,
    b: ScriptedBroker,
    /// The leader's log end offset.
    end: i64,
}

pub(in crate::scenario) async fn leader_conforms(world: World) -> Result<()> {
    world.start().await?;
    let (leader, controller) = (RawClient::of_broker(&world), RawClient::of_controller(&world)?);
    let a = ScriptedBroker::start(&controller, 11, 1).await?;
    let b = ScriptedBroker::start(&controller, 12, 1).await?;
    let topic_id = controller.create_topic(TOPIC, &[vec![LEADER, a.id, b.id]], &[]).await?;
    let mut fixture = Fixture { leader, controller, topic_id, a, b, end: 0 };
    fixture.record_commits_once_the_isr_has_it().await?;
    fixture.invalid_fetches_are_refused().await?;
    fixture.only_a_lagging_follower_leaves_the_isr().await?;
    fixture.nothing_commits_below_min_isr().await?;
    fixture.ineligible_follower_stays_outside().await?;
    fixture.stalled_follower_leaves_at_once().await?;
    fixture.stall_at_the_log_end_is_over_with_the_next_fetch().await?;
    fixture.consumer_is_sent_to_a_follower_that_can_serve_it().await?;
    fixture.deletion_waits_for_active_followers().await?;
    fixture.new_epoch_fails_a_waiting_produce().await?;
    fixture.only_a_follower_below_the_high_watermark_is_throttled().await
}

impl Fixture {
    async fn record_commits_once_the_isr_has_it(&mut self) -> Result<()> {
        let first = self.produce(-1).await;
        let second = self.produce(-1).await;
        expect!(self.fetch(&self.a, 0).await?.records.is_some_and(|it| !it.is_empty()), true);
        expect!(self.fetch(&self.a, 2).await?.high_watermark.0, 0);
        expect!(first.is_waiting(), true);
        expect!(self.fetch(&self.b, 1).await?.high_watermark.0, 1);
        expect!(error_of(first).await?, Success);
        expect!(second.is_waiting(), true);
        expect!(self.fetch(&self.b, 2).await?.high_watermark.0, 2);
        expect!(error_of(second).await?, Success);
        Ok(())
    }

    async fn invalid_fetches_are_refused(&mut self) -> Result<()> {
        type Mistake = fn(&mut FetchRequest);
        self.append().await?;
        let mistakes: [(Mistake, ErrorCode); 4] = [
            (|it| it.topics[0].partitions[0].current_leader_epoch.0 += 1, UnknownLeaderEpoch),
            (|it| it.topics[0].partitions[0].fetch_offset.0 += 1, OffsetOutOfRange),
            (|it| it.replica_state.replica_id.0 = 13, UnknownLeaderEpoch),
            (|it| it.replica_state.replica_epoch.0 -= 1, NotLeaderOrFollower),
        ];
        self.fetch(&self.a, self.end).await?;
        for (mistake, code) in mistakes {
            let mut request = self.request(&self.b, self.end)?;
            mistake(&mut request);
            expect!(self.send(&request).await?.error_code, code);
            expect!(self.fetch(&self.a, self.end).await?.high_watermark.0, self.end - 1);
        }
        self.catch_up().await
    }

    async fn only_a_lagging_follower_leaves_the_isr(&mut self) -> Result<()> {
        // A follower at the log end is in sync, however long ago it fetched.
        sleep_ms(5_000).await;
        expect!(self.isr(), [1, 11, 12]);
        let caught_up_after = Instant::now();
        self.catch_up().await?;
        // So is one that always reaches the log end of its previous fetch.
        let (stuck, started_at) = (self.end, Instant::now());
        while started_at.elapsed().as_millis() < u128::from(SHRINK_TIME_MAX_MS) {
            self.append().await?;
            self.fetch(&self.a, self.end - 1).await?;
            self.fetch(&self.b, stuck).await?;
            expect!(self.isr().len() == 3 || caught_up_after.elapsed().as_millis() > 2_000, true);
        }
        expect!(self.isr(), [1, 11]);
        expect!(self.fetch(&self.a, self.end - 1).await?.high_watermark.0, self.end - 1);
        // It returns once it has every committed record.
        self.fetch(&self.b, self.end - 2).await?;
        expect!(self.settled_isr().await, [1, 11]);
        let before = self.partition()?.partition_epoch.0;
        self.fetch(&self.b, self.end - 1).await?;
        // It still lags behind the log end, so the next check removes it again.
        let changes = if self.settled_isr().await.len() == 3 { 1 } else { 2 };
        expect!(self.partition()?.partition_epoch.0, before + changes);
        self.fetch(&self.b, self.end).await?;
        self.settled_isr().await;
        self.catch_up().await
    }

    async fn nothing_commits_below_min_isr(&mut self) -> Result<()> {
        let waiting = self.produce(-1).await;
        sleep_ms(SHRINK_TIME_MAX_MS).await;
        expect!(self.isr(), [1]);
        expect!(waiting.is_waiting(), true);
        expect!(error_of(self.produce(-1).await).await?, NotEnoughReplicas);
        self.end -= 1;
        self.append().await?;
        // A follower that has left does not return on the strength of its last fetch.
        sleep_ms(SHRINK_TIME_MAX_MS).await;
        expect!(self.isr(), [1]);
        self.fetch(&self.a, self.end).await?;
        expect!(error_of(waiting).await?, Success);
        self.catch_up().await
    }

    async fn ineligible_follower_stays_outside(&mut self) -> Result<()> {
        self.b.set_fenced(&self.controller, true).await?;
        let before = self.partition()?;
        for restarts in [false, true] {
            let old_process = self.b.clone();
            if restarts {
                self.b.restart(&self.controller).await?;
            }
            self.fetch(&old_process, self.end).await?;
            // It is neither proposed, nor waited for.
            self.append().await?;
            expect!(self.fetch(&self.a, self.end).await?.high_watermark.0, self.end);
            sleep_ms(1_200).await;
            expect!(self.partition()?, before);
        }
        self.catch_up().await
    }

    async fn stalled_follower_leaves_at_once(&mut self) -> Result<()> {
        self.append().await?;
        self.fetch(&self.a, self.end).await?;
        let report = self.stall_report(self.end - 1)?;
        // A report of another leader epoch or of an earlier process does not count.
        let (mut of_other_epoch, mut of_old_process) = (report.clone(), report.clone());
        of_other_epoch.stalled_partitions[0].leader_epoch.0 += 1;
        of_old_process.replica_state.replica_epoch.0 -= 1;
        for (request, isr) in [(of_other_epoch, 3), (of_old_process, 3), (report, 2)] {
            self.leader.call(&request, 17).await?;
            expect!(self.settled_isr().await.len(), isr);
        }
        // It stays out until it gets past that offset.
        self.fetch(&self.b, self.end - 1).await?;
        expect!(self.settled_isr().await, [1, 11]);
        self.catch_up().await
    }

    async fn stall_at_the_log_end_is_over_with_the_next_fetch(&mut self) -> Result<()> {
        self.leader.call(&self.stall_report(self.end)?, 17).await?;
        self.catch_up().await?;
        self.append().await?;
        sleep_ms(1_200).await;
        expect!(self.isr(), [1, 11, 12]);
        self.catch_up().await
    }

    /// KIP-392.
    async fn consumer_is_sent_to_a_follower_that_can_serve_it(&mut self) -> Result<()> {
        self.append().await?;
        self.fetch(&self.a, self.end).await?;
        let mut with_later_start = self.request(&self.b, self.end - 1)?;
        with_later_start.topics[0].partitions[0].log_start_offset = Offset(1);
        self.send(&with_later_start).await?;
        for (offset, replica) in [(0, -1), (1, 12), (self.end - 1, 12), (self.end, -1)] {
            expect!((offset, self.preferred_for_rack_of_b(offset).await?), (offset, replica));
        }
        sleep_ms(SHRINK_TIME_MAX_MS).await;
        expect!(self.preferred_for_rack_of_b(1).await?, -1);
        self.catch_up().await
    }

    async fn preferred_for_rack_of_b(&self, offset: i64) -> Result<i32> {
        let request = FetchRequest {
            replica_state: ReplicaState::default(),
            rack_id: self.b.id.to_string(),
            ..self.request(&self.b, offset)?
        };
        Ok(self.send(&request).await?.preferred_read_replica.0)
    }

    /// The request with which `b` reports that it cannot append at an offset.
    fn stall_report(&self, offset: i64) -> Result<FetchRequest> {
        let stalled_partitions = vec![StalledPartition {
            topic_id: self.topic_id,
            partition: PARTITION,
            leader_epoch: self.partition()?.leader_epoch,
            offset: Offset(offset),
        }];
        Ok(FetchRequest {
            topics: Vec::new(),
            stalled_partitions,
            ..self.request(&self.b, offset)?
        })
    }

    async fn deletion_waits_for_active_followers(&mut self) -> Result<()> {
        let partitions =
            vec![DeleteRecordsPartition { partition_index: PARTITION, offset: Offset(3) }];
        let topics = vec![DeleteRecordsTopic { name: TOPIC.into(), partitions }];
        let deletion =
            self.leader.send(DeleteRecordsRequest { topics, timeout_ms: 30_000 }, 2).await;
        let mut request = self.request(&self.a, self.end)?;
        request.topics[0].partitions[0].log_start_offset = Offset(3);
        expect!(self.send(&request).await?.log_start_offset.0, 3);
        sleep_ms(500).await;
        expect!(deletion.is_waiting(), true);
        self.b.set_fenced(&self.controller, true).await?;
        expect!(deletion.response().await?.topics[0].partitions[0].low_watermark.0, 3);
        self.b.set_fenced(&self.controller, false).await?;
        expect!(self.fetch(&self.b, 2).await?.error_code, OffsetOutOfRange);
        self.catch_up().await
    }

    /// The removal of a replica starts a leader epoch under the same leader.
    async fn new_epoch_fails_a_waiting_produce(&mut self) -> Result<()> {
        let extra = ScriptedBroker::start(&self.controller, 13, 1).await?;
        self.b.set_fenced(&self.controller, true).await?;
        self.b.set_fenced(&self.controller, false).await?;
        self.reassign(Some(vec![LEADER, self.a.id, self.b.id, extra.id])).await?;
        let (stale, committed) = (self.request(&self.a, self.end + 1)?, self.end);
        self.fetch(&self.a, committed).await?;
        let waiting = self.produce(-1).await;
        self.reassign(None).await?;
        expect!(self.send(&stale).await?.error_code, FencedLeaderEpoch);
        // The high watermark of a new epoch may be stale, so a follower must reach the epoch's start.
        self.fetch(&self.b, committed).await?;
        expect!(self.settled_isr().await, [1, 11]);
        self.catch_up().await?;
        expect!(error_of(waiting).await?, NotLeaderOrFollower);
        // A follower with further records of the old epoch is told where that ends (KIP-595).
        let epoch_start = self.end;
        self.append().await?;
        let mut diverged = self.request(&self.a, self.end)?;
        diverged.topics[0].partitions[0].last_fetched_epoch = LeaderEpoch(0);
        let diverging = self.send(&diverged).await?.diverging_epoch;
        expect!((diverging.epoch.0, diverging.end_offset.0), (0, epoch_start));
        expect!(self.fetch(&self.b, self.end).await?.high_watermark.0, epoch_start);
        Ok(())
    }

    /// KIP-73.
    async fn only_a_follower_below_the_high_watermark_is_throttled(&mut self) -> Result<()> {
        self.catch_up().await?;
        self.leader.set_config(None, "leader.replication.throttled.rate", "1").await?;
        self.leader.set_config(Some(TOPIC), "leader.replication.throttled.replicas", "*").await?;
        self.b.set_fenced(&self.controller, true).await?;
        let committed = self.end;
        self.append().await?;
        // This uses up the first allowance.
        self.fetch(&self.b, committed - 1).await?;
        for (follower, offset, is_served) in [
            (&self.b, committed - 1, false),
            (&self.b, committed, true),
            (&self.a, committed - 1, true),
        ] {
            let records = self.fetch(follower, offset).await?.records.unwrap_or_default();
            expect!((follower.id, offset, !records.is_empty()), (follower.id, offset, is_served));
        }
        Ok(())
    }

    async fn produce(&mut self, acks: i16) -> Pending<ProduceResponse> {
        self.end += 1;
        let request = produce_request(&self.leader, &BatchOptions::default(), 1);
        self.leader.send(ProduceRequest { acks, ..request }, 11).await
    }

    /// Writes a record with acks=1.
    async fn append(&mut self) -> Result<()> {
        expect!(error_of(self.produce(1).await).await?, Success);
        Ok(())
    }

    async fn catch_up(&self) -> Result<()> {
        self.fetch(&self.a, self.end).await?;
        self.fetch(&self.b, self.end).await?;
        expect!(self.settled_isr().await, [1, 11, 12]);
        Ok(())
    }

    fn request(&self, follower: &ScriptedBroker, offset: i64) -> Result<FetchRequest> {
        let partitions = vec![FetchPartition {
            partition: PARTITION,
            current_leader_epoch: self.partition()?.leader_epoch,
            fetch_offset: Offset(offset),
            log_start_offset: Offset(0),
            partition_max_bytes: 1 << 20,
            ..Default::default()
        }];
        Ok(FetchRequest {
            replica_state: ReplicaState { replica_id: follower.id, replica_epoch: follower.epoch },
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions, ..Default::default() }],
            ..Default::default()
        })
    }

    async fn send(&self, request: &FetchRequest) -> Result<PartitionData> {
        Ok(self.leader.call(request, 17).await?.responses.remove(0).partitions.remove(0))
    }

    async fn fetch(&self, follower: &ScriptedBroker, offset: i64) -> Result<PartitionData> {
        self.send(&self.request(follower, offset)?).await
    }

    async fn reassign(&self, replicas: Option<Vec<BrokerId>>) -> Result<()> {
        let partitions = vec![ReassignablePartition { partition_index: PARTITION, replicas }];
        let request = AlterPartitionReassignmentsRequest {
            allow_replication_factor_change: true,
            topics: vec![ReassignableTopic { name: TOPIC.into(), partitions }],
            ..Default::default()
        };
        let response = self.controller.call(&request, 1).await?;
        expect!(response.responses[0].partitions[0].error_code, Success);
        self.leader.world.wait_for_metadata_propagation().await
    }

    fn partition(&self) -> Result<metadata::Partition> {
        let image = self.leader.world.view.image();
        image.topics().partition(self.topic_id, PARTITION).cloned().context("no partition")
    }

    fn isr(&self) -> Vec<i32> {
        let name = protocol::TopicPartition { topic: TOPIC.into(), partition: PARTITION };
        self.leader.world.view.isr_of(&name).iter().map(|id| id.0).collect()
    }

    /// The ISR once a proposal that the last request has caused would have been committed.
    async fn settled_isr(&self) -> Vec<i32> {
        sleep_ms(300).await;
        self.isr()
    }
}

async fn error_of(produce: Pending<ProduceResponse>) -> Result<ErrorCode> {
    Ok(produce_error(&produce.response().await?))
}
