//! Migrates from Apache Kafka to a cluster with MirrorMaker 2, by the file and the steps of
//! `docs/start/migrate.md`.

use super::{ottla, with_cluster};
use crate::kafka::Kafka;
use crate::maven::{self, FAST_START_OPTIONS};
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use testkit::{Cli, Cluster, Process, Signal, wait};

/// How long MirrorMaker may take to copy a change, including its own start.
const COPY_TIMEOUT: Duration = Duration::from_secs(240);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn mirror_maker(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let directory = context.project.target.join("mirror-maker");
    let class_path = class_path(context)?;
    let page = std::fs::read_to_string(context.project.root.join("docs/start/migrate.md"))?;
    let binary = ottla(context)?;
    let source = Cluster::launch(kafka.layout(&directory.join("source"), 1))?;
    let mut summary = String::new();
    with_cluster(context, "mirror-maker", &[], |_, cluster| {
        let (source, target) =
            (Commands(Cli::new(&binary, source.bootstrap())), Commands(cluster.cli()));
        let properties = properties(&page, &source.0.bootstrap, &target.0.bootstrap)?;
        let start = || MirrorMaker::start(&class_path, &directory, &properties);
        summary = migrate(&source, &target, start)
            .with_context(|| format!("MirrorMaker's log is in {}", directory.display()))?;
        Ok(())
    })?;
    Ok(Outcome::Passed(summary))
}

/// Fetches MirrorMaker's jars on first use.
pub(crate) fn class_path(context: &mut StepContext<'_>) -> Result<String> {
    let pom = context.project.clients().join("mirror-maker/pom.xml");
    let jars = context.project.target.join("mirror-maker/jars");
    maven::class_path(context, &pom, &jars)
}

/// The page's `mm2.properties`, with these addresses.
fn properties(page: &str, kafka: &str, ottla: &str) -> Result<String> {
    let (_, section) = page.split_once("\n## MirrorMaker 2").context("the section is missing")?;
    let (_, block) = section.split_once("```properties\n").context("the page has no properties")?;
    let lines = block.lines().take_while(|line| *line != "```");
    let with_address = |line: &str| match line.split_once(" = ") {
        Some((key @ "kafka.bootstrap.servers", _)) => format!("{key} = {kafka}\n"),
        Some((key @ "ottla.bootstrap.servers", _)) => format!("{key} = {ottla}\n"),
        _ => format!("{line}\n"),
    };
    Ok(lines.map(with_address).collect())
}

fn migrate(
    source: &Commands,
    target: &Commands,
    start: impl FnOnce() -> Result<MirrorMaker>,
) -> Result<String> {
    source.run("topic create orders --partitions 3 --config retention.ms=987654321")?;
    source.run("topic create prices --partitions 1 --config cleanup.policy=compact")?;
    source.produce("prices -Z", "tea:3\nmilk:2\nrye:\n")?;
    // Transaction markers take offsets only in Kafka, so the groups' offsets need translating.
    source.produce("orders --transactional-id shop --transaction-records 50", &orders(0..300))?;
    source.produce("orders -z zstd -H origin=shop --timestamp 1h", &orders(300..600))?;
    source.read_as("lagging", 600)?;

    let mut mirror = start()?;
    mirror.until("the first records", || has_same_records(source, target, "orders"))?;
    // MirrorMaker translates only an offset near the end of its copy exactly.
    mirror.until("the lagging group's offsets", || target.expect_committed("lagging", 600))?;
    source.produce("orders -z lz4", &orders(600..900))?;
    source.run("config set topic orders max.message.bytes=2000000")?;
    let mirrored = source.read_as("current", 900)?;
    ensure!(mirrored.len() == 900, "Kafka returned {} of 900 records", mirrored.len());
    for topic in ["orders", "prices"] {
        mirror.until(topic, || has_same_records(source, target, topic))?;
        mirror.until("the topic configs", || {
            let describe = format!("config describe topic {topic}");
            let (expected, found) = (source.run(&describe)?, target.run(&describe)?);
            // Kafka lists the keys in no particular order.
            let is_same =
                expected.lines().collect::<BTreeSet<_>>() == found.lines().collect::<BTreeSet<_>>();
            ensure!(is_same, "Kafka has\n{expected}and Ottla has\n{found}");
            Ok(())
        })?;
    }
    mirror.until("the current group's offsets", || target.expect_committed("current", 900))?;
    mirror.stop()?;
    let topics = source.run("topic list")?;
    ensure!(!topics.contains("internal") && !topics.contains("heartbeats"), "Kafka has {topics}");

    target.produce("orders", &orders(900..930))?;
    for (group, position) in [("current", 900), ("lagging", 600)] {
        let resumed = target.read_as(group, 930 - position)?;
        let expected: BTreeSet<usize> = (position..930).collect();
        ensure!(resumed == expected, "the {group} group resumed with {resumed:?}");
    }
    Ok("900 records, 2 groups".to_owned())
}

/// Lines of `key:number`.
fn orders(numbers: Range<usize>) -> String {
    numbers.map(|number| format!("customer-{}:{number}\n", number % 20)).collect()
}

/// Compares everything but the offsets, in the order of each partition.
fn has_same_records(source: &Commands, target: &Commands, topic: &str) -> Result<()> {
    let records = |commands: &Commands| {
        let flags = r"--from-beginning --exit --read-committed -f %p/%T/%k/%S/%s/%h\n";
        let printed = commands.run(&format!("consume {topic} {flags}"))?;
        let mut lines: Vec<String> = printed.lines().map(str::to_owned).collect();
        lines.sort_by_key(|line| line.split('/').next().map(str::to_owned));
        anyhow::Ok(lines)
    };
    let (expected, found) = (records(source)?, records(target)?);
    let difference = expected.iter().zip(&found).find(|(expected, found)| expected != found);
    let counts = (expected.len(), found.len());
    ensure!(expected == found, "Kafka and Ottla have {counts:?} records: {difference:?}");
    Ok(())
}

/// The `ottla` client commands, against either cluster.
struct Commands(Cli);

impl Commands {
    fn run(&self, line: &str) -> Result<String> {
        self.0.run(&format!("{line} --timeout 60"))
    }

    fn produce(&self, arguments: &str, lines: &str) -> Result<()> {
        self.0.run_with_input(&format!("produce {arguments} -K : --timeout 60"), lines).map(drop)
    }

    /// The numbers of the next `count` records that a group reads from `orders`. It commits them.
    fn read_as(&self, group: &str, count: usize) -> Result<BTreeSet<usize>> {
        let flags = "--from-beginning --read-committed --timeout-ms 120000";
        let line = format!("consume orders --group {group} --count {count} {flags}");
        self.run(&line)?.lines().map(|number| Ok(number.parse()?)).collect()
    }

    /// Checks the sum of a group's offsets. The copy has no gaps, so that is a number of records.
    fn expect_committed(&self, group: &str, records: u64) -> Result<()> {
        let described = self.run(&format!("group describe {group} -o json"))?;
        let groups: Value = serde_json::from_str(&described)?;
        let partitions = groups[0]["partitions"].as_array().into_iter().flatten();
        let sum: u64 = partitions.filter_map(|partition| partition["offset"].as_u64()).sum();
        ensure!(sum == records, "the {group} group is at record {sum}, not {records}");
        Ok(())
    }
}

/// The JVM of `connect-mirror-maker.sh`, killed when it is dropped.
struct MirrorMaker(Process);

impl MirrorMaker {
    fn start(class_path: &str, directory: &Path, properties: &str) -> Result<Self> {
        let file = directory.join("mm2.properties");
        std::fs::write(&file, properties).context("writing mm2.properties")?;
        let log = File::create(directory.join("mm2.log")).context("creating MirrorMaker's log")?;
        let mut command = Command::new("java");
        command.args(FAST_START_OPTIONS).args(["-Xmx512m", "-XX:-UsePerfData", "-cp", class_path]);
        command.arg("org.apache.kafka.connect.mirror.MirrorMaker").arg(file);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Process::spawn(&mut command).map(Self)
    }

    /// Repeats a check until it passes.
    fn until(&mut self, subject: &str, check: impl Fn() -> Result<()>) -> Result<()> {
        let attempt = || self.0.ensure_running().map(|()| check());
        wait::retry_while(format_args!("the copy has {subject}"), COPY_TIMEOUT, attempt)
    }

    fn stop(mut self) -> Result<()> {
        self.0.signal(Signal::TERM)?;
        self.0.wait(SHUTDOWN_TIMEOUT).map(drop)
    }
}
