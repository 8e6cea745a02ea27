//! `ottla mirror promote`: starts a promotion, which the brokers complete, and follows it.

pub(super) mod history;

use std::time::Duration;

use clap::Args;
use client::{Admin, Cluster};
use metadata::config::MirrorConfig;
use protocol::api::{
    describe_mirrors::{BLOCKING, DescribedMirror, MirrorComparison},
    manage_mirror::{ManageMirrorRequest, PROMOTE},
};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::history::{Ending, History};
use super::{
    ComparisonView, Target,
    selection::{POLL_INTERVAL, Selection, is_outage, pattern},
    view::{PartitionView, names, problems, seconds},
};
use crate::{
    Context, Error, cluster::counted, output::ignore_broken_pipe, printable, wait::WAIT_LIMIT,
};

/// The least time between two notes about the same wait, whose numbers can change with every poll.
const NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// A promotion that no event has ended counts as cancelled once brokers have not shown it for this
/// long. Until then, the responding broker's metadata may be stale.
const ABSENCE_MAX: Duration = Duration::from_secs(10);

/// The default limit of the wait for a dry run's checks, which read all of the source's metadata.
const CHECK_WAIT: Duration = Duration::from_secs(60);

const EXAMPLES: &str = "\
Stop the source's producers and consumers first. The brokers wait until the source is quiet, nothing
lags, no transaction is open and no copied group has members. They then copy the group offsets once
more, and compare both clusters. A difference that would lose records or positions, or change access,
holds the promotion until it is gone or accepted. The command waits for 300 s, or for --timeout.
The promotion goes on without it.

Examples:
  ottla mirror promote old-kafka --dry-run
  ottla mirror promote old-kafka --topics 'billing-.*'
  ottla mirror promote old-kafka --accept group:retired-app
  ottla mirror promote old-kafka --cancel";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Promote {
    /// Promote only the topics whose whole name matches [default: all, which ends the mirror].
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    topics: Option<String>,
    /// Promote despite the difference with this name. Repeat the flag for several.
    #[arg(long, value_name = "DIFFERENCE")]
    accept: Vec<String>,
    /// Make every check once, and show the comparison and the obstacles.
    #[arg(long)]
    dry_run: bool,
    /// End the promotion in progress. Its topics stay read-only.
    #[arg(long, conflicts_with_all = ["topics", "accept", "dry_run"])]
    pub(super) cancel: bool,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Serialize)]
struct Report {
    mirror: String,
    outcome: &'static str,
    topics: Vec<String>,
    partitions: usize,
    /// Only a dry run has any.
    obstacles: Vec<String>,
    comparison: ComparisonView,
}

/// A promotion that the controller has accepted.
struct Promotion<'a> {
    target: &'a Target,
    cluster: Cluster,
    selection: Selection,
    history: History,
    /// Whether the topics were writable before the command.
    was_done: bool,
    /// Since when neither the brokers nor the events have shown the promotion.
    absent_since: Option<Instant>,
    /// The latest reasons to wait.
    waits: Vec<String>,
    /// The latest comparison while the promotion was in progress.
    comparison: MirrorComparison,
}

impl Promote {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let Target { name, connect, output } = &self.target;
        connect.announce(&mut context);
        let report = if self.dry_run {
            Box::pin(self.plan()).await?
        } else {
            let limit = connect.timeout.explicit().unwrap_or(WAIT_LIMIT);
            let deadline = Instant::now() + limit;
            let mut promotion = connect.within(self.start()).await?;
            let ended = timeout_at(deadline, Box::pin(promotion.wait(&mut context))).await;
            let mirror = ended.map_err(|_| promotion.timed_out(limit))??;
            if promotion.history.has_failover {
                context.warn(format!(
                    "some topics of mirror {name} were failed over, not promoted, and may lack \
                     records; `ottla cluster events` shows when"
                ));
            } else if promotion.history.ending.is_none() {
                context.note(
                    "the cluster's events no longer show if it was a promotion or a failover",
                );
            }
            let outcome = if promotion.was_done { "already-writable" } else { "promoted" };
            // A promotion from before metadata.version 6 has no stored check. An earlier one may be that of other topics.
            let is_stored = !mirror.promoted.counts.is_empty()
                && (!promotion.was_done || promotion.selection.is_whole());
            promotion.comparison.differences.retain(|it| it.severity != BLOCKING);
            let comparison = if is_stored { &mirror.promoted } else { &promotion.comparison };
            Report::new(outcome, &promotion.selection, &mirror, comparison, Vec::new())
        };
        ignore_broken_pipe(output.print_text(&mut *context.output, &report, Report::text))
    }

    fn request(&self, selection: &Selection) -> ManageMirrorRequest {
        ManageMirrorRequest {
            accepted: self.accept.clone(),
            ..selection.request(&self.target.name, PROMOTE, self.dry_run)
        }
    }

    async fn plan(&self) -> Result<Report, Error> {
        let target = &self.target;
        let validating = async {
            let admin = target.admin().await?;
            let mirror = target.describe(&admin).await?;
            let selection = Selection::new(self.topics.as_deref(), &mirror)?;
            // The controller would refuse these two, which are listed with the other obstacles instead.
            let is_refused =
                mirror.is_paused || mirror.promotion.is_some() && !selection.is_promoting(&mirror);
            if !is_refused {
                target.manage(&admin, &self.request(&selection)).await?;
            }
            Ok((admin, mirror, selection, is_refused))
        };
        let (admin, mut mirror, selection, is_refused) = target.connect.within(validating).await?;
        let mut found = obstacles(&selection, &mirror);
        if !is_refused && !mirror.is_stopped {
            let limit = target.connect.timeout.explicit().unwrap_or(CHECK_WAIT);
            let checked = timeout(
                limit,
                admin.check_mirror_promotion(&target.name, selection.text(), &self.accept),
            )
            .await;
            let checked = checked.map_err(|_| {
                Error::Cluster(format!("the checks have not ended within {} s", limit.as_secs()))
            })?;
            mirror = checked.map_err(|error| super::explain(error, &target.name, "Alter"))?;
            if !mirror.comparison.counts.is_empty() || !mirror.promotion_waits.is_empty() {
                found.clone_from(&mirror.promotion_waits);
            }
        }
        Ok(Report::new("dry-run", &selection, &mirror, &mirror.comparison, found))
    }

    async fn start(&self) -> Result<Promotion<'_>, Error> {
        let target = &self.target;
        let cluster = target.connect.cluster(false).await?;
        let admin = Admin::new(cluster.clone());
        // The events are read first, so that no later ending is cleared. Their error comes second,
        // because that of the description explains more.
        let mut history = History::default();
        let updated = history.update(&cluster, &target.name).await;
        let before = target.describe(&admin).await?;
        updated?;
        let mut selection = Selection::new(self.topics.as_deref(), &before)?;
        let response = target.manage(&admin, &self.request(&selection)).await?;
        let was_done = response.topics.is_empty()
            && selection.is_stopped(&before)
            && !selection.is_promoting(&before);
        match was_done {
            true => selection.include_earlier(),
            false => history.clear(),
        }
        let (absent_since, waits, comparison) = Default::default();
        Ok(Promotion {
            target,
            cluster,
            selection,
            history,
            was_done,
            absent_since,
            waits,
            comparison,
        })
    }
}

impl Promotion<'_> {
    /// Returns the mirror once every partition is writable.
    async fn wait(&mut self, context: &mut Context) -> Result<DescribedMirror, Error> {
        let (mut noted, mut next_note_at) = (Vec::new(), Instant::now());
        loop {
            match self.poll().await {
                Ok(Some(mirror)) => return Ok(mirror),
                Ok(None) => {}
                Err(error) if is_outage(&error) => self.waits = vec![error.to_string()],
                Err(error) => return Err(error),
            }
            if self.waits != noted && Instant::now() >= next_note_at {
                for wait in self.waits.iter().filter(|wait| !noted.contains(*wait)) {
                    context.note(format!(
                        "waiting: {}",
                        ComparisonView::of(&self.comparison).explain(wait)
                    ));
                }
                (noted, next_note_at) = (self.waits.clone(), Instant::now() + NOTE_INTERVAL);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll(&mut self) -> Result<Option<DescribedMirror>, Error> {
        let name = &self.target.name;
        let mirror = self.target.describe(&Admin::new(self.cluster.clone())).await?;
        // In this order, the events cover every change that the description shows.
        self.history.update(&self.cluster, name).await?;
        let is_promoting = self.selection.is_promoting(&mirror);
        let is_stopped = !is_promoting && self.selection.is_stopped(&mirror);
        let is_absent = !is_promoting && !is_stopped;
        self.absent_since = is_absent.then(|| self.absent_since.unwrap_or_else(Instant::now));
        // An earlier ending may be that of other topics, unless it has ended the whole mirror.
        let ending = self.history.ending.filter(|_| !self.was_done || self.selection.is_whole());
        let has_aborted = || {
            let aborted = |_: &_, it: &PartitionView| it.aborted_transactions > 0;
            !self.selection.partitions_where(&mirror, aborted).is_empty()
        };
        if ending == Some(Ending::FailedOver) || ending.is_none() && is_stopped && has_aborted() {
            return Err(Error::Cluster(format!(
                "the promotion of mirror {name} ended in a failover: the topics are writable, but \
                 may lack records"
            ))
            .with_tip(format!("`ottla mirror status {name} --partitions` shows the copied ends")));
        }
        if matches!(ending, Some(Ending::Cancelled(_)))
            || self.absent_since.is_some_and(|since| since.elapsed() >= ABSENCE_MAX)
        {
            return Err(Error::Cluster(format!("the promotion of mirror {name} was cancelled")));
        }
        if !is_stopped {
            (self.waits, self.comparison) = (mirror.promotion_waits, mirror.comparison);
            return Ok(None);
        }
        let unwritable = self.selection.unwritable(&mirror);
        self.waits =
            vec![format!("the topics are promoted, but no leader serves {}", names(&unwritable))];
        Ok(unwritable.is_empty().then_some(mirror))
    }

    fn timed_out(&self, limit: Duration) -> Error {
        let (name, seconds) = (&self.target.name, limit.as_secs());
        let colon = if self.waits.is_empty() { "" } else { ": " };
        let waits = printable(&self.waits.join("; "));
        Error::Cluster(format!(
            "the promotion of mirror {name} has not completed within {seconds} s, and goes on in the \
             brokers{colon}{waits}"
        ))
        .with_tip(match self.history.ending {
            Some(Ending::Promoted) => "`ottla topic explain` shows why a partition is offline".into(),
            _ => format!(
                "run this command again to keep waiting, or end the promotion with `ottla mirror \
                 promote {name} --cancel`"
            ),
        })
    }
}

/// The conditions for a promotion that a description shows not to hold. A paused mirror gives no more.
pub(super) fn obstacles(selection: &Selection, mirror: &DescribedMirror) -> Vec<String> {
    let mut obstacles = Vec::new();
    if mirror.is_paused {
        obstacles.push("the mirror is paused".to_owned());
    }
    match &mirror.promotion {
        Some(_) if selection.is_promoting(mirror) => obstacles.clone_from(&mirror.promotion_waits),
        Some(other) => obstacles.push(format!("a promotion of {other} is in progress")),
        None => {}
    }
    let mut selected = mirror.clone();
    selected.topics.retain(|topic| selection.matches(topic.name.as_str()));
    selected
        .problems
        .retain(|it| it.topic.as_ref().is_none_or(|it| selection.matches(it.as_str())));
    obstacles.extend(problems(&selected).iter().map(|problem| problem.summary()));
    let quiet = MirrorConfig::parse(&mirror.configs).map(|it| it.quiet_period).unwrap_or_default();
    let quiet_ms = i64::try_from(quiet.as_millis()).unwrap_or(i64::MAX);
    let mut check = |condition: &str, test: &dyn Fn(&PartitionView) -> bool| {
        let found = selection.partitions_where(mirror, |_, partition| test(partition));
        obstacles.extend((!found.is_empty()).then(|| format!("{}: {condition}", names(&found))));
    };
    check("the lag is unknown", &|it| it.lag_records.is_none());
    check("the copy lags", &|it| it.lag_records > Some(0));
    check("a transaction is open", &|it| it.open_transactions > 0);
    let condition = format!("the source has not been quiet for {}", seconds(quiet_ms));
    check(&condition, &|it| it.source_end_offset.is_some() && it.quiet_ms < quiet_ms);
    obstacles
}

impl Report {
    fn new(
        outcome: &'static str,
        selection: &Selection,
        mirror: &DescribedMirror,
        comparison: &MirrorComparison,
        obstacles: Vec<String>,
    ) -> Self {
        let partitions = selection.topics(mirror).map(|topic| topic.partitions.len()).sum();
        let topics = selection.names(mirror);
        Self {
            mirror: mirror.name.clone(),
            outcome,
            topics,
            partitions,
            obstacles,
            comparison: ComparisonView::of(comparison),
        }
    }

    fn text(&self) -> String {
        let subject = format!(
            "{} of mirror {} ({})",
            counted(self.topics.len(), "topic"),
            printable(&self.mirror),
            counted(self.partitions, "partition")
        );
        let mut lines = vec![match self.outcome {
            "dry-run" => format!("Would promote {subject}."),
            "promoted" => format!("Promoted {subject}."),
            _ => format!("Already writable: {subject}."),
        }];
        lines.extend(self.topics.iter().map(|topic| format!("  {}", printable(topic))));
        lines.extend(self.comparison.lines());
        let others = self.obstacles.iter().filter(|it| !self.comparison.explains(it));
        lines.extend(others.map(|it| format!("obstacle: {}", printable(it))));
        if self.outcome != "dry-run" {
            lines.push(super::NEXT_STEPS.to_owned());
        } else {
            lines.extend(self.obstacles.is_empty().then(|| "No obstacle is visible.".to_owned()));
            lines.push("This was a dry run: nothing was changed.".to_owned());
        }
        lines.join("\n") + "\n"
    }
}
