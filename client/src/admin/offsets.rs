//! Looks up offsets on the partition leaders (ListOffsets).

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, TopicPartition};

use super::{Admin, missing_from_response};
use crate::{
    cluster::Pool,
    error::Error,
    offsets::{self, Isolation, ListedOffset, OffsetQuery, OffsetSpec},
};

type Queries = BTreeMap<TopicPartition, OffsetQuery>;

impl Admin {
    /// Resolves offset specifications, with one request per leader.
    ///
    /// ```no_run
    /// use std::collections::BTreeMap;
    ///
    /// use client::{Isolation, OffsetSpec, protocol::{PartitionIndex, TopicPartition}};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let first = TopicPartition { topic: "positions".into(), partition: PartitionIndex(0) };
    /// let specs = BTreeMap::from([(first.clone(), OffsetSpec::End)]);
    /// let found = admin.list_offsets(&specs, Isolation::ReadUncommitted).await?;
    /// println!("the next record's offset is {:?}", found[&first].offset);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If any partition does not exist or its leader does not respond. There are no partial
    /// results.
    pub async fn list_offsets(
        &self,
        specs: &BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
    ) -> Result<BTreeMap<TopicPartition, ListedOffset>, Error> {
        let pool = Pool::new(self.cluster.clone());
        let mut found = BTreeMap::new();
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        while found.len() < specs.len() {
            let missing = specs.iter().filter(|(partition, _)| !found.contains_key(*partition));
            let missing: BTreeMap<_, _> = missing.map(|(at, spec)| (at.clone(), *spec)).collect();
            if let Err(error) = self.try_list_offsets(&pool, missing, isolation, &mut found).await {
                retries.back_off_if_retriable(error).await?;
            }
        }
        Ok(found)
    }

    /// Makes one attempt, adding the resolved offsets to `found`.
    async fn try_list_offsets(
        &self,
        pool: &Pool,
        specs: BTreeMap<TopicPartition, OffsetSpec>,
        isolation: Isolation,
        found: &mut BTreeMap<TopicPartition, ListedOffset>,
    ) -> Result<(), Error> {
        let topics: BTreeSet<_> = specs.keys().map(|partition| partition.topic.clone()).collect();
        self.cluster.refresh_with(&Vec::from_iter(topics), false).await?;
        let mut by_leader: BTreeMap<BrokerId, Queries> = BTreeMap::new();
        for (partition, spec) in specs {
            // An offset lookup must not auto-create a topic, especially not a deleted one.
            let leader = self.cluster.leader_without_creating(&partition).await?;
            if let OffsetSpec::At(offset) = spec {
                let at = ListedOffset { offset: Some(offset), timestamp: None, leader_epoch: None };
                found.insert(partition, at);
            } else if let Some(query) = OffsetQuery::new(spec, leader.epoch) {
                by_leader.entry(leader.id).or_default().insert(partition, query);
            }
        }
        let mut failure = None;
        for (leader, queries) in by_leader {
            let connection = pool.connection(leader).await?;
            let mut responses = offsets::list(&connection, isolation, &queries).await?;
            for partition in queries.into_keys() {
                let result = responses.remove(&partition);
                match result.unwrap_or_else(|| Err(missing_from_response(&partition))) {
                    Ok(listed) => _ = found.insert(partition, listed),
                    Err(error) if !error.is_retriable() => return Err(error),
                    Err(error) => {
                        if error.indicates_stale_metadata() {
                            self.cluster.invalidate(&partition.topic);
                        }
                        failure = Some(error);
                    }
                }
            }
        }
        failure.map_or(Ok(()), Err)
    }
}
