//! The noisy tenants. `--quick` divides their numbers of clients, topics and groups by ten.

pub(super) mod admin;
pub(super) mod large_groups;
pub(super) mod slow_clients;

use crate::bench::Bench;
use crate::comparison::neighbours::{Figures, Load};
use crate::comparison::target::Target;
use crate::topics::{self, TopicLayout};
use anyhow::Result;
use protocol::TopicName;
use std::thread;
use std::time::Duration;

const ONE_PARTITION: TopicLayout = TopicLayout { partitions: 1, replicas: 1 };

/// The 1,000 topics belong to services, whose numbers are in their names.
const SERVICES: usize = 200;
const TOPICS_PER_SERVICE: usize = 5;

/// The reference for the other tenants.
pub(super) fn nobody(_: &Bench, _: &Target) -> Result<Load> {
    Ok(Box::new(|duration: Duration| {
        thread::sleep(duration);
        Ok(Figures::new())
    }))
}

fn scaled(bench: &Bench, count: usize) -> usize {
    count.div_ceil(usize::from(bench.divisor()))
}

/// Creates the services' topics, unless an earlier cell has.
fn service_topics(bench: &Bench, target: &Target) -> Result<Vec<TopicName>> {
    let name = |number: usize| {
        let (service, kind) = (number / TOPICS_PER_SERVICE, number % TOPICS_PER_SERVICE);
        TopicName::from(format!("shop.service-{service:03}.events-{kind}"))
    };
    let names: Vec<_> = (0..scaled(bench, SERVICES) * TOPICS_PER_SERVICE).map(name).collect();

    topics::create_missing(&mut target.cluster.connect()?, &names, ONE_PARTITION)?;
    Ok(names)
}
