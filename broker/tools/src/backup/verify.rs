//! `ottla backup verify`.

use ::backup::Selector;
use clap::Args;
use indicatif::HumanBytes;
use serde::Serialize;

use super::{
    progress::{self, Throttle},
    selection::Selection,
    store::Store,
    view::{BackupView, BadObjectView, id_texts},
};
use crate::{
    Context, Error,
    cluster::counted,
    output::{Output, ignore_broken_pipe},
};

const EXAMPLES: &str = "\
Examples:
  ottla backup verify s3://bucket/prod --key-file backup.key
  ottla backup verify s3://bucket/prod --at 1d --throttle 50MB

Without --id or --at, it checks all backups. The exit code is 1 if an object is missing or damaged.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Verify {
    #[command(flatten)]
    store: Store,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    throttle: Throttle,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct VerifyView {
    intact: Vec<String>,
    damaged: Vec<String>,
    unauthenticated: Vec<String>,
    bad_objects: Vec<BadObjectView>,
    object_count: u64,
    bytes: u64,
}

impl Verify {
    pub(super) async fn run(self, context: &mut Context) -> Result<(), Error> {
        let repository = self.store.open()?;
        let mut selector = self.selection.selector()?;
        if let Some(at @ Selector::At(_)) = selector {
            let manifest = repository.select(at).await?.manifest;
            context.note(format_args!("checking {}", BackupView::from(&manifest).title()));
            selector = Some(Selector::Id(manifest.id()));
        }

        let meter = self.throttle.meter();
        let checking = Box::pin(::backup::verify(&repository, selector, &meter));
        let report = progress::show(&meter, "checking", checking).await?;

        let view = VerifyView {
            intact: id_texts(&report.intact),
            damaged: id_texts(&report.damaged),
            unauthenticated: id_texts(&report.unauthenticated),
            bad_objects: report.bad_objects.iter().map(BadObjectView::from).collect(),
            object_count: report.object_count,
            bytes: report.bytes,
        };
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &view, text))?;

        if !view.bad_objects.is_empty() {
            let objects = counted(view.bad_objects.len(), "object");
            let tip = if report.bytes == 0 {
                "put the objects back, or take a new backup"
            } else {
                "later backups may need a damaged object too: put it back, or run `ottla backup \
                 create --repair`"
            };
            return Err(Error::Cluster(format!("{objects} cannot be used")).with_tip(tip));
        }
        if !view.unauthenticated.is_empty() {
            let backups = counted(view.unauthenticated.len(), "backup");
            let tip = "check --key-file; `ottla backup list` shows each backup's signature";
            return Err(Error::Cluster(format!("this key has not signed {backups}")).with_tip(tip));
        }
        Ok(())
    }
}

fn text(view: &VerifyView) -> String {
    let mut lines = Vec::from_iter(view.bad_objects.iter().map(BadObjectView::text));
    lines.extend(view.damaged.iter().map(|id| format!("backup {id} is damaged")));
    for id in &view.unauthenticated {
        lines.push(format!("backup {id} was not checked: this key has not signed it"));
    }

    lines.push(format!(
        "backups: {} intact, {} damaged; objects read: {} ({})",
        view.intact.len(),
        view.damaged.len(),
        view.object_count,
        HumanBytes(view.bytes),
    ));
    lines.join("\n") + "\n"
}
