//! One transactional id, which commits and aborts after every change of builds.

use crate::aborted_record::{produce_and_abort, read_through};
use anyhow::{Result, ensure};
use testkit::Cli;

const TOPIC: &str = "transactions";
const ID: &str = "upgrade";

/// Each write is synced, so that both builds use the journal.
pub(super) fn create_topic(cli: &Cli) -> Result<()> {
    cli.run(&format!("topic create {TOPIC} --partitions 1 --config flush.messages=1")).map(drop)
}

/// Commits one transaction and aborts another. Then checks the outcomes of all rounds up to this one.
pub(super) fn commit_and_abort(cli: &Cli, round: u32) -> Result<()> {
    let committed = format!("committed {round}\n");
    cli.run_with_input(&format!("produce {TOPIC} --transactional-id {ID}"), &committed)?;
    produce_and_abort(cli, TOPIC, ID, &format!("aborted {round}\n"))?;

    // A `read_committed` consumer reaches this record only if both transactions have ended.
    let last_line = format!("plain {round}\n");
    cli.run_with_input(&format!("produce {TOPIC}"), &last_line)?;

    for (isolation, kinds) in [
        ("read_committed", &["committed", "plain"][..]),
        ("read_uncommitted", &["committed", "aborted", "plain"]),
    ] {
        let lines_of = |round| kinds.iter().map(move |kind| format!("{kind} {round}\n"));
        let expected: String = (0..=round).flat_map(lines_of).collect();

        let records = read_through(cli, TOPIC, isolation, &last_line)?;
        ensure!(records == expected, "{isolation} returned {records:?}, not {expected:?}");
    }
    Ok(())
}
