//! Checks that a node starts with the unmodified `server.properties` of Kafka 4.2.
//!
//! That file fixes the ports and the log directory, so the node runs in its own network and mount
//! namespaces.

use super::{nodes_directory, ottla, rdkafka_program};
use crate::programs;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(120);

/// The `log.dirs` of that file.
const LOG_DIRS: &str = "/tmp/kraft-combined-logs";

pub(crate) fn shipped_config(context: &mut StepContext<'_>) -> Result<Outcome> {
    if let Err(error) = programs::install_debian(context, "iproute2", "ip") {
        return Outcome::skip_if_missing(error);
    }
    let Some(mut command) = unshare() else {
        return Ok(Outcome::Skipped("this user cannot create namespaces".into()));
    };
    let client = match rdkafka_program(context) {
        Ok(program) => program,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let node = ottla(context)?;
    let data = nodes_directory(context).join("shipped");
    if data.exists() {
        std::fs::remove_dir_all(&data).context("emptying the node's directory")?;
    }
    std::fs::create_dir_all(&data).context("creating the node's directory")?;

    let existed = Path::new(LOG_DIRS).exists();
    let clients = context.project.clients();
    command.arg("sh").arg(clients.join("shipped_config.sh")).arg(node);
    command.arg(clients.join("server.properties")).arg(client).arg(data).arg(LOG_DIRS);
    let result = context.log.run(&mut command, TIMEOUT);
    if !existed {
        // This is only the mount point. The data is under the target directory.
        let _ = std::fs::remove_dir(LOG_DIRS);
    }
    result.map(|()| Outcome::Passed(String::new()))
}

/// An `unshare` command that runs its arguments in new namespaces, if this user may create them.
fn unshare() -> Option<Command> {
    let option_sets: [&[&str]; 2] =
        [&["--net", "--mount"], &["--net", "--mount", "--map-root-user"]];
    option_sets.into_iter().find_map(|options| {
        let mut probe = Command::new("unshare");
        probe.args(options).arg("true").stdout(Stdio::null()).stderr(Stdio::null());
        if !probe.status().is_ok_and(|status| status.success()) {
            return None;
        }
        let mut command = Command::new("unshare");
        command.args(options);
        Some(command)
    })
}
