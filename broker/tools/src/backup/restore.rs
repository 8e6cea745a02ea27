//! `ottla backup restore`.

use ::backup::{RestoreOptions, RestoreReport, RestoredTopic, TopicChoice, archive::Authenticity};
use clap::Args;
use indicatif::HumanBytes;
use serde::Serialize;

use super::{
    progress::{self, Throttle},
    selection::Selection,
    store::Store,
    view::{BackupView, NoteView, notes_text},
};
use crate::{
    Context, Error, access, acl,
    connect::Connect,
    output::{Output, Table, ignore_broken_pipe},
    printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla backup restore s3://bucket/prod -b new:9092 --key-file backup.key --dry-run
  ottla backup restore s3://bucket/prod -b new:9092 --at '2027-01-04 09:00'
  ottla backup restore s3://bucket/prod --at 2h --topic orders=orders-restored

Without --id or --at, it takes the newest backup. It overwrites nothing, and a second run of the same
backup resumes the first. --timeout limits the connection, and each wait without progress.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Restore {
    #[command(flatten)]
    store: Store,
    #[command(flatten)]
    selection: Selection,
    /// Restore only this topic, optionally under another name. May be repeated.
    #[arg(long, value_name = "SOURCE[=TARGET]", value_parser = parse_topic, value_delimiter = ',')]
    topic: Vec<TopicChoice>,
    /// The replication factor of all topics [default: each topic's own, up to the number of brokers].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Leave out the offsets of groups.
    #[arg(long)]
    no_groups: bool,
    /// Leave out the ACLs.
    #[arg(long)]
    no_acls: bool,
    /// Leave out the schemas.
    #[arg(long)]
    no_schemas: bool,
    /// Leave out the SCRAM users, which need the key.
    #[arg(long)]
    no_users: bool,
    /// Restore a backup that is partial, or whose cut has failed.
    #[arg(long)]
    accept_inconsistent: bool,
    /// Restore batches with invalid records too, as the source had them.
    #[arg(long)]
    accept_unreadable: bool,
    /// Check and print the plan, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    throttle: Throttle,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Restore {
    pub(super) async fn run(self, context: &mut Context) -> Result<(), Error> {
        let repository = self.store.open()?;
        let selector = self.selection.selector()?.unwrap_or_default();
        let cluster = self.connect.within(self.connect.cluster(false)).await?;
        self.connect.announce(context);

        let chosen = repository.select(selector).await.map_err(|error| match error {
            ::backup::Error::Object(_) => Error::from(error)
                .with_tip("choose another backup with --id; `ottla backup list` shows them"),
            other => other.into(),
        })?;
        let backup = BackupView::from(&chosen.manifest);
        context.note(format_args!("using {}", backup.title()));
        if chosen.authenticity == Authenticity::Unchecked {
            context.warn("without --key-file, the signature is not checked");
        }

        let (options, meter) = (self.options(), self.throttle.meter());
        let restoring =
            Box::pin(::backup::restore(&cluster, &repository, &chosen, &options, &meter));
        let report = match progress::show(&meter, "restoring", restoring).await {
            Ok(report) => report,
            Err(error) => return Err(self.explain(error, &backup.id)),
        };

        let view = RestoreView::new(backup, &report, self.dry_run);
        let printed = self.output.print_text(&mut *context.output, &view, RestoreView::text);
        if !view.backup.consistent {
            context.warn("the backup is not consistent: a transaction may return in part");
        }
        ignore_broken_pipe(printed)
    }

    fn options(&self) -> RestoreOptions {
        let mut options = RestoreOptions::default();
        options.topics.clone_from(&self.topic);
        options.replication_factor = self.replication_factor;
        options.restores_groups = !self.no_groups;
        options.restores_acls = !self.no_acls;
        options.restores_schemas = !self.no_schemas;
        options.restores_users = !self.no_users;
        options.accepts_inconsistent = self.accept_inconsistent;
        options.accepts_unreadable = self.accept_unreadable;
        options.is_dry_run = self.dry_run;
        options.timeout = self.connect.timeout.explicit().unwrap_or(options.timeout);
        options
    }

    /// The tip names the id, because the same flags may choose a newer backup in a second run.
    fn explain(&self, error: ::backup::Error, id: &str) -> Error {
        let is_damaged = matches!(error, ::backup::Error::Object(_));
        let error = access::explain(error.into());
        if self.dry_run || error.tip().is_some() {
            return error;
        }

        let remedy = match is_damaged {
            true => "`ottla backup verify` finds an intact backup: delete them, and restore that"
                .to_owned(),
            false => format!("a run with --id {id} resumes them"),
        };
        error.with_tip(format!("unfinished topics stay closed to clients; {remedy}"))
    }
}

fn parse_topic(text: &str) -> Result<TopicChoice, String> {
    let (source, target) = text.split_once('=').unwrap_or((text, text));
    if source.is_empty() || target.is_empty() {
        return Err("expected a topic, or SOURCE=TARGET".to_owned());
    }
    Ok(TopicChoice { source: source.into(), target: target.into() })
}

#[derive(Serialize)]
struct RestoreView {
    backup: BackupView,
    dry_run: bool,
    topics: Vec<TopicView>,
    groups: Vec<String>,
    acls: Vec<acl::Row>,
    users: Vec<String>,
    quota_count: usize,
    config_count: usize,
    has_new_schemas: bool,
    notes: Vec<NoteView>,
}

#[derive(Serialize)]
struct TopicView {
    source: String,
    target: String,
    partition_count: usize,
    bytes: u64,
    aborted_transactions: u64,
    was_finished: bool,
}

impl From<&RestoredTopic> for TopicView {
    fn from(topic: &RestoredTopic) -> Self {
        Self {
            source: topic.choice.source.to_string(),
            target: topic.choice.target.to_string(),
            partition_count: topic.partition_count,
            bytes: topic.bytes,
            aborted_transactions: topic.aborted_transactions,
            was_finished: topic.was_finished,
        }
    }
}

impl RestoreView {
    fn new(backup: BackupView, report: &RestoreReport, dry_run: bool) -> Self {
        Self {
            backup,
            dry_run,
            topics: report.topics.iter().map(TopicView::from).collect(),
            groups: report.groups.iter().map(ToString::to_string).collect(),
            acls: report.acls.iter().map(acl::Row::from).collect(),
            users: report.users.clone(),
            quota_count: report.quota_count,
            config_count: report.config_count,
            has_new_schemas: report.has_new_schemas,
            notes: report.notes.iter().map(NoteView::from).collect(),
        }
    }

    fn text(&self) -> String {
        let verb = if self.dry_run { "would restore" } else { "restored" };
        let mut text =
            format!("{verb} {}, which is {}\n", self.backup.title(), self.backup.state());
        if !self.topics.is_empty() {
            text.push_str(&format!("\n{}", self.topic_table()));
        }

        let names = |names: &[String]| match names {
            [] => "none".to_owned(),
            names => printable(&names.join(", ")),
        };
        text.push_str(&format!(
            "\ngroups: {}\nusers: {}\nquotas: {}\nother configs: {}\nnew schemas: {}\nACLs: {}\n",
            names(&self.groups),
            names(&self.users),
            self.quota_count,
            self.config_count,
            if self.has_new_schemas { "yes" } else { "none" },
            self.acls.len(),
        ));
        if !self.acls.is_empty() {
            text.push_str(&format!("\n{}", acl::table(&self.acls)));
        }

        text.push_str(&notes_text("notes of the backup", &self.backup.notes));
        text + &notes_text("notes of the restore", &self.notes)
    }

    fn topic_table(&self) -> Table {
        let mut table = Table::new(["TOPIC", "SOURCE", "PARTITIONS", "SIZE", "RESULT"]);
        for topic in &self.topics {
            let result = match topic.aborted_transactions {
                _ if topic.was_finished => "restored by an earlier run".to_owned(),
                _ if self.dry_run => "can be restored".to_owned(),
                0 => "restored".to_owned(),
                aborted => format!("restored; open transactions aborted: {aborted}"),
            };
            table.row([
                printable(&topic.target),
                printable(&topic.source),
                topic.partition_count.to_string(),
                HumanBytes(topic.bytes).to_string(),
                result,
            ]);
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_keeps_its_name_unless_it_gets_another() {
        let choice = |source: &str, target: &str| TopicChoice {
            source: source.into(),
            target: target.into(),
        };

        assert_eq!(parse_topic("a"), Ok(choice("a", "a")));
        assert_eq!(parse_topic("a=b"), Ok(choice("a", "b")));
        assert!(["", "a=", "=b"].into_iter().all(|text| parse_topic(text).is_err()));
    }
}
