//! Reads the brokers' free space, and the sizes and offsets of their logs.

use std::{collections::BTreeMap, time::Duration};

use client::{Cluster, cluster::Pool};
use metadata::{ClusterImage, rehearsal::Inputs};
use protocol::{
    BrokerId, PartitionIndex, TopicId,
    api::{
        describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult},
        describe_replicas::{DescribeReplicasRequest, DescribedReplica, PARTITIONS_MAX},
    },
};
use tokio::time::timeout;

use crate::{blocking, join::join_all};

/// The time that each broker gets for all its responses. The brokers are read concurrently.
const BROKER_TIME_MAX: Duration = Duration::from_secs(3);

/// The limit on the concurrent requests to one broker.
const REQUESTS_IN_FLIGHT_MAX: usize = 16;

/// The responses of one broker, as far as they have arrived.
#[derive(Default)]
struct Responses {
    log_dirs: Option<Vec<DescribeLogDirsResult>>,
    logs: Vec<(TopicId, DescribedReplica)>,
}

pub(super) async fn add(cluster: &Cluster, inputs: &mut Inputs) {
    let image = inputs.image().clone();
    let requests = blocking::run(move || requests_by_broker(&image)).await;

    let pool = Pool::new(cluster.clone());
    let mut readings = Vec::new();
    for (broker, requests) in requests {
        readings.push(read_in_time(&pool, broker, requests));
    }

    for (broker, responses) in join_all(readings).await {
        if let Some(log_dirs) = &responses.log_dirs {
            inputs.add_log_dirs(broker, log_dirs);
        }
        for (topic_id, log) in responses.logs {
            inputs.add_log(broker, topic_id, log);
        }
        // The caller may be a broker, whose async workers also serve clients.
        tokio::task::yield_now().await;
    }
}

/// The requests for each unfenced broker. The topics with the smallest ISRs come first, because they
/// are the likeliest to lose records.
fn requests_by_broker(image: &ClusterImage) -> BTreeMap<BrokerId, Vec<DescribeReplicasRequest>> {
    let mut requests: BTreeMap<BrokerId, Vec<DescribeReplicasRequest>> =
        image.brokers().unfenced().map(|broker| (broker.id, Vec::new())).collect();
    let mut topics: Vec<_> = image.topics().iter().collect();
    topics.sort_by_cached_key(|topic| topic.partitions().map(|(_, state)| state.isr.len()).min());

    for topic in topics {
        let mut by_broker: BTreeMap<BrokerId, Vec<PartitionIndex>> = BTreeMap::new();
        // Only replicas outside the ISR take part in an election that compares epochs.
        let mut include_epochs = false;
        for (index, partition) in topic.partitions() {
            include_epochs |= partition.isr.len() < partition.replicas.len();
            let outside_isr = partition.replicas.iter().filter(|id| !partition.isr.contains(id));
            for id in partition.leader.iter().chain(outside_isr) {
                by_broker.entry(*id).or_default().push(index);
            }
        }

        for (broker, partitions) in by_broker {
            let Some(own) = requests.get_mut(&broker) else { continue };
            own.extend(partitions.chunks(PARTITIONS_MAX).map(|chunk| DescribeReplicasRequest {
                topic_id: topic.id,
                partitions: chunk.to_vec(),
                include_epochs,
                ..Default::default()
            }));
        }
    }
    requests
}

async fn read_in_time(
    pool: &Pool,
    broker: BrokerId,
    requests: Vec<DescribeReplicasRequest>,
) -> (BrokerId, Responses) {
    let mut responses = Responses::default();
    let reading = Box::pin(read(pool, broker, &requests, &mut responses));
    // After a failure, the report names the missing values as unknown.
    let _incomplete = timeout(BROKER_TIME_MAX, reading).await;
    (broker, responses)
}

async fn read(
    pool: &Pool,
    broker: BrokerId,
    requests: &[DescribeReplicasRequest],
    responses: &mut Responses,
) -> Result<(), client::Error> {
    let connection = pool.connection(broker).await?;
    let described = connection.call(&DescribeLogDirsRequest { topics: None }).await?;
    responses.log_dirs = described.error_code.is_none().then_some(described.results);

    for batch in requests.chunks(REQUESTS_IN_FLIGHT_MAX) {
        let mut calls = Vec::new();
        for request in batch {
            calls.push(connection.call(request));
        }

        let results = join_all(calls).await;
        for (request, result) in batch.iter().zip(results) {
            responses.logs.extend(result?.replicas.into_iter().map(|log| (request.topic_id, log)));
        }
    }
    Ok(())
}
