//! A leader that neither the quorum nor any follower reaches has probably been replaced. Its clients would stay,
//! because its own metadata still names it. So it refuses them, and they ask another broker.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use base::{
    cluster::ClusterView,
    runtime::log::{info, warn},
};
use tokio::time::sleep;

use crate::Partitions;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The least silence, even with a short `broker.session.timeout.ms`. It outlasts an election of the quorum.
const SILENCE_MIN: Duration = Duration::from_secs(9);

/// Watches this broker's contact with the rest of the cluster.
#[derive(Debug, Default)]
pub struct CutOffWatch {
    count: AtomicUsize,
}

impl CutOffWatch {
    /// The number of leaders that refuse their clients.
    pub fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Never returns.
    pub(crate) async fn run(
        self: Arc<Self>,
        cluster: Arc<ClusterView>,
        partitions: Arc<Partitions>,
        session_timeout: Duration,
    ) {
        let (silence, controller, mut was_silent) =
            (session_timeout.max(SILENCE_MIN), &cluster.active_controller, false);
        loop {
            sleep(CHECK_INTERVAL).await;
            // Voters that refuse connections elect nobody. One check alone may follow a pause of this process.
            let is_silent = !controller.is_caught_up_within(silence)
                && !controller.refused_voters().is_quorum_down();
            let silence =
                (std::mem::replace(&mut was_silent, is_silent) && is_silent).then_some(silence);
            if silence.is_none() && self.count() == 0 {
                continue;
            }
            let count = partitions.all().iter().filter(|it| it.update_cut_off(silence)).count();
            match (self.count.swap(count, Ordering::Relaxed), count) {
                (0, 1..) => warn!(
                    partitions = count,
                    "cut off from the quorum and the followers; refusing the clients of these leaders"
                ),
                (1.., 0) => info!("no leader is cut off any more"),
                _ => {}
            }
        }
    }
}
