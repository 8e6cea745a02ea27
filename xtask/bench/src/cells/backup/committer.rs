//! A transactional producer that times its commits.

use crate::appender::Appender;
use anyhow::{Context, Result, ensure};
use protocol::api::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::api::end_txn::EndTxnRequest;
use protocol::{ErrorCode, TopicName};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use testkit::wait;

const TRANSACTIONAL_ID: &str = "committer";

/// Of AddPartitionsToTxn and EndTxn. The producer keeps its epoch in this version.
const VERSION: i16 = 3;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Committer {
    appender: Appender,
}

impl Committer {
    /// `node` must be the cluster's only one. The first commit is not timed.
    pub(super) fn open(node: SocketAddr, topic: TopicName) -> Result<Self> {
        let appender = Appender::open_as(node, topic, Some(TRANSACTIONAL_ID))?;
        let mut committer = Self { appender };
        committer.transact()?;
        Ok(committer)
    }

    pub(super) fn longest_commit_while(
        &mut self,
        keep_going: impl Fn() -> bool,
    ) -> Result<Duration> {
        let mut longest = self.transact()?;
        while keep_going() {
            longest = longest.max(self.transact()?);
        }
        Ok(longest)
    }

    /// Commits one record, and returns the time of the commit.
    fn transact(&mut self) -> Result<Duration> {
        let appender = &mut self.appender;
        let (producer_id, producer_epoch) =
            (appender.producer.producer_id, appender.producer.producer_epoch);

        let topic =
            AddPartitionsToTxnTopic { name: appender.topic.clone(), partitions: vec![0.into()] };
        let add = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: TRANSACTIONAL_ID.into(),
            v3_and_below_producer_id: producer_id,
            v3_and_below_producer_epoch: producer_epoch,
            v3_and_below_topics: vec![topic],
            ..AddPartitionsToTxnRequest::default()
        };
        until_accepted("AddPartitionsToTxn", || {
            let topics = appender.connection.call(&add, VERSION)?.results_by_topic_v3_and_below;
            let result = topics.first().and_then(|topic| topic.results_by_partition.first());
            Ok(result.context("the response has no partition")?.partition_error_code)
        })?;
        appender.append()?;

        let end = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.into(),
            producer_id,
            producer_epoch,
            committed: true,
        };
        let started_at = Instant::now();
        until_accepted("EndTxn", || Ok(appender.connection.call(&end, VERSION)?.error_code))?;
        Ok(started_at.elapsed())
    }
}

fn until_accepted(api: &str, mut send: impl FnMut() -> Result<ErrorCode>) -> Result<()> {
    wait::until(format_args!("{api} succeeds"), TIMEOUT, || {
        let code = send()?;
        let is_passing = code == ErrorCode::ConcurrentTransactions || code.is_retriable();
        ensure!(code.is_none() || is_passing, "{api} failed: {code}");
        Ok(code.is_none())
    })
}
