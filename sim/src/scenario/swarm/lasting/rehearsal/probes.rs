//! Compares the predicted service of this stage's partitions with the results that clients get.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use metadata::rehearsal::{FindingKind, Outcome, Service};
use protocol::{BrokerId, Offset, TopicPartition};

use super::{
    super::{
        TOPIC_PREFIX,
        faults::Outage,
        progress::{Progress, expect_in_time},
    },
    prediction_of,
    reading::Reading,
};
use crate::{
    property::{REHEARSAL_HOLDS, Violation},
    world::World,
};

/// Repeats an attempt until it has a result, within the time limit of a lasting fault.
pub(super) async fn expect<T>(
    world: &World,
    what: &str,
    mut attempt: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let mut result = None;
    let keeping_attempt = async || -> Result<()> {
        result = Some(attempt().await?);
        Ok(())
    };
    expect_in_time(REHEARSAL_HOLDS, world, what, keeping_attempt).await?;
    result.context("a successful attempt has no result")
}

pub(super) struct Probes<'a> {
    world: &'a World,
    progress: Progress<'a>,
    /// The offset of each partition's last record before the loss.
    acknowledged: BTreeMap<TopicPartition, Offset>,
}

impl<'a> Probes<'a> {
    /// Writes a record to each partition, and waits until all its replicas know that it is committed. A new leader
    /// below the minimum ISR could not find that out.
    pub(super) async fn prepare(world: &'a World) -> Result<Self> {
        let progress = Progress::new(world).await?;
        let mut partitions = world.view.partitions();
        partitions.retain(|(at, _)| at.topic.as_str().starts_with(TOPIC_PREFIX));

        let writes = partitions.iter().map(|(at, _)| first_write(world, &progress, at));
        let offsets = try_join_all(writes).await?;
        let acknowledged: BTreeMap<TopicPartition, Offset> =
            partitions.into_iter().map(|(at, _)| at).zip(offsets).collect();

        let is_committed = |at: &TopicPartition| {
            world.view.isr_of(at).into_iter().all(|id| world.view.is_committed_on(at, id))
        };
        world.wait_for("the high watermarks", || acknowledged.keys().all(is_committed)).await?;
        Ok(Self { world, progress, acknowledged })
    }

    /// Makes a broker write to its disk. The record need not be acknowledged.
    pub(super) async fn cause_write_on(&self, broker: BrokerId) {
        let mut partitions = self.acknowledged.keys();
        if let Some(at) = partitions.find(|at| self.world.view.isr_of(at).contains(&broker)) {
            let _result = Box::pin(self.progress.write(at)).await;
        }
    }

    /// Waits until everything has worked once that is predicted to.
    pub(super) async fn expect_service(&self, outcome: &Outcome) -> Result<()> {
        let partitions = self.acknowledged.iter();
        try_join_all(partitions.map(|(at, offset)| self.expect_partition(outcome, at, *offset)))
            .await?;
        if !outcome.quorum.survives {
            return Ok(());
        }

        let describe = async || self.progress.try_describe_quorum().await;
        Box::pin(expect(self.world, "describing the quorum", describe)).await?;

        if outcome.findings.iter().all(|finding| finding.kind != FindingKind::Groups) {
            let no_exemption = Outage::default();
            let commit = async || self.progress.try_commit(&no_exemption).await;
            Box::pin(expect(self.world, "an offset commit", commit)).await?;
        }
        Ok(())
    }

    async fn expect_partition(
        &self,
        outcome: &Outcome,
        at: &TopicPartition,
        acknowledged: Offset,
    ) -> Result<()> {
        let (service, no_exemption) = (service_of(outcome, at), Outage::default());
        if service == Service::Offline {
            return Ok(());
        }

        // The read comes first, because a new record could take the offset of a lost one.
        let attempt = async || -> Result<()> {
            self.progress.read(at, acknowledged, &no_exemption).await?;
            if service == Service::Works {
                let offset = self.progress.write(at).await?;
                self.progress.read(at, offset, &no_exemption).await?;
            }
            Ok(())
        };
        let what = format!("{at}, predicted as {service:?} without {},", outcome.loss);
        expect(self.world, &what, attempt).await
    }

    /// Requires a write with `acks=all` to fail wherever that is predicted.
    pub(super) async fn expect_refusals(&self, outcome: &Outcome, reading: &Reading) -> Result<()> {
        let partitions = self.acknowledged.keys();
        try_join_all(partitions.map(|at| self.expect_refusal(outcome, reading, at))).await?;
        Ok(())
    }

    async fn expect_refusal(
        &self,
        outcome: &Outcome,
        reading: &Reading,
        at: &TopicPartition,
    ) -> Result<(), Violation> {
        let service = service_of(outcome, at);
        if service == Service::Works
            || self.progress.write(at).await.is_err()
            || !reading.has_same_replicas(&self.world.view.image(), at)
        {
            return Ok(());
        }

        let details =
            format!("a write is acknowledged without {}, against {service:?}", outcome.loss);
        Err(Violation { property: REHEARSAL_HOLDS, partition: Some(at.clone()), details })
    }
}

async fn first_write(
    world: &World,
    progress: &Progress<'_>,
    at: &TopicPartition,
) -> Result<Offset> {
    let write = async || progress.write(at).await;
    expect(world, &format!("the first write to {at}"), write).await
}

/// The predicted service. Every partition worked before the loss.
fn service_of(outcome: &Outcome, at: &TopicPartition) -> Service {
    prediction_of(outcome, at).map_or(Service::Works, |prediction| prediction.after.service)
}
