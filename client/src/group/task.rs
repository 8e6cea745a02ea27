//! The background task that performs the I/O for [`super::membership`]: joins, heartbeats, metadata
//! refreshes and asynchronous commits.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
};

use protocol::{TopicName, TopicPartition};
use tokio::{
    select,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Shared,
    membership::{LeaveRequest, Step},
    offsets::{Pending, commit, fetch},
};
use crate::{OffsetReset, connection::Connection, error::Error, metadata_cache::Topic};

/// Performs membership steps until the task is aborted.
pub(super) async fn run(shared: Arc<Shared>) {
    let options = shared.cluster.options();
    let mut failures = 0;
    loop {
        let step = shared.membership.lock().next(Instant::now());
        if let Step::Wait(until) = step {
            wait(&shared, until).await;
            continue;
        }
        let Err(error) = perform(&shared, step).await else {
            failures = 0;
            shared.state_changed.notify_one();
            continue;
        };
        shared.coordinator.handle_error(&error);
        tracing::debug!(group = %shared.options.group_id, %error, "group request failed");
        let must_back_off = shared.membership.lock().on_error(error);
        shared.state_changed.notify_one();
        if must_back_off {
            failures += 1;
            sleep(options.backoff.after(failures, &*shared.cluster.env().entropy)).await;
        }
    }
}

async fn wait(shared: &Shared, until: Option<Instant>) {
    let timer = async {
        match until {
            Some(until) => sleep_until(until).await,
            None => std::future::pending().await,
        }
    };
    select! {
        biased;
        () = shared.wake_task.notified() => {}
        () = timer => {}
    }
}

async fn perform(shared: &Shared, step: Step) -> Result<(), Error> {
    let Shared { options, coordinator, .. } = shared;
    match step {
        Step::Join(request) => {
            let response = coordinator.call_delayed(&request, options.max_poll_interval).await?;
            shared.membership.lock().on_join_response(response, Instant::now())
        }
        Step::FetchMetadata(topics) => {
            let age_max = shared.cluster.options().metadata_age_max;
            if !shared.membership.lock().has_all_topic_names() {
                // The cache may hold the old id of a re-created topic.
                topics.iter().flatten().for_each(|topic| shared.cluster.invalidate(topic));
            }
            let existing = fetch_metadata(shared, topics).await?;
            shared.membership.lock().on_metadata(&existing, age_max, Instant::now())
        }
        Step::Sync(request) => {
            let response = coordinator.call_delayed(&request, options.max_poll_interval).await?;
            shared.membership.lock().on_sync_response(response, Instant::now())
        }
        Step::Heartbeat(request) => {
            let response =
                coordinator.call(async |connection| connection.call(&request).await).await?;
            shared.membership.lock().on_heartbeat_response(&response)
        }
        Step::Commit => {
            let mut generation_id = None;
            let committing = coordinator.call(async |connection| {
                // Build the request late: a synchronous commit may supersede it during the lookup.
                let Some(request) = shared.membership.lock().pending_commit_request() else {
                    return Ok(());
                };
                generation_id = Some(request.generation_id_or_member_epoch.into());
                commit(&connection, &request).await
            });
            if let Err(error) = committing.await {
                tracing::warn!(group = %options.group_id, %error, "asynchronous offset commit failed");
                if let Some(generation_id) = generation_id {
                    shared.membership.lock().on_commit_error(generation_id, &error);
                }
            }
            Ok(())
        }
        Step::FetchOffsets(partitions) => fetch_start_offsets(shared, &partitions).await,
        Step::ConsumerHeartbeat(request) => {
            let response =
                coordinator.call(async |connection| connection.call(&request).await).await?;
            shared.membership.lock().on_consumer_heartbeat_response(response, Instant::now())
        }
        Step::Leave(request) => {
            // If this fails, the session timeout removes the member.
            if let Err(error) =
                coordinator.call(async |connection| request.send(&connection).await).await
            {
                tracing::debug!(group = %options.group_id, %error, "failed to leave the group");
            }
            Ok(())
        }
        Step::Wait(_) => Ok(()),
    }
}

/// Fetches the committed offsets of newly assigned partitions.
async fn fetch_start_offsets(
    shared: &Shared,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<(), Error> {
    let Shared { coordinator, options, .. } = shared;
    let fetching = coordinator.call(async |connection| {
        fetch(&connection, &options.group_id, Some(partitions), Pending::Refuse).await
    });
    let offsets = fetching.await?;

    // The start of a partition without an offset depends on whether the group is new.
    if options.consumer.offset_reset == OffsetReset::Auto && offsets.values().any(Option::is_none) {
        let fetching = coordinator.call(async |connection| {
            fetch(&connection, &options.group_id, None, Pending::Ignore).await
        });
        let has_offsets = fetching.await?.values().any(Option::is_some);
        shared.has_read.fetch_or(has_offsets, Ordering::Relaxed);
    }

    shared.membership.lock().on_committed_offsets(offsets);
    Ok(())
}

impl LeaveRequest {
    /// Sends the request and ignores error codes in the response.
    pub(super) async fn send(&self, connection: &Connection) -> Result<(), Error> {
        match self {
            Self::Classic(request) => connection.call(request).await.map(drop),
            Self::Consumer(request) => connection.call(request).await.map(drop),
        }
    }
}

/// The metadata of those of `topics` that exist, or of all topics for `None`.
async fn fetch_metadata(
    shared: &Shared,
    topics: Option<BTreeSet<TopicName>>,
) -> Result<Vec<Arc<Topic>>, Error> {
    let Some(topics) = topics else { return shared.cluster.all_topics().await };
    let topics: Vec<_> = topics.into_iter().collect();
    for (topic, code) in shared.cluster.refresh(&topics).await? {
        // A missing topic may be created later; an authorization error is fatal.
        if !code.is_retriable() {
            return Err(Error::from_code(code, format_args!("topic {topic}"), None));
        }
    }
    Ok(topics.iter().filter_map(|topic| shared.cluster.latest_topic(topic)).collect())
}
