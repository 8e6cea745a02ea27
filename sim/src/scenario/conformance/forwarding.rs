//! A broker's retries of a forwarded request (KIP-590) whose response was lost.

use anyhow::Result;
use client::{Admin, ConfigResource};
use protocol::{ApiKey, ErrorCode};

use super::raw_client::{RawClient, config_change, sleep_ms};
use crate::world::World;

const KEY: &str = "log.retention.ms";

/// The controller commits a change, but the broker loses the response. The client succeeds, unless
/// another one has overwritten the key by then: that value must stay.
pub(in crate::scenario) async fn forwarded_config_change_takes_effect_once(
    world: World,
) -> Result<()> {
    world.start().await?;
    world.wait_for_metadata_propagation().await?;
    let (broker, admin) = (world.any_broker(), Admin::new(world.client().await?));
    let client = RawClient::of_broker_id(&world, broker.id())?;
    for (first, second, expected) in
        [("1000", None, ErrorCode::None), ("2000", Some("3000"), ErrorCode::RequestTimedOut)]
    {
        world.network.stall_responses(ApiKey::Envelope);
        let pending = client.send(config_change(None, KEY, first), 1).await;
        sleep_ms(500).await;
        if let Some(second) = second {
            RawClient::of_controller(&world)?.set_config(None, KEY, second).await?;
        }
        expect!(pending.is_waiting(), true);
        world.network.reset(broker.address(), world.active_controller()?.address());
        world.network.heal();
        let error = pending.response().await?.responses[0].error_code;
        let configs = admin.describe_configs(&ConfigResource::Broker(broker.id())).await?;
        let value = configs.iter().find(|it| it.name == KEY).and_then(|it| it.value.as_deref());
        expect!((value, error), (second.or(Some(first)), expected));
    }
    Ok(())
}
