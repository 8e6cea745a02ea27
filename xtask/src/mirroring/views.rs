//! The records, offsets, configs and ACLs of either kind of cluster, as the `ottla` commands show them.

use super::WAIT_MAX;
use crate::applications::{self, INPUT_TOPIC};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use testkit::{Cli, wait};

/// How many new input records must reach each output to show that the applications run.
const PROGRESS_RECORDS: usize = 36;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(super) partition: u64,
    pub(super) offset: u64,
    pub(crate) key: String,
    pub(crate) value: String,
}

/// Offsets by topic and partition.
pub(crate) type Offsets = BTreeMap<(String, u64), u64>;

pub(crate) fn list(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

pub(crate) fn number(object: &Value, key: &str) -> Result<u64> {
    object[key].as_u64().with_context(|| format!("{key} is {}", object[key]))
}

pub(super) fn text(object: &Value, key: &str) -> String {
    object[key].as_str().unwrap_or_default().to_owned()
}

/// The number `key` of each object that has a `topic` and a `partition`.
pub(super) fn by_partition(objects: &Value, key: &str) -> Result<Offsets> {
    let entry = |it| Ok(((text(it, "topic"), number(it, "partition")?), number(it, key)?));
    list(objects).map(entry).collect()
}

/// The records of a `read_committed` consumer, by partition and offset.
pub(crate) fn committed(cli: &Cli, topic: &str) -> Result<Vec<Record>> {
    let flags = r"--from-beginning --exit --read-committed --timeout 60 -f %p/%o/%k/%s\n";
    let parse = |line: &str| {
        let mut fields = line.splitn(4, '/').map(str::to_owned);
        let (partition, offset) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(Record { partition, offset, key: fields.next()?, value: fields.next()? })
    };
    let records: Option<Vec<_>> =
        cli.run(&format!("consume {topic} {flags}"))?.lines().map(parse).collect();
    let mut records = records.with_context(|| format!("parsing the records of {topic}"))?;
    records.sort_by_key(|record| (record.partition, record.offset));
    Ok(records)
}

/// Fails unless a topic has each of the first `count` input records once, in the order of its key.
pub(super) fn check_exactly_once(cli: &Cli, topic: &str, count: usize) -> Result<()> {
    let records = committed(cli, topic)?.into_iter().map(|record| (record.key, record.value));
    applications::check_copy(count as u64, &Vec::from_iter(records))
        .with_context(|| format!("{topic} does not have each record once"))
}

/// Waits until each of `outputs` in `reader` has a record that is not in the input of `writer` yet.
/// An error of `check_applications` ends the wait.
pub(super) fn await_progress(
    writer: &Cli,
    reader: &Cli,
    outputs: &[&str],
    mut check_applications: impl FnMut() -> Result<()>,
) -> Result<()> {
    let input = wait::retry("the input is readable", WAIT_MAX, || committed(writer, INPUT_TOPIC))?;
    let goal = input.len() + PROGRESS_RECORDS;
    outputs.iter().try_for_each(|output| {
        let has_goal = || {
            let numbers = committed(reader, output)?.into_iter().flat_map(|it| it.value.parse());
            let highest: Option<usize> = numbers.max();
            ensure!(highest >= Some(goal), "its highest is {highest:?}");
            Ok(())
        };
        let attempt = || check_applications().map(|()| has_goal());
        wait::retry_while(format_args!("{output} has record {goal}"), WAIT_MAX, attempt)
    })
}

/// The committed offsets of each group that has any.
pub(crate) fn group_offsets(cli: &Cli) -> Result<BTreeMap<String, Offsets>> {
    let mut groups = BTreeMap::new();
    for group in list(&cli.json("group describe")?) {
        let committed = list(&group["partitions"]).filter(|it| !it["offset"].is_null());
        groups.insert(text(group, "group"), by_partition(&committed.cloned().collect(), "offset")?);
    }
    groups.retain(|_, offsets| !offsets.is_empty());
    Ok(groups)
}

/// The partition count of each topic, except for the internal ones.
pub(super) fn topics(cli: &Cli) -> Result<BTreeMap<String, u64>> {
    let topics = cli.json("topic list")?;
    let own = list(&topics).filter(|topic| !text(topic, "topic").starts_with("__"));
    own.map(|topic| Ok((text(topic, "topic"), number(topic, "partitions")?))).collect()
}

/// The effective values of these keys, in each topic.
pub(super) fn configs(cli: &Cli, keys: &str) -> Result<BTreeSet<String>> {
    let mut configs = BTreeSet::new();
    for topic in topics(cli)?.keys() {
        let described = cli.json(&format!("config describe topic {topic} {keys} --all"))?;
        configs.extend(list(&described).map(|it| format!("{topic} {} {}", it["key"], it["value"])));
    }
    Ok(configs)
}

pub(crate) fn acls(cli: &Cli) -> Result<BTreeSet<String>> {
    Ok(list(&cli.json("acl list")?).map(Value::to_string).collect())
}

/// Fails with the items that only one side has.
pub(super) fn ensure_same<T: Ord + Debug>(
    subject: &str,
    source: impl IntoIterator<Item = T>,
    mirror: impl IntoIterator<Item = T>,
) -> Result<()> {
    const SHOWN_MAX: usize = 5;
    let (source, mirror) = (BTreeSet::from_iter(source), BTreeSet::from_iter(mirror));
    let [missing, extra] = [(&source, &mirror), (&mirror, &source)]
        .map(|(one, other)| Vec::from_iter(one.difference(other).take(SHOWN_MAX)));
    ensure!(!source.is_empty(), "the source has no {subject}");
    ensure!(source == mirror, "of the {subject}, the mirror lacks {missing:?}, and adds {extra:?}");
    Ok(())
}
