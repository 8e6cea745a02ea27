//! Reports a node's state to systemd, for a unit with `Type=notify`. Without `NOTIFY_SOCKET` in the
//! environment, nothing is sent.

use protocol::BrokerId;
use sd_notify::NotifyState::{self, Ready, Status, Stopping};
use tracing::warn;

use super::Error;

/// The sender of notifications.
#[derive(Clone, Copy, Debug)]
pub(super) struct Systemd {
    /// Only a service's main process may notify.
    pub(super) is_main_process: bool,
}

impl Systemd {
    pub(super) fn starting(self) {
        self.notify(&[Status("starting: recovering the logs, and waiting for the quorum")]);
    }

    /// Completes `systemctl start`.
    pub(super) fn ready(self, node_id: BrokerId, cluster_id: &str) {
        let status = one_line(&format!("serving as node {node_id} of cluster {cluster_id}"));
        self.notify(&[Ready, Status(&status)]);
    }

    pub(super) fn stopping(self) {
        self.notify(&[Stopping, Status("shutting down")]);
    }

    /// Leaves the error in the output of `systemctl status`.
    pub(super) fn failed(self, error: &Error) {
        self.notify(&[Status(&one_line(&format!("failed: {error}")))]);
    }

    fn notify(self, states: &[NotifyState<'_>]) {
        if self.is_main_process
            && let Err(error) = sd_notify::notify(false, states)
        {
            warn!(%error, "failed to notify systemd through NOTIFY_SOCKET");
        }
    }
}

/// A line break in a status would start another assignment.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}
