//! A standby takes over from a primary that is destroyed under load, with a transaction open. A new
//! cluster then mirrors the standby, and is promoted.

use super::batches::Batches;
use super::operator::Operator;
use super::views::{self, Offsets, Record, by_partition, ensure_same, list, number, text};
use super::{OTTLA_SETTINGS, WAIT_MAX};
use crate::aborted_record::{self, read_through};
use crate::applications::{INPUT_TOPIC, PARTITIONS, Shop};
use crate::clients;
use crate::cluster::{FAST_GROUP_SETTINGS, NODES};
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use testkit::{Cli, Cluster, Layout, Node, wait};

/// Each cluster's directory and id.
const CLUSTERS: [(&str, &str); 3] = [
    ("primary", "b3R0bGEtdGVzdC1raXQtMQ"),
    ("standby", "b3R0bGEtdGVzdC1raXQtMg"),
    ("new", "b3R0bGEtdGVzdC1raXQtMw"),
];

/// The shop's topics, one with an open transaction, and one on which the standby lags.
const TOPICS: [&str; 5] = [INPUT_TOPIC, Shop::LOOPS[0], Shop::LOOPS[1], "payments", "bulk"];

/// At the throttled rate, the copy of these records takes a quarter of an hour.
const BULK_RECORDS: usize = 1000;
const BULK_RECORD_BYTES: usize = 5000;
const THROTTLE_BYTES_PER_SECOND: usize = 5000;

pub(crate) fn standby(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = clients::clusters_directory(context).join("mirroring-standby");
    let mut shop = match Shop::prepare(context, &directory) {
        Ok(shop) => shop,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let ottla = clients::ottla(context)?;
    testkit::recreate_dir(&directory)?;
    let summary = run(context, &mut shop, &ottla, &directory);
    Ok(Outcome::Passed(summary.with_context(|| format!("see {}", directory.display()))?))
}

fn run(
    context: &mut StepContext<'_>,
    shop: &mut Shop,
    ottla: &Path,
    directory: &Path,
) -> Result<String> {
    let launch = |(name, id): (&str, &str)| {
        let layout = Layout::new(ottla, &directory.join(name), NODES);
        let layout = Layout { cluster_id: id.to_owned(), ..layout };
        Cluster::launch(layout.with(OTTLA_SETTINGS).with(FAST_GROUP_SETTINGS))
    };
    let (mut primary, mut standby) = (launch(CLUSTERS[0])?, launch(CLUSTERS[1])?);
    let mut operator = Operator::new(context, directory, standby.cli())?;
    operator.addresses =
        vec![("primary-1:9092", primary.bootstrap()), ("standby-1:9092", standby.bootstrap())];
    let [create, fail_over] = operator.page.blocks("Keeping a standby", "sh")?;
    for topic in TOPICS {
        primary.cli().run(&format!("topic create {topic} --partitions {PARTITIONS}"))?;
    }
    shop.start(&primary.cli())?;
    operator.follow(&create)?;
    operator.await_copying(&TOPICS)?;
    views::await_progress(&primary.cli(), &standby.cli(), &Shop::LOOPS, || shop.check())?;
    destroy(&mut operator, shop, &mut primary)?;

    let reports = operator.follow_json(&fail_over)?;
    let [dry_run, report] = &reports[..] else { anyhow::bail!("expected two reports") };
    let takeover = Takeover::read(report, &standby.cli())?;
    let lost = check_report(dry_run, report, &primary, &standby)?;
    takeover.check_against(&mut primary, &standby.cli())?;
    primary.nodes_mut().try_for_each(Node::wipe)?;
    // The transactional id of the open transaction is new here.
    standby.cli().run_with_input("produce payments -p 0 --transactional-id open", "retried\n")?;
    let payments = read_through(&standby.cli(), "payments", "read_committed", "retried\n")?;
    ensure!(payments == "committed\nretried\n", "the committed payments are {payments:?}");
    shop.start(&standby.cli())?;
    views::await_progress(&standby.cli(), &standby.cli(), &Shop::LOOPS, || shop.check())?;

    let mut new = launch(CLUSTERS[2])?;
    operator.addresses[0].1 = new.bootstrap();
    operator.target = new.cli();
    move_back(&mut operator, shop, &mut standby, &new)?;
    shop.stop_input()?;
    let repeated = wait::retry_while("the outputs have the rest of the input", WAIT_MAX, || {
        shop.check().map(|()| takeover.check_outputs(&new.cli()))
    })?;
    shop.stop()?;
    takeover.check_outputs(&new.cli())?;
    new.stop()?;
    let (missing, aborted) = (&report["missing_records"], &report["aborted_transactions"]);
    Ok(format!("{lost} offsets lost, {missing} reported; {aborted} aborted; {repeated} repeated"))
}

/// Kills all nodes at once, while a transaction is open and the standby lags.
fn destroy(operator: &mut Operator<'_>, shop: &mut Shop, primary: &mut Cluster) -> Result<()> {
    let (source, target) = (primary.cli(), operator.target.clone());
    wait::retry("the standby has the groups' offsets", WAIT_MAX, || {
        let groups = views::group_offsets(&target)?;
        ensure!(Shop::LOOPS.iter().all(|it| groups.contains_key(*it)), "it has {groups:?}");
        Ok(())
    })?;
    source.run_with_input("produce payments -p 0 --transactional-id open", "committed\n")?;
    let _producer = aborted_record::produce_open(&source, "payments -p 0", "open", "open\n")?;
    read_through(&target, "payments", "read_uncommitted", "open\n")?;

    operator
        .follow(&format!("ottla mirror alter standby --throttle {THROTTLE_BYTES_PER_SECOND}"))?;
    let records = (0..BULK_RECORDS).map(|number| format!("{number:BULK_RECORD_BYTES$}\n"));
    source.run_with_input("produce bulk -p 0", &String::from_iter(records))?;
    wait::until("the status shows the lag", WAIT_MAX, || {
        let is_lagging = |it: &Value| it["topic"] == "bulk" && it["lag_records"].as_u64() > Some(0);
        Ok(list(&operator.status()?["topics"]).any(is_lagging))
    })?;
    shop.check()?;
    ensure!(primary.kill(&Vec::from_iter(1..=NODES))? == usize::from(NODES), "a node had exited");
    shop.kill();
    operator.note("destroyed the primary")?;
    wait::until("the status shows a problem", WAIT_MAX, || {
        Ok(list(&operator.status()?["problems"]).next().is_some())
    })?;
    operator.expect_failure("ottla mirror status standby --check", 1, "")
}

fn log_dirs(cluster: &Cluster) -> Vec<PathBuf> {
    cluster.nodes().map(|node| node.data_dir().to_owned()).collect()
}

/// Compares the report with the files of both clusters. Returns the number of lost offsets.
fn check_report(
    dry_run: &Value,
    report: &Value,
    primary: &Cluster,
    standby: &Cluster,
) -> Result<u64> {
    let partitions = Vec::from_iter(list(&report["partitions"]));
    ensure!(partitions.len() == TOPICS.len() * PARTITIONS as usize, "the report lacks partitions");
    let mut lost = 0;
    for partition in partitions {
        let name = format!("{}-{}", text(partition, "topic"), partition["partition"]);
        let [source, copy] = [primary, standby].map(|it| Batches::read(&log_dirs(it), &name));
        let (source, copy, end) = (source?, copy?, number(partition, "copied_end_offset")?);
        source.compare(&copy, 0..end).with_context(|| format!("{name} is no prefix"))?;
        // Only the markers of the aborted transactions follow the copy.
        let aborted = number(partition, "aborted_transactions")?;
        let found = (source.open_transactions(end) as u64, copy.end());
        ensure!(
            found == (aborted, end + aborted),
            "open transactions and end {found:?}: {partition}"
        );
        ensure!(copy.open_transactions(copy.end()) == 0, "{name} still has an open transaction");
        // The primary may have grown after the last contact.
        let known_end = number(partition, "source_end_offset")?;
        let is_true = known_end <= source.end() && partition["missing_records"] == known_end - end;
        ensure!(is_true, "the primary ended at {}: {partition}", source.end());
        lost += source.end() - end;
    }
    for key in ["missing_records", "aborted_transactions"] {
        let sum: u64 = by_partition(&report["partitions"], key)?.values().sum();
        ensure!(sum > 0 && report[key] == sum, "{key} is {}, and its sum {sum}", report[key]);
        ensure!(dry_run[key] == sum, "{key} was {} in the dry run, not {sum}", dry_run[key]);
    }
    Ok(lost)
}

/// Follows "The way back", and leaves the applications running on `new`.
fn move_back(
    operator: &mut Operator<'_>,
    shop: &mut Shop,
    standby: &mut Cluster,
    new: &Cluster,
) -> Result<()> {
    // The new cluster is empty, and has neither a registry nor ACLs.
    let [_, create, _, _, _, promote, _] = operator.page.blocks("The way back", "sh")?;
    operator.follow(&create)?;
    operator.await_copying(&TOPICS)?;
    views::await_progress(&standby.cli(), &new.cli(), &Shop::LOOPS, || shop.check())?;
    shop.stop()?;
    operator.follow(&promote)?;
    let [expected, found] = [standby.cli(), new.cli()].map(|cli| views::group_offsets(&cli));
    ensure_same("group offsets", expected?, found?)?;
    standby.stop()?;
    for topic in TOPICS {
        for name in (0..PARTITIONS).map(|index| format!("{topic}-{index}")) {
            let [source, copy] = [&*standby, new].map(|it| Batches::read(&log_dirs(it), &name));
            let (source, copy) = (source?, copy?);
            ensure!(copy.end() == source.end(), "{name} ends at {}", copy.end());
            source.compare(&copy, 0..source.end()).context(name)?;
        }
    }
    shop.start(&new.cli())?;
    views::await_progress(&new.cli(), &new.cli(), &Shop::LOOPS, || shop.check())
}

/// The standby's state right after the failover.
struct Takeover {
    copied_ends: Offsets,
    groups: BTreeMap<String, Offsets>,
}

impl Takeover {
    fn read(report: &Value, standby: &Cli) -> Result<Self> {
        let copied_ends = by_partition(&report["partitions"], "copied_end_offset")?;
        Ok(Self { copied_ends, groups: views::group_offsets(standby)? })
    }

    /// The input that lies before the group's offsets, and the rest.
    fn split_input(&self, cli: &Cli, group: &str) -> Result<(Vec<Record>, Vec<Record>)> {
        Ok(split(views::committed(cli, INPUT_TOPIC)?, INPUT_TOPIC, &self.groups[group]))
    }

    /// No group may be past the copy, or past a record that it had not processed. Only this check
    /// sees the primary again.
    fn check_against(&self, primary: &mut Cluster, standby: &Cli) -> Result<()> {
        primary.start()?;
        for group in Shop::LOOPS {
            let ahead =
                self.groups[group].iter().find(|(at, offset)| **offset > self.copied_ends[at]);
            ensure!(ahead.is_none(), "{group} is past the copy, at {ahead:?}");
            let (passed, _) = self.split_input(standby, group)?;
            wait::retry(format_args!("the primary has the output of {group}"), WAIT_MAX, || {
                let output = views::committed(&primary.cli(), group)?;
                let processed = BTreeSet::from_iter(output.into_iter().map(|it| it.value));
                let skipped = passed.iter().find(|record| !processed.contains(&record.value));
                ensure!(skipped.is_none(), "{group} skips {skipped:?}");
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Since the failover, each loop must have copied exactly the input after its offsets. Returns
    /// how many of those outputs the standby had already.
    fn check_outputs(&self, cli: &Cli) -> Result<usize> {
        let input = views::committed(cli, INPUT_TOPIC)?.len();
        views::check_exactly_once(cli, INPUT_TOPIC, input)?;
        let mut repeated = 0;
        for group in Shop::LOOPS {
            let (_, rest) = self.split_input(cli, group)?;
            let (copied, written) = split(views::committed(cli, group)?, group, &self.copied_ends);
            let [expected, found] = [&rest, &written].map(|it| it.iter().map(|it| &it.value));
            ensure_same("outputs after the failover", expected.enumerate(), found.enumerate())?;
            let copied = BTreeSet::from_iter(copied.into_iter().map(|it| it.value));
            repeated += written.iter().filter(|record| copied.contains(&record.value)).count();
        }
        Ok(repeated)
    }
}

/// The records of a topic that lie below these offsets, and the rest.
fn split(records: Vec<Record>, topic: &str, at: &Offsets) -> (Vec<Record>, Vec<Record>) {
    let limit = |record: &Record| at.get(&(topic.to_owned(), record.partition)).copied();
    records.into_iter().partition(|record| Some(record.offset) < limit(record))
}
