//! Collects the entries of every broker's trash, and names the brokers that did not describe theirs.

use std::{collections::BTreeSet, time::Duration};

use client::{Cluster, cluster::Pool};
use controller::join::join_all;
use protocol::{
    BrokerId, DirectoryId, ErrorCode, TopicId,
    api::{
        describe_cluster::DescribeClusterBroker,
        describe_trash::{
            CHANGED_RETENTION, DELETED_TOPIC, DescribeTrashRequest, DescribeTrashResponse,
            TrashEntryDescription, UNVERIFIED,
        },
    },
};
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

use super::RETRY_PAUSE;
use crate::{Context, Error, cluster::describe_cluster, printable::printable};

/// How many brokers the warnings of one command name.
const WARNINGS_MAX: usize = 10;

/// The trash of a cluster, as far as its brokers have described it.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub(crate) entries: Vec<Entry>,
    pub(crate) gaps: Vec<Gap>,
    /// The log directories whose volume is too full to keep deleted topics.
    pub(crate) evicting: BTreeSet<(BrokerId, DirectoryId)>,
}

/// An entry, and where it is.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    pub(crate) broker: BrokerId,
    pub(crate) log_dir: String,
    pub(crate) directory_id: DirectoryId,
    pub(crate) log: TrashEntryDescription,
}

/// A broker whose entries are missing from a survey, wholly or for one log directory.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Gap {
    pub(crate) broker: i32,
    pub(crate) cause: String,
}

impl Entry {
    pub(crate) fn bytes(&self) -> u64 {
        self.log.bytes.try_into().unwrap_or(0)
    }

    /// Whether it is the whole log of a deleted topic's replica, which an undelete brings back.
    pub(crate) fn is_deleted_log(&self) -> bool {
        self.log.class == DELETED_TOPIC && !self.log.is_tail
    }

    /// Whether its offsets and open transactions are known to be those of its batches.
    pub(crate) fn is_verified(&self) -> bool {
        self.log.certainty != UNVERIFIED
    }

    /// The time at which it is erased, if it expires.
    pub(crate) fn expires_at_ms(&self) -> Option<i64> {
        Some(self.log.expires_at.0).filter(|time| *time >= 0)
    }

    /// `orders-3`, or the entry's path if the broker does not know its partition.
    pub(crate) fn label(&self) -> String {
        match self.log.topic.as_str() {
            "" => printable(&self.log.path),
            topic => format!("{}-{}", printable(topic), self.log.partition_index),
        }
    }
}

impl Survey {
    /// Surveys all registered brokers. `topic_ids` selects entries, and each broker gets `limit`.
    pub(crate) async fn fetch(
        cluster: &Cluster,
        topic_ids: Option<Vec<TopicId>>,
        limit: Duration,
    ) -> Result<Self, Error> {
        let brokers = describe_cluster(cluster, false).await?.brokers;
        Ok(Self::of(cluster, &brokers, topic_ids, limit).await?)
    }

    /// Like [`Self::fetch`], but the brokers read the batches of the selected entries that are not
    /// verified. No request starts after `limit`, so an entry may remain unverified.
    pub(crate) async fn scan(
        cluster: &Cluster,
        selection: DescribeTrashRequest,
        limit: Duration,
    ) -> Result<Self, Error> {
        let (request, deadline) =
            (DescribeTrashRequest { scan: true, ..selection }, Instant::now() + limit);
        let brokers = describe_cluster(cluster, false).await?.brokers;
        loop {
            let survey = Self::collect(cluster, &brokers, &request, limit).await?;

            // Brokers read the entries of a changed retention only if they are named.
            let is_done = |entry: &Entry| {
                entry.is_verified()
                    || (entry.log.class == CHANGED_RETENTION && request.entry_ids.is_empty())
            };
            if survey.entries.iter().all(is_done) || Instant::now() >= deadline {
                return Ok(survey);
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Like [`Self::fetch`], for these brokers. It fails only if the user is refused.
    pub(crate) async fn of(
        cluster: &Cluster,
        brokers: &[DescribeClusterBroker],
        topic_ids: Option<Vec<TopicId>>,
        limit: Duration,
    ) -> Result<Self, client::Error> {
        let request = DescribeTrashRequest { topic_ids, ..Default::default() };
        Self::collect(cluster, brokers, &request, limit).await
    }

    async fn collect(
        cluster: &Cluster,
        brokers: &[DescribeClusterBroker],
        request: &DescribeTrashRequest,
        limit: Duration,
    ) -> Result<Self, client::Error> {
        let pool = Pool::new(cluster.clone());
        let mut survey = Self::default();
        let (mut asked, mut calls) = (Vec::new(), Vec::new());
        for broker in brokers {
            if broker.is_fenced {
                survey.add_gap(broker.broker_id, "it is fenced".to_owned());
            } else {
                asked.push(broker.broker_id);
                calls.push(timeout(limit, describe(&pool, broker.broker_id, request)));
            }
        }

        for (broker, result) in asked.into_iter().zip(join_all(calls).await) {
            match result {
                Ok(Ok(response)) => survey.add(broker, response),
                Ok(Err(error)) if error.is_authorization_failure() => return Err(error),
                Ok(Err(error)) => survey.add_gap(broker, error.to_string()),
                Err(_) => survey.add_gap(broker, format!("no response within {limit:?}")),
            }
        }

        survey.entries.sort_by_cached_key(|entry| {
            let log = &entry.log;
            (log.topic.clone(), log.partition_index, entry.broker, log.trashed_at)
        });
        Ok(survey)
    }

    fn add(&mut self, broker: BrokerId, response: DescribeTrashResponse) {
        for directory in response.directories {
            if !directory.error_code.is_none() {
                self.add_gap(broker, format!("its log directory {} is offline", directory.log_dir));
            }
            if directory.evicts_deleted_topics {
                self.evicting.insert((broker, directory.directory_id));
            }
            for log in directory.entries {
                let (log_dir, directory_id) = (directory.log_dir.clone(), directory.directory_id);
                self.entries.push(Entry { broker, log_dir, directory_id, log });
            }
        }
    }

    fn add_gap(&mut self, broker: BrokerId, cause: String) {
        self.gaps.push(Gap { broker: broker.0, cause });
    }

    /// Drops what other brokers than `broker` have described.
    pub(crate) fn restrict_to(&mut self, broker: Option<i32>) {
        let Some(broker) = broker else { return };
        self.entries.retain(|entry| entry.broker.0 == broker);
        self.gaps.retain(|gap| gap.broker == broker);
    }

    pub(crate) fn warn_of_gaps(&self, context: &mut Context) {
        for Gap { broker, cause } in self.gaps.iter().take(WARNINGS_MAX) {
            context.warn(format!("the trash of broker {broker} is left out: {}", printable(cause)));
        }
        if let more @ 1.. = self.gaps.len().saturating_sub(WARNINGS_MAX) {
            context.warn(format!("and {more} more are left out"));
        }
    }
}

async fn describe(
    pool: &Pool,
    broker: BrokerId,
    request: &DescribeTrashRequest,
) -> Result<DescribeTrashResponse, client::Error> {
    let response = pool.connection(broker).await?.call(request).await?;
    match response.error_code {
        ErrorCode::None => Ok(response),
        code => Err(client::Error::Answer { subject: "DescribeTrash".into(), code, message: None }),
    }
}
