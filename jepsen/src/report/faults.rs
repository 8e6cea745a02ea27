//! Pairs the nemesis's entries into faults with a start and an end.
//!
//! `:start-NAME` and `:stop-NAME` enclose a fault. So do Jepsen's `:start` and `:stop`, `:kill`
//! and `:start`, and `:pause` and `:resume`. Any other entry is a fault without duration. Jepsen
//! records each step twice, as it begins and as it ends.

use std::collections::BTreeMap;

use super::printable;
use crate::check::{COMMIT_REQUEST, INCONCLUSIVE, declared};
use crate::edn::Edn;
use crate::history::History;
use crate::op::{Op, Process};
use crate::share;

/// The limit on the faults that a report shows.
const FAULTS_MAX: usize = 1000;

/// The limit on the characters of a fault's name and of its details.
const NAME_CHARS_MAX: usize = 40;
const DETAIL_CHARS_MAX: usize = 120;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fault {
    pub name: String,
    pub detail: String,
    pub start: i64,
    /// `None` if the fault never ended.
    pub end: Option<i64>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Faults {
    /// The first faults, in the order of their starts.
    pub shown: Vec<Fault>,
    pub count: usize,
}

#[derive(Clone, Copy)]
enum Step<'h> {
    Start(&'h str),
    Stop(&'h str),
    Instant(&'h str),
}

impl Faults {
    pub(super) fn of(history: &History) -> Self {
        let mut faults = Self::default();
        // The positions that the faults have in `shown`, or would have without its limit.
        let mut open = BTreeMap::<&str, usize>::new();
        let mut previous: Option<(&str, Option<usize>)> = None;
        // `:start` restarts the nodes in a history that kills them with `:kill`.
        let has_kills = entries(history).any(|op| op.action.name() == "kill");
        for op in entries(history) {
            let f = op.action.name();
            let repeated = previous.filter(|(earlier, _)| *earlier == f).and_then(|(_, at)| at);
            let step = step(f, has_kills);
            let position = match step {
                Step::Start(name) => {
                    Some(*open.entry(name).or_insert_with(|| faults.add(name, op)))
                }
                Step::Stop(name) => open.remove(name).or(repeated),
                Step::Instant(name) => Some(faults.add(name, op)),
            };
            if let Some(fault) = position.and_then(|position| faults.shown.get_mut(position)) {
                if !matches!(step, Step::Start(_)) {
                    fault.end = Some(op.time);
                }
                if let Some(detail) = detail(op).filter(|_| !matches!(step, Step::Stop(_))) {
                    fault.detail = detail;
                }
            }
            previous = Some((f, position));
        }
        faults
    }

    fn add(&mut self, name: &str, op: &Op) -> usize {
        if self.count < FAULTS_MAX {
            let name = shortened(name, NAME_CHARS_MAX);
            self.shown.push(Fault { name, detail: String::new(), start: op.time, end: None });
        }
        self.count += 1;
        self.count - 1
    }
}

/// The nemesis's entries, without the declarations for the checkers.
fn entries(history: &History) -> impl Iterator<Item = &Op> {
    let nemesis = history.ops().iter().filter(|op| op.process == Process::Nemesis);
    nemesis.filter(|op| {
        ![INCONCLUSIVE, COMMIT_REQUEST, share::DECLARATION].contains(&op.action.name())
            && declared(op).is_none()
    })
}

fn step(f: &str, has_kills: bool) -> Step<'_> {
    match f {
        "kill" | "pause" => Step::Start(f),
        "start" if has_kills => Step::Stop("kill"),
        "resume" => Step::Stop("pause"),
        "start" => Step::Start("fault"),
        "stop" => Step::Stop("fault"),
        _ => {
            let stop = || f.strip_prefix("stop-").map(Step::Stop);
            f.strip_prefix("start-").map(Step::Start).or_else(stop).unwrap_or(Step::Instant(f))
        }
    }
}

fn detail(op: &Op) -> Option<String> {
    match op.action.value() {
        Edn::Nil => None,
        Edn::String(text) => Some(shortened(&text, DETAIL_CHARS_MAX)),
        value => Some(shortened(&value.to_string(), DETAIL_CHARS_MAX)),
    }
}

fn shortened(text: &str, chars_max: usize) -> String {
    let text = printable(text);
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{} ...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Recorder;

    /// The faults of one entry per word, at times 0, 1 and so on.
    fn faults(words: &str) -> Vec<String> {
        let mut recorder = Recorder::new(1);
        (0..).zip(words.split(' ')).for_each(|(time, f)| recorder.nemesis(time, f, Edn::Nil));
        let faults = Faults::of(&recorder.finish(99).unwrap());
        faults.shown.iter().map(|f| format!("{} {} {:?}", f.name, f.start, f.end)).collect()
    }

    #[test]
    fn overlapping_faults_end_by_name() {
        let found = faults("start-kill start-loss stop-kill bump-clock stop-pause inconclusive");
        assert_eq!(found, ["kill 0 Some(2)", "loss 1 None", "bump-clock 3 Some(3)"]);
    }

    #[test]
    fn repeated_entries_of_jepsen_make_one_fault() {
        assert_eq!(faults("start start stop stop start"), ["fault 0 Some(3)", "fault 4 None"]);
        let found = faults("kill kill start start pause pause resume resume start start");
        assert_eq!(found, ["kill 0 Some(3)", "pause 4 Some(7)"]);
    }
}
