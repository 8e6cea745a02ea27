//! `ottla backup prune`.

use std::time::Duration;

use ::backup::archive::Keep;
use clap::Args;
use client::env::{Clock as _, SystemClock};
use serde::Serialize;

use super::{store::Store, view::id_texts};
use crate::{
    Context, Error,
    cluster::counted,
    output::{Output, ignore_broken_pipe},
    progress::Progress,
    time,
};

const EXAMPLES: &str = "\
Examples:
  ottla backup prune s3://bucket/prod --keep 30d --dry-run
  ottla backup prune s3://bucket/prod --keep 30d

It always keeps the newest backup, the newest complete one, and the newest consistent one.
It is safe beside a running `ottla backup create`.";

/// A run that has written no checkpoint for this long counts as dead.
const CHECKPOINT_RETENTION: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Prune {
    #[command(flatten)]
    store: Store,
    /// Keep the backups of this last period, such as 12h or 30d.
    #[arg(long, value_name = "TIME", value_parser = time::duration)]
    keep: Duration,
    /// Print the result, and delete nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct PruneView {
    dry_run: bool,
    deleted: Vec<String>,
    kept: Vec<String>,
    deleted_packs: u64,
    locked_objects: u64,
}

impl Prune {
    pub(super) async fn run(self, context: &mut Context) -> Result<(), Error> {
        let repository = self.store.open()?;
        let keep = Keep { backups: self.keep, checkpoints: CHECKPOINT_RETENTION };

        let spinner = Progress::spinner("pruning");
        let pruning = ::backup::prune(&repository, keep, SystemClock.now(), self.dry_run);
        let report = Box::pin(pruning).await.map_err(|error| match error {
            ::backup::Error::Object(_) => Error::from(error).with_tip(
                "no pack is deleted until you put the object back, or delete the named manifest",
            ),
            other => other.into(),
        })?;
        drop(spinner);

        let view = PruneView {
            dry_run: self.dry_run,
            deleted: id_texts(&report.deleted),
            kept: id_texts(&report.kept),
            deleted_packs: report.deleted_packs,
            locked_objects: report.locked_objects,
        };
        let printed = self.output.print_text(&mut *context.output, &view, text);

        if view.kept.is_empty() {
            context.warn(format_args!("{} has no backups", self.store.url()));
        }
        if view.locked_objects > 0 {
            context.warn(format_args!(
                "objects that the store refused to delete: {}; they are locked, or this user may \
                 not delete",
                view.locked_objects
            ));
        }
        ignore_broken_pipe(printed)
    }
}

fn text(view: &PruneView) -> String {
    let verb = if view.dry_run { "would delete" } else { "deleted" };
    let mut lines = Vec::from_iter(view.deleted.iter().map(|id| format!("{verb} backup {id}")));

    lines.push(format!(
        "{verb} {} and {}; backups kept: {}",
        counted(view.deleted.len(), "backup"),
        counted(usize::try_from(view.deleted_packs).unwrap_or(usize::MAX), "pack"),
        view.kept.len(),
    ));
    lines.join("\n") + "\n"
}
