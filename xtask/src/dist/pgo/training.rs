//! The loads that train the profile-guided build. LLVM optimises code that never ran for size, so
//! every path whose speed matters needs a load here.

use crate::cluster::{FAST_GROUP_SETTINGS, NODES, dev_cluster_with};
use crate::dist::files;
use crate::step_log::StepLog;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::{Cli, Cluster, Layout};

const LOAD_TIMEOUT: Duration = Duration::from_secs(300);

/// The exit code of an inconclusive `ottla verify`, whose short run has still trained the nodes.
const INCONCLUSIVE: i32 = 5;

/// Commands of `ottla` for three nodes with three replicas. The counts bound the disk space.
const CLUSTER_LOADS: &[&str] = &[
    "perf e2e small --create --partitions 6 --rate 2000 -d 8s",
    "perf produce small -s 100 --linger 0 --producers 8 --rate 10000 -d 6s",
    "perf produce small -s 100 --linger 0 --acks 1 --rate 5000 -d 2s",
    "perf consume small --partition-max-bytes 4096 -n 10000 -d 2s",
    "perf produce bulk --create --partitions 24 -n 100000",
    "perf produce bulk --batch-size 1000000 --linger 100 -n 100000",
    "perf consume bulk",
    "perf produce json --create --partitions 3 --payload-file json -z lz4 -n 50000",
    "perf produce json --payload-file json -z lz4 --batch-size 1000000 --linger 100 -n 200000",
    "perf produce json --payload-file json -z zstd -n 20000",
    "perf produce json --payload-file json -z snappy -n 20000",
    "perf produce json --payload-file json -z gzip -n 20000",
    "perf consume json",
    "verify --workload offsets --rate 10000 --time 8",
    "verify --workload subscribe,transactions,share --rate 1000 --time 8",
    "verify --workload subscribe --group-protocol consumer --topic-config flush.messages=1 --rate 1000 --time 4",
];

/// Commands for a single node with TLS, SASL and ACLs.
const SECURE_LOADS: &[&str] = &[
    "perf e2e secure --create --partitions 6 --rate 2000 -d 3s",
    "perf produce secure --batch-size 1000000 -n 100000",
    "perf consume secure",
];

/// Returns the raw profiles of the cluster's nodes. All other processes write theirs to the
/// directory that is compiled into `ottla`. A process writes its profile only when it exits by
/// itself, so every node gets a controlled shutdown.
pub(super) fn run(log: &mut StepLog, ottla: &Path, directory: &Path) -> Result<Vec<PathBuf>> {
    let data = directory.join("data");
    files::write(&data.join("json"), json_lines())?;

    let layout = Layout::new(ottla, &data.join("cluster"), NODES).with(FAST_GROUP_SETTINGS);
    let mut cluster = Cluster::create(layout)?;
    cluster.format()?;
    let mut profiles = Vec::new();
    for node in cluster.nodes_mut() {
        let profile = directory.join(format!("node-{}.profraw", node.id));
        node.environment.push(("LLVM_PROFILE_FILE".to_owned(), profile.display().to_string()));
        profiles.push(profile);
    }
    cluster.start()?;
    run_loads(log, &cluster.cli(), CLUSTER_LOADS, &data)?;
    cluster.stop()?;

    let secure = dev_cluster_with(ottla, &data.join("secure"), 1, &[], &["--secure"])?;
    let command_config = secure.ready()["java_config"].as_str().map(PathBuf::from);
    let cli = Cli { command_config, ..Cli::new(ottla, secure.bootstrap()) };
    run_loads(log, &cli, SECURE_LOADS, &data)?;
    secure.stop(1).and_then(|()| secure.close()).context("stopping the secure node")?;

    std::fs::remove_dir_all(&data).context("removing the training data")?;
    Ok(profiles)
}

fn run_loads(log: &mut StepLog, cli: &Cli, loads: &[&str], directory: &Path) -> Result<()> {
    for load in loads {
        let status = log.start(cli.command(load).current_dir(directory))?.wait(LOAD_TIMEOUT)?;
        ensure!(
            matches!(status.code(), Some(0 | INCONCLUSIVE)),
            "`ottla {load}` ended with {status}"
        );
    }
    Ok(())
}

/// Compressible records, which are the same in every run.
fn json_lines() -> String {
    let line = |order: u32| {
        let hash = order.wrapping_mul(0x9e37_79b9);
        let customer = format!("customer-{}", hash % 5000);
        format!("{}\n", json!({"order": order, "customer": customer, "price_cents": hash >> 16}))
    };
    (0..10_000).map(line).collect()
}
