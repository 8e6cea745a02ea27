//! A Kafka Streams application in a Streams group, which counts the records of each key exactly once. Its
//! input and output are tiered, and have a retention.

use crate::applications::{Java, open_log};
use crate::jepsen::{plan::Plan, tls};
use crate::mirroring::views;
use anyhow::{Context, Result, ensure};
use std::process::{Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use testkit::{Cli, DIE_WITH_PARENT, Process};

const TOPICS: [&str; 2] = ["soak-input", "soak-output"];

/// A partition retains more than the records of one period.
const TOPIC_FLAGS: &str = "--partitions 3 --config remote.storage.enable=true --config local.retention.bytes=1 \
                           --config retention.bytes=3000000";

const SETTINGS: [&str; 5] = [
    "application.id=soak-counter",
    "security.protocol=SSL",
    "commit.interval.ms=1000",
    "topic.segment.bytes=1048576",
    "producer.transaction.timeout.ms=30000",
];

/// Each key gets one record a second.
const KEYS: u64 = 20;
const VALUE_BYTES: usize = 1000;

#[derive(Debug)]
pub(super) struct Pipeline {
    command: Command,
    jvm: Process,
    restarts: u32,
    /// The counts of each key before and after the current period.
    counts: (u64, u64),
}

impl Pipeline {
    pub(super) fn start(plan: &Plan, admin: &Cli, application: &Cli) -> Result<Self> {
        for topic in TOPICS {
            admin.run(&format!("topic create {topic} {TOPIC_FLAGS}"))?;
        }
        let scratch = plan.scratch();
        let mut config = tls::stores(&scratch, "application");
        config.extend(SETTINGS);
        config.write(&scratch.join("streams.properties"))?;
        let java =
            Java { class_path: plan.streams_class_path.clone().context("no Streams application")? }
                .command(&scratch);
        let mut command = Command::new(DIE_WITH_PARENT[0]);
        command.args(&DIE_WITH_PARENT[1..]).arg(java.get_program()).args(java.get_args());
        command.args([
            "-Dgroup.protocol=streams",
            "-Dconfig=streams.properties",
            "StreamsCounter",
            &application.bootstrap,
        ]);
        command.args(TOPICS).arg("streams").current_dir(scratch);
        let log = open_log(&plan.directory.join("logs/streams.log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Ok(Self { jvm: Process::spawn(&mut command)?, command, restarts: 0, counts: (0, 0) })
    }

    /// One idempotent producer writes for `time`, and must outlast every fault.
    pub(super) fn write(&mut self, cli: &Cli, time: Duration) -> JoinHandle<Result<()>> {
        self.counts = (self.counts.1, self.counts.1 + time.as_secs().max(1));
        let lines = |count| (0..KEYS).map(move |key| format!("{key}:{count:0VALUE_BYTES$}\n"));
        let (cli, input) =
            (cli.clone(), String::from_iter((self.counts.0 + 1..=self.counts.1).flat_map(lines)));
        let line = format!("produce {} -K : --rate {KEYS} --linger 200 --timeout 300", TOPICS[0]);
        thread::spawn(move || cli.run_with_input(&line, &input).map(drop))
    }

    /// Streams exits on some timeouts.
    pub(super) fn keep_running(&mut self) -> Result<()> {
        if self.jvm.poll()?.is_some() {
            self.jvm = Process::spawn(&mut self.command)?;
            self.restarts += 1;
        }
        Ok(())
    }

    /// Lag can explain the inner error, but not the outer one.
    pub(super) fn check(&self, cli: &Cli) -> Result<Result<()>> {
        let records = match views::committed(cli, TOPICS[1]) {
            Ok(records) => records,
            Err(error) => return Ok(Err(error)),
        };
        let for_each_key = |check: fn(&[&str], (u64, u64)) -> Result<()>| {
            (0..KEYS).map(|key| key.to_string()).try_for_each(|key| {
                let values = records
                    .iter()
                    .filter(|it| it.key == key)
                    .map(|it| it.value.trim_start_matches('0'));
                check(&Vec::from_iter(values), self.counts).with_context(|| format!("key {key}"))
            })
        };
        for_each_key(check_order).map(|()| for_each_key(check_counts))
    }

    /// Returns the number of restarts.
    pub(super) fn stop(&mut self) -> Result<u32> {
        self.jvm.kill().map(|_| self.restarts)
    }
}

/// In every read the counts of a key rise. Retention may overtake the reader only up to `before`.
fn check_order(values: &[&str], (before, _): (u64, u64)) -> Result<()> {
    let mut previous = 0;
    for value in values {
        let count =
            value.split_once(':').filter(|it| it.0 == it.1).and_then(|it| it.0.parse().ok());
        let possible = previous + 1..=previous.max(before) + 1;
        previous = count
            .filter(|it| possible.contains(it))
            .with_context(|| format!("it has {value} after record {previous}"))?;
    }
    Ok(())
}

/// The retained output of a key must count up to `last`, and include all counts after `before`.
fn check_counts(values: &[&str], (before, last): (u64, u64)) -> Result<()> {
    ensure!(
        (last - before..=last).contains(&(values.len() as u64)),
        "it has {} records",
        values.len()
    );
    for (value, count) in values.iter().rev().zip((1..=last).rev()) {
        ensure!(
            *value == format!("{count}:{count}"),
            "it has {value} in the place of record {count}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn lag_explains_no_duplicate_and_no_gap() {
        let is_valid =
            |line: &str| super::check_order(&Vec::from_iter(line.split(' ')), (2, 5)).is_ok();
        assert_eq!(["1:1 2:2", "1:1 3:3 4:4"].map(is_valid), [true; 2]);
        assert_eq!(["1:1 1:1", "2:2 4:4", "3:3 5:5", "3:4"].map(is_valid), [false; 4]);
    }

    #[test]
    fn only_old_records_may_be_missing() {
        let is_valid =
            |line: &str| super::check_counts(&Vec::from_iter(line.split(' ')), (2, 4)).is_ok();
        assert!(is_valid("1:1 2:2 3:3 4:4") && is_valid("3:3 4:4"));
        for line in
            ["4:4", "2:2 3:3", "1:1 3:3 4:4", "3:3 3:3 4:4", "3:3 4:5", "1:1 1:1 2:2 3:3 4:4"]
        {
            assert!(!is_valid(line), "{line}");
        }
    }
}
