//! A large KIP-848 group of `ottla consume` processes, some of which are replaced in each period.
//! Together they must print every record.

use crate::applications::open_log;
use crate::jepsen::plan::Plan;
use crate::mirroring::views;
use anyhow::{Context, Result, ensure};
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use testkit::{Cli, Process};

/// The name of the topic, and of the group.
const NAME: &str = "soak-large-group";
const PARTITIONS: usize = 24;
const MEMBERS: usize = 200;
const REPLACED_PER_PERIOD: usize = 20;
const RECORDS_PER_SECOND: u64 = 2;

/// The members share the nodes' cores, and would starve them if all started at once.
const START_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct LargeGroup {
    command: Command,
    /// The oldest first.
    members: VecDeque<Process>,
    /// The file to which all members append.
    printed: PathBuf,
    /// The topic has the numbers below this one.
    records: u64,
}

impl LargeGroup {
    pub(super) fn start(plan: &Plan, admin: &Cli, application: &Cli) -> Result<Self> {
        admin.run(&format!(
            "topic create {NAME} --partitions {PARTITIONS} --config segment.ms=3600000"
        ))?;

        let printed = plan.scratch().join("large-group.txt");
        let mut command = application.command(&format!(
            "consume {NAME} --group {NAME} --group-protocol consumer --from-beginning --timeout 300"
        ));
        command.stdin(Stdio::null()).stdout(open_log(&printed)?);
        command.stderr(open_log(&plan.directory.join("logs/large-group.log"))?);

        let mut group = Self { command, members: VecDeque::new(), printed, records: 0 };
        (0..MEMBERS).try_for_each(|_| group.start_member())?;
        Ok(group)
    }

    fn start_member(&mut self) -> Result<()> {
        self.members.push_back(Process::spawn(&mut self.command)?);
        thread::sleep(START_INTERVAL);
        Ok(())
    }

    /// Kills the oldest members, starts new ones, and writes for `time`.
    pub(super) fn write(&mut self, cli: &Cli, time: Duration) -> Result<JoinHandle<Result<()>>> {
        for _ in 0..REPLACED_PER_PERIOD {
            drop(self.members.pop_front());
            self.start_member()?;
        }

        let numbers = self.records..self.records + RECORDS_PER_SECOND * time.as_secs().max(1);
        self.records = numbers.end;
        let input = String::from_iter(numbers.map(|number| format!("{number}:{number}\n")));
        let line = format!("produce {NAME} -K : --rate {RECORDS_PER_SECOND} --timeout 300");
        let cli = cli.clone();
        Ok(thread::spawn(move || cli.run_with_input(&line, &input).map(drop)))
    }

    /// Fails if a member has exited.
    pub(super) fn ensure_running(&mut self) -> Result<()> {
        let running = self.members.iter_mut().try_for_each(Process::ensure_running);
        running.context("a member of the large group has exited: see large-group.log")
    }

    /// Fails until the group has all its members, and they have printed and committed every record.
    pub(super) fn check(&self, cli: &Cli) -> Result<()> {
        let described = cli.json(&format!("group describe {NAME}"))?;
        let members = described[0]["members"].as_array().map_or(0, Vec::len);
        ensure!(members == MEMBERS, "the group has {members} members");

        let printed = std::fs::read_to_string(&self.printed).context("reading the output")?;
        let printed: BTreeSet<u64> = printed.lines().map(str::parse).collect::<Result<_, _>>()?;
        let missing = (0..self.records).find(|number| !printed.contains(number));
        ensure!(missing.is_none(), "no member has printed record {missing:?}");

        self.check_offsets(cli)
    }

    /// Fails unless the group's offsets are at the end of the topic.
    pub(super) fn check_offsets(&self, cli: &Cli) -> Result<()> {
        let offsets =
            views::group_offsets(cli)?.remove(NAME).context("the group has no offsets")?;
        ensure!(offsets.values().sum::<u64>() == self.records, "the group is at {offsets:?}");
        Ok(())
    }

    pub(super) fn stop(&mut self) {
        self.members.clear();
    }
}
