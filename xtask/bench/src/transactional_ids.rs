//! Creates transactional ids in bulk, and waits for a coordinator to serve one.

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::coordinators::{self, TIMEOUT, is_in_first_partition};
use crate::load::join;
use anyhow::{Result, ensure};
use protocol::api::find_coordinator::KEY_TRANSACTION;
use protocol::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::{BrokerId, ProducerEpoch, ProducerId};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};
use testkit::wait;

const INIT_VERSION: i16 = 4;
const RETRY_BACKOFF: Duration = Duration::from_millis(2);

/// A broker starts the requests of a connection one at a time, so it takes many connections for
/// the coordinator to write large batches.
const CONNECTIONS: usize = 512;

/// The number of requests that a connection sends with one write.
const WINDOW: usize = 32;

/// The `number`th of a series of ids that all map to partition 0 of `__transaction_state`.
pub(crate) fn in_first_partition(number: usize) -> String {
    let stem = format!("producer-{number}-");
    // Consecutive last characters give consecutive hashes, and there are more than partitions.
    let last = (b'!'..=b'~').find(|&last| is_in_first_partition(stem.bytes().chain([last])));
    format!("{stem}{}", char::from(last.expect("a character for every partition")))
}

/// Waits until the id has a coordinator, which also creates `__transaction_state`.
pub(crate) fn coordinator(cluster: &Cluster, id: &str) -> Result<(BrokerId, SocketAddr)> {
    Ok(coordinators::find(cluster, KEY_TRANSACTION, &[id.to_owned()])?[id])
}

/// Initializes the first `count` ids of [`in_first_partition`].
pub(crate) fn create(cluster: &Cluster, count: usize) -> Result<()> {
    let (_, address) = coordinator(cluster, &in_first_partition(0))?;
    let numbers: Vec<usize> = (0..count).collect();
    thread::scope(|scope| {
        let shares = numbers.chunks(count.div_ceil(CONNECTIONS));
        // Connect one by one, so that the listener's backlog does not overflow.
        let creators = shares.map(|share| {
            let connection = Connection::open(address)?;
            Ok(scope.spawn(move || create_share(connection, share)))
        });
        creators.collect::<Result<Vec<_>>>()?.into_iter().try_for_each(join)
    })
}

fn create_share(mut connection: Connection, numbers: &[usize]) -> Result<()> {
    for window in numbers.chunks(WINDOW) {
        let deadline = Instant::now() + TIMEOUT;
        let mut pending: Vec<_> = window.iter().map(|&n| init(in_first_partition(n))).collect();
        loop {
            let responses = connection.call_all(&pending, INIT_VERSION)?;
            let mut refused = Vec::new();
            for (request, response) in pending.into_iter().zip(responses) {
                let code = response.error_code;
                if !code.is_none() {
                    let may_retry = code.is_retriable() && Instant::now() < deadline;
                    ensure!(may_retry, "InitProducerId failed: {code}");
                    refused.push(request);
                }
            }
            if refused.is_empty() {
                break;
            }
            pending = refused;
            thread::sleep(RETRY_BACKOFF);
        }
    }
    Ok(())
}

/// Sends InitProducerId to every node until one accepts it. Returns that node, and the producer id
/// and epoch.
pub(crate) fn init_on_any_node(
    cluster: &Cluster,
    id: &str,
) -> Result<(BrokerId, ProducerId, ProducerEpoch)> {
    let request = init(id.to_owned());
    wait::retry("a node accepts InitProducerId", TIMEOUT, || {
        for (node, address) in cluster.addresses() {
            let response = Connection::open(address)
                .and_then(|mut connection| connection.call(&request, INIT_VERSION));
            if let Ok(InitProducerIdResponse { error_code, producer_id, producer_epoch, .. }) =
                response
                && error_code.is_none()
            {
                return Ok((node, producer_id, producer_epoch));
            }
        }
        anyhow::bail!("all have refused it")
    })
}

fn init(id: String) -> InitProducerIdRequest {
    InitProducerIdRequest {
        transactional_id: Some(id),
        transaction_timeout_ms: 60_000,
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
    }
}

#[cfg(test)]
mod tests {
    use super::{in_first_partition, is_in_first_partition};
    use std::collections::BTreeSet;

    #[test]
    fn ids_are_distinct_and_share_a_partition() {
        let ids: BTreeSet<String> = (0..1_000_000).step_by(997).map(in_first_partition).collect();
        assert_eq!(ids.len(), 1004);
        assert!(ids.iter().all(|id| is_in_first_partition(id.bytes())));
    }
}
