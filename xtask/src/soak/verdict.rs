//! Merges the clients' histories and checks them with the `jepsen` checkers.

use anyhow::{Context, Result};
use jepsen::{Facts, History, Kind, Options, Value, analysis};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The result of a soak.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) kills: u32,
    pub(super) longest_gap: Duration,
    pub(super) acknowledged: usize,
    /// Records whose delivery failed.
    failed: usize,
    /// Failed records that were nevertheless read from the log.
    failed_but_written: usize,
    read: usize,
    valid: bool,
    findings: String,
}

impl Verdict {
    /// Checks the history files. The caller fills in `kills` and `longest_gap`.
    pub(super) fn from_files(histories: &[PathBuf]) -> Result<Self> {
        Self::from_texts(&histories.iter().map(|path| read(path)).collect::<Result<Vec<_>>>()?)
    }

    fn from_texts(texts: &[String]) -> Result<Self> {
        let history =
            History::from_json(&merged(texts)?).context("parsing the clients' history")?;
        let facts = Facts::of(&history);
        let sent = |kind| {
            let ops = history.outcomes().filter(move |op| op.kind == kind);
            ops.flat_map(|op| op.sends().map(|(key, value, _)| (key, value)))
        };
        let is_written =
            |(key, value): &(_, Value)| facts.partition(*key).is_some_and(|it| it.is_read(*value));
        // The default options fit: the consumers use manual assignment, and no real anomaly is
        // tolerated.
        let mut result = analysis(&history, &Options::default());
        // Two producers interleave on each partition, which causes allowed findings. Omit those
        // from the report.
        result.allowed.clear();
        Ok(Self {
            kills: 0,
            longest_gap: Duration::ZERO,
            acknowledged: sent(Kind::Ok).count(),
            failed: sent(Kind::Info).count(),
            failed_but_written: sent(Kind::Info).filter(is_written).count(),
            read: history.outcomes().map(|op| op.reads().count()).sum(),
            valid: result.valid(),
            findings: result.to_string(),
        })
    }

    pub(super) fn is_valid(&self) -> bool {
        self.valid
    }

    pub(super) fn summary(&self) -> String {
        format!("{} kills, {} records", self.kills, self.acknowledged)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kills, acknowledged, failed, failed_but_written, read, findings, .. } = self;
        let gap = self.longest_gap.as_secs_f64();
        writeln!(
            f,
            "{kills} kills; longest time without an acknowledgement on a partition: {gap:.2} s"
        )?;
        writeln!(f, "{acknowledged} records acknowledged, {read} reads")?;
        writeln!(f, "{failed} sends failed, of which {failed_but_written} are in the log")?;
        f.write_str(findings)
    }
}

fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))
}

/// The lines of all histories, sorted by time. The sort is stable, so a client's operations with
/// equal times keep their order.
fn merged(texts: &[String]) -> Result<String> {
    let lines = texts.iter().flat_map(|text| text.lines());
    let mut timed: Vec<(u64, &str)> =
        lines.map(|line| Ok((time_of(line)?, line))).collect::<Result<_>>()?;
    timed.sort_by_key(|(time, _)| *time);
    let lines: Vec<&str> = timed.into_iter().map(|(_, line)| line).collect();
    Ok(lines.join("\n"))
}

/// Parses the `time` field, with which each operation starts.
fn time_of(line: &str) -> Result<u64> {
    let time = line.strip_prefix(r#"{"time":"#).and_then(|rest| rest.split(',').next());
    let time = time.and_then(|digits| digits.parse().ok());
    time.with_context(|| format!("the history line does not start with its time: {line}"))
}

#[cfg(test)]
mod tests {
    use super::{Verdict, merged};

    /// A producer whose sends of 1, 2 and 3 to partition 0 succeed, and whose send of 4 times out.
    const PRODUCER: &str = r#"
{"time":1,"type":"invoke","process":0,"f":"send","value":[["send",0,1],["send",0,2],["send",0,3]]}
{"time":4,"type":"ok","process":0,"f":"send","value":[["send",0,[0,1]],["send",0,[1,2]],["send",0,[2,3]]]}
{"time":4,"type":"invoke","process":100,"f":"send","value":[["send",0,4]]}
{"time":8,"type":"info","process":100,"f":"send","value":[["send",0,4]],"error":"_MSG_TIMED_OUT"}
"#;

    /// Checks the producer's history together with that of a consumer that polls `polled`.
    fn verdict(polled: &str) -> Verdict {
        let consumer = format!(
            r#"{{"time":2,"type":"invoke","process":200,"f":"poll","value":[["poll"]]}}
{{"time":9,"type":"ok","process":200,"f":"poll","value":[["poll",{{"0":[{polled}]}}]]}}"#
        );
        Verdict::from_texts(&[PRODUCER.trim().to_owned(), consumer]).unwrap()
    }

    #[test]
    fn acknowledged_records_must_appear_once_and_in_order() {
        assert!(verdict("[0,1],[1,2],[2,3]").is_valid());
        for (polled, anomaly) in [
            ("[0,1],[2,3]", "lost-write"),
            ("[0,1],[1,2]", "unseen"),
            ("[0,1],[1,2],[2,3],[3,2]", "duplicate"),
            ("[0,2],[1,1],[2,3]", "inconsistent-offsets"),
            ("[0,1],[1,2],[2,3],[3,9]", "phantom-read"),
        ] {
            let verdict = verdict(polled);
            assert!(!verdict.is_valid() && verdict.to_string().contains(anomaly), "{verdict}");
        }
    }

    #[test]
    fn failed_send_may_appear_once() {
        let written = verdict("[0,1],[1,2],[2,3],[3,4]");
        assert!(written.is_valid());
        assert_eq!((written.acknowledged, written.failed, written.failed_but_written), (3, 1, 1));
        assert!(!verdict("[0,1],[1,2],[2,3],[3,4],[4,4]").is_valid());
    }

    #[test]
    fn histories_are_merged_by_time() {
        let (a, b, c) = (r#"{"time":1,"a":0}"#, r#"{"time":2,"b":0}"#, r#"{"time":2,"c":0}"#);
        let first = format!("{b}\n{a}\n");
        let merged = merged(&[first, c.to_owned()]).unwrap();
        assert_eq!(merged, [a, b, c].join("\n"));
    }
}
