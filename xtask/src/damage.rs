//! Damages every kind of file of a broker in every way, on a leader and on a follower. Each case must end
//! with all records readable and three equal replicas, without an operator.
//!
//! The files of a partition are damaged side by side, each in a topic of its own. The files of the log
//! directory affect all topics, so each of their cases has its own restart.

mod data;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use data::Data;
use testkit::{Cluster, Layout, Process, Role, wait};

use crate::{
    clients,
    step::{Outcome, StepContext},
};

const CONTROLLER: u16 = 4;
const VICTIM: u16 = 1;
const OTHERS: [u16; 2] = [2, 3];

/// The background scrub finds the damage that no read meets.
const SETTINGS: [&str; 9] = [
    "log.cleaner.backoff.ms=100",
    "log.retention.check.interval.ms=100",
    "ottla.scrub.interval.ms=10000",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "group.share.assignment.interval.ms=0",
    "group.initial.rebalance.delay.ms=0",
    "auto.leader.rebalance.enable=false",
];

const WAIT_MAX: Duration = Duration::from_secs(60);

/// The end of a file's name, and whether the case takes the last such file. Otherwise it takes the last
/// one that the snapshot has.
const PARTITION_FILES: [(&str, bool); 10] = [
    (".log", false),
    (".log", true),
    (".index", false),
    (".timeindex", false),
    (".txnindex", false),
    (".txnindex", true),
    (".snapshot", true),
    ("leader-epoch-checkpoint", true),
    ("partition.metadata", true),
    ("partition.checksums", true),
];

/// The checkpoints, and the directories of the coordinators' views.
const LOG_DIR_FILES: [&str; 10] = [
    "recovery-point-offset-checkpoint",
    "log-start-offset-checkpoint",
    "replication-offset-checkpoint",
    "cleaner-offset-checkpoint",
    "recovery-point-offset-checkpoint.checksum",
    "log-start-offset-checkpoint.checksum",
    "metadata-position.properties",
    "groups",
    "shares",
    "transactions",
];

#[derive(Clone, Copy, Debug)]
enum Damage {
    Deleted,
    Emptied,
    Cut,
    Flipped,
    RolledBack,
}

const DAMAGES: [Damage; 5] =
    [Damage::Deleted, Damage::Emptied, Damage::Cut, Damage::Flipped, Damage::RolledBack];

impl Damage {
    /// Damages a file, or the largest file of a directory. `earlier` is its copy in the snapshot.
    fn apply(self, path: &Path, earlier: &Path) -> Result<()> {
        ensure!(path.exists(), "{} does not exist", path.display());
        if let Self::Deleted | Self::RolledBack = self {
            if path.is_dir() {
                fs::remove_dir_all(path)?
            } else {
                fs::remove_file(path)?
            }
            return if matches!(self, Self::RolledBack) && earlier.exists() {
                copy(earlier, path)
            } else {
                Ok(())
            };
        }
        let is_data =
            |file: &PathBuf| file.extension().is_some_and(|it| it == "sst" || it == "log");
        let path = match path.is_dir() {
            true => files(path, "")?
                .into_iter()
                .filter(is_data)
                .max_by_key(|it| fs::metadata(it).map_or(0, |it| it.len())),
            false => Some(path.to_owned()),
        };
        let path = path.context("the store has no data")?;
        let mut bytes = fs::read(&path)?;
        let at = bytes.len() * 2 / 3;
        ensure!(!bytes.is_empty(), "{} is empty", path.display());
        match self {
            Self::Flipped => bytes[at] ^= 1,
            Self::Cut => bytes.truncate(at),
            _ => bytes.clear(),
        }
        Ok(fs::write(path, bytes)?)
    }
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    Process::spawn(Command::new("cp").arg("-a").args([from, to]))?.finish(WAIT_MAX)
}

/// The files of a directory whose names end with `suffix`, in order.
fn files(directory: &Path, suffix: &str) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let mut files = entries.collect::<Result<Vec<_>>>()?;
    files.retain(|file| file.to_string_lossy().ends_with(suffix));
    files.sort();
    Ok(files)
}

pub(crate) fn table(context: &mut StepContext<'_>) -> Result<Outcome> {
    let ottla = clients::ottla(context)?;
    let mut count = 0;
    for is_leader in [true, false] {
        let role = if is_leader { "leader" } else { "follower" };
        let directory = clients::clusters_directory(context).join(format!("damaged-{role}"));
        let mut layout = Layout::new(&ottla, &directory, CONTROLLER).with(SETTINGS);
        layout.roles.iter_mut().for_each(|(id, role)| {
            *role = if *id == CONTROLLER { Role::Controller } else { Role::Broker }
        });
        let mut table = Table {
            nodes: Cluster::launch(layout)?,
            is_leader,
            snapshot: directory.join("snapshot"),
        };
        count += table
            .run(context)
            .with_context(|| format!("on a {role}; see {}", directory.display()))?;
    }
    Ok(Outcome::Passed(format!("{count} cases")))
}

struct Table {
    nodes: Cluster,
    /// Whether the victim stops last and starts first, as the last leader of every partition.
    is_leader: bool,
    /// An earlier copy of the victim's log directory.
    snapshot: PathBuf,
}

impl Table {
    /// Returns the number of cases.
    fn run(&mut self, context: &mut StepContext<'_>) -> Result<usize> {
        let cases = PARTITION_FILES.iter().flat_map(|file| DAMAGES.map(|damage| (*file, damage)));
        let name = |((suffix, is_last), damage)| {
            format!("{}-{damage:?}{suffix}", if is_last { "last" } else { "closed" })
        };
        let cases: Vec<_> = cases.map(|case| (name(case), case)).collect();
        let topics = cases.iter().map(|(topic, _)| topic.clone()).collect();
        let mut data =
            Data::create(self.nodes.cli(), topics, if self.is_leader { "1:2:3" } else { "2:1:3" })?;
        let (logs, snapshot) =
            (self.nodes.node(VICTIM).data_dir().to_owned(), self.snapshot.clone());
        data.write()?;
        self.restart(|| copy(&logs, &snapshot))?;
        data.write()?;

        self.restart(|| {
            cases.iter().try_for_each(|(topic, ((suffix, is_last), damage))| {
                let (log, earlier) =
                    (logs.join(format!("{topic}-0")), snapshot.join(format!("{topic}-0")));
                let file = files(if *is_last { &log } else { &earlier }, suffix)?
                    .pop()
                    .context("no such file")?;
                let file = file.file_name().unwrap_or_default();
                damage.apply(&log.join(file), &earlier.join(file))
            })
        })?;
        self.check(&mut data).context("after damage to the files of partitions")?;
        data.keep_one_topic()?;

        for (file, damage) in
            LOG_DIR_FILES.iter().flat_map(|file| DAMAGES.map(|damage| (file, damage)))
        {
            context.log.note(&format!("{file}: {damage:?}"))?;
            data.write()?;
            self.restart(|| damage.apply(&logs.join(file), &snapshot.join(file)))
                .and_then(|()| self.check(&mut data))
                .with_context(|| format!("{file}: {damage:?}"))?;
        }
        Ok(cases.len() + LOG_DIR_FILES.len() * DAMAGES.len())
    }

    /// Stops the victim cleanly, runs `change`, and waits for full ISRs.
    fn restart(&mut self, change: impl FnOnce() -> Result<()>) -> Result<()> {
        let stopped = if self.is_leader { &OTHERS[..] } else { &[] };
        stopped.iter().chain([&VICTIM]).try_for_each(|id| self.nodes.node_mut(*id).stop())?;
        change()?;
        self.nodes.start_nodes(&[VICTIM])?;
        self.nodes.start()?;
        self.nodes.wait_until_healthy(WAIT_MAX, || Ok(()))
    }

    fn check(&self, data: &mut Data) -> Result<()> {
        data.check()?;
        let batches = |id: u16, topic: &str| -> Result<Vec<u8>> {
            let segments =
                files(&self.nodes.node(id).data_dir().join(format!("{topic}-0")), ".log")?;
            Ok(segments.iter().map(fs::read).collect::<Result<Vec<_>, _>>()?.concat())
        };
        wait::retry("the replicas are equal", WAIT_MAX, || {
            for (topic, other) in
                data.topics().iter().flat_map(|topic| OTHERS.map(|id| (topic, id)))
            {
                ensure!(
                    batches(VICTIM, topic)? == batches(other, topic)?,
                    "{topic} differs from node {other}"
                );
            }
            self.nodes.cli().run("cluster status --check")
        })?;
        // The victim must also serve everything by itself.
        data.move_leaders_to_victim()?;
        data.check()?;
        data.restore_leaders()?;
        self.nodes.cli().run("cluster scrub").map(drop)
    }
}
