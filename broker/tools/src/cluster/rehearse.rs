//! `ottla cluster rehearse`: predicts the effect of losses with [`metadata::rehearsal`], and prints
//! the report.

use std::{collections::BTreeSet, io::BufWriter, time::Duration};

use clap::Args;
use controller::{blocking, rehearsal::gather};
use indicatif::BinaryBytes;
use metadata::rehearsal::{Finding, Inputs, Outcome, Plan, Report, Space, Target, rehearse};

use super::{
    counted,
    current::{Current, no_active_controller},
};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, ids_cell, ignore_broken_pipe},
    printable::{connection_flags, printable},
};

/// How long the active controller may take to respond. An election takes less.
const QUORUM_WAIT_MAX: Duration = Duration::from_secs(5);

/// The limits of the text. JSON has all losses and fixes.
const LOSSES_SHOWN_MAX: usize = 10;
const FIXES_SHOWN_MAX: usize = 10;

const EXAMPLES: &str = "\
Examples:
  ottla cluster rehearse
  ottla cluster rehearse --lose zone=b
  ottla cluster rehearse --lose 2,3 -o json
  ottla cluster rehearse --lose disk=2:/data/b
  ottla cluster rehearse --roll

Without a flag, it rehearses the loss of each node, disk and zone. It changes nothing.
The exit code is 0 without findings, 6 with findings, and 1 if there is no verdict.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Rehearse {
    /// Lose all of these at once: node ids, zone=RACK or disk=BROKER:PATH.
    #[arg(long, value_name = "TARGET,..", value_delimiter = ',')]
    lose: Vec<Target>,
    /// Restart the nodes one at a time.
    #[arg(long, conflicts_with = "lose")]
    roll: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Rehearse {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let plan = match (self.roll, self.lose.as_slice()) {
            (true, _) => Plan::Roll,
            (false, []) => Plan::Each,
            (false, targets) => Plan::Lose(targets.to_vec()),
        };
        let inputs = self.connect.within(Box::pin(self.inputs())).await?;
        let rehearsed = blocking::run(move || rehearse(&inputs, &plan)).await;
        let mut report = rehearsed.map_err(|error| Error::NotFound(error.to_string()))?;

        let flags = connection_flags(self.connect.bootstrap(), self.connect.command_config());
        let fixes = report.losses.iter_mut().flat_map(|outcome| &mut outcome.fixes);
        for command in fixes.filter_map(|fix| fix.command.as_mut()) {
            *command = format!("{command} {flags}");
        }

        let out = &mut BufWriter::new(&mut *context.output);
        ignore_broken_pipe(self.output.print_text(out, &report, |report| text(report, self.roll)))?;
        if report.survives { Ok(()) } else { Err(Error::AtRisk) }
    }

    async fn inputs(&self) -> Result<Inputs, Error> {
        let bootstrap = self.connect.cluster(false).await?;
        let limit = QUORUM_WAIT_MAX.min(self.connect.timeout.limit() / 2);
        let current = Box::pin(Current::find(bootstrap, limit)).await?;
        let current = current.ok_or_else(no_active_controller)?;
        Ok(gather(&current.cluster).await?)
    }
}

fn text(report: &Report, is_roll: bool) -> String {
    let verb = if is_roll { "restarting" } else { "losing" };
    let mut lines = Vec::new();

    if !report.degraded.is_empty() {
        lines.push("already now".to_owned());
        lines.extend(report.degraded.iter().map(finding_line));
        lines.extend([row("fix", "`ottla cluster status` shows the causes"), String::new()]);
    }

    // A single loss is shown in full, also without a finding.
    let (shown, harmless): (Vec<&Outcome>, Vec<&Outcome>) = report
        .losses
        .iter()
        .partition(|outcome| !outcome.findings.is_empty() || report.losses.len() == 1);
    let mut printed_commands = BTreeSet::new();
    for outcome in shown.iter().take(LOSSES_SHOWN_MAX) {
        lines.push(heading(verb, outcome));
        lines.extend(outcome_lines(outcome));
        lines.extend(fix_lines(outcome, &mut printed_commands));
        lines.push(String::new());
    }

    if let Some(rest @ [_, ..]) = shown.get(LOSSES_SHOWN_MAX..) {
        lines.push(format!("findings also when {verb} any of: {}", names(rest)));
    }
    if !harmless.is_empty() {
        lines.push(format!("no findings when {verb} any of: {}", names(&harmless)));
    }
    lines.push(format!("as of metadata index {}, assuming that", report.metadata_index));
    lines.extend(report.assumptions.iter().map(|assumption| format!("  - {assumption}")));

    let mut text = String::new();
    for line in &lines {
        text.push_str(&printable(line));
        text.push('\n');
    }
    text
}

fn heading(verb: &str, outcome: &Outcome) -> String {
    let (loss, nodes) = (&outcome.loss, ids_cell(&outcome.nodes));
    match outcome.nodes.len() {
        0 => format!("{verb} {loss}"),
        1 if *loss == nodes => format!("{verb} node {nodes}"),
        _ if *loss == nodes => format!("{verb} nodes {nodes}"),
        _ => format!("{verb} {loss} (nodes {nodes})"),
    }
}

fn outcome_lines(outcome: &Outcome) -> Vec<String> {
    let mut lines = Vec::new();
    let quorum = outcome.quorum;
    if quorum.survives {
        lines
            .push(row("quorum", &format!("survives: {} of {} voters", quorum.left, quorum.voters)));
    }

    if outcome.findings.is_empty() {
        lines.push(row("partitions", "nothing stops, and no record is lost"));
    }
    lines.extend(outcome.findings.iter().map(finding_line));
    lines.extend(outcome.space.as_ref().map(space_line));
    lines
}

fn space_line(space: &Space) -> String {
    let needed = BinaryBytes(space.needed_bytes);
    let at_least = if space.is_known { "" } else { "at least " };
    let mut text = format!("{needed} to copy; {at_least}{} free", BinaryBytes(space.free_bytes));
    if space.replicas_without_broker > 0 {
        let replicas = counted(space.replicas_without_broker, "replica");
        text = format!("{text}; no other broker can take {replicas}");
    }
    row("rebuilding", &text)
}

/// The fixes of a loss. A command that an earlier loss has shown is only counted.
fn fix_lines(outcome: &Outcome, printed: &mut BTreeSet<String>) -> Vec<String> {
    let mut lines = Vec::new();
    let (mut shown, mut repeated, mut omitted) = (0, 0, 0);

    for fix in &outcome.fixes {
        if fix.command.as_ref().is_some_and(|command| printed.contains(command)) {
            repeated += 1;
        } else if shown == FIXES_SHOWN_MAX {
            omitted += 1;
        } else {
            shown += 1;
            lines.push(row("fix", &fix.advice));
            lines.extend(fix.command.as_ref().map(|command| row("", command)));
            printed.extend(fix.command.clone());
        }
    }

    if repeated > 0 {
        lines.push(row("fix", &format!("{repeated} of the commands above")));
    }
    if omitted > 0 {
        lines.push(row("fix", &format!("{omitted} more, which `-o json` lists")));
    }
    lines
}

fn finding_line(finding: &Finding) -> String {
    row(finding.kind.label(), &finding.message)
}

fn row(label: &str, text: &str) -> String {
    format!("  {label:16}  {text}")
}

fn names(outcomes: &[&Outcome]) -> String {
    outcomes.iter().map(|outcome| outcome.loss.as_str()).collect::<Vec<_>>().join(", ")
}
