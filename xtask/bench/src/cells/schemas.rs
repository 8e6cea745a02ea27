//! The schema registry: lookups and failovers with many versions, and the cost of validation on produce.

use crate::bench::Bench;
use crate::cell::{Cell, CellResults};
use crate::load::{DEPTH, saturate};
use crate::measure::{Aim, Quantity};
use crate::payload::Payload;
use crate::prepared::Shape;
use crate::server::Server;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::time::{Duration, Instant};
use testkit::{Cli, Cluster, Layout, Listener, Node, http};

const GROWTH: [Quantity; 3] = [
    Quantity::new("a lookup by id, over that with 1,000 versions", "times").aim(Aim::AtMost(1.1)),
    Quantity::new("a lookup by subject, likewise", "times").aim(Aim::AtMost(1.1)),
    Quantity::new("from a kill of the leader to the next registration", "s").aim(Aim::AtMost(2.0)),
];

const VALIDATION: [Quantity; 1] =
    [Quantity::new("CPU of produce, over that without validation", "times").aim(Aim::AtMost(1.1))];

const VERSIONS: [usize; 2] = [1000, 100_000];
const LOOKUPS: usize = 1000;
const WAIT_MAX: Duration = Duration::from_secs(120);

/// The topics with and without validation take this many turns.
const TURNS: u64 = 10;

pub(crate) fn cells() -> Vec<Cell> {
    let validation = [1000, 100].map(|bytes| {
        Cell::new(format!("registry, validation of records of {bytes} B"), move |bench| {
            validate(bench, bytes)
        })
    });
    [Cell::new("registry, 100,000 versions".to_owned(), grow)]
        .into_iter()
        .chain(validation)
        .collect()
}

fn schema(number: usize) -> String {
    let fields =
        Vec::from_iter((0..10).map(|it| json!({"name": format!("field{it}"), "type": "long"})));
    json!({"type": "record", "name": format!("R{number}"), "fields": fields}).to_string()
}

/// Three nodes, whose `_schemas` is filled before their registry is turned on. A subject has ten versions.
fn start(bench: &Bench, versions: usize) -> Result<Cluster> {
    let mut cluster = Cluster::launch(Layout::new(
        &bench.ottla,
        &bench.ottla_directory().join(versions.to_string()),
        3,
    ))?;
    let line = |at: usize| {
        let key = format!(
            r#"{{"keytype":"SCHEMA","subject":"s{}","version":{},"magic":1}}"#,
            at / 10,
            at % 10 + 1
        );
        format!("{key}|{}", json!({"id": at + 1, "schema": schema(at)}))
    };
    cluster.cli().run_with_input(
        "produce _schemas -K |",
        &Vec::from_iter((0..versions).map(line)).join("\n"),
    )?;
    cluster.stop()?;
    cluster.nodes_mut().for_each(|it| {
        it.properties.set("ottla.registry.listener", it.address(Listener::Registry))
    });
    cluster.start().map(|()| cluster)
}

fn grow(bench: &Bench) -> Result<CellResults> {
    let (small, mut large) = (start(bench, VERSIONS[0])?, start(bench, VERSIONS[1])?);
    let mut round = 0;
    bench.repeat(&GROWTH, bench.repeats, || {
        large.wait_until_healthy(WAIT_MAX, || Ok(()))?;
        for node in large.nodes() {
            large.cli().retry(
                &format!(
                    "schema show s1 --schema-registry http://{}",
                    node.address(Listener::Registry)
                ),
                WAIT_MAX,
            )?;
        }
        let leaders = [leader(&small)?, leader(&large)?];
        let ratio = |path: fn(usize) -> String| {
            let mut times = [Duration::ZERO; 2];
            for (at, side) in (0..LOOKUPS).flat_map(|at| [(at, 0), (at, 1)]) {
                let (node, started_at) =
                    ([&small, &large][side].node(leaders[side]), Instant::now());
                let body = http::get(
                    node.address(Listener::Registry),
                    &path(at * VERSIONS[side] / LOOKUPS),
                    "",
                )?;
                times[side] += started_at.elapsed();
                ensure!(body.contains("field9"), "{body}");
            }
            Ok(times[1].div_duration_f64(times[0]))
        };
        let (by_id, by_subject) = (
            ratio(|at| format!("/schemas/ids/{}", at + 1))?,
            ratio(|at| format!("/subjects/s{}/versions/latest", at / 10))?,
        );
        let (survivor, killed_at) =
            (large.node(leaders[1] % 3 + 1).address(Listener::Registry), Instant::now());
        large.kill(&[leaders[1]])?;
        round += 1;
        large.cli().run_with_input(
            &format!("schema register new{round} - --schema-registry http://{survivor}"),
            &schema(round),
        )?;
        let failover = killed_at.elapsed().as_secs_f64();
        large.start_nodes(&[leaders[1]]).map(|()| [by_id, by_subject, failover])
    })
}

fn leader(cluster: &Cluster) -> Result<u16> {
    let described = cluster.cli().json("topic describe _schemas")?;
    Ok(described[0]["partitions"][0]["leader"]
        .as_u64()
        .context("_schemas has no leader")?
        .try_into()?)
}

fn validate(bench: &Bench, record_bytes: usize) -> Result<CellResults> {
    let mut server = Server::spawn(Node::single(
        &bench.ottla,
        &bench.ottla_directory(),
        ["ottla.registry.listener=127.0.0.1:0"],
    )?)?;
    server.wait_until_ready(1)?;
    Cli::new(&bench.ottla, server.address)
        .run_with_input("schema register validated-value -", &schema(0))?;
    server.create_topic(&"plain".into(), 6, &[])?;
    server.create_topic(
        &"validated".into(),
        6,
        &[("confluent.value.schema.validation", "true")],
    )?;
    let requests = ["plain", "validated"].map(|topic| {
        Shape {
            topic: topic.into(),
            payload: Payload::Framed,
            record_bytes,
            batch_bytes: 16_384,
            ..Shape::default()
        }
        .requests()
    });
    bench.repeat(&VALIDATION, bench.repeats, || {
        let mut cpu = [Duration::ZERO; 2];
        for side in (0..TURNS).flat_map(|_| [0, 1]) {
            let before = server.cpu()?;
            saturate(server.address, &requests[side], 2, DEPTH, bench.gigabytes(1) / TURNS)?;
            cpu[side] += server.cpu()?.saturating_sub(before);
        }
        Ok([cpu[1].div_duration_f64(cpu[0])])
    })
}
