//! A directed scenario for the loss of a tiered replica's producer snapshots.

use anyhow::Result;
use protocol::{Offset, TopicPartition};

use super::{
    checks::{as_violation, probed},
    damage::files,
    tiered_storage::{start, tiered_topic},
};
use crate::{
    entity::{Rng, task_rng},
    machine::Machine,
    nemesis::file_damage::{self, Damage},
    object_store::{Effect, Fault},
    property::STORE_OFF_PRODUCE_PATH,
    world::World,
};

/// Enough records for several segments.
const RECORDS: usize = 60;

/// Every replica loses its snapshots during an outage of the store, rolls, and restarts again.
/// Produce goes on, and after the outage each has the producer whose batches are all in the bucket.
pub(super) async fn lost_producer_snapshots_come_from_the_bucket(world: World) -> Result<()> {
    let scenario = async {
        let mut fixture = start(&world, tiered_topic(&world)).await?;
        let partition = fixture.partition.clone();
        let brokers: Vec<_> = world.brokers().collect();

        // Each write has its own producer.
        let first_producer_end = fixture.end();
        fixture.write(3 * RECORDS).await?;
        let has_deleted =
            |broker: &Machine| first_segment(broker, &partition) > Some(first_producer_end);
        world.wait_for("local retention", || world.brokers().all(has_deleted)).await?;

        let outage = world.bucket()?.inject(Fault::new(Effect::Unavailable));
        for loses_snapshots in [true, false] {
            for broker in &brokers {
                broker.stop().await?;
                if loses_snapshots {
                    damage_snapshots(&world, broker, &partition)?;
                }
                broker.start();
                broker.wait_until_serving().await?;
                world.wait_for_isr_size(&partition, brokers.len()).await?;

                as_violation(STORE_OFF_PRODUCE_PATH, fixture.write(RECORDS).await)?;
            }
        }
        drop(outage);

        file_damage::expect_repaired(&world).await?;
        fixture.expect_acked_records().await
    };
    probed(&world, scenario).await
}

/// The base offset of the first segment on the broker's disk.
fn first_segment(broker: &Machine, partition: &TopicPartition) -> Option<Offset> {
    let segments = files(broker, partition, ".log").ok()?;
    segments.first()?.file_stem()?.to_str()?.parse().ok().map(Offset)
}

fn damage_snapshots(world: &World, broker: &Machine, partition: &TopicPartition) -> Result<()> {
    let damages = [Damage::Flipped, Damage::Emptied, Damage::Deleted];
    for path in files(broker, partition, ".snapshot")? {
        let damage = &damages[task_rng().gen_range(0..damages.len())];
        file_damage::apply(world, broker, &path, damage)?;
    }
    Ok(())
}
