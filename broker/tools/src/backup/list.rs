//! `ottla backup list`.

use ::backup::{Backup, archive::Authenticity};
use clap::Args;
use indicatif::HumanBytes;
use serde::Serialize;

use super::{
    local_time,
    store::Store,
    view::{BackupView, BadObjectView},
};
use crate::{
    Context, Error,
    output::{Output, Table, ignore_broken_pipe},
};

const EXAMPLES: &str = "\
Examples:
  ottla backup list s3://bucket/prod
  ottla backup list s3://bucket/prod --key-file backup.key -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    #[command(flatten)]
    store: Store,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct ListView {
    backups: Vec<Row>,
    bad_objects: Vec<BadObjectView>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    backup: BackupView,
    signature: &'static str,
}

impl From<&Backup> for Row {
    fn from(backup: &Backup) -> Self {
        let signature = match backup.authenticity {
            Authenticity::Verified => "verified",
            Authenticity::Unchecked => "unchecked",
            Authenticity::Unsigned => "unsigned",
            Authenticity::OtherKey => "other-key",
        };
        Self { backup: BackupView::from(&backup.manifest), signature }
    }
}

impl List {
    pub(super) async fn run(self, context: &mut Context) -> Result<(), Error> {
        let repository = self.store.open()?;
        let catalog = repository.catalog().await?;
        let view = ListView {
            backups: catalog.backups.iter().map(Row::from).collect(),
            bad_objects: catalog.bad_objects.iter().map(BadObjectView::from).collect(),
        };

        let printed = self.output.print(&mut *context.output, &view, table);
        for object in &view.bad_objects {
            context.warn(object.text());
        }
        ignore_broken_pipe(printed)
    }
}

fn table(view: &ListView) -> Table {
    let yes_or_no = |is_so: bool| if is_so { "yes" } else { "no" };
    let mut table =
        Table::new(["ID", "TIME", "COMPLETE", "CONSISTENT", "TOPICS", "SIZE", "NEW", "SIGNATURE"]);

    for Row { backup, signature } in &view.backups {
        table.row([
            backup.id.clone(),
            local_time::text(backup.taken_at),
            yes_or_no(backup.complete).to_owned(),
            yes_or_no(backup.consistent).to_owned(),
            backup.topics.to_string(),
            HumanBytes(backup.total_bytes).to_string(),
            HumanBytes(backup.new_bytes).to_string(),
            (*signature).to_owned(),
        ]);
    }
    table
}
