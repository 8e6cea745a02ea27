//! A preferred leader election, which moves leadership between healthy brokers.

use std::time::Duration;

use client::{Admin, admin::Election};
use tokio::time::timeout;

use crate::world::World;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Requests a preferred election for all partitions.
pub(super) async fn inject(world: &World) {
    let request = async {
        let admin = Admin::new(world.client().await?);
        anyhow::Ok(admin.elect_leaders(Election::Preferred, None).await?)
    };
    // No check depends on the result.
    let _result = timeout(REQUEST_TIMEOUT, request).await;
}
