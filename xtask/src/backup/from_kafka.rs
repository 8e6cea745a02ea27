//! Backs up Apache Kafka twice, and restores the second backup into Ottla. Kafka cannot hold commits
//! or give out its users, and each backup must say so.

use super::bank::{Bank, POSTINGS};
use super::bucket::{Backup, Bucket};
use super::{NEW_CLUSTER_ID, SETTINGS, WAIT_MAX};
use crate::clients;
use crate::kafka::Kafka;
use crate::mirroring::views;
use crate::step::StepContext;
use anyhow::{Result, ensure};
use std::path::Path;
use testkit::{Cli, Cluster, Layout, wait};

const AUTHORIZER_SETTINGS: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// The teller aborts every fifth transfer, and each of the others has two postings.
const TRANSFERS: u32 = 50;
const COMMITTED_POSTINGS: usize = 80;

/// A compacted topic with compressed batches.
const CUSTOMERS: &str = "customers";

pub(super) fn check(context: &mut StepContext<'_>, directory: &Path) -> Result<String> {
    let kafka = Kafka::prepare(context)?;
    let mut bank = Bank::prepare(context, directory)?;
    let ottla = clients::ottla(context)?;
    let bucket = Bucket::start(context, directory)?;

    let layout = kafka.layout(&directory.join("kafka"), 1).with(SETTINGS).with(AUTHORIZER_SETTINGS);
    let source = Cluster::launch(layout)?;
    let old = Cli::new(&ottla, source.bootstrap());
    fill(&old)?;
    let first = back_up(&bucket, &old)?;

    bank.transfer(&old, 0..TRANSFERS)?;
    let postings = wait::retry("Kafka has written the last markers", WAIT_MAX, || {
        let postings = views::committed(&old, POSTINGS)?;
        ensure!(postings.len() == COMMITTED_POSTINGS, "{} postings are committed", postings.len());
        Ok(postings)
    })?;
    let second = back_up(&bucket, &old)?;
    ensure!(
        first.total_bytes > 0 && second.total_bytes == first.total_bytes + second.new_bytes,
        "{second:?} is no increment of {first:?}"
    );

    let (customers, acls) = (views::committed(&old, CUSTOMERS)?, views::acls(&old)?);
    drop(source);
    bucket.ensure_intact(&old, 2)?;

    let layout = Layout::new(&ottla, &directory.join("ottla"), 1);
    let layout = layout.with(SETTINGS).with(AUTHORIZER_SETTINGS);
    let mut target = Cluster::launch(Layout { cluster_id: NEW_CLUSTER_ID.to_owned(), ..layout })?;
    let new = target.cli();
    context.log.run(&mut new.command(&bucket.line("restore", "")), WAIT_MAX)?;

    ensure!(views::committed(&new, POSTINGS)? == postings, "the postings differ");
    ensure!(views::committed(&new, CUSTOMERS)? == customers, "the customers differ");
    ensure!(acls.len() == 1 && views::acls(&new)? == acls, "the ACLs differ from {acls:?}");
    check_config_and_group(&new)?;

    // The same transactional id continues in the restored topic.
    bank.transfer(&new, TRANSFERS..2 * TRANSFERS)?;
    wait::until("Ottla has the new postings too", WAIT_MAX, || {
        Ok(views::committed(&new, POSTINGS)?.len() == 2 * COMMITTED_POSTINGS)
    })?;
    target.stop()?;
    Ok(format!(
        "{} records, a config, a group and an ACL restored",
        postings.len() + customers.len()
    ))
}

/// The group `billing` stays one record behind the end of the customers.
fn fill(cli: &Cli) -> Result<()> {
    Bank::create_topics(cli)?;
    let configs = "--config cleanup.policy=compact --config compression.type=zstd";
    cli.run(&format!("topic create {CUSTOMERS} --partitions 1 {configs}"))?;
    cli.run("acl add --allow auditor --operation read --topic postings")?;

    cli.run_with_input(&format!("produce {CUSTOMERS} -K :"), "1:Ada\n2:Grace\n3:Edsger\n")?;
    cli.run(&format!("consume {CUSTOMERS} --group billing --from-beginning -n 2 --timeout 120"))?;
    Ok(())
}

fn check_config_and_group(cli: &Cli) -> Result<()> {
    let configs = cli.run(&format!("config describe topic {CUSTOMERS}"))?;
    ensure!(configs.contains("compact") && configs.contains("zstd"), "the configs are {configs}");

    let next = cli.run(&format!("consume {CUSTOMERS} --group billing --from-beginning -n 1"))?;
    ensure!(next == "Edsger\n", "the group continues with {next:?}");
    Ok(())
}

/// The command succeeds, because no other run could do better.
fn back_up(bucket: &Bucket, cli: &Cli) -> Result<Backup> {
    let backup = bucket.create(cli)?;
    ensure!(
        backup.complete && !backup.consistent && !backup.notes_of("no-cut").is_empty(),
        "a backup of Kafka is complete, and has no cut: {backup:?}"
    );
    ensure!(
        backup.notes_of("left-out").contains(&"SCRAM users"),
        "the backup does not say that it lacks the users: {backup:?}"
    );
    Ok(backup)
}
