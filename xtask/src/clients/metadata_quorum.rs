//! Takes a cluster from 1 to 5 voters and back with Kafka's `kafka-metadata-quorum.sh`, under
//! `ottla verify`.

use super::{clusters_directory, ottla};
use crate::cluster::NODES;
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use testkit::{Cluster, Layout, Listener, Quorum, Role};

const TOOL: &str = "org.apache.kafka.tools.MetadataQuorumCommand";

/// Nodes 1 to 3 are brokers and controllers, and the others only controllers.
const CONTROLLERS: u16 = 5;

pub(crate) fn metadata_quorum(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let directory = clusters_directory(context).join("metadata-quorum");
    let mut layout = Layout::new(ottla(context)?, &directory, NODES);
    layout.roles.extend((NODES + 1..=CONTROLLERS).map(|node| (node, Role::Controller)));
    let mut nodes = Cluster::launch(Layout { quorum: Quorum::Standalone, ..layout })?;
    let files = directory.join("verify");
    let load = Verify::load(&nodes.cli(), "--workload assign", &files, &context.log)?;
    let changed = change_voters(context, &kafka, &mut nodes);
    let records = changed.and_then(|()| load.finish_without_failures());
    let records = records.with_context(|| format!("see {}", directory.display()))?;
    Ok(Outcome::Passed(format!("{records} records")))
}

fn change_voters(context: &mut StepContext<'_>, kafka: &Kafka, nodes: &mut Cluster) -> Result<()> {
    let broker = format!("--bootstrap-server {}", nodes.node(1).bootstrap());
    let controller =
        format!("--bootstrap-controller {}", nodes.node(3).address(Listener::Controller));
    let via = |node: u16| if node.is_multiple_of(2) { &broker } else { &controller };
    let mut run =
        |line: String| kafka.tool(&mut context.log, TOOL, &line.split(' ').collect::<Vec<_>>());
    let expect_voters = |status: String, expected: &[u16]| {
        let line = status.lines().find(|line| line.starts_with("CurrentVoters:"));
        let has = |node: &u16| line.is_some_and(|line| line.contains(&format!("\"id\": {node},")));
        let voters: Vec<_> = (1..=CONTROLLERS).filter(has).collect();
        ensure!(voters == expected, "expected voters {expected:?} in {status}");
        Ok(())
    };
    let add = |node: u16, nodes: &Cluster| {
        let config = nodes.node(node).properties_file();
        format!("{} --command-config {} add-controller", via(node), config.display())
    };
    expect_voters(run(format!("{broker} describe --status"))?, &[1])?;
    for node in 2..=CONTROLLERS {
        run(add(node, nodes))?;
    }
    ensure!(run(add(2, nodes)).is_err(), "a voter was added twice");
    expect_voters(run(format!("{controller} describe --status"))?, &[1, 2, 3, 4, 5])?;

    let remove = |node: u16, nodes: &Cluster| {
        let directory = nodes.node(node).directory_id()?;
        let voter = format!("--controller-id {node} --controller-directory-id={directory}");
        anyhow::Ok(format!("{} remove-controller {voter}", via(node)))
    };
    let remove_old_disk = remove(5, nodes)?;
    nodes.node_mut(5).stop()?;
    nodes.node_mut(5).wipe()?;
    nodes.format_node(5)?;
    nodes.node_mut(5).spawn()?;
    ensure!(run(add(5, nodes)).is_err(), "a node id became a voter twice");
    run(remove_old_disk)?;
    run(add(5, nodes))?;

    // The active controller goes first.
    run(remove(1, nodes)?)?;
    for node in [4, 5] {
        nodes.node_mut(node).stop()?;
        run(format!("{} --unregister", remove(node, nodes)?))?;
    }
    run(remove(2, nodes)?)?;
    ensure!(run(remove(3, nodes)?).is_err(), "the last voter was removed");
    expect_voters(run(format!("{broker} describe --status"))?, &[3])?;
    let replication = run(format!("{controller} describe --replication"))?;
    let observers = replication.lines().filter(|line| line.contains("Observer")).count();
    ensure!(observers == 2, "expected the observers 1 and 2 in {replication}");
    Ok(())
}
