//! Applies `cordoned.log.dirs` to the log directories, and reports it to the controller (KIP-1066).

use base::{
    config::cordon,
    runtime::log::{info, warn},
};
use metadata::{CORDONED_LOG_DIRS, ClusterImage, Cordon};
use protocol::DirectoryId;

use super::LogManager;

/// The value of `cordoned.log.dirs` that is in effect.
#[derive(Debug)]
pub(super) struct AppliedCordon {
    dynamic: Option<String>,
    reported: Vec<DirectoryId>,
}

impl LogManager {
    /// Applies the image's value, or else the static one. Call it before the image's logs are
    /// created.
    pub fn update_cordons(&self, image: &ClusterImage) {
        let dynamic = image.configs().broker_value(self.config.node_id, CORDONED_LOG_DIRS);
        let mut applied = self.cordon.lock();
        if applied.as_ref().is_some_and(|applied| applied.dynamic.as_deref() == dynamic) {
            return;
        }
        let configured = self.config.static_overrides.get(CORDONED_LOG_DIRS);
        let configured = configured.map_or("", String::as_str);
        let value = dynamic.unwrap_or(configured);
        if let Err(reason) = cordon::check(value, &self.config.log_dirs) {
            warn!(reason, "an entry of the dynamic {CORDONED_LOG_DIRS} has no effect");
        }
        for dir in &self.dirs {
            let is_cordoned = cordon::is_cordoned(value, dir.path());
            if dir.set_cordoned(is_cordoned) != is_cordoned {
                info!(path = %dir.path().display(), is_cordoned, "log directory cordon changed");
            }
        }
        // The controller reads a dynamic `*` itself. It is given the value that would apply without
        // it, so that removing the `*` takes effect even while this broker is down.
        let reported = if Cordon::parse(value) == Ok(Cordon::All) { configured } else { value };
        let reported = self.dirs.iter().filter(|dir| cordon::is_cordoned(reported, dir.path()));
        *applied = Some(AppliedCordon {
            dynamic: dynamic.map(str::to_owned),
            reported: reported.map(|dir| dir.id).collect(),
        });
    }

    /// The cordoned directories, for the heartbeat. `None` before the first image.
    pub fn cordoned(&self) -> Option<Vec<DirectoryId>> {
        self.cordon.lock().as_ref().map(|applied| applied.reported.clone())
    }
}
