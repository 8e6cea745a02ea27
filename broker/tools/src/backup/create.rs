//! `ottla backup create`.

use std::time::Duration;

use ::backup::{
    CreateOptions, Repository,
    archive::{Manifest, NoteKind},
};
use clap::Args;
use tokio::time::{Instant, sleep};

use super::{
    progress::{self, Throttle},
    store::Store,
    view::BackupView,
};
use crate::{
    Context, Error, access,
    connect::Connect,
    output::{Output, ignore_broken_pipe},
    time,
};

const EXAMPLES: &str = "\
Examples:
  ottla backup create s3://bucket/prod -b broker:9092 --key-file backup.key
  ottla backup create s3://bucket/prod --every 5m --throttle 50MB
  ottla backup create file:///mnt/backups/prod -o json

A killed run resumes. The exit code is 1 if the backup is partial, or its cut has failed.
--timeout limits the connection, and each wait for a partition or a coordinator.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Create {
    #[command(flatten)]
    store: Store,
    /// Start a backup at this interval, such as 5m, until a signal. A failure is only printed.
    #[arg(long, value_name = "TIME", value_parser = parse_interval)]
    every: Option<Duration>,
    /// Read all of the previous backup, and copy the damaged partitions again.
    #[arg(long, conflicts_with = "every")]
    repair: bool,
    #[command(flatten)]
    throttle: Throttle,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Create {
    pub(super) fn is_endless(&self) -> bool {
        self.every.is_some()
    }

    pub(super) async fn run(self, context: &mut Context) -> Result<(), Error> {
        let repository = self.store.open()?;
        let Some(interval) = self.every else { return self.take(&repository, context).await };

        loop {
            let started_at = Instant::now();
            match self.take(&repository, context).await.map_err(access::explain) {
                Ok(()) => {}
                // The flags and files are read once, so no later run could succeed.
                Err(error) if is_usage(&error) => return Err(error),
                Err(error) => {
                    context.warn(format_args!("this run has failed: {error}"));
                    if let Some(tip) = error.tip() {
                        context.note(tip);
                    }
                }
            }
            sleep(interval.saturating_sub(started_at.elapsed())).await;
        }
    }

    /// Takes one backup, and prints it.
    async fn take(&self, repository: &Repository, context: &mut Context) -> Result<(), Error> {
        let cluster = self.connect.within(self.connect.cluster(false)).await?;
        let mut options = CreateOptions::default();
        options.timeout = self.connect.timeout.explicit().unwrap_or(options.timeout);
        options.repairs = self.repair;

        let meter = self.throttle.meter();
        let creating = Box::pin(::backup::create(&cluster, repository, &options, &meter));
        let manifest = progress::show(&meter, "copying", creating).await?;

        let view = BackupView::from(&manifest);
        ignore_broken_pipe(self.output.print_text(&mut *context.output, &view, BackupView::text))?;

        check(&manifest)?;
        if !view.consistent {
            context.warn(
                "the backup is not consistent: a restore may bring back a part of a transaction; \
                 its notes have the reason",
            );
        }
        Ok(())
    }
}

/// Fails for a backup that another run may improve. A cluster that cannot hold commits, or that has
/// mirror topics, never gives a consistent one.
fn check(manifest: &Manifest) -> Result<(), Error> {
    let has = |kind: NoteKind| manifest.notes.iter().any(|note| note.kind() == Some(kind));
    let has_failed_cut = has(NoteKind::Overtaken) || !(manifest.has_cut || has(NoteKind::NoCut));

    let (problem, tip) = if has(NoteKind::Hidden) {
        ("partial", "ACLs hide topics from this user; the `hidden` notes name the rights to grant")
    } else if !manifest.is_complete() {
        ("partial", "`ottla cluster status` shows the unavailable partitions")
    } else if has_failed_cut {
        ("not consistent", "another run takes a new cut, and copies only the new records")
    } else {
        return Ok(());
    };
    Err(Error::Cluster(format!("backup {} is {problem}", manifest.id())).with_tip(tip))
}

fn is_usage(error: &Error) -> bool {
    match error {
        Error::Advised { error, .. } => is_usage(error),
        other => matches!(other, Error::Usage(_)),
    }
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = time::duration(text)?;
    if interval.is_zero() {
        return Err("the interval must be above 0".to_owned());
    }
    Ok(interval)
}

#[cfg(test)]
mod tests {
    use ::backup::archive::Note;

    use super::*;

    fn failure(has_cut: bool, kinds: &[NoteKind]) -> Option<String> {
        let notes = kinds.iter().map(|kind| Note::new(*kind, "", "")).collect();
        let manifest = Manifest { has_cut, notes, ..Manifest::default() };
        check(&manifest).err().map(|error| error.to_string())
    }

    #[test]
    fn limits_of_the_cluster_are_no_failure() {
        assert_eq!(failure(true, &[NoteKind::LeftOut, NoteKind::Expired]), None);
        assert_eq!(failure(true, &[NoteKind::MirrorTopic]), None);
        assert_eq!(failure(false, &[NoteKind::NoCut]), None);
    }

    #[test]
    fn partial_backup_and_failed_cut_are_failures() {
        assert!(failure(true, &[NoteKind::Unavailable]).unwrap().ends_with("is partial"));

        let overtaken = [NoteKind::NoCut, NoteKind::Overtaken];
        for kinds in [&overtaken[..], &[NoteKind::FailedCut], &[NoteKind::MirrorTopic], &[]] {
            assert!(failure(false, kinds).unwrap().ends_with("is not consistent"), "{kinds:?}");
        }
    }
}
