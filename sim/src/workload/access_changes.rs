//! A workload that grants and revokes ACLs and SCRAM credentials, and changes quotas.
//!
//! Round N gives Alice Describe on the topic `secret-N`, and creates the SCRAM user `user-N`. Some
//! rounds then take both back. No request is retried: a round with an unknown outcome is not checked.

use std::{collections::BTreeMap, time::Duration};

use anyhow::Result;
use client::{Admin, Cluster};
use protocol::{
    ScramMechanism,
    acl::{Acl, Operation, ResourceType},
    quota::{EntityName, QuotaEntity, QuotaKey},
};
use tokio::time::sleep;

use super::StopSignal;
use crate::{
    entity::{Rng, task_rng},
    world::World,
};

/// The user whose ACLs change.
pub(crate) const GRANTEE: &str = "alice";

/// The rounds whose changes were all acknowledged, each with whether its rights remain.
pub(crate) type Rounds = BTreeMap<u32, bool>;

pub(crate) fn topic_of(round: u32) -> String {
    format!("secret-{round}")
}

/// The name of a round's SCRAM user, which is also its password.
pub(crate) fn user_of(round: u32) -> String {
    format!("user-{round}")
}

/// Makes changes until `stop` is signalled.
pub(crate) async fn run(world: &World, stop: &StopSignal) -> Result<Rounds> {
    let cluster = world.client_without_retries().await?;
    let mut rounds = Rounds::new();
    for round in (0..).take_while(|_| !stop.is_stopped()) {
        let remains = task_rng().gen_bool(0.5);
        if Box::pin(play(&cluster, round, remains)).await.is_ok() {
            world.trace.note(format_args!("the rights of round {round} remain: {remains}"));
            rounds.insert(round, remains);
        }
        pause().await;
    }
    Ok(rounds)
}

async fn play(cluster: &Cluster, round: u32, remains: bool) -> Result<()> {
    let (admin, user) = (Admin::new(cluster.clone()), user_of(round));
    let principal = format!("User:{GRANTEE}");
    let acl = Acl::allow(principal, Operation::Describe, ResourceType::Topic, topic_of(round));
    admin.create_acls(std::slice::from_ref(&acl)).await?.remove(0)?;
    let credential = client::admin::NewScramCredential::new(&user, ScramMechanism::Sha256, &user);
    admin.set_scram_credential(&credential).await?;

    // The rates are high enough for the other workloads to meet their deadlines.
    let rate = task_rng().gen_bool(0.7).then(|| task_rng().gen_range(2e5..2e6_f64).round());
    let rates = [QuotaKey::ProducerByteRate, QuotaKey::ConsumerByteRate].map(|key| (key, rate));
    let quotas = [(QuotaEntity::user(EntityName::Default), rates.into())];
    admin.alter_client_quotas(&quotas.into(), false).await?;

    if !remains {
        pause().await;
        admin.delete_acls(&[acl.into()]).await?.remove(0)?;
        admin.delete_scram_credential(&user, ScramMechanism::Sha256).await?;
    }
    Ok(())
}

async fn pause() {
    let millis = task_rng().gen_range(100..4000);
    sleep(Duration::from_millis(millis)).await;
}
