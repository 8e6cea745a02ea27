//! A tiered topic that is deleted and undeleted in each period. It must keep every record, and the
//! offset of its group.

use crate::mirroring::views;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use testkit::Cli;

/// The name is outside the mirror's pattern.
const TOPIC: &str = "undeleted";
const GROUP: &str = "undeleted-reader";
const TOPIC_FLAGS: &str =
    "--partitions 3 --config remote.storage.enable=true --config local.retention.bytes=1";

const RECORDS_PER_PERIOD: u64 = 30;

#[derive(Debug)]
pub(super) struct Undeletes {
    /// The topic has the numbers below this one.
    records: u64,
    count: Arc<AtomicU32>,
}

impl Undeletes {
    pub(super) fn create(admin: &Cli) -> Result<Self> {
        admin.run(&format!("topic create {TOPIC} {TOPIC_FLAGS}"))?;
        Ok(Self { records: 0, count: Arc::default() })
    }

    /// Writes and consumes new records. Then deletes and undeletes the topic within `time`, as far as
    /// the faults allow.
    pub(super) fn start(&mut self, admin: &Cli, time: Duration) -> Result<JoinHandle<Result<()>>> {
        let numbers = self.records..self.records + RECORDS_PER_PERIOD;
        self.records = numbers.end;
        let input = String::from_iter(numbers.map(|number| format!("{number}:{number}\n")));
        admin.run_with_input(&format!("produce {TOPIC} -K :"), &input)?;
        admin.run(&format!(
            "consume {TOPIC} --group {GROUP} --from-beginning --count {RECORDS_PER_PERIOD}"
        ))?;

        let (admin, count) = (admin.clone(), Arc::clone(&self.count));
        Ok(thread::spawn(move || {
            let run_later = |action: &str| {
                thread::sleep(time / 3);
                super::run_during_faults(&admin, &format!("topic {action} {TOPIC} --timeout 20"))
            };

            run_later("delete")?;
            if run_later("undelete")? {
                count.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        }))
    }

    /// The undeletes that have succeeded during faults.
    pub(super) fn count(&self) -> u32 {
        self.count.load(Ordering::Relaxed)
    }

    /// Undeletes the topic if the faults have prevented that.
    pub(super) fn finish_undelete(&self, admin: &Cli) -> Result<()> {
        if admin.run(&format!("topic describe {TOPIC}")).is_ok() {
            return Ok(());
        }

        let undelete = format!("topic undelete {TOPIC}");
        let attempt = admin.output(&format!("{undelete} --output json"), "")?;
        if attempt.status.success() {
            return Ok(());
        }

        // A full disk may evict the only log that was in the ISR at the deletion. The command then
        // cannot prove that another log is complete, but the number of written records does.
        let refusal = String::from_utf8_lossy(&attempt.stderr);
        let report: Value = serde_json::from_slice(&attempt.stdout).context(refusal.to_string())?;
        let partitions = views::list(&report["partitions"]);
        let kept: u64 = partitions.filter_map(|partition| partition["end_offset"].as_u64()).sum();
        ensure!(
            kept == self.records,
            "the trash has {kept} of {} records: {refusal}",
            self.records
        );

        println!(
            "note: the undelete needs --accept-loss, although all {kept} records are kept: {refusal}"
        );
        admin.run(&format!("{undelete} --accept-loss")).map(drop)
    }

    pub(super) fn check(&self, cli: &Cli) -> Result<()> {
        let records = views::committed(cli, TOPIC)?.into_iter();
        let mut numbers: Vec<u64> =
            records.map(|record| record.value.parse()).collect::<Result<_, _>>()?;
        numbers.sort_unstable();
        ensure!(numbers.iter().copied().eq(0..self.records), "{TOPIC} has {numbers:?}");

        let offsets = views::group_offsets(cli)?.remove(GROUP).context("the offsets are gone")?;
        ensure!(offsets.values().sum::<u64>() == self.records, "{GROUP} is at {offsets:?}");
        Ok(())
    }
}
