//! Follows the runbooks of `docs/operate/scale.md` on real processes, under `ottla verify`.

use crate::clients;
use crate::step::{Outcome, StepContext};
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;
use testkit::{Cli, Cluster, Layout, Process, Role, Signal, wait};

const CONTROLLER_ID: u16 = 100;
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The number of acknowledgements that shows that writes continue.
const PROGRESS_RECORDS: u64 = 500;

/// The workload's six partitions hold little, so six more get enough for a throttle to matter.
const BACKLOG_RECORDS: usize = 1000;

/// The exit code of `ottla` after a signal.
const INTERRUPTED: i32 = 130;

const TIMERS: [&str; 2] = ["ottla.balancer.settle.ms=1000", "ottla.balancer.broker.gone.ms=3000"];

/// A runbook with its name, the racks of brokers 1 to 3, and its settings.
type Runbook = (&'static str, fn(&mut Site) -> Result<()>, &'static str, &'static [&'static str]);

const RUNBOOKS: [Runbook; 3] = [
    ("add", broker_is_added_and_another_removed, "", &[]),
    ("replace", dead_broker_is_replaced_by_another_id, "abc", &[]),
    ("balancer", balancer_fills_pauses_and_repairs, "abc", &TIMERS),
];

pub(crate) fn runbooks(context: &mut StepContext<'_>) -> Result<Outcome> {
    for (name, runbook, racks, settings) in RUNBOOKS {
        let directory = clients::clusters_directory(context).join(format!("balancing-{name}"));
        let mut layout = Layout::new(clients::ottla(context)?, &directory, 3).with(settings);
        layout.roles.values_mut().for_each(|role| *role = Role::Broker);
        layout.roles.insert(CONTROLLER_ID, Role::Controller);
        let mut cluster = Cluster::create(layout.with(["broker.heartbeat.interval.ms=500"]))?;
        for (node, rack) in cluster.nodes_mut().zip(racks.chars()) {
            node.properties.set("broker.rack", rack);
        }
        cluster.format()?;
        cluster.start()?;
        let cli = cluster.cli();
        let backlog = (0..BACKLOG_RECORDS).map(|key| format!("{key}:{key:0500}\n"));
        cli.run("topic create orders --partitions 6")?;
        cli.run_with_input("produce orders -K :", &backlog.collect::<String>())?;
        let flags = "--workload assign --rate 500";
        let load = Verify::load(&cli, flags, &directory.join("verify"), &context.log)?;
        let mut site = Site { cluster, cli, load };
        let result = runbook(&mut site).and_then(|()| site.finish());
        result.with_context(|| format!("see {}", directory.display()))?;
    }
    Ok(Outcome::Passed(format!("{} runbooks", RUNBOOKS.len())))
}

fn broker_is_added_and_another_removed(site: &mut Site) -> Result<()> {
    site.expect_refusal("too few brokers", 1)?;
    site.add_broker(4, &[])?;

    let mut slow = site.cli.command("cluster rebalance --yes --throttle=1kB --concurrency=2");
    let mut slow = Process::spawn(slow.stdout(Stdio::null()).stderr(Stdio::null()))?;
    wait::until("moves are in progress", WAIT_MAX, || Ok(site.replicas()?.contains_key(&4)))?;
    slow.signal(Signal::INT)?;
    ensure!(slow.wait(WAIT_MAX)?.code() == Some(INTERRUPTED), "the rebalance was not interrupted");
    site.cli.run("cluster rebalance --yes --throttle=none")?;
    expect(site.replicas()?, [(1, 9), (2, 9), (3, 9), (4, 9)])?;
    expect(site.leaders()?, [(1, 3), (2, 3), (3, 3), (4, 3)])?;
    let plan = site.cli.json("cluster rebalance --dry-run")?;
    ensure!(plan["moves"] == json!([]), "a balanced cluster has moves: {plan}");

    site.decommission("1 --throttle=10MB", "empty")?;
    wait::until("broker 1 has deleted its logs", WAIT_MAX, || {
        let mut entries = site.cluster.node(1).data_dir().read_dir()?.flatten();
        Ok(!entries.any(|entry| entry.path().join("partition.metadata").exists()))
    })?;
    site.cluster.node_mut(1).stop()?;
    site.decommission("1 --throttle=10MB", "unregistered")?;
    expect(site.replicas()?, [(2, 12), (3, 12), (4, 12)])?;
    site.cli.retry("cluster status --check", WAIT_MAX)?;
    site.cluster.ensure_quiet_logs()
}

fn dead_broker_is_replaced_by_another_id(site: &mut Site) -> Result<()> {
    site.cluster.kill(&[3])?;
    site.add_broker(4, &["broker.rack=a"])?;
    site.expect_refusal("too few racks", 3)?;
    site.add_broker(5, &["broker.rack=c", "ottla.log.dir.free.bytes.min=1000000000000000000"])?;
    site.expect_refusal("full targets", 3)?;
    site.add_broker(6, &["broker.rack=c"])?;
    site.decommission("3", "unregistered")?;
    site.cli.run("cluster rebalance --yes")?;
    expect(site.replicas()?, [(1, 6), (4, 6), (2, 12), (6, 12)])?;

    site.cluster.kill(&[4])?;
    site.cli.run("cluster unregister 4")?;
    site.decommission("4", "unregistered")?;
    expect(site.replicas()?, [(1, 12), (2, 12), (6, 12)])
}

fn balancer_fills_pauses_and_repairs(site: &mut Site) -> Result<()> {
    site.cli.run("config set cluster ottla.balancer.enable=true")?;
    for (node, rack) in [(4, "broker.rack=a"), (5, "broker.rack=b"), (6, "broker.rack=c")] {
        site.add_broker(node, &[rack])?;
    }
    let even = |count| (1..=6).map(move |node| (node, count));
    wait::retry("replicas are even", WAIT_MAX, || expect(site.replicas()?, even(6)))?;
    wait::retry("leaders are even", WAIT_MAX, || expect(site.leaders()?, even(2)))?;
    site.wait_for_balancer("idle", "")?;

    site.cluster.kill(&[3, 6])?;
    site.wait_for_balancer("paused", "rack \"c\" is down")?;
    site.load.await_progress(PROGRESS_RECORDS)?;
    site.cluster.node_mut(6).start()?;
    let rebuilt = || expect(site.replicas()?, [(1, 6), (2, 6), (4, 6), (5, 6), (6, 12)]);
    wait::retry("broker 3's replicas are rebuilt", WAIT_MAX, rebuilt)?;
    site.wait_for_balancer("idle", "")?;
    let status = site.cli.json("cluster status")?;
    ensure!(status["under_replicated_partitions"] == 0, "{status}");
    Ok(())
}

/// A number of partitions for each broker that has any.
type Counts = BTreeMap<u64, usize>;

fn expect(found: Counts, expected: impl IntoIterator<Item = (u64, usize)>) -> Result<()> {
    let expected = Counts::from_iter(expected);
    ensure!(found == expected, "the brokers have {found:?} partitions, not {expected:?}");
    Ok(())
}

/// A dedicated controller and its brokers, with twelve partitions of three replicas.
struct Site {
    cluster: Cluster,
    cli: Cli,
    load: Verify,
}

impl Site {
    fn add_broker(&mut self, id: u16, settings: &[&str]) -> Result<()> {
        self.cluster.add(id, Role::Broker)?.properties.extend(settings);
        self.cluster.format_node(id)?;
        self.cluster.node_mut(id).start()
    }

    fn replicas(&self) -> Result<Counts> {
        self.count(|partition| partition["replicas"].as_array().map_or(&[], Vec::as_slice))
    }

    fn leaders(&self) -> Result<Counts> {
        self.count(|partition| std::slice::from_ref(&partition["leader"]))
    }

    fn count(&self, brokers_of: fn(&Value) -> &[Value]) -> Result<Counts> {
        let topics = self.cli.json(&format!("topic describe orders {}", self.load.topics()[0]))?;
        let topics = topics.as_array().into_iter().flatten();
        let partitions = topics.flat_map(|topic| topic["partitions"].as_array()).flatten();
        let mut counts = Counts::new();
        for broker in partitions.flat_map(brokers_of).filter_map(Value::as_u64) {
            *counts.entry(broker).or_default() += 1;
        }
        Ok(counts)
    }

    fn decommission(&self, arguments: &str, outcome: &str) -> Result<()> {
        let result = self.cli.json(&format!("cluster decommission {arguments} --yes"))?;
        ensure!(result["outcome"] == outcome, "the broker is not {outcome}: {result}");
        Ok(())
    }

    /// A refused decommission must change nothing.
    fn expect_refusal(&self, reason: &str, broker: u16) -> Result<()> {
        let before = self.replicas()?;
        self.cli.expect_refusal(&format!("cluster decommission {broker} --yes"), "", reason)?;
        expect(self.replicas()?, before)?;
        let balancer = &self.cli.json("cluster status")?["balancer"];
        ensure!(balancer["cordoned_brokers"] == json!([]), "a broker is cordoned: {balancer}");
        Ok(())
    }

    fn wait_for_balancer(&self, state: &str, reason: &str) -> Result<()> {
        wait::retry(format_args!("the balancer is {state}"), WAIT_MAX, || {
            let balancer = &self.cli.json("cluster status")?["balancer"];
            let has_reason = balancer["reason"].as_str().unwrap_or_default().contains(reason);
            ensure!(balancer["state"] == state && has_reason, "{balancer}");
            Ok(())
        })
    }

    fn finish(mut self) -> Result<()> {
        self.load.await_progress(PROGRESS_RECORDS)?;
        self.load.finish_without_failures()?;
        let backlog = self.cli.run("consume orders --from-beginning --exit")?.lines().count();
        ensure!(backlog == BACKLOG_RECORDS, "orders has {backlog} records");
        Ok(())
    }
}
