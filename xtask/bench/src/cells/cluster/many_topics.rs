//! The time to create many topics.

use super::{layout, start};
use crate::bench::{Bench, Side};
use crate::cell::{Cell, CellResults};
use crate::measure::Quantity;
use crate::topics::{create_topics, wait_for_full_isr, wait_for_leaders};
use anyhow::Result;
use protocol::TopicName;
use std::time::Instant;

const TOPICS: usize = 1000;

const MANY_TOPICS: [Quantity; 3] = [
    Quantity::new("answered after", "ms"),
    Quantity::new("all have leaders after", "ms"),
    Quantity::new("all replicas are in sync after", "ms"),
];

pub(super) fn cells() -> Vec<Cell> {
    vec![Cell::new("1000 topics with 3 replicas in one request", many_topics)]
}

fn many_topics(bench: &Bench) -> Result<CellResults> {
    bench.repeat(&MANY_TOPICS, bench.repeats, || {
        let cluster = start(bench, Side::Ottla, 1)?;
        let mut connection = cluster.connect()?;
        let topics: Vec<TopicName> =
            (0..TOPICS).map(|number| format!("topic-{number}").into()).collect();
        let started_at = Instant::now();
        create_topics(&mut connection, &topics, layout(1), &[])?;
        let responded = started_at.elapsed();
        wait_for_leaders(&mut connection, &topics, layout(1))?;
        let elected = started_at.elapsed();
        wait_for_full_isr(&mut connection, &topics, layout(1))?;
        Ok([responded, elected, started_at.elapsed()].map(|time| time.as_secs_f64() * 1000.0))
    })
}
