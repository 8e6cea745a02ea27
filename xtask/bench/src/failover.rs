//! Kills a broker under load and measures the time until all partitions acknowledge writes again.
//!
//! The producer polls for a new leader continuously, with no backoff. It therefore measures only
//! the cluster's part of an outage; a real client adds its own backoff.

use crate::cluster::Cluster;
use crate::connection::{Connection, decode};
use crate::load::{join, sleep_precisely, sleep_until};
use crate::prepared::{PRODUCE_VERSION, Prepared, Shape, check_response};
use crate::server::Server;
use crate::topics;
use anyhow::{Context, Result, ensure};
use protocol::api::produce::ProduceResponse;
use protocol::{BrokerId, TopicName};
use std::collections::BTreeSet;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The most partitions in one request, so that a response does not wait for too many.
const PARTITIONS_PER_REQUEST: usize = 10;

/// The time under load before a node is killed.
const WARM_UP: Duration = Duration::from_secs(2);

/// The limit for partitions to get a leader or acknowledge a write.
const PATIENCE: Duration = Duration::from_secs(60);

/// The interval between Metadata requests while waiting for a leader.
const LOOK_EVERY: Duration = Duration::from_millis(2);

/// A steady load of 1 KB records with acks=all.
#[derive(Debug, Clone)]
pub(crate) struct Load {
    pub(crate) topic: TopicName,
    /// The partitions to produce to.
    pub(crate) partitions: BTreeSet<i32>,
    /// Records per second over all partitions.
    pub(crate) per_second: u32,
}

impl Load {
    /// Builds the requests for `partitions`, and the interval between them that gives their share
    /// of the rate.
    fn requests(&self, partitions: &[i32]) -> (Vec<Prepared>, Duration) {
        // With a single partition, each request carries several records.
        let records = if self.partitions.len() == 1 { 5 } else { 1 };
        let shape = Shape {
            topic: self.topic.clone(),
            batch_bytes: records * 1100,
            batches_per_request: PARTITIONS_PER_REQUEST,
            acks: -1,
            ..Shape::default()
        };
        let requests = shape.requests_for(partitions);
        let records: u64 = requests.iter().map(|request| request.records).sum();
        let share = partitions.len() as f64 / self.partitions.len() as f64;
        let once_round = records as f64 / (f64::from(self.per_second) * share);
        let each = Duration::from_secs_f64(once_round / requests.len() as f64);
        (requests, each)
    }

    fn led_by(&self, node: BrokerId, connection: &mut Connection) -> Result<Vec<i32>> {
        let leaders = topics::leaders(connection, &self.topic)?.into_iter();
        let led =
            leaders.filter(|(index, leader)| *leader == node && self.partitions.contains(index));
        Ok(led.map(|(index, _)| index).collect())
    }
}

/// Kills `victim` with SIGKILL under load. Returns the time from its last acknowledgement until
/// every partition has acknowledged a write sent after the kill. Partitions with other leaders
/// count too, because they wait for the victim to leave the ISR.
pub(crate) fn gap_of(cluster: &mut Cluster, load: &Load, victim: BrokerId) -> Result<Duration> {
    let nodes = who_leads(cluster, load)?;
    let pending = Mutex::new(load.partitions.clone());
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        let spawn = |(id, address, led): &(BrokerId, SocketAddr, Vec<i32>)| {
            let (id, address, led, over) = (*id, *address, led.clone(), &over);
            (id, scope.spawn(move || steady(address, load, &led, over)))
        };
        let loaded: Vec<_> = nodes.iter().map(spawn).collect();
        thread::sleep(WARM_UP);
        let killed = cluster.node(victim).and_then(Server::kill);
        let survivors = nodes.iter().filter(|(id, ..)| *id != victim && killed.is_ok());
        let ask = |(id, address, _): &(BrokerId, SocketAddr, _)| {
            let (id, address, pending) = (*id, *address, &pending);
            scope.spawn(move || until_acknowledged(id, address, load, pending))
        };
        let asking: Vec<_> = survivors.map(ask).collect();
        let acknowledged: Vec<_> = asking.into_iter().map(join).collect();
        over.store(true, Ordering::SeqCst);
        let mut before = Answers::default();
        for (id, thread) in loaded {
            let answers = join(thread)?;
            if id == victim {
                before = answers;
            }
        }
        killed?;
        let Answers { last_acknowledged, refusals, last_refusal } = before;
        let last_before = last_acknowledged.with_context(|| {
            format!("the victim acknowledged no request and rejected {refusals}: {last_refusal:?}")
        })?;
        let ends = acknowledged.into_iter().collect::<Result<Vec<_>>>()?;
        let end = ends.into_iter().flatten().max().context("no survivor acknowledged a write")?;
        Ok(end.saturating_duration_since(last_before))
    })
}

/// Returns the partitions that each node leads according to its own metadata, once these add up to
/// the whole load. Metadata reaches the nodes at different times.
fn who_leads(cluster: &Cluster, load: &Load) -> Result<Vec<(BrokerId, SocketAddr, Vec<i32>)>> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut nodes = Vec::new();
        for (id, address) in cluster.addresses() {
            nodes.push((id, address, load.led_by(id, &mut Connection::open(address)?)?));
        }
        let led: usize = nodes.iter().map(|(_, _, led)| led.len()).sum();
        if led == load.partitions.len() {
            return Ok(nodes);
        }
        ensure!(
            Instant::now() < deadline,
            "timed out with only {led} partitions known to their leaders"
        );
        thread::sleep(LOOK_EVERY);
    }
}

/// The outcome of a steady load on one broker.
#[derive(Debug, Default)]
struct Answers {
    last_acknowledged: Option<Instant>,
    refusals: u64,
    last_refusal: Option<anyhow::Error>,
}

/// Sends one request at a time at a steady rate, until `stop` is set or the connection fails.
fn steady(
    address: SocketAddr,
    load: &Load,
    partitions: &[i32],
    over: &AtomicBool,
) -> Result<Answers> {
    let mut answers = Answers::default();
    if partitions.is_empty() {
        return Ok(answers);
    }
    sleep_precisely();
    let (mut requests, each) = load.requests(partitions);
    let mut connection = Connection::open(address)?;
    let mut due = Instant::now();
    let mut id = 0;
    while !over.load(Ordering::SeqCst) {
        sleep_until(due);
        due = (due + each).max(Instant::now() - each);
        let count = requests.len();
        let request = &mut requests[usize::try_from(id)? % count];
        if connection.sender.write_all(request.bytes(id)).is_err() {
            break;
        }
        let Ok(frame) = connection.receiver.next() else { break };
        match check_response(frame, id) {
            Ok(_) => answers.last_acknowledged = Some(Instant::now()),
            // Expected during an election. `produce_until_acknowledged` measures the recovery.
            Err(refusal) => {
                answers.refusals += 1;
                answers.last_refusal = Some(refusal);
            }
        }
        id += 1;
    }
    Ok(answers)
}

/// Produces to the pending partitions that `node` leads or takes over, until none is pending.
/// Returns the time of this node's last acknowledgement.
fn until_acknowledged(
    node: BrokerId,
    address: SocketAddr,
    load: &Load,
    pending: &Mutex<BTreeSet<i32>>,
) -> Result<Option<Instant>> {
    let mut connection = Connection::open(address)?;
    let deadline = Instant::now() + PATIENCE;
    let mut last = None;
    loop {
        let wanted = pending.lock().expect("mutex poisoned").clone();
        if wanted.is_empty() {
            return Ok(last);
        }
        ensure!(
            Instant::now() < deadline,
            "{} partitions acknowledged no write in time",
            wanted.len()
        );
        let mut led = load.led_by(node, &mut connection)?;
        led.retain(|index| wanted.contains(index));
        if led.is_empty() {
            thread::sleep(LOOK_EVERY);
            continue;
        }
        let (mut requests, _) = load.requests(&led);
        for (id, request) in (0..).zip(&mut requests) {
            connection.sender.write_all(request.bytes(id)).context("sending records")?;
        }
        for _ in &requests {
            let frame = connection.receiver.next().context("waiting for an acknowledgement")?;
            let (_, response) = decode::<ProduceResponse>(frame, PRODUCE_VERSION)?;
            let mut pending = pending.lock().expect("mutex poisoned");
            for answer in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
                if answer.error_code.is_none() && pending.remove(&answer.index.0) {
                    last = Some(Instant::now());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Load;
    use std::time::Duration;

    fn load(partitions: i32) -> Load {
        Load { topic: "load".into(), partitions: (0..partitions).collect(), per_second: 5_000 }
    }

    #[test]
    fn leader_gets_load_in_proportion_to_its_partitions() {
        let led: Vec<i32> = (0..300).collect();
        let (requests, each) = load(1000).requests(&led);
        assert_eq!(requests.len(), 30);
        assert!(requests.iter().all(|request| request.records == 10));
        // 1500 records per second.
        assert_eq!(each.as_micros(), 6_666);
    }

    #[test]
    fn single_partition_gets_the_whole_load() {
        let (requests, each) = load(1).requests(&[0]);
        assert_eq!((requests.len(), requests[0].records), (1, 5));
        assert_eq!(each, Duration::from_millis(1));
    }
}
