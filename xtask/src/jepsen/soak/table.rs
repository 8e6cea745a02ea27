//! A compacted, journaled topic whose records the brokers validate. Each transaction has a new schema,
//! overwrites most keys, and deletes the oldest.

use crate::mirroring::views;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::collections::BTreeMap;
use std::ops::Range;
use std::thread::{self, JoinHandle};
use std::time::Duration;
use testkit::{Cli, wait};

const TOPIC: &str = "soak-table";
const TOPIC_FLAGS: &str = "--partitions 3 --config cleanup.policy=compact --config flush.messages=1 \
                           --config confluent.value.schema.validation=true";

const KEYS: u64 = 180;
const DELETED_KEYS: u64 = 20;
const RECORDS_PER_SECOND: u64 = 8;

/// The limit for the retries of one transaction.
const WRITE_TIMEOUT: Duration = Duration::from_secs(400);

#[derive(Debug)]
pub(super) struct Table {
    /// The number of the last transaction, which is also the version of its schema.
    version: u64,
    /// Its value at the end of the period before.
    checked: u64,
}

impl Table {
    pub(super) fn create(admin: &Cli) -> Result<Self> {
        register(admin, 1)?;
        admin.run(&format!("topic create {TOPIC} {TOPIC_FLAGS}"))?;
        Ok(Self { version: 0, checked: 0 })
    }

    pub(super) fn write(&mut self, cli: &Cli, time: Duration) -> JoinHandle<Result<()>> {
        let (cli, first) = (cli.clone(), self.version + 1);
        self.checked = self.version;
        self.version += (time.as_secs() * RECORDS_PER_SECOND / (KEYS + DELETED_KEYS)).max(1);
        let mut versions = first..=self.version;
        thread::spawn(move || {
            versions.try_for_each(|version| {
                wait::retry("the table is written", WRITE_TIMEOUT, || transact(&cli, version))
            })
        })
    }

    /// Lag can explain the inner error, but not the outer one.
    pub(super) fn check(&self, cli: &Cli) -> Result<Result<()>> {
        let topic = format!("{TOPIC} --decode --key-format raw --null-marker null");
        let records = match views::committed(cli, &topic) {
            Ok(records) => records,
            Err(error) => return Ok(Err(error)),
        };
        let mut found = BTreeMap::from_iter(records.into_iter().map(|it| (it.key, it.value)));
        found.retain(|_, value| value != "null");
        let recent = Vec::from_iter((self.checked..=self.version).map(value));
        let problem = format!("after transaction {} the table is {found:?}", self.version);
        ensure!(found.values().all(|it| recent.contains(it)), "an old value is back: {problem}");
        let expected = keys(self.version).map(|key| (key.to_string(), value(self.version)));
        Ok((found == expected.collect()).then_some(()).context(problem))
    }
}

/// A repetition does not change the table.
fn transact(cli: &Cli, version: u64) -> Result<()> {
    register(cli, version)?;
    let deleted = (keys(version - 1).start..keys(version).start).map(|key| format!("{key}:\n"));
    let written = keys(version).map(|key| format!("{key}:{}\n", value(version)));
    let line = format!(
        "produce {TOPIC} -K : -Z --value-schema --transactional-id {TOPIC} --rate {RECORDS_PER_SECOND}"
    );
    cli.run_with_input(&line, &String::from_iter(deleted.chain(written))).map(drop)
}

/// A schema that was lost or registered twice would shift the versions.
fn register(cli: &Cli, version: u64) -> Result<()> {
    let fields = [json!({"name": "version", "type": "long", "default": version})];
    let schema = json!({"type": "record", "name": "Row", "fields": fields});
    let line = format!("schema register {TOPIC}-value - --type avro --output json");
    let registered = cli.run_with_input(&line, &schema.to_string())?.parse()?;
    ensure!(views::number(&registered, "version")? == version, "version {version} is {registered}");
    Ok(())
}

fn keys(version: u64) -> Range<u64> {
    version * DELETED_KEYS..version * DELETED_KEYS + KEYS
}

fn value(version: u64) -> String {
    json!({"version": version}).to_string()
}
