//! Observes the cluster from outside: finds the nodes' processes, and queries their state with the
//! `ottla` command.

use super::NODES;
use crate::node::listed_brokers;
use anyhow::{Context, Result, bail};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The timeout of one `ottla` command. It is short, so that a retry can reach another node.
const COMMAND_TIMEOUT_SECONDS: &str = "2";

#[derive(Debug)]
pub(crate) struct Nodes {
    ottla: PathBuf,
    bootstrap: String,
    /// The client ports.
    ports: Vec<u16>,
    /// The id of the nodes' parent process.
    parent: u32,
    /// The topic whose ISRs show whether the nodes are healthy.
    topic: String,
}

impl Nodes {
    /// The nodes that listen on consecutive ports from `first_port` on, and are children of `parent`.
    pub(crate) fn new(ottla: &Path, first_port: u16, parent: u32, topic: &str) -> Self {
        let ports: Vec<u16> = (first_port..first_port + NODES).collect();
        let addresses: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        Self {
            ottla: ottla.to_owned(),
            bootstrap: addresses.join(","),
            ports,
            parent,
            topic: topic.to_owned(),
        }
    }

    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    pub(crate) fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    pub(crate) fn create_topic(&self, name: &str, partitions: u32) -> Result<()> {
        let (partitions, replicas) = (partitions.to_string(), NODES.to_string());
        let mut create = self.command(&["topic", "create", name]);
        create.args(["--partitions", &partitions, "--replication-factor", &replicas]);
        create.args(["--config", "min.insync.replicas=2"]);
        let done = create.output().context("running ottla")?;
        if !done.status.success() {
            bail!(
                "creating the topic {name}: {}",
                String::from_utf8_lossy(&done.stderr).trim_end()
            );
        }
        Ok(())
    }

    /// The current process id of a node, if it is running.
    pub(crate) fn process_of(&self, node: u16) -> Result<Option<u32>> {
        let listed = Command::new("ps").args(["-A", "-o", "pid=,ppid=,args="]).output();
        let text = listed.context("running ps")?.stdout;
        Ok(find_process(&String::from_utf8_lossy(&text), self.parent, node))
    }

    /// Sends SIGKILL to a node. Returns whether it was running.
    pub(crate) fn kill(&self, node: u16) -> Result<bool> {
        let Some(process) = self.process_of(node)? else { return Ok(false) };
        let killed = Command::new("kill").args(["-KILL", &process.to_string()]).output();
        // `kill` fails if the process has exited in the meantime.
        Ok(killed.context("running kill")?.status.success())
    }

    /// The id of the active controller, if there is one.
    pub(crate) fn active_controller(&self) -> Option<u16> {
        let text = self.query(&["cluster", "quorum"])?;
        text.lines()
            .find_map(|line| line.strip_prefix("controller ")?.split(' ').next()?.parse().ok())
    }

    /// Whether all nodes serve clients and all replicas are in the ISR.
    pub(crate) fn are_healthy(&self) -> bool {
        // A node that was just killed is still in the ISR. It serves again only after it was
        // removed from the ISR, so check that first.
        if self.ports.iter().any(|port| listed_brokers(*port) == 0) {
            return false;
        }
        let described = self.query(&["topic", "describe", &self.topic]);
        described.is_some_and(|table| are_in_sync(&table, usize::from(NODES)))
    }

    /// Waits until [`Self::are_healthy`] holds. An error of `check_clients` ends the wait.
    pub(crate) fn wait_until_healthy(
        &self,
        limit: Duration,
        mut check_clients: impl FnMut() -> Result<()>,
    ) -> Result<()> {
        let deadline = Instant::now() + limit;
        while !self.are_healthy() {
            check_clients()?;
            if Instant::now() > deadline {
                bail!("not all replicas are back in the ISR after {limit:?}");
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn query(&self, words: &[&str]) -> Option<String> {
        let output =
            self.command(words).args(["--timeout", COMMAND_TIMEOUT_SECONDS]).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The `ottla` command with these arguments, directed at the nodes.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(&self.ottla);
        command.args(words).args(["--bootstrap", &self.bootstrap]);
        command
    }
}

/// Finds the child of `parent` that has the node's id on its command line, in the output of `ps`.
fn find_process(list: &str, parent: u32, node: u16) -> Option<u32> {
    let id = format!("node.id={node}");
    list.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let process = words.next()?.parse().ok()?;
        let is_child = words.next()?.parse() == Ok(parent);
        (is_child && words.any(|word| word == id)).then_some(process)
    })
}

/// Whether every partition in the output of `ottla topic describe` has an ISR of size `replicas`.
fn are_in_sync(table: &str, replicas: usize) -> bool {
    let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let Some(isr) = rows.next().and_then(|names| names.iter().position(|name| *name == "ISR"))
    else {
        return false;
    };
    let in_sync = |row: &Vec<&str>| row.get(isr).map_or(0, |isr| isr.split(',').count());
    let counts: Vec<usize> = rows.map(|row| in_sync(&row)).collect();
    !counts.is_empty() && counts.iter().all(|count| *count == replicas)
}

#[cfg(test)]
mod tests {
    use super::{are_in_sync, find_process};

    #[test]
    fn finds_a_node_among_the_children_of_its_cluster() {
        let list = "    7     1 ottla dev --restart\n   12     7 ottla start --set node.id=1 x\n\
                       13     9 ottla start --set node.id=2\n   14     7 ottla start --set node.id=2";
        assert_eq!(find_process(list, 7, 2), Some(14));
        assert_eq!(find_process(list, 7, 3), None);
    }

    #[test]
    fn topic_is_in_sync_only_if_every_partition_is() {
        let table = |last: &str| {
            format!(
                "TOPIC PARTITION LEADER EPOCH REPLICAS ISR OFFLINE CONFIGS\n\
                 soak 0 1 0 1,2,3 1,2,3 - a=b\nsoak 1 2 0 2,3,1 {last} -\n"
            )
        };
        assert!(are_in_sync(&table("2,3,1"), 3));
        assert!(!are_in_sync(&table("2,3"), 3));
        assert!(!are_in_sync("", 3));
    }
}
