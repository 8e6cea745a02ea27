//! Faults of a node's disk: slow, stalled and full disks, damaged files and power losses.

use super::{During, Effect, Nemesis, node_id};
use crate::jepsen::cluster::RESERVE_BYTES;
use crate::jepsen::damage::{damage, damage_journal, replica_dirs};
use crate::jepsen::power_loss::{self, Loss};
use crate::jepsen::preload::{Counter, Setting};
use anyhow::{Context, Result, bail};
use testkit::Random;

impl Nemesis<'_> {
    pub(super) fn slow_disk(&mut self, node: u16, ms: u64, during: During<'_>) -> Result<Effect> {
        let setting = (Setting::SyncDelayMs, i64::try_from(ms)?);
        Ok(Effect::counted(
            self.with_setting(node, setting, Counter::DelayedSyncs, during)?,
            "syncs delayed",
        ))
    }

    /// Ottla also promises that the stalled disk of one node fences no other.
    pub(super) fn stall_disk(&mut self, node: u16, during: During<'_>) -> Result<Effect> {
        // Kafka keeps no events.
        let start =
            (!self.cluster.is_kafka()).then(|| self.metadata_high_watermark()).transpose()?;
        let stalled =
            self.with_setting(node, (Setting::IsStalled, 1), Counter::StalledCalls, during)?;
        self.await_recovery()?;
        if let Some(start) = start
            && let Some((index, other)) = self.last_fencing_except(node)?
            && index >= start
        {
            bail!("the disk of node {node} stalled, and node {other} was fenced at index {index}");
        }
        Ok(Effect::counted(stalled, "writes and syncs stalled"))
    }

    /// Unlike the list of earlier events, it does not depend on which controller is active.
    fn metadata_high_watermark(&mut self) -> Result<u64> {
        self.retry("the quorum is unavailable", |nemesis| {
            let quorum = nemesis.cluster.admin(&["cluster", "quorum"])?;
            quorum["high_watermark"].as_u64().context("the quorum has no high watermark")
        })
    }

    /// The log index and the subject of the last fencing of another node.
    fn last_fencing_except(&mut self, node: u16) -> Result<Option<(u64, u16)>> {
        let events = self.retry("the cluster's events are unavailable", |nemesis| {
            nemesis.cluster.admin(&["cluster", "events", "--limit", "1000"])
        })?;
        let events = events.as_array().context("the events are no list")?.iter();
        let fencings = events.filter(|it| it["event"] == "broker-fenced" && it["broker"] != node);
        Ok(fencings.filter_map(|it| it["index"].as_u64().zip(node_id(&it["broker"]))).max())
    }

    /// With `only_reserve`, writes still succeed, but Ottla must stop accepting records. On a disk
    /// that is completely full a node may exit, and is restarted once there is space.
    pub(super) fn fill_disk(
        &mut self,
        id: u16,
        only_reserve: bool,
        during: During<'_>,
    ) -> Result<Effect> {
        let has_reserve = !self.cluster.is_kafka();
        let node = self.cluster.node(id);
        let is_full = !(only_reserve && has_reserve && node.volume.is_some());
        node.may_exit = is_full;
        let mut free = None;
        let setting = (Setting::IsFull, is_full.into());
        let refused = self.with_setting(id, setting, Counter::RefusedWrites, &mut |nemesis| {
            if let Some(volume) = &nemesis.cluster.node(id).volume {
                volume.shrink(if is_full { 0 } else { RESERVE_BYTES / 2 })?;
                free = Some(volume.space()?.1);
            }
            during(nemesis)?;
            nemesis.cluster.node(id).volume.as_ref().map_or(Ok(()), |volume| volume.restore())
        })?;
        let mut effect = Effect::counted(refused, "writes refused");
        if let Some(free) = free {
            effect.is_proven |= has_reserve && free < RESERVE_BYTES;
            effect.evidence += &format!(", {free} bytes free");
        }
        // The exit may also follow the end of the fault.
        let mut has_exited = false;
        self.retry(&format!("node {id} has not recovered from its full disk"), |nemesis| {
            if is_full && nemesis.cluster.reap(id)?.is_some() && !has_exited {
                has_exited = true;
                nemesis.cluster.node(id).may_exit = false;
                nemesis.cluster.start(id)?;
            }
            let metadata = nemesis.cluster.metadata(id).context("it does not respond")?;
            metadata.degradation(nemesis.cluster.ids().len()).map_or(Ok(()), |reason| bail!(reason))
        })?;
        self.cluster.node(id).may_exit = false;
        if has_exited {
            effect.evidence += "; the node exited";
        }
        Ok(effect)
    }

    /// The node restarts on the damaged file, which Ottla must repair. Kafka repairs nothing, so only its
    /// replicas are damaged, and then removed as an operator would do.
    pub(super) fn damage_file(
        &mut self,
        id: u16,
        is_killed: bool,
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        match is_killed {
            true => self.kill_running(&[id]).map(drop)?,
            false => self.shut_down(&[id])?,
        }
        let is_kafka = self.cluster.is_kafka();
        let Some(damage) = damage(&self.cluster.node(id).log_dir(seed), is_kafka, seed)? else {
            self.cluster.start(id)?;
            return Ok(Effect::counted(0, "files to damage"));
        };
        let mut evidence = damage.description;
        let result = (|| {
            self.cluster.node(id).may_exit = is_kafka;
            self.start_on_changed_files(id)?;
            during(self)?;
            let Some(replica) = damage.replica.filter(|_| is_kafka) else {
                self.await_recovery()?;
                self.retry("the damage is not repaired", |it| {
                    it.cluster.admin(&["cluster", "scrub"]).map(drop)
                })?;
                return self.await_recovery();
            };
            if self.cluster.reap(id)?.is_some() {
                evidence += "; the node exited";
            }
            self.cluster.kill(&[id])?;
            // Kafka may have renamed it.
            if replica.exists() {
                std::fs::remove_dir_all(replica).context("removing the damaged replica")?;
            }
            self.cluster.node(id).may_exit = false;
            self.start_on_changed_files(id)
        })();
        result.with_context(|| evidence.clone())?;
        Ok(Effect::proven(evidence))
    }

    /// The fault library starts a new durable image, or a power loss would undo the change.
    pub(super) fn start_on_changed_files(&mut self, id: u16) -> Result<()> {
        let image = &self.cluster.node(id).image;
        if image.exists() {
            std::fs::remove_dir_all(image).context("removing the durable image")?;
        }
        self.cluster.start(id)
    }

    pub(super) fn lose_power(
        &mut self,
        nodes: &[u16],
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        if self.cluster.has_machines() {
            return self.cut_power(nodes, seed, during);
        }
        self.kill_running(nodes)?;
        let (mut random, mut total) = (Random(seed), Loss::default());
        for id in nodes {
            let (node, tears) = (self.cluster.node(*id), random.one_in(2));
            let loss = power_loss::restore(&node.disk, &node.image, tears.then_some(&mut random))?;
            total = Loss { files: total.files + loss.files, bytes: total.bytes + loss.bytes };
        }
        // The other nodes have synced their own copies, so one journal may be damaged on top.
        let target = nodes[random.index(nodes.len())];
        let changes = damage_journal(&self.cluster.node(target).log_dir(seed), &mut random)?;
        let damage: String = changes.iter().map(|it| format!("; node {target}'s {it}")).collect();
        during(self)?;
        nodes.iter().try_for_each(|node| self.cluster.start(*node))?;
        // With synced topics there may be nothing to lose, and the disk was still rebuilt.
        let Loss { files, bytes } = total;
        Ok(Effect::proven(format!("{bytes} unsynced bytes lost in {files} files{damage}")))
    }

    /// Moves all replicas of one log directory to the other. A restart may cancel moves, so the command is repeated.
    pub(super) fn move_replicas(
        &mut self,
        id: u16,
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        let mut dirs = [seed, seed ^ 1].map(|it| self.cluster.node(id).log_dir(it));
        if replica_dirs(&dirs[0])?.is_empty() {
            dirs.reverse();
        }
        let (count, broker) = (replica_dirs(&dirs[0])?.len(), id.to_string());
        let [from, to] = dirs.each_ref().map(|it| it.to_string_lossy());
        let words =
            ["cluster", "log-dirs", "move", "--broker", &broker, "--from", &from, "--to", &to];
        self.retry("the moves were refused", |it| it.cluster.admin(&words))?;
        during(self)?;
        self.retry("the replicas have not moved", |it| {
            it.cluster.admin(&[&words[..], &["--wait"]].concat())
        })?;
        Ok(Effect::counted(count as u64, "replicas moved"))
    }

    /// Returns the number of calls that the setting has affected.
    fn with_setting(
        &mut self,
        node: u16,
        (setting, value): (Setting, i64),
        counter: Counter,
        during: During<'_>,
    ) -> Result<u64> {
        let before = self.cluster.node(node).preload.count(counter)?;
        self.cluster.node(node).preload.set(setting, value)?;
        during(self)?;
        self.cluster.node(node).preload.set(setting, 0)?;
        Ok(self.cluster.node(node).preload.count(counter)? - before)
    }
}
