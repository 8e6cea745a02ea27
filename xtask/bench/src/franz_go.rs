//! Drives `xtask/clients/bench`, a load generator that uses the franz-go client.

use crate::comparison::meter::{Generator, Usage, metered};
use crate::comparison::target::{Target, Topic};
use anyhow::{Context, Result, ensure};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use testkit::DIE_WITH_PARENT;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    Produce {
        records: u64,
        batch_bytes: usize,
    },
    /// Reads the topic, which holds `records`, repeatedly.
    Consume {
        records: u64,
        duration: Duration,
    },
    /// Commits transactions of one record.
    Transact {
        producers: u32,
        duration: Duration,
    },
}

impl Load {
    fn arguments(self) -> String {
        match self {
            Self::Produce { records, batch_bytes } => {
                format!("-records {records} -batch-bytes {batch_bytes} produce")
            }
            Self::Consume { records, duration } => {
                format!("-records {records} -duration {}ms consume", duration.as_millis())
            }
            Self::Transact { producers, duration } => {
                format!("-producers {producers} -duration {}ms transact", duration.as_millis())
            }
        }
    }
}

/// Runs a load, and returns the number of its records. The client connects before the measurement.
pub(crate) fn run(
    program: &Path,
    target: &Target,
    topic: &Topic,
    load: Load,
) -> Result<(u64, Usage)> {
    let mut command = Command::new(DIE_WITH_PARENT[0]);
    command.args(&DIE_WITH_PARENT[1..]).arg(program);
    command.args(["-bootstrap", &target.address().to_string(), "-topic", topic.name.as_str()]);
    command.args(["-partitions", &topic.partitions.to_string()]).args(load.arguments().split(' '));
    let client = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut client = client.context("starting the franz-go client")?;
    let result = measure(&mut client, target);
    // It may have exited already.
    let _ = client.kill();
    client.wait().context("waiting for the franz-go client")?;
    result
}

fn measure(client: &mut Child, target: &Target) -> Result<(u64, Usage)> {
    let generator = Generator { pid: client.id(), threads: u32::MAX };
    let input = client.stdin.as_mut().context("the client has no stdin")?;
    let mut lines = BufReader::new(client.stdout.as_mut().context("it has no stdout")?).lines();
    let mut next_line = || anyhow::Ok(lines.next().context("the franz-go client failed")??);
    ensure!(next_line()? == "ready", "unexpected output of the franz-go client");
    metered(&target.cluster, generator, || {
        writeln!(input).context("starting the load")?;
        next_line()?.parse().context("parsing the franz-go client's count")
    })
}
