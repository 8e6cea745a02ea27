//! The short check for CI: three nodes are backed up to a directory during a transaction, destroyed,
//! and replaced by a new cluster.

use super::{NEW_CLUSTER_ID, SETTINGS, WAIT_MAX};
use crate::aborted_record::{produce_and_abort, produce_open, read_through};
use crate::clients;
use crate::cluster::NODES;
use crate::mirroring::views::{self, Record};
use crate::step::StepContext;
use anyhow::{Result, ensure};
use std::path::Path;
use testkit::{Cli, Cluster, Layout, Node, wait};

/// It has a partition for each node to lead.
const ORDERS: &str = "orders";
const ORDERS_PER_PARTITION: usize = 100;

/// It has a committed, an aborted and an open transaction.
const PAYMENTS: &str = "payments";

pub(super) fn check(context: &mut StepContext<'_>, directory: &Path) -> Result<String> {
    let store = directory.join("store");
    testkit::recreate_dir(&store)?;
    let url = format!("file://{}", store.display());

    let layout = Layout::new(clients::ottla(context)?, &directory.join("lost"), NODES);
    let mut lost = Cluster::launch(layout.with(SETTINGS))?;
    let old = lost.cli();

    let orders = write_orders(&old)?;
    let offsets = views::group_offsets(&old)?;
    ensure!(offsets.contains_key("billing"), "the group has no offsets: {offsets:?}");

    old.run(&format!("topic create {PAYMENTS} --partitions 1"))?;
    pay(&old, "committed\n")?;
    produce_and_abort(&old, PAYMENTS, "bank", "aborted\n")?;
    let _open_transaction = produce_open(&old, PAYMENTS, "bank", "open\n")?;

    let backup = old.json(&format!("backup create {url}"))?;
    ensure!(backup["complete"] == true && backup["consistent"] == true, "the backup is {backup}");

    lost.kill(&Vec::from_iter(1..=NODES))?;
    lost.nodes_mut().try_for_each(Node::wipe)?;

    let mut restored = Cluster::launch(Layout {
        dir: directory.join("restored"),
        cluster_id: NEW_CLUSTER_ID.to_owned(),
        ..lost.layout().clone()
    })?;
    let new = restored.cli();
    context.log.run(&mut new.command(&format!("backup restore {url}")), WAIT_MAX)?;

    let restored_offsets = views::group_offsets(&new)?;
    ensure!(restored_offsets == offsets, "the offsets are {restored_offsets:?}, not {offsets:?}");
    check_payments(&new)?;

    // The partition that this node has led must be whole on the other replicas.
    restored.wait_until_healthy(WAIT_MAX, || Ok(()))?;
    restored.node_mut(1).stop()?;
    ensure!(views::committed(&new, ORDERS)? == orders, "the restored orders differ");

    Ok(format!("{NODES} nodes, {} records, transactions and a group", orders.len()))
}

/// Fills each partition in a transaction, and gives the group `billing` an offset in each. Returns the
/// records.
fn write_orders(cli: &Cli) -> Result<Vec<Record>> {
    cli.run(&format!("topic create {ORDERS} --partitions {NODES}"))?;
    for partition in 0..NODES {
        let lines = (0..ORDERS_PER_PARTITION).map(|order| format!("{partition}:order {order}\n"));
        let flags = format!("--partition {partition} -K : --transactional-id shop");
        cli.run_with_input(&format!("produce {ORDERS} {flags}"), &lines.collect::<String>())?;
    }

    let orders = wait::retry("the last markers are written", WAIT_MAX, || {
        let orders = views::committed(cli, ORDERS)?;
        let count = orders.len();
        ensure!(count == usize::from(NODES) * ORDERS_PER_PARTITION, "{count} orders are committed");
        Ok(orders)
    })?;
    cli.run(&format!("group reset-offsets billing --topic {ORDERS} --to-offset 42 --execute"))?;
    Ok(orders)
}

fn pay(cli: &Cli, line: &str) -> Result<()> {
    cli.run_with_input(&format!("produce {PAYMENTS} --transactional-id bank"), line).map(drop)
}

/// A consumer reaches the new payment only if the restore has aborted the open transaction.
fn check_payments(cli: &Cli) -> Result<()> {
    pay(cli, "new\n")?;

    let payments = read_through(cli, PAYMENTS, "read_committed", "new\n")?;
    ensure!(payments == "committed\nnew\n", "the committed payments are {payments:?}");
    Ok(())
}
