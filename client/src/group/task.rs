//! The background task that performs the I/O for [`super::membership`]: joins, heartbeats, metadata
//! refreshes and asynchronous commits.

use std::{collections::BTreeSet, sync::Arc};

use protocol::TopicName;
use tokio::{
    select,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Shared,
    membership::{Farewell, Step},
    offsets::{commit, fetch},
};
use crate::{connection::Connection, error::Error, metadata_cache::Topic};

/// Performs membership steps until the task is aborted.
pub(super) async fn run(shared: Arc<Shared>) {
    let options = shared.cluster.options();
    let mut failures = 0;
    loop {
        let step = shared.membership().next(Instant::now());
        if let Step::Wait(until) = step {
            wait(&shared, until).await;
            continue;
        }
        let Err(error) = take(&shared, step).await else {
            failures = 0;
            shared.news.notify_one();
            continue;
        };
        shared.coordinator.learn_from(&error);
        tracing::debug!(group = %shared.options.group_id, %error, "group request failed");
        let is_to_rest = shared.membership().refused(error);
        shared.news.notify_one();
        if is_to_rest {
            failures += 1;
            sleep(options.backoff.after(failures, &*shared.cluster.doors().entropy)).await;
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
        () = shared.work.notified() => {}
        () = timer => {}
    }
}

async fn take(shared: &Shared, step: Step) -> Result<(), Error> {
    let Shared { options, coordinator, .. } = shared;
    match step {
        Step::Join(request) => {
            let joined = coordinator.wait_for(&request, options.max_poll_interval).await?;
            shared.membership().joined(joined, Instant::now())
        }
        Step::LookUp(topics) => {
            let age_max = shared.cluster.options().metadata_age_max;
            if !shared.membership().knows_its_topics() {
                // The cache may hold the old id of a re-created topic.
                topics.iter().flatten().for_each(|topic| shared.cluster.invalidate(topic));
            }
            let existing = look_up(shared, topics).await?;
            shared.membership().looked(&existing, age_max, Instant::now())
        }
        Step::Sync(request) => {
            let synced = coordinator.wait_for(&request, options.max_poll_interval).await?;
            shared.membership().synced(synced, Instant::now())
        }
        Step::Heartbeat(request) => {
            let beaten = coordinator.ask(async |to| to.call(&request).await).await?;
            shared.membership().beaten(&beaten)
        }
        Step::Commit => {
            let mut generation_id = None;
            let committing = coordinator.ask(async |to| {
                // Build the request late: a synchronous commit may supersede it during the lookup.
                let Some(request) = shared.membership().commit_waiting() else { return Ok(()) };
                generation_id = Some(request.generation_id_or_member_epoch.into());
                commit(&to, &request).await
            });
            if let Err(error) = committing.await {
                tracing::warn!(group = %options.group_id, %error, "asynchronous offset commit failed");
                if let Some(generation_id) = generation_id {
                    shared.membership().commit_refused(generation_id, &error);
                }
            }
            Ok(())
        }
        Step::FetchOffsets(partitions) => {
            let fetching =
                coordinator.ask(async |to| fetch(&to, &options.group_id, Some(&partitions)).await);
            let offsets = fetching.await?;
            shared.membership().fetched(offsets);
            Ok(())
        }
        Step::Report(request) => {
            let heard = coordinator.ask(async |to| to.call(&request).await).await?;
            shared.membership().heard(heard, Instant::now())
        }
        Step::Leave(farewell) => {
            // If this fails, the session timeout removes the member.
            if let Err(error) = coordinator.ask(async |to| farewell.say(&to).await).await {
                tracing::debug!(group = %options.group_id, %error, "failed to leave the group");
            }
            Ok(())
        }
        Step::Wait(_) => Ok(()),
    }
}

impl Farewell {
    /// Sends the request and ignores error codes in the response.
    pub(super) async fn say(&self, to: &Connection) -> Result<(), Error> {
        match self {
            Self::Classic(request) => to.call(request).await.map(drop),
            Self::Consumer(request) => to.call(request).await.map(drop),
        }
    }
}

/// The metadata of those of `topics` that exist, or of all topics for `None`.
async fn look_up(
    shared: &Shared,
    topics: Option<BTreeSet<TopicName>>,
) -> Result<Vec<Arc<Topic>>, Error> {
    let Some(topics) = topics else { return shared.cluster.all_topics().await };
    let topics: Vec<_> = topics.into_iter().collect();
    for (topic, code) in shared.cluster.refresh(&topics).await? {
        // A missing topic may be created later; an authorization error is fatal.
        if !code.is_retriable() {
            return Err(Error::answer(code, format_args!("topic {topic}"), None));
        }
    }
    Ok(topics.iter().filter_map(|topic| shared.cluster.latest_topic(topic)).collect())
}
