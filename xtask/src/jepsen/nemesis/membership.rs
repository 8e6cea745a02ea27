//! Changes of the replicas and of the voters. The commands are repeated until the metadata shows
//! their result, because another fault may interrupt them.

use super::{During, Effect, Nemesis, node_id};
use crate::cluster::NODES;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testkit::{Partition, Random};

/// The replicas of each partition of a topic.
type Assignment = Vec<(i32, Vec<u16>)>;

impl Nemesis<'_> {
    /// Takes each partition of a topic from the replicas `a,b,c` over `a,b` and `b,c` to `c,a,b`.
    /// Every step but the first copies a whole log, and the second removes the leader. In a larger cluster,
    /// another broker takes the place of `a` in the end.
    pub(super) fn reassign(&mut self, seed: u64, during: During<'_>) -> Result<Effect> {
        let metadata =
            self.retry("no node responds", |it| it.any_metadata().context("Metadata"))?;
        // A topic's chance is its number of partitions. The internal topics take part.
        let topic = &Random(seed).choose(&metadata.partitions).context("there is no topic")?.topic;
        let partitions = || metadata.partitions.iter().filter(|it| it.topic == *topic);
        ensure!(
            partitions().all(|it| it.replicas.len() == usize::from(NODES)),
            "{topic} lacks replicas"
        );
        let ids = self.cluster.ids();
        let replica = |partition: &Partition, at: usize| {
            let spare = Vec::from_iter(ids.clone().filter(|id| !partition.replicas.contains(id)));
            *partition
                .replicas
                .get(at)
                .or_else(|| Random(seed).choose(&spare))
                .unwrap_or(&partition.replicas[0])
        };
        let step = |positions: &[usize]| -> Assignment {
            partitions()
                .map(|it| (it.index, positions.iter().map(|at| replica(it, *at)).collect()))
                .collect()
        };
        self.complete_reassignment(topic, &step(&[0, 1]))?;
        self.retry("the reassignment was refused", |it| {
            it.submit_reassignment(topic, &step(&[1, 2]))
        })?;
        during(self)?;
        self.complete_reassignment(topic, &step(&[1, 2]))?;
        self.complete_reassignment(topic, &step(&[2, 3, 1]))?;
        Ok(Effect::proven(format!("3 reassignments of {topic} completed")))
    }

    fn submit_reassignment(&self, topic: &str, assignment: &Assignment) -> Result<()> {
        let entry = |(index, replicas): &(i32, Vec<u16>)| json!({"topic": topic, "partition": index, "replicas": replicas});
        let partitions: Vec<Value> = assignment.iter().map(entry).collect();
        let file = self.cluster.ottla.with_file_name("reassignment.json");
        let text = json!({"version": 1, "partitions": partitions}).to_string();
        std::fs::write(&file, text).context("writing the reassignment")?;
        self.cluster.admin(&["topic", "reassign", "--file", &file.to_string_lossy()]).map(drop)
    }

    fn complete_reassignment(&mut self, topic: &str, assignment: &Assignment) -> Result<()> {
        self.retry("the reassignment was refused", |it| it.submit_reassignment(topic, assignment))?;
        self.retry(&format!("the reassignment of {topic} has not completed"), |nemesis| {
            let metadata = nemesis.any_metadata().context("no node responds")?;
            for it in metadata.partitions.into_iter().filter(|it| it.topic == topic) {
                let is_complete = it.isr.len() == it.replicas.len()
                    && assignment.contains(&(it.index, it.replicas.clone()));
                ensure!(is_complete, "{it:?}");
            }
            Ok(())
        })
    }

    /// Makes a voter an observer, and then a voter again.
    pub(super) fn remove_voter(&mut self, node: u16, during: During<'_>) -> Result<Effect> {
        let (id, directory) = (node.to_string(), self.cluster.node(node).directory_id.clone());
        let address = self.cluster.controller(node).to_string();
        self.change_voters(node, false, &["remove", &id, "--directory-id", &directory])?;
        during(self)?;
        self.change_voters(
            node,
            true,
            &["add", &id, "--directory-id", &directory, "--address", &address],
        )?;
        Ok(Effect::proven("the quorum listed it as removed, and then as added".to_owned()))
    }

    fn change_voters(&mut self, node: u16, is_voter: bool, words: &[&str]) -> Result<()> {
        self.retry("the voters have not changed", |nemesis| {
            let response = nemesis.cluster.admin(&[&["cluster", "quorum"], words].concat());
            let quorum = nemesis.cluster.admin(&["cluster", "quorum"])?;
            let voters = quorum["voters"].as_array().context("the quorum has no voters")?;
            if voters.iter().any(|voter| node_id(&voter["id"]) == Some(node)) != is_voter {
                response?;
                anyhow::bail!("the quorum is {quorum}");
            }
            Ok(())
        })
    }
}
