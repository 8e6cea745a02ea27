//! `cargo xtask failure-detection`: measures failure detection on three real nodes, each in a
//! network namespace of its own.
//!
//! Producers write 50 records a second with `acks=all` to three partitions, one led by each broker.
//! The broker's append times show when each partition accepted writes again.

use crate::cluster::NODES;
use crate::jepsen::preload::{self, Preload, Setting};
use crate::namespace::{self, Namespace, namespace_of};
use crate::project::Project;
use crate::scratch::Scratch;
use anyhow::{Context, Result};
use clap::ValueEnum;
use serde_json::Value;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::thread::sleep;
use std::time::{Duration, UNIX_EPOCH};
use testkit::{Cli, Cluster, Layout, Process, Signal};

/// Otherwise the defaults apply. Leadership returns to the preferred replica for the next round.
const SETTINGS: [&str; 2] =
    ["log.message.timestamp.type=LogAppendTime", "leader.imbalance.check.interval.seconds=2"];

const RECORD_INTERVAL: Duration = Duration::from_millis(20);

/// A producer ends by itself after this many records.
const RECORDS_MAX: u32 = 100_000;

/// A client that allows many requests in flight keeps appending while it waits for responses.
const GAP_MIN_SECONDS: f64 = 1.0;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The binary.
    ottla: PathBuf,
    fault: Fault,
    /// Every second round hits the active controller.
    #[arg(long, default_value_t = 6)]
    rounds: u16,
    /// The length of a fault.
    #[arg(long, default_value_t = 6)]
    seconds: u64,
    /// The time between faults. A slow disk stays marked for 30 s, and then no other is.
    #[arg(long, default_value_t = 12)]
    recovery_seconds: u64,
    /// The delay of each sync, for slow-disk.
    #[arg(long, default_value_t = 100)]
    sync_delay_ms: i64,
    #[arg(long, num_args = 1.., default_value = "ottla")]
    clients: Vec<Client>,
    /// The directory of Apache Kafka's jars, for java.
    #[arg(long, required_if_eq("clients", "java"))]
    kafka_jars: Option<PathBuf>,
    #[arg(long, num_args = 0.., value_name = "KEY=VALUE")]
    java: Vec<String>,
    #[arg(long, num_args = 0.., value_name = "KEY=VALUE")]
    librdkafka: Vec<String>,
    /// Set for the second process, which runs in a namespace of its own.
    #[arg(long, hide = true)]
    host_namespace: Option<OsString>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Fault {
    Pause,
    BlackHole,
    SlowDisk,
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Client {
    Ottla,
    Java,
    Librdkafka,
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let Some(host) = &options.host_namespace else {
        let mut again = Command::new("unshare");
        again.arg("--net").arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
        let failure = again.arg("--host-namespace").arg(namespace_of("self")?).exec();
        return Err(failure).context("running unshare");
    };
    namespace::create_bridge(host)?;
    let Scratch(directory) = &Scratch::create()?;
    let namespaces = (1..=NODES).map(|id| Namespace::create(id.try_into()?));
    let namespaces: Vec<_> = namespaces.collect::<Result<_>>()?;
    let hosts = (1..).zip(&namespaces).map(|(id, it)| (id, it.address.into())).collect();
    let layout = Layout::new(&options.ottla, directory, NODES).with(SETTINGS);
    let mut cluster = Cluster::create(Layout { hosts, first_port: Some(9092), ..layout })?;
    preload::build_library(&Project::locate()?.root.join("xtask/faults"), directory)?;
    let mut disks = Vec::new();
    for (node, namespace) in cluster.nodes_mut().zip(&namespaces) {
        let control = node.data_dir().with_extension("control");
        let disk = Preload::create(directory, &control, node.data_dir(), None)?;
        node.wrapper = [namespace.wrapper(), vec!["env".into()], disk.environment.clone()].concat();
        disks.push(disk);
    }
    cluster.format()?;
    cluster.start()?;
    let cli = cluster.cli();
    let producers = options.clients.iter().map(|it| start_producer(&cli, *it, options, directory));
    let _producers: Vec<_> = producers.collect::<Result<_>>()?;
    sleep(Duration::from_secs(options.recovery_seconds));

    for round in 0..options.rounds {
        let mut changes = events(&cli, 0.0, "controller-changed")?;
        let active = changes.pop().context("no controller is active")?["broker"].take();
        let active: u16 = serde_json::from_value(active)?;
        let victim = if round % 2 == 1 { active } else { active % NODES + 1 };
        let index = usize::from(victim - 1);
        let mut set_fault = |is_on: bool| match options.fault {
            Fault::Pause => {
                cluster.node_mut(victim).signal(if is_on { Signal::STOP } else { Signal::CONT })
            }
            Fault::BlackHole => {
                let master = if is_on { "nomaster" } else { "master bridge0" };
                let change = format!("link set {} {master}", namespaces[index].port);
                namespace::run(Command::new("ip"), &change).map(drop)
            }
            Fault::SlowDisk => {
                disks[index].set(Setting::SyncDelayMs, options.sync_delay_ms * i64::from(is_on))
            }
            Fault::None => Ok(()),
        };
        let since = now()?;
        set_fault(true)?;
        sleep(Duration::from_secs(options.seconds));
        set_fault(false)?;
        sleep(Duration::from_secs(options.recovery_seconds));
        let role = if victim == active { "active controller" } else { "broker" };
        print!("{:?} of {role} {victim}: ", options.fault);
        report(&cli, options, victim, since)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The wall clock in seconds, which the brokers' timestamps use too.
fn now() -> Result<f64> {
    Ok(UNIX_EPOCH.elapsed()?.as_secs_f64())
}

fn seconds(event: &Value) -> f64 {
    event["timestamp"].as_f64().unwrap_or_default() / 1000.0
}

fn events(cli: &Cli, since: f64, kind: &str) -> Result<Vec<Value>> {
    let all: Vec<Value> =
        serde_json::from_value(cli.json("cluster events --limit 1000 --timeout 60")?)?;
    Ok(all.into_iter().filter(|event| event["event"] == kind && seconds(event) > since).collect())
}

/// Starts a producer on a new topic that has the client's name.
fn start_producer(cli: &Cli, client: Client, options: &Options, logs: &Path) -> Result<Process> {
    cli.run(&format!("topic create {client:?} --replica-assignment 1:2:3,2:3:1,3:1:2"))?;
    let (servers, topic) = (&cli.bootstrap, format!("{client:?}"));
    let mut command = match client {
        Client::Ottla => cli.command(&format!("produce {topic} -K :")),
        Client::Librdkafka => {
            let mut kcat = Command::new("kcat");
            kcat.args(["-P", "-t", &topic, "-b", servers, "-K", ":"]);
            kcat.args(options.librdkafka.iter().flat_map(|setting| ["-X", setting]));
            kcat
        }
        Client::Java => {
            let jars = options.kafka_jars.as_ref().expect("clap requires them");
            let line = format!(
                "org.apache.kafka.tools.ProducerPerformance --topic {topic} --record-size 100 \
                 --num-records {RECORDS_MAX} --throughput 50 \
                 --producer-props bootstrap.servers={servers} batch.size=200"
            );
            let mut java = Command::new("java");
            java.arg("-cp").arg(jars.join("*")).args(line.split(' ')).args(&options.java);
            java
        }
    };
    let log = File::create(logs.join(topic))?;
    let mut producer =
        Process::spawn(command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log))?;
    let mut input = producer.stdin();
    // kcat reads its input in blocks of 1 KiB. Java reads none, and the thread ends with the process.
    std::thread::spawn(move || {
        (0..RECORDS_MAX).try_for_each(|key| {
            sleep(RECORD_INTERVAL);
            input.write_all(format!("{key}:{key:01024}\n").as_bytes())
        })
    });
    Ok(producer)
}

fn report(cli: &Cli, options: &Options, victim: u16, since: f64) -> Result<()> {
    let moves = events(cli, since, "leader-changed")?;
    match moves.iter().find(|event| event["previous_leader"] == victim) {
        Some(moved) => println!("leadership moved after {:.2} s", seconds(moved) - since),
        None => println!("leadership stayed; {} other leader changes", moves.len()),
    }
    let has_gaps = matches!(options.fault, Fault::Pause | Fault::BlackHole);
    for client in options.clients.iter().filter(|_| has_gaps) {
        let resumed = |partition| resumed_after(cli, *client, partition, since);
        let (led, followed) = (resumed(victim - 1)?, resumed(victim % NODES)?);
        println!("  {client:?} resumed where it led: {led}; where it followed: {followed}");
    }
    Ok(())
}

/// The time from `since` to the end of the longest later gap between appends.
fn resumed_after(cli: &Cli, client: Client, partition: u16, since: f64) -> Result<String> {
    let until = now()?;
    let printed =
        cli.run(&format!("consume {client:?} -p {partition} --from-beginning -e -f %T\\n"))?;
    let appends = printed.lines().filter_map(|line| Some(line.parse::<f64>().ok()? / 1000.0));
    let later = appends.filter(|at| (since..until).contains(at));
    let times = Vec::from_iter([since].into_iter().chain(later).chain([until]));
    let gaps = times.windows(2).map(|pair| (pair[1] - pair[0], pair[1]));
    Ok(match gaps.max_by(|a, b| a.0.total_cmp(&b.0)).expect("there are two times") {
        (length, _) if length < GAP_MIN_SECONDS => "no gap".to_owned(),
        (_, end) if end >= until => "never".to_owned(),
        (_, end) => format!("{:.2} s", end - since),
    })
}
