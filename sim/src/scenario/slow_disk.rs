//! Scenarios of a broker on a slow disk.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, NewTopic};
use protocol::{ErrorCode, TopicName};

use crate::world::World;

/// Creating the logs takes several syncs, and the broker publishes the topic only after them.
pub(super) async fn created_topic_is_visible_at_once_on_a_slow_disk(world: World) -> Result<()> {
    world.start().await?;
    let admin = Admin::new(world.client().await?);
    world.single_machine().latency().slow_down_syncs(Duration::from_millis(1_200));
    let name = TopicName::from("slow");
    let created = admin.create_topics(&[NewTopic::new(name.clone())], false).await?;
    let error = created[&name].as_ref().err().map(client::Error::code);
    // The client retries a request that takes long.
    ensure!(error.is_none_or(|code| code == Some(ErrorCode::TopicAlreadyExists)), "{created:?}");
    admin
        .describe_topic(&name)
        .await
        .map(drop)
        .context("describing the topic that was just created")
}
