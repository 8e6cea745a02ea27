//! Tenants that repeat a small request whose cost may follow the size of the node's state.

use super::{ONE_PARTITION, scaled, service_topics};
use crate::appender::{Appender, ROLL_CONFIGS};
use crate::bench::Bench;
use crate::comparison::neighbours::Load;
use crate::comparison::target::Target;
use crate::load::sleep_until;
use crate::measure::{Quantity, Rank};
use crate::offsets;
use crate::topics::{self, TopicLayout};
use anyhow::{Result, ensure};
use protocol::TopicName;
use protocol::api::list_groups::ListGroupsRequest;
use std::slice;
use std::time::{Duration, Instant};

const RATE: Quantity = Quantity::rate("the tenant's operations/s", Rank::Detail);

const GROUPS: usize = 5000;
const OFFSETS_LAYOUT: TopicLayout = TopicLayout { partitions: 100, replicas: 1 };

const ROLLS_PER_SECOND: u32 = 200;
const LISTINGS_PER_SECOND: u32 = 20;
const DELETIONS_PER_SECOND: u32 = 5;

const LIST_GROUPS_VERSION: i16 = 4;

pub(crate) fn rolls(_: &Bench, target: &Target) -> Result<Load> {
    let topic = TopicName::from("ticks");
    topics::create_topic(target.address(), &topic, ONE_PARTITION, &ROLL_CONFIGS)?;
    let mut appender = Appender::open(target.address(), topic)?;
    appender.append()?;

    Ok(paced(ROLLS_PER_SECOND, move |_| {
        appender.advance_clock();
        appender.append().map(drop)
    }))
}

/// Lists all topics and all groups, like a monitoring tool.
pub(crate) fn listings(bench: &Bench, target: &Target) -> Result<Load> {
    let (names, groups) = (service_topics(bench, target)?, scaled(bench, GROUPS));
    let mut connection = target.cluster.connect()?;
    offsets::commit_for_groups(&mut connection, &offsets::groups(groups), &names[0], 1)?;

    Ok(paced(LISTINGS_PER_SECOND, move |_| {
        let listed = topics::all_metadata(&mut connection)?.topics.len();
        ensure!(listed >= names.len(), "Metadata lists only {listed} topics");

        let listed = connection.call(&ListGroupsRequest::default(), LIST_GROUPS_VERSION)?;
        let (count, code) = (listed.groups.len(), listed.error_code);
        ensure!(count >= groups, "ListGroups lists only {count} groups: {code}");
        Ok(())
    }))
}

/// Creates and deletes topics that no group has read.
pub(crate) fn deletions(bench: &Bench, target: &Target) -> Result<Load> {
    let (topic, groups) = (TopicName::from("orders"), offsets::groups(scaled(bench, GROUPS)));
    topics::create_topic(target.address(), &topic, OFFSETS_LAYOUT, &[])?;
    let mut connection = target.cluster.connect()?;
    offsets::commit_for_groups(&mut connection, &groups, &topic, OFFSETS_LAYOUT.partitions)?;

    Ok(paced(DELETIONS_PER_SECOND, move |number| {
        let topic = TopicName::from(format!("scratch-{number}"));
        topics::create_topics(&mut connection, slice::from_ref(&topic), ONE_PARTITION, &[])?;
        topics::delete_topic(&mut connection, &topic)
    }))
}

/// Calls `operation` with a running number, one call at a time and at most `per_second` on average.
fn paced(per_second: u32, mut operation: impl FnMut(u32) -> Result<()> + 'static) -> Load {
    Box::new(move |duration: Duration| {
        let started_at = Instant::now();
        let mut count = 0;
        while started_at.elapsed() < duration {
            operation(count)?;
            count += 1;
            sleep_until(started_at + Duration::from_secs(1) * count / per_second);
        }

        // A side that keeps up has exactly the intended rate, so that no side wins by a rounding.
        let rate = f64::from(count) / duration.as_secs_f64();
        Ok(vec![(RATE, rate.min(f64::from(per_second)))])
    })
}
