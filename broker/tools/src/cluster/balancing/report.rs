//! A plan and its outcome, as text and as JSON.

use std::fmt::Write as _;

use indicatif::HumanBytes;
use metadata::balance::{BrokerLoad, BrokerState, Layout, Move, Plan};
use protocol::BrokerId;
use serde::Serialize;

use crate::{
    cluster::status::counted,
    output::{Table, ids_cell, optional_cell},
    printable::printable,
};

#[derive(Serialize)]
pub(in crate::cluster) struct Report {
    /// False for a dry run, and if there was nothing to do.
    pub executed: bool,
    brokers: Vec<BrokerView>,
    moves: Vec<MoveView>,
    bytes_to_copy: u64,
    /// The reassignments that were in progress already. The loads count them as done.
    reassignments_in_progress: usize,
    /// The moves that did not happen, because their partition was changed or deleted meanwhile.
    pub skipped: usize,
}

#[derive(Serialize)]
struct BrokerView {
    id: i32,
    rack: Option<String>,
    /// `up`, `cordoned`, `down` or `leaving`.
    state: &'static str,
    free_bytes: Option<u64>,
    before: LoadView,
    after: LoadView,
}

#[derive(Clone, Copy, Serialize)]
struct LoadView {
    replicas: usize,
    /// The partitions whose preferred leader the broker is.
    leaders: usize,
    bytes: u64,
}

#[derive(Serialize)]
struct MoveView {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    bytes_to_copy: u64,
    /// `evacuation`, `racks`, `balance` or `leader`.
    reason: &'static str,
}

impl Report {
    pub(in crate::cluster) fn of(layout: &Layout, plan: &Plan, in_progress: usize) -> Self {
        let brokers = plan.loads.iter().map(|(id, (before, after))| {
            let broker = layout.brokers.get(id).cloned().unwrap_or_default();
            BrokerView {
                id: id.0,
                rack: broker.rack,
                state: match broker.state {
                    BrokerState::Open => "up",
                    BrokerState::Cordoned => "cordoned",
                    BrokerState::Down => "down",
                    BrokerState::Leaving => "leaving",
                },
                free_bytes: broker.free_bytes,
                before: LoadView::of(before),
                after: LoadView::of(after),
            }
        });
        Self {
            executed: false,
            brokers: brokers.collect(),
            moves: plan.moves.iter().map(MoveView::of).collect(),
            bytes_to_copy: plan.moves.iter().map(Move::bytes_to_copy).fold(0, u64::saturating_add),
            reassignments_in_progress: in_progress,
            skipped: 0,
        }
    }

    /// Adds the plan of a later round.
    pub(in crate::cluster) fn extend(&mut self, later: Self) {
        for broker in &mut self.brokers {
            let same = later.brokers.iter().find(|it| it.id == broker.id);
            broker.after = same.map_or(broker.after, |it| it.after);
        }
        self.moves.extend(later.moves);
        self.bytes_to_copy = self.bytes_to_copy.saturating_add(later.bytes_to_copy);
    }

    /// The outcome, as the start of a sentence.
    pub(in crate::cluster) fn outcome_text(&self) -> String {
        let done = counted(self.moves.len().saturating_sub(self.skipped), "partition");
        match self.skipped {
            0 => format!("changed {done}"),
            skipped => format!("changed {done}, and skipped {skipped} that others had changed"),
        }
    }

    pub(super) fn plan_text(&self, limit: usize) -> String {
        let mut text = format!("{}\n", self.brokers_table());
        let shown = &self.moves[..limit.min(self.moves.len())];
        if !shown.is_empty() {
            let mut table = Table::new(["PARTITION", "FROM", "TO", "COPIES", "REASON"]);
            for it in shown {
                table.row([
                    printable(&format!("{}-{}", it.topic, it.partition)),
                    ids_cell(&it.from),
                    ids_cell(&it.to),
                    optional_cell((it.reason != "leader").then_some(HumanBytes(it.bytes_to_copy))),
                    it.reason.to_owned(),
                ]);
            }
            let _ = write!(text, "{table}");
            if let more @ 1.. = self.moves.len() - shown.len() {
                let _ = writeln!(text, "and {more} more: raise --limit to see them");
            }
            text.push('\n');
        }
        if !self.moves.is_empty() {
            let leaders = self.moves.iter().filter(|it| it.reason == "leader").count();
            let _ = writeln!(
                text,
                "plan: move {} ({} to copy), and change only the leader of {leaders}",
                counted(self.moves.len() - leaders, "partition"),
                HumanBytes(self.bytes_to_copy),
            );
        }
        if self.reassignments_in_progress > 0 {
            let count = counted(self.reassignments_in_progress, "reassignment");
            let _ = writeln!(text, "already in progress, and counted as done: {count}");
        }
        text
    }

    fn brokers_table(&self) -> Table {
        let change = |before: String, after: String| match before == after {
            true => before,
            false => format!("{before} -> {after}"),
        };
        let mut table = Table::new(["BROKER", "STATE", "RACK", "REPLICAS", "LEADERS", "SIZE"]);
        for BrokerView { id, rack, state, before, after, .. } in &self.brokers {
            table.row([
                id.to_string(),
                (*state).to_owned(),
                optional_cell(rack.as_deref().map(printable)),
                change(before.replicas.to_string(), after.replicas.to_string()),
                change(before.leaders.to_string(), after.leaders.to_string()),
                change(HumanBytes(before.bytes).to_string(), HumanBytes(after.bytes).to_string()),
            ]);
        }
        table
    }
}

impl LoadView {
    fn of(load: &BrokerLoad) -> Self {
        Self { replicas: load.replicas, leaders: load.leaders, bytes: load.bytes }
    }
}

impl MoveView {
    fn of(planned: &Move) -> Self {
        let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
        Self {
            topic: planned.partition.topic.to_string(),
            partition: planned.partition.partition.0,
            from: ids(&planned.from),
            to: ids(&planned.to),
            bytes_to_copy: planned.bytes_to_copy(),
            reason: planned.reason.name(),
        }
    }
}
