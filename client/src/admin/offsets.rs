//! Looks up offsets on the partition leaders (ListOffsets).

use std::collections::{BTreeMap, BTreeSet};

use protocol::{BrokerId, TopicPartition};

use super::{Admin, left_out};
use crate::{
    cluster::Pool,
    error::Error,
    offsets::{self, Found, Isolation, Place, Question},
};

type Questions = BTreeMap<TopicPartition, Question>;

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
        places: &BTreeMap<TopicPartition, Place>,
        isolation: Isolation,
    ) -> Result<BTreeMap<TopicPartition, Found>, Error> {
        let pool = Pool::new(self.cluster.clone());
        let mut found = BTreeMap::new();
        let mut attempts = self.cluster.attempts(self.cluster.options().retry_for);
        while found.len() < places.len() {
            let missing = places.iter().filter(|(partition, _)| !found.contains_key(*partition));
            let missing: BTreeMap<_, _> = missing.map(|(at, place)| (at.clone(), *place)).collect();
            if let Err(error) = self.find(&pool, missing, isolation, &mut found).await {
                attempts.after(error).await?;
            }
        }
        Ok(found)
    }

    /// Makes one attempt, adding the resolved offsets to `found`.
    async fn find(
        &self,
        pool: &Pool,
        places: BTreeMap<TopicPartition, Place>,
        isolation: Isolation,
        found: &mut BTreeMap<TopicPartition, Found>,
    ) -> Result<(), Error> {
        let topics: BTreeSet<_> = places.keys().map(|partition| partition.topic.clone()).collect();
        self.cluster.ask_topics(&Vec::from_iter(topics), false).await?;
        let mut by_leader: BTreeMap<BrokerId, Questions> = BTreeMap::new();
        for (partition, place) in places {
            // An offset lookup must not auto-create a topic, especially not a deleted one.
            let leader = self.cluster.leader_if_any(&partition).await?;
            if let Place::At(offset) = place {
                let at = Found { offset: Some(offset), timestamp: None, leader_epoch: None };
                found.insert(partition, at);
            } else if let Some(question) = Question::new(place, leader.epoch) {
                by_leader.entry(leader.id).or_default().insert(partition, question);
            }
        }
        let mut failure = None;
        for (leader, questions) in by_leader {
            let connection = pool.connection(leader).await?;
            let mut answers = offsets::list(&connection, isolation, &questions).await?;
            for partition in questions.into_keys() {
                let answer = answers.remove(&partition);
                match answer.unwrap_or_else(|| Err(left_out(&partition))) {
                    Ok(place) => _ = found.insert(partition, place),
                    Err(error) if !error.is_retriable() => return Err(error),
                    Err(error) => {
                        if error.is_of_stale_metadata() {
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
