//! Operators' slips. The cluster must refuse each, or recover once the operator has followed the manual.
//!
//! They hit a node's second log directory, because the first has the controller's store.

use super::{During, Effect, Nemesis};
use crate::jepsen::damage::replica_dirs;
use crate::jepsen::fault::Slip;
use crate::namespace::run;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::process::Command;
use testkit::Random;

impl Nemesis<'_> {
    pub(super) fn slip(
        &mut self,
        id: u16,
        slip: Slip,
        seed: u64,
        during: During<'_>,
    ) -> Result<Effect> {
        let dir = self.cluster.node(id).log_dir(1);
        let replicas = replica_dirs(&dir)?;
        match slip {
            Slip::StopAll => return self.stop_all(during),
            Slip::Unregister => return self.unregister(id, during),
            Slip::Mistype => return self.mistype(),
            Slip::LeaveOutDisk => {
                self.restart_with_log_dirs(id, 1)?;
                during(self)?;
                self.await_recovery()?;
                self.restart_with_log_dirs(id, 2)?;
            }
            Slip::ReplaceDisk => {
                self.kill_running(&[id])?;
                testkit::recreate_dir(&dir)?;
                during(self)?;
                self.cluster.format(id)?;
                self.start_on_changed_files(id)?;
            }
            Slip::RestoreOldDisk => self.restore_old_disk(id, during)?,
            Slip::DeleteReplica => {
                let Some(replica) = Random(seed).choose(&replicas) else {
                    return Ok(Effect::counted(0, "replicas"));
                };
                // The node may create a file meanwhile.
                self.retry("the replica is not deleted", |_| Ok(fs::remove_dir_all(replica)?))?;
                during(self)?;
                self.kill_running(&[id])?;
                self.start_on_changed_files(id)?;
                return Ok(Effect::proven(format!(
                    "{} deleted",
                    replica.strip_prefix(dir)?.display()
                )));
            }
        }
        Ok(Effect::counted(replicas.len() as u64, "replicas on the disk"))
    }

    fn restart_with_log_dirs(&mut self, id: u16, count: usize) -> Result<()> {
        self.shut_down(&[id])?;
        self.cluster.use_log_dirs(id, count);
        self.cluster.start(id)
    }

    /// The copy is that of a clean shutdown, so it looks complete.
    fn restore_old_disk(&mut self, id: u16, during: During<'_>) -> Result<()> {
        let dir = self.cluster.node(id).log_dir(1);
        let old = self.cluster.node(id).disk.with_extension("old");
        self.shut_down(&[id])?;
        let mut copy = Command::new("cp");
        copy.arg(&dir).arg(&old);
        run(copy, "-a")?;
        self.cluster.start(id)?;
        self.await_recovery()?;
        during(self)?;
        self.shut_down(&[id])?;
        fs::remove_dir_all(&dir)
            .and_then(|()| fs::rename(old, dir))
            .context("restoring the disk")?;
        self.start_on_changed_files(id)
    }

    /// The controlled shutdowns find no successor, and soon no controller.
    fn stop_all(&mut self, during: During<'_>) -> Result<Effect> {
        let nodes = Vec::from_iter(self.cluster.ids());
        self.shut_down(&nodes)?;
        during(self)?;
        nodes.iter().try_for_each(|node| self.cluster.start(*node))?;
        Ok(Effect::counted(nodes.len() as u64, "nodes stopped at once"))
    }

    fn unregister(&mut self, id: u16, during: During<'_>) -> Result<Effect> {
        self.retry("the broker is not unregistered", |it| {
            it.cluster.admin(&["cluster", "unregister", &id.to_string()])
        })?;
        during(self)?;
        Ok(Effect::counted(1, "running broker unregistered"))
    }

    fn mistype(&mut self) -> Result<Effect> {
        let topic = self.verify()?.topics().into_iter().next().context("there is no topic")?;
        let lines = [
            // The valid change must be refused with the other, or it deletes the records.
            (
                format!("topic alter {topic} --config retention.bytes=1 --config retention.byte=1"),
                "retention.byte",
            ),
            (
                format!("topic alter {topic} --config remote.storage.enable=false"),
                "remote.log.delete.on.disable",
            ),
            (format!("topic reassign {topic} --replicas 1,2,99"), "99"),
            ("topic delete _schemas".to_owned(), "registry"),
        ];
        for (line, reason) in &lines {
            let outcome =
                self.cluster.admin(&Vec::from_iter(line.split(' '))).map_err(|it| it.to_string());
            let is_refused = outcome
                .as_ref()
                .is_err_and(|it| it.split_once("error").is_some_and(|it| it.1.contains(reason)));
            ensure!(is_refused, "`ottla {line}` must be refused with {reason:?}: {outcome:?}");
        }
        Ok(Effect::counted(lines.len() as u64, "commands refused"))
    }
}
