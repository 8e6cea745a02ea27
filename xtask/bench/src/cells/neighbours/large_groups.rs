//! Tenants that start a large group, and stop it when it has settled.

use super::{SERVICES, scaled, service_topics};
use crate::bench::Bench;
use crate::comparison::neighbours::Load;
use crate::comparison::target::Target;
use crate::groups::Deployment;
use crate::groups::member::{Member, Subscription};
use crate::measure::{Quantity, Rank};
use anyhow::Result;
use protocol::{GroupId, TopicName};
use std::sync::Arc;
use std::time::Duration;

const SETTLING: Quantity = Quantity::cost("until the group settles, s", Rank::Page);
const LEAVING: Quantity = Quantity::cost("until all have left, s", Rank::Detail);

const MEMBERS: usize = 1000;

/// The default of `group.share.max.size`.
const SHARE_MEMBERS: usize = 200;

/// All subscriptions of a classic group are in one record, which must fit `message.max.bytes`.
const CLASSIC_TOPICS: usize = 10;

pub(crate) fn consumer(bench: &Bench, target: &Target) -> Result<Load> {
    let topics: Arc<[TopicName]> = service_topics(bench, target)?.into();
    let subscriptions = vec![Subscription::Consumer(Arc::clone(&topics)); scaled(bench, MEMBERS)];
    deploy(target, "consumers", subscriptions, topics.len())
}

/// Each member has its own expression, which matches the topics of one service.
pub(crate) fn patterns(bench: &Bench, target: &Target) -> Result<Load> {
    let topics = service_topics(bench, target)?;
    let pattern = |service: usize| Subscription::Pattern(format!(r".*\.service-{service:03}\..*"));
    deploy(target, "patterns", (0..scaled(bench, SERVICES)).map(pattern).collect(), topics.len())
}

pub(crate) fn share(bench: &Bench, target: &Target) -> Result<Load> {
    let topics: Arc<[TopicName]> = service_topics(bench, target)?.into();
    let members = scaled(bench, SHARE_MEMBERS);
    deploy(target, "workers", vec![Subscription::Share(Arc::clone(&topics)); members], topics.len())
}

pub(crate) fn classic(bench: &Bench, target: &Target) -> Result<Load> {
    let topics = service_topics(bench, target)?.into_iter().take(CLASSIC_TOPICS).collect();
    deploy(target, "classic", vec![Subscription::Classic(topics); scaled(bench, MEMBERS)], 0)
}

fn deploy(
    target: &Target,
    group: &str,
    subscriptions: Vec<Subscription>,
    partitions: usize,
) -> Result<Load> {
    let group = GroupId::from(group);
    let members = subscriptions
        .into_iter()
        .enumerate()
        .map(|(number, subscription)| Member::new(group.clone(), number, subscription));
    let deployment = Deployment::connect(target.address(), members, partitions)?;

    Ok(Box::new(move |_: Duration| {
        let times = deployment.join_and_leave()?;
        Ok(vec![(SETTLING, times.settling.as_secs_f64()), (LEAVING, times.leaving.as_secs_f64())])
    }))
}
