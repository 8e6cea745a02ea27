//! The records, transactions, offsets and share state that must survive the damage, and their check.

use anyhow::{Result, ensure};
use testkit::{Cli, wait};

use super::WAIT_MAX;
use crate::aborted_record::produce_and_abort;

/// Each has a checkpoint that the other topics lack.
const COMPACTED: &str = "compacted";
const TRIMMED: &str = "trimmed";

/// The topic of a share group, which has the same name.
const QUEUE: &str = "queue";

const SMALL_SEGMENTS: &str =
    "--config internal.segment.bytes=2000 --config index.interval.bytes=100";

/// A little more than a segment.
const RECORDS_PER_WRITE: usize = 22;

pub(super) struct Data {
    cli: Cli,
    topics: Vec<String>,
    assignment: &'static str,
    /// The committed lines of each topic.
    lines: String,
    writes: usize,
    jobs: usize,
}

impl Data {
    pub(super) fn create(cli: Cli, topics: Vec<String>, assignment: &'static str) -> Result<Self> {
        let create = |topics: &str, configs: &str| {
            cli.run(&format!(
                "topic create {topics} --replica-assignment {assignment} {SMALL_SEGMENTS} {configs}"
            ))
        };
        create(&topics.join(" "), "--config min.insync.replicas=2")?;
        create(
            COMPACTED,
            "--config cleanup.policy=compact --config min.cleanable.dirty.ratio=0.01",
        )?;
        create(TRIMMED, "--config retention.bytes=2000")?;
        create(QUEUE, "")?;
        cli.run(&format!("config set group {QUEUE} share.auto.offset.reset=earliest"))?;
        Ok(Self { cli, topics, assignment, lines: String::new(), writes: 0, jobs: 0 })
    }

    pub(super) fn topics(&self) -> &[String] {
        &self.topics
    }

    /// Adds plain records, a committed and an aborted transaction to each topic, and commits an offset.
    pub(super) fn write(&mut self) -> Result<()> {
        self.writes += 1;
        let writes = self.writes;
        let plain: String =
            (0..RECORDS_PER_WRITE).map(|n| format!("record {writes}.{n:040}\n")).collect();
        let produce = |topic: &str, flags: &str, input: &str| {
            self.cli.run_with_input(&format!("produce {topic} --batch-size 1 {flags}"), input)
        };
        for topic in &self.topics {
            produce(topic, "", &plain)?;
            produce_and_abort(&self.cli, topic, "damage", "aborted\n")?;
            produce(topic, "--transactional-id damage", "committed\n")?;
        }
        self.lines += &format!("{plain}committed\n");
        let keyed: String = plain.lines().map(|line| format!("key:{line}\n")).collect();
        for topic in [COMPACTED, TRIMMED] {
            produce(topic, "-K :", &keyed.repeat(3))?;
        }
        let reset = format!(
            "group reset-offsets readers --topic {COMPACTED} --to-offset {writes} --execute"
        );
        self.cli.retry(&reset, WAIT_MAX)?;
        self.pass_job()
    }

    /// Passes a record through the share group, which would get an earlier one if it had lost state.
    fn pass_job(&mut self) -> Result<()> {
        self.jobs += 1;
        let job = format!("job {}\n", self.jobs);
        self.cli.run_with_input(&format!("produce {QUEUE}"), &job)?;
        let read = self.cli.run(&format!("consume {QUEUE} --share-group {QUEUE} --count 1"))?;
        ensure!(read == job, "the share group got {read:?}, not {job:?}");
        Ok(())
    }

    /// Purges the topics but the first, to make the remaining cases fast.
    pub(super) fn keep_one_topic(&mut self) -> Result<()> {
        let deleted = self.topics.split_off(1);
        self.cli.run(&format!("topic delete {} --purge", deleted.join(" "))).map(drop)
    }

    pub(super) fn check(&mut self) -> Result<()> {
        for topic in &self.topics {
            let read = self.cli.run(&format!(
                "consume {topic} --from-beginning --exit --isolation-level read_committed"
            ))?;
            ensure!(read == self.lines, "{topic} has other records:\n{read}");
        }
        let last = self.lines.lines().rev().nth(1).unwrap_or_default();
        for topic in [COMPACTED, TRIMMED] {
            let read = self.cli.run(&format!("consume {topic} --from-beginning --exit"))?;
            ensure!(read.lines().last() == Some(last), "{topic} has other records:\n{read}");
        }
        wait::retry("the coordinators have their state", WAIT_MAX, || {
            let group = self.cli.json("group describe readers")?.to_string();
            ensure!(group.contains(&format!("\"offset\":{},", self.writes)), "{group}");
            let transaction = self.cli.run("txn describe damage")?;
            ensure!(transaction.contains("CompleteCommit"), "{transaction}");
            Ok(())
        })?;
        self.pass_job()
    }

    pub(super) fn move_leaders_to_victim(&self) -> Result<()> {
        self.prefer("1:2:3")
    }

    pub(super) fn restore_leaders(&self) -> Result<()> {
        self.prefer(self.assignment)
    }

    fn prefer(&self, assignment: &str) -> Result<()> {
        let others = [
            COMPACTED,
            TRIMMED,
            "__consumer_offsets",
            "__transaction_state",
            "__share_group_state",
        ];
        for topic in self.topics.iter().map(String::as_str).chain(others) {
            self.cli.run(&format!(
                "topic reassign {topic} --partition 0 --replicas {} --wait",
                assignment.replace(':', ",")
            ))?;
            self.cli.retry(&format!("topic elect {topic}"), WAIT_MAX)?;
        }
        Ok(())
    }
}
