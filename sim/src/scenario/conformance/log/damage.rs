//! Damages the files of a stopped node. Recovery must rebuild the indexes and checkpoints, and remove the
//! temporary files of a crash.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use protocol::{
    ErrorCode, Offset, Timestamp,
    records::{BatchBuilder, BatchOptions},
};
use simdisk::SimDisk;
use storage::disk::{Disk, replace_file};

use super::{Run, partition};
use crate::{
    cluster_spec::LOG_DIR,
    entity::{Rng, seq::SliceRandom, task_rng},
    scenario::conformance::raw_client::{RawClient, sleep_ms},
};

const EPOCHS: &str = "leader-epoch-checkpoint";
const INDEXES: [&str; 3] = ["index", "timeindex", "txnindex"];

/// The contents of the partition's directory, by file name.
type Files = BTreeMap<String, Vec<u8>>;

impl Run {
    pub(super) fn segment_count(&self) -> Result<usize> {
        let entries = self.client.world.single_machine().files().list(&directory())?;
        Ok(entries.iter().filter(|entry| entry.name.ends_with(".log")).count())
    }

    pub(super) async fn restart_with_damage(&mut self) -> Result<()> {
        let machine = self.client.world.single_machine();
        machine.expect_damage_reports();
        let is_clean = task_rng().gen_bool(0.4);
        if is_clean {
            machine.stop().await?;
        } else {
            machine.kill();
        }
        sleep_ms(10).await;
        let mut files = read(&machine.files())?;
        for _ in 0..task_rng().gen_range(0..3) {
            damage_derived_file(&mut files, is_clean);
        }
        let leftovers = add_leftovers(&mut files, self.model.end());
        if !is_clean && task_rng().gen_bool(0.6) {
            add_torn_tail(&mut files, self.model.end(), self.leader_epoch()?)?;
        } else if task_rng().gen_bool(0.4) {
            interrupt_a_swap(&mut files);
        }
        write(&machine.files(), &files)?;
        RawClient::start_coordinators(&self.client.world).await?;
        while self.fetch(self.model.start, 0).await?.error_code == ErrorCode::NotLeaderOrFollower {
            sleep_ms(20).await;
        }
        expect!(self.fetch(self.model.start, 0).await?.log_start_offset.0, self.model.start);
        let recovered = read(&machine.files())?;
        expect!(leftovers.iter().find(|name| recovered.contains_key(*name)), None::<&String>);
        for (name, bytes) in recovered.iter().filter(|(name, _)| name.ends_with(".log")) {
            let has = |extension| recovered.contains_key(&name.replace("log", extension));
            expect!((name, bytes.is_empty() || (has("index") && has("timeindex"))), (name, true));
        }
        Ok(())
    }
}

/// Removes or corrupts a file that recovery can rebuild.
fn damage_derived_file(files: &mut Files, is_clean: bool) {
    let mut rng = task_rng();
    let any = |files: &Files, suffix: &str| {
        let names: Vec<_> = files.keys().filter(|name| name.ends_with(suffix)).cloned().collect();
        names[names.len().saturating_sub(task_rng().gen_range(1..8))..].first().cloned()
    };
    match rng.gen_range(0..8) {
        0 => files.retain(|name, _| !name.ends_with(".snapshot")),
        1 => {
            let suffix = [".index", ".timeindex", ".snapshot", EPOCHS][rng.gen_range(0..4)];
            any(files, suffix).map(|name| files.remove(&name));
        }
        // A copy of the segments alone.
        2 => files.retain(|name, _| !INDEXES.iter().any(|extension| name.ends_with(extension))),
        3 | 4 => {
            let name = any(files, [".snapshot", ".txnindex"][rng.gen_range(0..2)]);
            name.and_then(|name| files.get_mut(&name)).map(Vec::pop);
        }
        5 if is_clean => {
            let active = files.iter_mut().rfind(|(name, _)| name.ends_with(".index"));
            active.into_iter().for_each(|(_, bytes)| bytes.extend([0x7f; 8]));
        }
        _ => {
            let invalid = ["", "0\n1\nx\n", "0\n2\n0 9998\n0 9999\n", "0\n2\n0 9999\n1 9999\n"];
            files.insert(EPOCHS.to_owned(), invalid[rng.gen_range(0..invalid.len())].into());
        }
    }
}

/// Adds files that recovery must remove, and returns their names.
fn add_leftovers(files: &mut Files, end: i64) -> Vec<String> {
    let beyond = |extension: &str| format!("{:020}.{extension}", end + 5);
    let kinds =
        ["index", "timeindex", "txnindex", "snapshot", "log.deleted", "log.tmp", "index.swap"];
    let mut names: Vec<_> = kinds.into_iter().map(beyond).chain(["other.tmp".to_owned()]).collect();
    names.retain(|_| task_rng().gen_bool(0.15));
    if task_rng().gen_bool(0.2) {
        // A swap is not committed while an earlier part of it is still being written (KAFKA-6264).
        names.extend([format!("{end:020}.log.cleaned"), beyond("log.swap")]);
    }
    files.extend(names.iter().map(|name| (name.clone(), vec![1; 70])));
    names
}

/// Appends what a power loss or a bad disk may leave after the last batch.
fn add_torn_tail(files: &mut Files, end: i64, epoch: protocol::LeaderEpoch) -> Result<()> {
    let batch = |offset: i64| {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(0), None, Some(b"never written"), &[]);
        let (base_offset, partition_leader_epoch) = (Offset(offset), epoch);
        builder
            .finish(&BatchOptions { base_offset, partition_leader_epoch, ..Default::default() })
            .to_vec()
    };
    let mut corrupt = batch(end);
    corrupt[65] ^= 1;
    let tails = [
        batch(end)[..40].to_vec(),
        vec![0; 100],
        corrupt,
        batch(end - 1),
        batch(end + 3),
        [vec![0; 1024], batch(end + 1)].concat(),
        batch(end + i64::from(i32::MAX) + 1),
        Vec::new(),
    ];
    let tail = tails.choose(&mut task_rng()).context("no tail")?;
    // A log without a record has no segment file, and so neither a tail nor a later segment.
    let Some((_, last)) = files.iter_mut().rfind(|(name, _)| name.ends_with(".log")) else {
        return Ok(());
    };
    last.extend(tail);
    if tail.is_empty() || task_rng().gen_bool(0.3) {
        // A later segment whose predecessor has lost its end.
        let next = end + if tail.is_empty() && task_rng().gen_bool(0.5) { 1 << 31 } else { 1 };
        files.insert(format!("{next:020}.log"), batch(next));
    }
    Ok(())
}

/// Leaves the state of a crash after the cleaner has committed the merge of two closed segments.
fn interrupt_a_swap(files: &mut Files) {
    let logs: Vec<_> = files.keys().filter(|name| name.ends_with(".log")).cloned().collect();
    let [.., first, second, _, _] = &logs[..] else { return };
    if files.keys().any(|name| name.ends_with(".cleaned")) {
        return;
    }
    let merged = [&files[first][..], &files[second]].concat();
    files.insert(format!("{first}.swap"), merged);
    for extension in INDEXES {
        files.remove(&first.replace("log", extension));
    }
    if task_rng().gen_bool(0.5) {
        files.remove(second);
    }
}

fn directory() -> PathBuf {
    Path::new(LOG_DIR).join(partition().to_string())
}

fn read(disk: &SimDisk) -> Result<Files> {
    let names = disk.list(&directory())?.into_iter().map(|entry| entry.name);
    Ok(names
        .filter_map(|name| Some((name.clone(), disk.look_at(&directory().join(name))?)))
        .collect())
}

/// Makes the directory hold exactly these files.
fn write(disk: &SimDisk, files: &Files) -> Result<()> {
    let current = read(disk)?;
    for name in current.keys().filter(|name| !files.contains_key(*name)) {
        disk.remove_file(&directory().join(name))?;
    }
    for (name, bytes) in files.iter().filter(|(name, bytes)| current.get(*name) != Some(bytes)) {
        replace_file(disk, &directory().join(name), bytes)?;
    }
    Ok(())
}
