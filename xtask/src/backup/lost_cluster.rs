//! Backs up the bank under load, while each node, the ledger and a backup are killed with SIGKILL.
//! The cluster and the ledger's state are then destroyed. After the restore, the bank must continue
//! with the right balances.

use super::audit::{self, Audit, Books};
use super::bank::{Bank, CHANGELOG, POSTINGS, REPARTITION, STATEMENTS};
use super::bucket::{Backup, Bucket};
use super::{NEW_CLUSTER_ID, SETTINGS, WAIT_MAX, bad_objects};
use crate::clients;
use crate::cluster::NODES;
use crate::mirroring::views::{self, Record};
use crate::step::StepContext;
use crate::step_log::StepLog;
use anyhow::{Context, Result, ensure};
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};
use testkit::{Cli, Cluster, Layout, Node, Process, Signal, wait};

const BANK_SETTINGS: [&str; 2] = ["min.insync.replicas=2", "log.cleaner.backoff.ms=1000"];

/// The teller needs at least 15 minutes for these, so the load lasts until the cluster's end.
const TRANSFERS_BEFORE: Range<u32> = 0..30_000;

/// These change every account, so each restored balance shows in a new statement.
const TRANSFERS_AFTER: Range<u32> = 30_000..30_024;

/// How many new postings the ledger must book after each fault.
const POSTINGS_PER_PHASE: usize = 20;

/// The most backups, beside the last, that are restored and audited.
const AUDITS_MAX: usize = 6;

/// The delay of the store's requests, with which a backup can be killed between two uploads.
const STORE_DELAY: Duration = Duration::from_millis(300);

/// Each node is killed this much later in a backup's run than the one before.
const KILL_STAGGER: Duration = Duration::from_millis(150);

const USER: &str = "auditor";

pub(super) fn check(context: &mut StepContext<'_>, directory: &Path) -> Result<String> {
    let mut run = Run::start(context, directory)?;

    run.await_progress()?;
    let first = run.take_consistent_backup()?;
    run.back_up_through_kills()?;
    run.kill_backup()?;

    run.await_purge_and_compaction()?;
    run.await_progress()?;
    let earlier_postings = views::committed(&run.cli, POSTINGS)?;
    let last = run.take_consistent_backup()?;
    ensure!(last.new_bytes < last.total_bytes, "the last backup is not incremental: {last:?}");

    run.destroy_cluster()?;
    let backups = run.bucket.list(&run.cli)?;
    run.bucket.ensure_intact(&run.cli, backups.len())?;
    run.replace_cluster(directory)?;

    let consistent = Vec::from_iter(backups.iter().filter(|backup| backup.consistent));
    let earlier = Vec::from_iter(consistent.iter().filter(|backup| backup.id != last.id));
    for backup in earlier.iter().step_by(earlier.len().div_ceil(AUDITS_MAX).max(1)) {
        run.audit_backup(backup).with_context(|| format!("auditing backup {}", backup.id))?;
    }

    // The last backup still needs packs of the runs whose backups this deletes.
    run.ottla(&run.bucket.line("prune", "--keep 0s"))?;
    run.bucket.ensure_intact(&run.cli, 1)?;
    let restored_postings = run.restore(&earlier_postings)?;
    let transfers = run.continue_bank()?;

    bad_objects::check(&run.bucket, &run.cli, &first, &last, &restored_postings)?;
    run.cluster.stop()?;

    let longest_hold = backups.iter().map(|backup| backup.hold_ms).max().unwrap_or(0);
    Ok(format!(
        "{transfers} transfers; {} backups, {} consistent; longest hold {longest_hold} ms",
        backups.len(),
        consistent.len()
    ))
}

struct Run<'a> {
    // The clients are dropped before the servers.
    bank: Bank,
    /// While there is one, each wait starts the next as soon as it ends.
    running_backup: Option<Process>,
    /// How many of those have ended by themselves.
    ended_backups: usize,
    cluster: Cluster,
    cli: Cli,
    bucket: Bucket,
    log: &'a mut StepLog,
    started_at: Instant,
}

impl<'a> Run<'a> {
    fn start(context: &'a mut StepContext<'_>, directory: &Path) -> Result<Self> {
        let mut bank = Bank::prepare(context, directory)?;
        let ottla = clients::ottla(context)?;
        let bucket = Bucket::start(context, directory)?;
        let started_at = Instant::now();

        let layout = Layout::new(ottla, &directory.join("cluster"), NODES);
        let cluster = Cluster::launch(layout.with(SETTINGS).with(BANK_SETTINGS))?;
        let cli = cluster.cli();
        cli.run_with_input(&format!("user set {USER}"), "secret")?;

        Bank::create_topics(&cli)?;
        bank.start_teller(&cli, TRANSFERS_BEFORE)?;
        bank.start_ledger(&cli)?;
        Ok(Self {
            bank,
            running_backup: None,
            ended_backups: 0,
            cluster,
            cli,
            bucket,
            log: &mut context.log,
            started_at,
        })
    }

    /// Without a fault, the load is no reason for an inconsistent backup.
    fn take_consistent_backup(&mut self) -> Result<Backup> {
        let backup = self.bucket.create(&self.cli)?;
        ensure!(backup.complete && backup.consistent, "a healthy cluster has given {backup:?}");
        self.note(&format!("took {backup:?}"))?;
        Ok(backup)
    }

    /// Takes one backup after the other, so that each kill hits one at some stage. Every node dies
    /// once, so all coordinators and leaders do. A cut may fail then, but each run must be complete.
    fn back_up_through_kills(&mut self) -> Result<()> {
        let earlier_count = self.bucket.list(&self.cli)?.len();
        self.running_backup = Some(self.start_backup()?);
        self.await_progress()?;

        for node in 1..=NODES {
            self.await_next_run()?;
            std::thread::sleep(KILL_STAGGER * u32::from(node - 1));
            ensure!(self.cluster.kill(&[node])? == 1, "node {node} was not running");
            self.note(&format!("killed node {node}"))?;
            self.await_progress()?;

            self.cluster.start_nodes(&[node])?;
            self.wait_for("all replicas are in the ISR", |run| run.cluster.check_health())?;
        }

        self.bank.start_ledger(&self.cli)?;
        self.note("killed the ledger")?;
        self.await_progress()?;

        self.running_backup.take().context("no backup is running")?.wait(WAIT_MAX)?;
        let (backups, runs) = (self.bucket.list(&self.cli)?, self.ended_backups + 1);
        let written = backups.len().saturating_sub(earlier_count);
        ensure!(written == runs, "{runs} runs have written {written} backups");
        for backup in &backups {
            ensure!(backup.complete, "with at most one node down, a run has given {backup:?}");
            ensure!(backup.notes_of("truncated").is_empty(), "no log was truncated: {backup:?}");
            ensure!(backup.notes_of("no-cut").is_empty(), "the cluster offers holds: {backup:?}");
        }
        Ok(())
    }

    /// Waits until a new run has begun to upload its first checkpoint.
    fn await_next_run(&mut self) -> Result<()> {
        let ended = self.ended_backups;
        self.wait_for("a backup ends", |run| {
            ensure!(run.ended_backups > ended, "it still runs");
            Ok(())
        })?;

        let uploads = self.bucket.uploads();
        self.wait_for("the next backup begins", |run| {
            ensure!(run.bucket.uploads() > uploads, "it has uploaded nothing");
            Ok(())
        })
    }

    /// Kills a run after its checkpoint, at the upload of its first pack.
    fn kill_backup(&mut self) -> Result<()> {
        self.await_progress()?;
        self.bucket.minio.set_delay(STORE_DELAY);
        let goal = self.bucket.uploads() + 2;

        let mut backup = self.start_backup()?;
        wait::until("a backup uploads a pack", WAIT_MAX, || {
            backup.ensure_running()?;
            Ok(self.bucket.uploads() >= goal)
        })?;
        backup.signal(Signal::KILL)?;

        self.bucket.minio.set_delay(Duration::ZERO);
        self.note("killed a backup")
    }

    /// Waits until the next backup will have a moved log start, and a log with holes.
    fn await_purge_and_compaction(&mut self) -> Result<()> {
        self.wait_for("the repartition topic is purged", |run| {
            let topics = run.cli.json(&format!("topic describe {REPARTITION}"))?;
            let start = views::number(&topics[0]["partitions"][0], "start_offset")?;
            ensure!(start > 0, "its first partition starts at 0");
            Ok(())
        })?;

        // Each statement is committed with one change of the store.
        self.wait_for("the changelog is compacted", |run| {
            let statements = views::committed(&run.cli, STATEMENTS)?.len();
            let changes = views::committed(&run.cli, CHANGELOG)?.len();
            ensure!(changes < statements / 2, "it has {changes} of {statements} records");
            Ok(())
        })
    }

    /// Kills all nodes and the bank, and deletes their files.
    fn destroy_cluster(&mut self) -> Result<()> {
        self.bank.destroy()?;
        self.cluster.kill(&Vec::from_iter(1..=NODES))?;
        self.cluster.nodes_mut().try_for_each(Node::wipe)?;
        self.note("destroyed the cluster and the ledger's state")
    }

    fn replace_cluster(&mut self, directory: &Path) -> Result<()> {
        let (dir, cluster_id) = (directory.join("restored"), NEW_CLUSTER_ID.to_owned());
        self.cluster =
            Cluster::launch(Layout { dir, cluster_id, ..self.cluster.layout().clone() })?;
        self.cli = self.cluster.cli();
        Ok(())
    }

    /// Restores the books of one backup under other names, and audits them.
    fn audit_backup(&mut self, backup: &Backup) -> Result<()> {
        let (number, _) = backup.id.split_once('-').context("a backup's id has no number")?;
        let prefix = format!("backup-{number}-");
        let topics = audit::TOPICS.map(|topic| format!("--topic {topic}={prefix}{topic}"));
        let flags = format!("--id {} {}", backup.id, topics.join(" "));
        self.ottla(&self.bucket.line("restore", &flags))?;

        let audit = Books::read(&self.cli, &prefix)?.audit()?;
        ensure!(audit.transfers > 0, "it has no transfer");
        self.note(&format!("backup {} has {audit:?}", backup.id))
    }

    /// Restores all of the last backup, before which `earlier_postings` were committed. Returns its
    /// postings.
    fn restore(&mut self, earlier_postings: &[Record]) -> Result<Vec<Record>> {
        self.ottla(&self.bucket.line("restore", ""))?;

        // Both lists are ordered by partition and offset.
        let postings = views::committed(&self.cli, POSTINGS)?;
        let mut remaining = postings.iter();
        for posting in earlier_postings {
            ensure!(remaining.any(|restored| restored == posting), "{posting:?} is lost");
        }

        let audit = Books::read(&self.cli, "")?.audit().context("auditing the last backup")?;
        ensure!(self.cli.run("user list")?.contains(USER), "the user {USER} is lost");
        self.note(&format!("the last backup has {audit:?}"))?;
        Ok(postings)
    }

    /// Starts the bank again, and waits until each balance is the sum of its postings. Returns the
    /// number of transfers.
    fn continue_bank(&mut self) -> Result<usize> {
        self.bank.start_ledger(&self.cli)?;
        self.bank.transfer(&self.cli, TRANSFERS_AFTER)?;

        // The topics are read one by one, so they may disagree until the ledger is idle.
        let transfers = self.wait_for("every balance is right", |run| {
            let Audit { transfers, unbooked } = Books::read(&run.cli, "")?.audit()?;
            ensure!(unbooked == 0, "{unbooked} postings have no statement");
            Ok(transfers)
        })?;
        self.bank.destroy()?;
        self.note("every balance is right")?;
        Ok(transfers)
    }

    /// Waits until postings that are written after this call have their statements.
    fn await_progress(&mut self) -> Result<()> {
        let postings =
            self.wait_for("the postings are readable", |run| views::committed(&run.cli, POSTINGS))?;
        let goal = postings.len() + POSTINGS_PER_PHASE;

        self.wait_for(&format!("the ledger has written {goal} statements"), |run| {
            let count = views::committed(&run.cli, STATEMENTS)?.len();
            ensure!(count >= goal, "it has written {count}");
            Ok(())
        })?;
        self.note("the bank makes progress")
    }

    /// Repeats an attempt until it succeeds. Fails at once if a node or the bank has exited.
    fn wait_for<T>(&mut self, condition: &str, attempt: impl Fn(&Self) -> Result<T>) -> Result<T> {
        wait::retry_while(condition, WAIT_MAX, || {
            let result = attempt(self);
            self.supervise()?;
            Ok(result)
        })
    }

    fn supervise(&mut self) -> Result<()> {
        self.bank.check()?;
        for node in self.cluster.nodes_mut().filter(|node| node.pid().is_some()) {
            node.ensure_running()?;
        }

        let Some(backup) = &mut self.running_backup else { return Ok(()) };
        if let Some(status) = backup.poll()? {
            // The code of a backup whose cut has failed is 1.
            ensure!(matches!(status.code(), Some(0 | 1)), "a backup has ended with {status}");
            self.ended_backups += 1;
            self.running_backup = Some(self.start_backup()?);
        }
        Ok(())
    }

    /// Its output goes to the step's log.
    fn start_backup(&mut self) -> Result<Process> {
        self.log.start(&mut self.cli.command(&self.bucket.line("create", "")))
    }

    /// Runs a command that must succeed, with its output in the step's log.
    fn ottla(&mut self, line: &str) -> Result<()> {
        self.log.run(&mut self.cli.command(line), WAIT_MAX)
    }

    fn note(&mut self, event: &str) -> Result<()> {
        self.log.note(&format!("{:5.1} s  {event}", self.started_at.elapsed().as_secs_f64()))
    }
}
