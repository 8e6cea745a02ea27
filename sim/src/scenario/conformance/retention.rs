//! A power loss after each change of the disk with which retention deletes a whole log.

use std::time::Duration;

use anyhow::Result;
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId, Sequence, records::BatchOptions};
use simdisk::Crash;

use super::{
    group_clients::on_one_node,
    raw_client::{RawClient, sleep_ms},
    transaction_coordinator::{PRODUCE_VERSIONS, TOPIC, produce},
};
use crate::{markers, world::World};

/// More than the changes from the roll to the end of the deletion.
const CHANGES: i32 = 40;

const CONFIGS: [(&str, &str); 2] = [("retention.ms", "2000"), ("flush.messages", "1")];

/// The log keeps its end offset, and recognises the retry of a batch that it no longer has.
pub(in crate::scenario) async fn producer_state_survives_power_loss_during_retention(
    world: World,
) -> Result<()> {
    world.start().await?;
    let (client, machine) = (RawClient::of_broker(&world), world.single_machine());
    client.create_topic(TOPIC, &on_one_node(1), &CONFIGS).await?;
    let write = async |sequence| {
        let options = BatchOptions {
            producer_id: ProducerId(1_000_000),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(sequence),
            ..BatchOptions::default()
        };
        let written = produce(&client, None, &options, 1, PRODUCE_VERSIONS[1]).await?;
        expect!(written, (ErrorCode::None, Offset(sequence.into())));
        anyhow::Ok(())
    };
    for changes in 0..CHANGES {
        write(changes).await?;
        markers::next("a segment rolls").await;
        machine.crash_within(changes.try_into()?, Duration::from_secs(1), Crash::Power).await;
        sleep_ms(10).await;
        world.start().await?;
        sleep_ms(500).await;
        write(changes).await?;
    }
    Ok(())
}
