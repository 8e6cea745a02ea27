//! A cluster with its object store and one tiered topic, as an operator sees them.

use super::FAST_TIERING_SETTINGS;
use crate::cluster::http_get;
use crate::step::StepContext;
use crate::{clients, programs};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::object_store::{Minio, SECRET_KEY};
use testkit::{Cli, Cluster, Layout, Listener, Process, wait};

pub(super) const TOPIC: &str = "history";

/// The smallest `segment.bytes`.
pub(super) const SEGMENT_BYTES: u64 = 1 << 20;

pub(super) const TIMEOUT: Duration = Duration::from_secs(90);

const SETTINGS: [&str; 8] = [
    "auto.create.topics.enable=false",
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "replica.lag.time.max.ms=5000",
    "log.segment.delete.delay.ms=1000",
    // A segment then has two parts, and the cache holds only a fraction of a long topic.
    "ottla.remote.chunk.bytes=131072",
    "ottla.remote.cache.bytes=16777216",
];

/// The id of the cluster that replaces a destroyed one.
pub(super) const SECOND_CLUSTER_ID: &str = "b3R0bGEtdGVzdC1raXQtMg";

/// One partition, as `ottla topic describe` shows it.
#[derive(Debug)]
pub(super) struct Tiers {
    pub(super) leader: u16,
    pub(super) local_start_offset: u64,
    /// The offset after the last record in the bucket.
    pub(super) tiered_offset: u64,
    copy_lag_bytes: u64,
}

impl Tiers {
    /// `None` until a leader has loaded the manifest.
    fn parse(partition: &Value) -> Option<Self> {
        let number = |key: &str| partition["tiering"][key].as_u64();
        Some(Self {
            leader: partition["leader"].as_u64()?.try_into().ok()?,
            local_start_offset: number("local_start_offset")?,
            tiered_offset: number("tiered_offset")?,
            copy_lag_bytes: number("copy_lag_bytes")?,
        })
    }

    /// Whether the bucket has records, and no further segment is due.
    pub(super) fn is_copied(&self) -> bool {
        self.tiered_offset > 0 && self.copy_lag_bytes == 0
    }
}

#[derive(Debug)]
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) store: Minio,
    /// The parent of the clusters' and the store's files.
    pub(super) directory: PathBuf,
}

impl Site {
    /// Fails with `Missing` if MinIO cannot be installed.
    pub(super) fn start(context: &mut StepContext<'_>, name: &str, nodes: u16) -> Result<Self> {
        let (minio, ottla) = (programs::minio(context)?, clients::ottla(context)?);
        let directory = context.project.target.join("tiered-storage").join(name);
        testkit::recreate_dir(&directory)?;
        let store = Minio::start(&minio, &directory.join("minio"))?;
        let layout = Layout::new(ottla, &directory.join("cluster"), nodes);
        let layout = layout.with(store.settings()).with(FAST_TIERING_SETTINGS).with(SETTINGS);
        let cluster = Cluster::launch(Layout { has_admin_ports: true, ..layout })?;
        Ok(Self { cluster, store, directory })
    }

    /// Kills all nodes, deletes their disks, and starts an empty cluster with the same bucket.
    pub(super) fn replace_cluster(&mut self) -> Result<()> {
        self.cluster.kill(&Vec::from_iter(self.cluster.nodes().map(|node| node.id)))?;
        self.cluster.nodes_mut().try_for_each(testkit::Node::wipe)?;
        let (dir, cluster_id) = (self.directory.join("restored"), SECOND_CLUSTER_ID.to_owned());
        self.cluster =
            Cluster::launch(Layout { dir, cluster_id, ..self.cluster.layout().clone() })?;
        Ok(())
    }

    pub(super) fn cli(&self) -> Cli {
        self.cluster.cli()
    }

    /// Runs an `ottla` command that takes a node's configuration. Its output must not have the secret key.
    pub(super) fn run_with_config(&self, line: &str) -> Result<String> {
        let mut command = self.cli().command(line);
        command.arg("--config").arg(self.cluster.node(1).properties_file());
        let output = Process::output(&mut command, b"", TIMEOUT)?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        ensure!(output.status.success(), "`ottla {line}` ended with {}: {text}", output.status);
        ensure_no_secret(&format!("the output of `ottla {line}`"), &text)?;
        Ok(text)
    }

    pub(super) fn create_topic(&self, flags: &str) -> Result<()> {
        let configs =
            format!("--config remote.storage.enable=true --config segment.bytes={SEGMENT_BYTES}");
        self.cli().run(&format!("topic create {TOPIC} {configs} {flags}")).map(drop)
    }

    /// Purges the topic, and waits until the bucket has only the offsets of groups, lists of topics and its id.
    pub(super) fn delete_topic(&self) -> Result<()> {
        self.cli().run(&format!("topic delete {TOPIC} --purge"))?;
        wait::retry("the topic's objects are deleted", TIMEOUT, || {
            let mut keys = self.store.object_keys()?;
            keys.retain(|key| {
                !is_offsets_upload(key) && !key.contains("/store/") && !key.contains("/topics/")
            });
            ensure!(keys.is_empty(), "{} objects remain, such as {}", keys.len(), keys[0]);
            Ok(())
        })
    }

    pub(super) fn tiers(&self) -> Result<Vec<Tiers>> {
        let topics = self.cli().json(&format!("topic describe {TOPIC}"))?;
        let partitions = topics[0]["partitions"].as_array().context("there are no partitions")?;
        let parse = |it| Tiers::parse(it).with_context(|| format!("no manifest is loaded: {it}"));
        partitions.iter().map(parse).collect()
    }

    /// Waits until a condition holds for every partition.
    pub(super) fn wait_for_tiers(
        &self,
        condition: &str,
        holds: impl Fn(&Tiers) -> bool,
    ) -> Result<Vec<Tiers>> {
        wait::retry(condition, TIMEOUT, || {
            let tiers = self.tiers()?;
            ensure!(tiers.iter().all(&holds), "{tiers:?}");
            Ok(tiers)
        })
    }

    /// The size of the topic's segment files on a node, with those that await their deletion.
    pub(super) fn local_bytes(&self, node: u16) -> Result<u64> {
        let mut bytes = 0;
        for replica in entries(self.cluster.node(node).data_dir(), &format!("{TOPIC}-"))? {
            for segment in entries(&replica, ".log")? {
                bytes += std::fs::metadata(segment)?.len();
            }
        }
        Ok(bytes)
    }

    pub(super) fn store_requests(&self, method: &str) -> u64 {
        self.store.requests().remove(method).unwrap_or(0)
    }

    /// Whether a node's metrics say that the store fails this operation.
    pub(super) fn reports_failure(&self, operation: &str) -> Result<bool> {
        let sample = format!("ottla_remote_store_failing{{operation=\"{operation}\"}} 1");
        for node in self.cluster.nodes().filter(|node| node.is_serving()) {
            if http_get(node.address(Listener::Admin), "/metrics")?.contains(&sample) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `ottla doctor` must pass, write to the bucket, and leave it empty.
    pub(super) fn check_doctor(&self) -> Result<()> {
        let report = self.run_with_config("doctor")?;
        ensure!(self.store_requests("PUT") > 0, "the doctor did not test the bucket: {report}");
        let keys = self.store.object_keys()?;
        ensure!(keys.is_empty(), "the doctor left {keys:?} in the bucket");
        Ok(())
    }

    /// Fails if DescribeConfigs or a node's log has the secret key, or if a node has panicked.
    pub(super) fn check_secrecy(&self) -> Result<()> {
        let configs = self.cli().json("config describe broker 1 --all")?.to_string();
        ensure!(configs.contains("s3://"), "DescribeConfigs lacks the store's URL");
        ensure_no_secret("DescribeConfigs", &configs)?;
        self.cluster.nodes().try_for_each(|node| {
            let (log, name) = (node.log(), node.log_file().display().to_string());
            ensure!(!log.contains("panicked"), "{name} has a panic");
            ensure_no_secret(&name, &log)
        })
    }
}

pub(super) fn is_offsets_upload(key: &str) -> bool {
    key.contains("/groups/")
}

pub(super) fn ensure_no_secret(source: &str, text: &str) -> Result<()> {
    ensure!(!text.contains(SECRET_KEY), "{source} has the store's secret key");
    Ok(())
}

/// The entries of a directory whose names contain `part`.
fn entries(directory: &Path, part: &str) -> Result<Vec<PathBuf>> {
    let listed = directory.read_dir().and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
    let listed = listed.with_context(|| format!("listing {}", directory.display()))?;
    let named = listed.iter().filter(|entry| entry.file_name().to_string_lossy().contains(part));
    Ok(named.map(std::fs::DirEntry::path).collect())
}
