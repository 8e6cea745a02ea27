//! Nodes that format themselves, as in a container, with a record of the acknowledged values of the
//! topic `orders`. The voters have the first ids.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::{Cli, Listener, Node, wait};

pub(super) const CLUSTER_ID: &str = "d2lwZWQtdm9sdW1lcy0wMQ";
pub(super) const WAIT_MAX: Duration = Duration::from_secs(120);

/// Longer than a newcomer rejects leaders, plus several election timeouts.
const OBSERVED_TIME: Duration = Duration::from_secs(4);

const RECORDS_PER_WRITE: usize = 100;

// Parts of log lines.
const ACTIVE: &str = "this node is the active controller";
pub(super) const BOOTSTRAPS: &str = "bootstrapping the quorum";
pub(super) const REJOINED: &str = "votes from now on";
pub(super) const RUNNING: &str = "broker is running";

#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) voters: u16,
    /// The number of further nodes, which are brokers. Without any, the voters are brokers too.
    pub(super) brokers: u16,
    /// Whether `ottla.quorum.bootstrap.brokers` names those brokers.
    pub(super) awaits_brokers: bool,
}

impl Shape {
    pub(super) fn voter_ids(self) -> Vec<u16> {
        (1..=self.voters).collect()
    }

    pub(super) fn broker_ids(self) -> Vec<u16> {
        if self.brokers == 0 {
            self.voter_ids()
        } else {
            (self.voters + 1..=self.voters + self.brokers).collect()
        }
    }
}

pub(super) struct Site {
    pub(super) shape: Shape,
    pub(super) cli: Cli,
    nodes: Vec<Node>,
    acknowledged: usize,
}

impl Site {
    pub(super) fn create(ottla: &Path, directory: &Path, shape: Shape) -> Result<Self> {
        testkit::recreate_dir(directory)?;
        let create = |id| {
            let settings =
                [&format!("node.id={id}"), "initial.broker.registration.timeout.ms=600000"];
            let mut node = Node::single(ottla, &directory.join(format!("node-{id}")), settings)?;
            (node.id, node.environment) = (id, vec![("CLUSTER_ID".into(), CLUSTER_ID.into())]);
            Ok(node)
        };
        let nodes = (1..=shape.voters + shape.brokers).map(create).collect::<Result<_>>()?;
        let mut site = Self { shape, cli: Cli::new(ottla, ""), nodes, acknowledged: 0 };
        let (voters, brokers) = (shape.voter_ids(), shape.broker_ids());
        let join = |ids: &[u16], text: &dyn Fn(u16) -> String| {
            Vec::from_iter(ids.iter().map(|id| text(*id))).join(",")
        };
        let quorum = join(&voters, &|id| format!("{id}@{}", site.controller(id)));
        site.cli.bootstrap =
            join(&brokers, &|id| site.nodes[usize::from(id - 1)].bootstrap().to_string());
        for node in &mut site.nodes {
            let broker =
                brokers.contains(&node.id).then(|| format!("PLAINTEXT://{}", node.bootstrap()));
            let controller = format!("CONTROLLER://{}", node.address(Listener::Controller));
            let listeners =
                broker.into_iter().chain(voters.contains(&node.id).then_some(controller));
            node.properties.set("listeners", Vec::from_iter(listeners).join(","));
            node.properties.set("controller.quorum.voters", &quorum);
            if shape.awaits_brokers {
                node.properties
                    .set("ottla.quorum.bootstrap.brokers", join(&brokers, &|id| id.to_string()));
            }
        }
        Ok(site)
    }

    /// Starts all nodes, and writes to `orders`, which has a replica on every broker.
    pub(super) fn fill(&mut self, min_isr: u16) -> Result<()> {
        let brokers = self.shape.broker_ids();
        self.start(&Vec::from_iter(self.nodes.iter().map(|node| node.id)))?;
        self.await_log(&brokers, RUNNING)?;
        let flags = format!(
            "--replication-factor={} --config=min.insync.replicas={min_isr}",
            brokers.len()
        );
        self.cli.run(&format!("topic create orders --partitions=3 {flags}"))?;
        self.produce()?;
        self.await_health()
    }

    pub(super) fn node(&mut self, id: u16) -> &mut Node {
        &mut self.nodes[usize::from(id - 1)]
    }

    pub(super) fn controller(&self, id: u16) -> String {
        self.nodes[usize::from(id - 1)].address(Listener::Controller).to_string()
    }

    /// Starts these nodes with empty log files, and does not wait for them.
    pub(super) fn start(&mut self, ids: &[u16]) -> Result<()> {
        ids.iter().try_for_each(|id| {
            std::fs::write(self.node(*id).log_file(), "")?;
            self.node(*id).spawn()
        })
    }

    /// Starts a node with other settings, for this start only.
    pub(super) fn start_with(&mut self, id: u16, settings: &[String]) -> Result<()> {
        let usual = self.node(id).properties.clone();
        self.node(id).properties.extend(settings);
        self.start(&[id])?;
        self.node(id).properties = usual;
        Ok(())
    }

    pub(super) fn kill(&mut self, ids: &[u16]) -> Result<()> {
        ids.iter().try_for_each(|id| self.node(*id).kill().map(drop))
    }

    pub(super) fn wipe(&mut self, ids: &[u16]) -> Result<()> {
        ids.iter().try_for_each(|id| self.node(*id).wipe())
    }

    pub(super) fn await_log(&mut self, ids: &[u16], text: &str) -> Result<()> {
        ids.iter().try_for_each(|id| self.node(*id).wait_for_log(&[text]).map(drop))
    }

    /// The segments of `orders` on these nodes, of which there must be some.
    pub(super) fn segments(&mut self, ids: &[u16]) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
        let mut segments = BTreeMap::new();
        for (id, partition) in ids.iter().flat_map(|id| (0..3).map(move |it| (*id, it))) {
            let path = self.node(id).data_dir().join(format!("orders-{partition}/{:020}.log", 0));
            let bytes =
                std::fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
            segments.insert(path, bytes);
        }
        Ok(segments)
    }

    pub(super) fn partitions(&self) -> Result<Vec<Value>> {
        let mut described = self.cli.json("topic describe orders")?;
        Ok(serde_json::from_value(described[0]["partitions"].take())?)
    }

    pub(super) fn await_isr_size(&self, size: usize) -> Result<()> {
        let has_size = |partition: &Value| partition["isr"].as_array().map(Vec::len) == Some(size);
        wait::until(format_args!("each ISR has {size} members"), WAIT_MAX, || {
            Ok(self.partitions()?.iter().all(has_size))
        })
    }

    pub(super) fn await_health(&self) -> Result<()> {
        self.cli.retry("cluster status --check", WAIT_MAX).map(drop)
    }

    pub(super) fn produce(&mut self) -> Result<()> {
        let values = self.acknowledged..self.acknowledged + RECORDS_PER_WRITE;
        let input: String = values.map(|value| format!("{value}:{value}\n")).collect();
        self.cli.run_with_input("produce orders -K :", &input)?;
        self.acknowledged += RECORDS_PER_WRITE;
        Ok(())
    }

    /// The topic must have each acknowledged value once, and no other.
    pub(super) fn expect_acknowledged(&self) -> Result<()> {
        let printed = self.cli.run("consume orders --from-beginning --exit")?;
        let mut found: Vec<usize> = printed.lines().map(str::parse).collect::<Result<_, _>>()?;
        found.sort_unstable();
        let is_whole = self.acknowledged > 0 && found.iter().copied().eq(0..self.acknowledged);
        ensure!(
            is_whole,
            "{} values are acknowledged, but the topic has {found:?}",
            self.acknowledged
        );
        Ok(())
    }

    /// None of these voters may take part in a quorum during several election timeouts.
    pub(super) fn expect_no_quorum(&mut self, ids: &[u16]) -> Result<()> {
        std::thread::sleep(OBSERVED_TIME);
        for id in ids {
            self.node(*id).ensure_running()?;
            for line in [ACTIVE, BOOTSTRAPS, REJOINED, "registered with the controller"] {
                ensure!(!self.node(*id).log().contains(line), "node {id} has logged {line:?}");
            }
        }
        Ok(())
    }

    /// Kills a voter, and the cluster must go on with the other two.
    pub(super) fn expect_majority_without(&mut self, id: u16) -> Result<()> {
        self.kill(&[id])?;
        self.cli.retry("topic create after -r 1", WAIT_MAX)?;
        self.produce()?;
        self.expect_acknowledged()
    }
}
