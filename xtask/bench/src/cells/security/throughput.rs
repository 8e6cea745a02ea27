//! Produce and fetch on two nodes side by side: with and without TLS, with and without ACLs, and on
//! two builds.

use super::beside;
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::{Cell, CellResults};
use crate::connection::Connection;
use crate::fetcher::Fetcher;
use crate::load::{DEPTH, Volume, read_all, saturate_with};
use crate::measure::{Aim, Measure, Quantity};
use crate::prepared::Shape;
use crate::secured_node::{Listener, PARTITIONS, SecuredNode, USER};
use anyhow::{Result, ensure};
use protocol::acl::{Acl, Operation, ResourceType};
use protocol::api::create_acls::CreateAclsRequest;

const CONNECTIONS: usize = 2;

/// The nodes take this many turns each, so that drift in the machine affects both alike.
const SLICES: u64 = 8;

const ACLS: usize = 10_000;
const ACLS_PER_REQUEST: usize = 1_000;
const CREATE_ACLS_VERSION: i16 = 3;

/// The nodes' own connections and the benchmark's admin requests are anonymous.
const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

/// A ratio of CPU times above this is a cost, and not noise.
const NO_COST: Aim = Aim::TimesCeiling(1.03);

/// The difference between the two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Feature {
    Tls,
    Acls,
    /// This build instead of the baseline.
    Build,
}

#[derive(Debug, Clone, Copy)]
enum Load {
    /// Records of 1 KB, in batches of up to `batch_bytes`.
    Produce { batch_bytes: usize, megabytes: u64 },
    /// Catch-up reads from the page cache.
    Fetch,
}

const LARGE_BATCHES: Load = Load::Produce { batch_bytes: 1_000_000, megabytes: 2_000 };
const SMALL_BATCHES: Load = Load::Produce { batch_bytes: 16_384, megabytes: 2_000 };
/// The most requests, and so the most checks, per byte.
const SINGLE_RECORDS: Load = Load::Produce { batch_bytes: 0, megabytes: 200 };

/// The size of the topic that each slice of [`Load::Fetch`] reads.
const FETCHED_MEGABYTES: u64 = 500;

pub(super) fn cells() -> Vec<Cell> {
    let cells = [
        ("TLS: produce, 1 MB batches", Feature::Tls, LARGE_BATCHES),
        ("TLS: produce, 16 KB batches", Feature::Tls, SMALL_BATCHES),
        ("TLS: fetch", Feature::Tls, Load::Fetch),
        ("10,000 ACLs: produce, 16 KB batches", Feature::Acls, SMALL_BATCHES),
        ("10,000 ACLs: produce, single records", Feature::Acls, SINGLE_RECORDS),
        ("baseline: produce, 16 KB batches", Feature::Build, SMALL_BATCHES),
        ("baseline: produce, single records", Feature::Build, SINGLE_RECORDS),
        ("baseline: fetch", Feature::Build, Load::Fetch),
    ];
    let cell = |(name, feature, load): (&'static str, Feature, Load)| {
        Cell::new(name, move |bench| compare(bench, name, feature, load))
    };
    cells.map(cell).into()
}

fn compare(bench: &Bench, name: &str, feature: Feature, load: Load) -> Result<CellResults> {
    let (reference, aim) = match feature {
        Feature::Tls => ("plaintext", Aim::None),
        Feature::Acls => ("a node without an authorizer", NO_COST),
        Feature::Build if bench.baseline.is_some() => ("the baseline build", NO_COST),
        Feature::Build => {
            let notes = vec![format!("{name}: not measured without --baseline FILE.")];
            return Ok(CellResults { notes, ..CellResults::default() });
        }
    };
    let mut cpu = Measure::new(Quantity::new("broker CPU", "s/GB").aim(aim));
    let mut throughput = Measure::new(Quantity::new("throughput", "MB/s"));
    for _ in 0..bench.repeats {
        let sides = [Side::Ceiling, Side::Ottla];
        let nodes = [start(bench, feature, sides[0])?, start(bench, feature, sides[1])?];
        for (side, [used, rate]) in sides.into_iter().zip(take_turns(bench, &nodes, load)?) {
            cpu.add(side, used);
            throughput.add(side, rate);
        }
    }
    Ok(beside(reference, name, vec![cpu, throughput].into()))
}

/// A node, and the listener that takes its load.
type Target = (SecuredNode, Listener);

fn start(bench: &Bench, feature: Feature, side: Side) -> Result<Target> {
    let directory = bench.side_directory(side);
    let secured = |settings: &[&str]| SecuredNode::start(&bench.ottla, &directory, settings);
    Ok(match (feature, side) {
        (Feature::Tls, Side::Ottla) => (secured(&[])?, Listener::Tls),
        (Feature::Tls, _) => (secured(&[])?, Listener::Plaintext),
        (Feature::Acls, Side::Ottla) => {
            let node = secured(&AUTHORIZER)?;
            create_acls(&mut node.connect(Listener::Plaintext)?)?;
            (node, Listener::Sasl)
        }
        (Feature::Acls, _) => (secured(&[])?, Listener::Sasl),
        (Feature::Build, side) => {
            let baseline = bench.baseline.as_ref().filter(|_| side == Side::Ceiling);
            let program = baseline.unwrap_or(&bench.ottla);
            (SecuredNode::plaintext_only(program, &directory)?, Listener::Plaintext)
        }
    })
}

/// Returns each node's CPU seconds per gigabyte, and its megabytes per second.
fn take_turns(bench: &Bench, targets: &[Target; 2], load: Load) -> Result<[[f64; 2]; 2]> {
    let scaled = |megabytes: u64| bench.gigabytes(megabytes) / 1000;
    let (shape, bytes, written) = match load {
        Load::Produce { batch_bytes, megabytes } => {
            let bytes = scaled(megabytes) / SLICES;
            (Shape { batch_bytes, ..Shape::default() }, bytes, bytes * (SLICES + 1))
        }
        Load::Fetch => (Shape::default(), scaled(FETCHED_MEGABYTES), scaled(FETCHED_MEGABYTES)),
    };
    bench.pretouch_memory(2 * written)?;
    let requests = shape.requests();
    let produce = |(node, listener): &Target| {
        saturate_with(&|| node.connect(*listener), &requests, CONNECTIONS, DEPTH, bytes)
    };
    let slice = |target: &Target| match load {
        Load::Produce { .. } => produce(target),
        Load::Fetch => {
            read_all(&mut Fetcher::over(target.0.connect(target.1)?, TOPIC.into(), 0..PARTITIONS))
        }
    };
    // This warms a node up, or fills its topic.
    for target in targets {
        produce(target)?;
    }

    // CPU time has a resolution of one clock tick, so it is not read for each slice.
    let before = [targets[0].0.server.cpu()?, targets[1].0.server.cpu()?];
    let mut totals = [Volume::default(); 2];
    for turn in 0..SLICES {
        for index in if turn % 2 == 0 { [0, 1] } else { [1, 0] } {
            let volume = slice(&targets[index])?;
            totals[index].bytes += volume.bytes;
            totals[index].elapsed += volume.elapsed;
        }
    }
    let result = |index: usize| -> Result<[f64; 2]> {
        let used = targets[index].0.server.cpu()? - before[index];
        Ok([totals[index].seconds_per_gigabyte(used), totals[index].megabytes_per_second()])
    };
    Ok([result(0)?, result(1)?])
}

/// The producer's own ACL is the last, so its first write proves that the node has them all.
fn acls() -> Vec<Acl> {
    let write = |user: &str, topic: &str| {
        Acl::allow(format!("User:{user}"), Operation::Write, ResourceType::Topic, topic)
    };
    let other = |number: usize| match number % 10 {
        0 => write(&format!("user-{number}"), TOPIC),
        1..5 => write(USER, &format!("{TOPIC}-team-{number}.")).prefixed(),
        _ => write(USER, &format!("{TOPIC}-{number}")),
    };
    (1..ACLS).map(other).chain([write(USER, &TOPIC[..2]).prefixed()]).collect()
}

fn create_acls(connection: &mut Connection) -> Result<()> {
    for acls in acls().chunks(ACLS_PER_REQUEST) {
        let request =
            CreateAclsRequest { creations: acls.iter().cloned().map(Into::into).collect() };
        let results = connection.call(&request, CREATE_ACLS_VERSION)?.results;
        let failure = results.iter().find(|result| !result.error_code.is_none());
        ensure!(results.len() == acls.len() && failure.is_none(), "creating ACLs: {failure:?}");
    }
    Ok(())
}
