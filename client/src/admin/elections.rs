//! Leader elections on request (ElectLeaders).

use std::collections::BTreeMap;

use protocol::{
    Message, PartitionIndex, TopicName, TopicPartition,
    api::elect_leaders::{
        ELECTION_PREFERRED, ELECTION_UNCLEAN, ElectLeadersRequest, ElectLeadersTopic,
    },
};

use super::{Admin, missing_from_response, operation_timeout_ms};
use crate::error::Error;

/// The first ElectLeaders version with an election type. Version 0 always holds a preferred
/// election.
const ELECTION_TYPE_FROM: i16 = 1;

/// The type of a leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Elects the first replica if it is in the ISR. No data is lost.
    Preferred,
    /// Elects any live replica if the partition has no eligible leader. Acknowledged records may be
    /// lost.
    Unclean,
}

/// The result of each partition's election.
pub type ElectionResults = BTreeMap<TopicPartition, Result<(), Error>>;

impl Admin {
    /// Elects leaders for `partitions` or, for `None`, for all partitions that need an election.
    ///
    /// ```no_run
    /// use client::admin::Election;
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// // Restore the preferred leaders after a broker restart.
    /// for (partition, result) in admin.elect_leaders(Election::Preferred, None).await? {
    ///     match result {
    ///         Ok(()) => println!("{partition} is led by its preferred replica"),
    ///         Err(error) => eprintln!("{error}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If no broker responds or supports the election type. Each partition has its own result:
    /// ELECTION_NOT_NEEDED if it already has the desired leader, and PREFERRED_LEADER_NOT_AVAILABLE
    /// or ELIGIBLE_LEADERS_NOT_AVAILABLE if no replica qualifies.
    pub async fn elect_leaders(
        &self,
        election: Election,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<ElectionResults, Error> {
        let (election_type, version_min) = match election {
            Election::Preferred => (ELECTION_PREFERRED, 0),
            Election::Unclean => (ELECTION_UNCLEAN, ELECTION_TYPE_FROM),
        };
        let request = ElectLeadersRequest {
            election_type,
            topic_partitions: partitions.map(by_topic),
            timeout_ms: operation_timeout_ms(),
        };
        let results = self.cluster.retry(|| self.send_elect_leaders(&request, version_min)).await?;
        let named = partitions.unwrap_or_default().iter();
        let missing = named.map(|at| (at.clone(), Err(missing_from_response(at))));
        let mut all: ElectionResults = missing.collect();
        all.extend(results);
        all.keys().for_each(|at| self.cluster.invalidate(&at.topic));
        Ok(all)
    }

    /// Sends one request. Partition errors are returned as results and are not retried.
    async fn send_elect_leaders(
        &self,
        request: &ElectLeadersRequest,
        version_min: i16,
    ) -> Result<ElectionResults, Error> {
        let connection = self.cluster.any().await?;
        let versions = version_min..=*ElectLeadersRequest::VERSIONS.end();
        let version = connection.version_within::<ElectLeadersRequest>(versions)?;
        let response = connection.call_at(request, version).await?;
        Error::check(response.error_code, "ElectLeaders", None)?;
        let mut results = ElectionResults::new();
        for topic in response.replica_election_results {
            for partition in topic.partition_result {
                let at = TopicPartition {
                    topic: topic.topic.clone(),
                    partition: partition.partition_id,
                };
                let message = partition.error_message.as_deref();
                let result = Error::check(partition.error_code, &at, message);
                results.insert(at, result);
            }
        }
        Ok(results)
    }
}

fn by_topic(partitions: &[TopicPartition]) -> Vec<ElectLeadersTopic> {
    let mut topics: BTreeMap<TopicName, Vec<PartitionIndex>> = BTreeMap::new();
    for at in partitions {
        topics.entry(at.topic.clone()).or_default().push(at.partition);
    }
    topics.into_iter().map(|(topic, partitions)| ElectLeadersTopic { topic, partitions }).collect()
}
