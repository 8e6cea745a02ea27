//! A short notation for test histories: each line has a process, a type, `:f` and a value.

use jepsen::{Anomaly, Finding, History, Nonmonotonic, Op, Options, Skip, Verdict, analysis};

/// Parses lines such as `0 ok send [[:send 1 [0 11]]]`. Text after the value becomes further map
/// entries.
pub(crate) fn history(lines: &str) -> History {
    let edn = lines.lines().map(str::trim).filter(|line| !line.is_empty()).map(|line| {
        let mut words = line.splitn(4, ' ');
        let mut word = || words.next().expect("a line has four fields");
        let (process, kind, f, value) = (word(), word(), word(), word());
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    });
    History::from_edn(&edn.collect::<String>()).expect("the test history is well-formed")
}

/// Checks a history with the default options: manual assignment, nothing tolerated.
pub(crate) fn check(history: &History) -> Verdict<'_> {
    analysis(history, &Options::default())
}

/// Key, values, delta, skipped values, and the indexes of the two operations.
pub(crate) type SkipSummary = (i64, [i64; 2], isize, Vec<i64>, [usize; 2]);

pub(crate) fn skips(verdict: &Verdict<'_>, anomaly: Anomaly) -> Vec<SkipSummary> {
    let summarize = |finding: &Finding<'_>| match finding {
        Finding::IntPollSkip(skip) | Finding::PollSkip(skip) | Finding::IntSendSkip(skip) => {
            let Skip { key, values, delta, skipped, ops } = skip;
            let skipped = skipped.iter().map(|value| value.0).collect();
            (key.0, values.map(|value| value.0), *delta, skipped, ops.map(index))
        }
        other => panic!("expected a skip, got {other}"),
    };
    verdict.found(anomaly).iter().map(summarize).collect()
}

/// Key, values, delta, and the indexes of the two operations.
pub(crate) type NonmonotonicSummary = (i64, [i64; 2], isize, [usize; 2]);

pub(crate) fn nonmonotonic_steps(
    verdict: &Verdict<'_>,
    anomaly: Anomaly,
) -> Vec<NonmonotonicSummary> {
    let summarize = |finding: &Finding<'_>| match finding {
        Finding::IntNonmonotonicPoll(step)
        | Finding::NonmonotonicPoll(step)
        | Finding::IntNonmonotonicSend(step)
        | Finding::NonmonotonicSend(step) => {
            let Nonmonotonic { key, values, delta, ops } = step;
            (key.0, values.map(|value| value.0), *delta, ops.map(index))
        }
        other => panic!("expected a nonmonotonic step, got {other}"),
    };
    verdict.found(anomaly).iter().map(summarize).collect()
}

fn index(op: &Op) -> usize {
    op.index
}
