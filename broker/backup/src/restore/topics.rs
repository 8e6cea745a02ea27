//! Creates a restore's topics closed to clients, and opens them, with ManageRestore.

use std::collections::BTreeSet;

use metadata::SCHEMAS_TOPIC;
use protocol::{
    ErrorCode,
    api::manage_restore::{
        BEGIN, FINISH, ManageRestoreRequest, RestorableTopic, RestorableTopicResult,
    },
    limit,
    variation::Limit,
};

use super::{
    plan::TopicPlan,
    target::{Target, check, check_count, listed},
};
use crate::Error;

/// The most metadata records that one request causes, unless one topic needs more.
const RECORDS_MAX: Limit = limit!(5_000, 1..=100);

/// The most partitions that one request adds to a topic, which is the controller's limit.
const NEW_PARTITIONS_MAX: Limit = limit!(10_000, 1..=8);

/// The records of a new topic, beside those of its partitions and configs.
const TOPIC_RECORDS: usize = 2;

const API: &str = "ManageRestore";

/// Creates the topics that no earlier run has, and records the id and the state of each.
pub(super) async fn begin(
    target: &Target,
    plans: &mut [TopicPlan],
    validate_only: bool,
) -> Result<(), Error> {
    let (mut rest, mut taken) = (plans, Vec::new());
    // A request without topics still shows whether the cluster can restore.
    loop {
        let count = request_len(rest, RECORDS_MAX.get());
        let (part, later) = rest.split_at_mut(count);
        let results = create(target, part, validate_only).await?;

        for (plan, result) in part.iter_mut().zip(results) {
            if result.error_code == ErrorCode::TopicAlreadyExists {
                taken.push(result.name);
                continue;
            }
            check_topic(&result).map_err(refusal)?;
            (plan.topic.topic_id, plan.was_finished) = (result.topic_id, result.is_finished);
        }

        rest = later;
        if rest.is_empty() {
            break;
        }
    }

    if taken.is_empty() {
        return Ok(());
    }
    Err(Error::refused(
        format!("a restore overwrites no topic, and the cluster already has {}", listed(&taken)),
        "an interrupted restore resumes only with the --id of its backup; otherwise choose other topics or names with \
         --topic SOURCE[=TARGET], or delete those if none of their records is needed",
    ))
}

/// Sends `BEGIN` until the topics have all their partitions, or one is refused.
async fn create(
    target: &Target,
    plans: &[TopicPlan],
    validate_only: bool,
) -> Result<Vec<RestorableTopicResult>, Error> {
    let step = i32::try_from(NEW_PARTITIONS_MAX.get()).unwrap_or(i32::MAX);
    let mut count_max = step;
    loop {
        let topics: Vec<_> = plans.iter().map(|plan| limited(&plan.topic, count_max)).collect();
        let results = manage(target, BEGIN, topics, validate_only).await?;

        let is_complete = plans.iter().all(|plan| plan.topic.partition_count <= count_max);
        let is_refused = results.iter().any(|result| !result.error_code.is_none());
        if is_complete || is_refused || validate_only {
            return Ok(results);
        }
        count_max = count_max.saturating_add(step);
    }
}

fn limited(topic: &RestorableTopic, count_max: i32) -> RestorableTopic {
    RestorableTopic { partition_count: topic.partition_count.min(count_max), ..topic.clone() }
}

/// Opens the topics to clients.
pub(super) async fn finish(target: &Target, plans: &[TopicPlan]) -> Result<(), Error> {
    let mut topics = Vec::new();
    for plan in plans.iter().filter(|plan| !plan.was_finished) {
        let (name, topic_id) = (plan.topic.name.clone(), plan.topic.topic_id);
        topics.push(RestorableTopic { name, topic_id, ..Default::default() });
    }

    for part in topics.chunks(RECORDS_MAX.get()) {
        let results = manage(target, FINISH, part.to_vec(), false).await?;
        results.iter().try_for_each(check_topic)?;
    }
    Ok(())
}

/// Whether the cluster has users' topics that are not part of the restore.
pub(super) async fn has_others(target: &Target, plans: &[TopicPlan]) -> Result<bool, Error> {
    let topics = target.admin.list_topics().await?;
    let own: BTreeSet<_> =
        plans.iter().map(|plan| plan.topic.name.as_str()).chain([SCHEMAS_TOPIC]).collect();
    Ok(topics.iter().any(|topic| !topic.is_internal && !own.contains(topic.name.as_str())))
}

/// The number of topics in the next `BEGIN`.
fn request_len(plans: &[TopicPlan], records_max: usize) -> usize {
    let mut records = 0;
    let first_over = plans.iter().position(|plan| {
        records += TOPIC_RECORDS + plan.partitions.len() + plan.topic.configs.len();
        records > records_max
    });
    first_over.map_or(plans.len(), |index| index.max(1))
}

/// Both actions are idempotent, so the whole request is repeated until no result is retriable.
async fn manage(
    target: &Target,
    action: i8,
    topics: Vec<RestorableTopic>,
    validate_only: bool,
) -> Result<Vec<RestorableTopicResult>, Error> {
    let request =
        ManageRestoreRequest { restore_id: target.restore_id, action, topics, validate_only };
    let mut retries = target.retries();
    loop {
        match attempt(target, &request).await {
            Ok(results) => return Ok(results),
            Err(error) if error.is_retriable() => retries.wait_if_retriable(error).await?,
            Err(error) => return Err(refusal(error)),
        }
    }
}

async fn attempt(
    target: &Target,
    request: &ManageRestoreRequest,
) -> Result<Vec<RestorableTopicResult>, client::Error> {
    let response = target.call(request).await?;
    check(response.error_code, API, response.error_message.as_deref())?;
    check_count(API, request.topics.len(), response.topics.len())?;

    let mut retriable = response.topics.iter().filter(|result| result.error_code.is_retriable());
    retriable.try_for_each(check_topic)?;
    Ok(response.topics)
}

fn check_topic(result: &RestorableTopicResult) -> Result<(), client::Error> {
    check(result.error_code, format!("topic {}", result.name), result.error_message.as_deref())
}

/// Adds the remedy to an error that has one.
fn refusal(error: client::Error) -> Error {
    let remedy = match (&error, error.code()) {
        (client::Error::UnsupportedVersion { .. }, _) => {
            "restore into an Ottla cluster whose brokers all have `ottla backup`"
        }
        (_, Some(ErrorCode::UnsupportedVersion)) => "run `ottla cluster upgrade`",
        (_, Some(ErrorCode::InvalidReplicationFactor)) => {
            "start more brokers, or give a lower --replication-factor"
        }
        (_, Some(ErrorCode::InvalidTopicException)) => {
            "choose another name with --topic SOURCE=TARGET"
        }
        (_, Some(ErrorCode::InvalidConfig)) => {
            "configure the cluster as the topic needs it, or choose the other topics with --topic"
        }
        _ => return error.into(),
    };
    Error::refused(error.to_string(), remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restore::plan::tests::planned;

    #[test]
    fn request_has_the_topics_that_fit_and_at_least_one() {
        let plans = ["a", "b", "c"].map(|name| planned(name, name));

        // Each takes four records: two for the topic, one for its partition and one for its config.
        let lengths = [1, 7, 8, 12].map(|records_max| request_len(&plans, records_max));
        assert_eq!(lengths, [1, 1, 2, 3]);
        assert_eq!(request_len(&[], 1), 0);
    }
}
