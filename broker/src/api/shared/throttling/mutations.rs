//! `controller_mutation_rate` (KIP-599): charges the partitions that a request creates or deletes.
//!
//! The active controller keeps the budgets, under the principal and client id that a forwarded request
//! carries. Topics are charged in request order before the decision, so that concurrent requests see
//! each other's debt. A topic that fails costs nothing, and reports its own error even in debt.

use std::{collections::BTreeMap, time::Duration};

use ::metadata::quota::AppliedQuota;
use base::security::quota::QuotaManager;
use controller::Controller;
use protocol::{
    ErrorCode, TopicName,
    api::{
        create_partitions::{
            CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
        },
        create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse},
        delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse},
    },
    quota::QuotaKey,
};
use tokio::time::Instant;

use super::to_millis;
use crate::api::{Broker, RequestContext, metadata::is_internal};

/// The first versions that know THROTTLING_QUOTA_EXCEEDED. Older ones are only delayed.
const CREATE_TOPICS_STRICT_FROM: i16 = 6;
const CREATE_PARTITIONS_STRICT_FROM: i16 = 3;
const DELETE_TOPICS_STRICT_FROM: i16 = 5;

const EXCEEDED: ErrorCode = ErrorCode::ThrottlingQuotaExceeded;
const EXCEEDED_MESSAGE: &str = "The controller_mutation_rate quota has been exceeded.";

/// [`Controller::create_topics`] within the client's quota.
pub(in crate::api) async fn create_topics(
    broker: &Broker,
    context: &RequestContext,
    controller: &Controller,
    mut request: CreateTopicsRequest,
) -> Result<CreateTopicsResponse, ErrorCode> {
    let charges = Charges::new(broker, context, controller, CREATE_TOPICS_STRICT_FROM);
    let Some(mut charges) = charges.filter(|_| !request.validate_only) else {
        return controller.create_topics(request).await;
    };
    let trial = CreateTopicsRequest { validate_only: true, ..request.clone() };
    let mut refused = BTreeMap::new();
    for result in controller.create_topics(trial).await?.topics {
        let name = result.name.clone();
        let partitions = usize::try_from(result.num_partitions).unwrap_or(0);
        if !result.error_code.is_none() {
            refused.insert(name, result);
        // A coordinator's topic serves all clients, whichever of them causes its creation.
        } else if !is_internal(&name) && !charges.admit(&name, partitions) {
            let result = CreatableTopicResult {
                name: name.clone(),
                error_code: EXCEEDED,
                error_message: Some(EXCEEDED_MESSAGE.to_owned()),
                ..Default::default()
            };
            refused.insert(name, result);
        }
    }
    request.topics.retain(|topic| !refused.contains_key(&topic.name));
    let mut response = controller.create_topics(request).await?;
    let failed = response.topics.iter().filter(|topic| !topic.error_code.is_none());
    response.throttle_time_ms = charges.settle(failed.map(|topic| &topic.name));
    response.topics.extend(refused.into_values());
    Ok(response)
}

/// [`Controller::create_partitions`] within the client's quota.
pub(in crate::api) async fn create_partitions(
    broker: &Broker,
    context: &RequestContext,
    controller: &Controller,
    mut request: CreatePartitionsRequest,
) -> Result<CreatePartitionsResponse, ErrorCode> {
    let charges = Charges::new(broker, context, controller, CREATE_PARTITIONS_STRICT_FROM);
    let Some(mut charges) = charges.filter(|_| !request.validate_only) else {
        return controller.create_partitions(request).await;
    };
    let image = controller.image();
    let counts: BTreeMap<_, _> =
        request.topics.iter().map(|it| (it.name.clone(), it.count)).collect();
    let trial = CreatePartitionsRequest { validate_only: true, ..request.clone() };
    let mut refused = BTreeMap::new();
    for result in controller.create_partitions(trial).await?.results {
        let name = result.name.clone();
        let count = counts.get(&name).and_then(|count| usize::try_from(*count).ok());
        let current = image.topics().get(name.as_str()).map_or(0, |topic| topic.partition_count());
        if !result.error_code.is_none() {
            refused.insert(name, result);
        } else if !charges.admit(&name, count.unwrap_or(0).saturating_sub(current)) {
            let error_message = Some(EXCEEDED_MESSAGE.to_owned());
            let result =
                CreatePartitionsTopicResult { error_code: EXCEEDED, error_message, ..result };
            refused.insert(name, result);
        }
    }
    request.topics.retain(|topic| !refused.contains_key(&topic.name));
    let mut response = controller.create_partitions(request).await?;
    let failed = response.results.iter().filter(|topic| !topic.error_code.is_none());
    response.throttle_time_ms = charges.settle(failed.map(|topic| &topic.name));
    response.results.extend(refused.into_values());
    Ok(response)
}

/// [`Controller::delete_topics`] within the client's quota. The request lists all in `topics`.
pub(in crate::api) async fn delete_topics(
    broker: &Broker,
    context: &RequestContext,
    controller: &Controller,
    mut request: DeleteTopicsRequest,
) -> Result<DeleteTopicsResponse, ErrorCode> {
    let Some(mut charges) = Charges::new(broker, context, controller, DELETE_TOPICS_STRICT_FROM)
    else {
        return controller.delete_topics(request).await;
    };
    let image = controller.image();
    let mut refused = BTreeMap::new();
    request.topics.retain(|requested| {
        let topic = match &requested.name {
            Some(name) => image.topics().get(name.as_str()),
            None => image.topics().by_id(requested.topic_id),
        };
        let Some(topic) = topic else { return true };
        let is_admitted = !refused.contains_key(&topic.name)
            && charges.admit(&topic.name, topic.partition_count());
        if !is_admitted {
            let result = DeletableTopicResult {
                name: requested.name.clone(),
                topic_id: requested.topic_id,
                error_code: EXCEEDED,
                error_message: Some(EXCEEDED_MESSAGE.to_owned()),
            };
            refused.insert(topic.name.clone(), result);
        }
        is_admitted
    });
    let mut response = controller.delete_topics(request).await?;
    let failed = response.responses.iter().filter(|topic| !topic.error_code.is_none());
    response.throttle_time_ms = charges.settle(failed.filter_map(|failed| {
        failed.name.as_ref().or_else(|| Some(&image.topics().by_id(failed.topic_id)?.name))
    }));
    response.responses.extend(refused.into_values());
    Ok(response)
}

/// The charges of one request. They stay if its outcome is unknown.
struct Charges<'a> {
    manager: &'a QuotaManager,
    quota: AppliedQuota,
    is_strict: bool,
    admitted: BTreeMap<TopicName, u32>,
    has_refused: bool,
}

impl<'a> Charges<'a> {
    /// `None` if the client has no such quota, or this controller will refuse the request anyway.
    fn new(
        broker: &'a Broker,
        context: &RequestContext,
        controller: &Controller,
        strict_from: i16,
    ) -> Option<Self> {
        let image = controller.image();
        if image.client_quotas().is_empty() || !controller.is_active() {
            return None;
        }
        let client = context.quota_client();
        Some(Self {
            manager: &broker.quotas,
            quota: image.client_quotas().for_client(&client, QuotaKey::ControllerMutationRate)?,
            is_strict: context.api_version >= strict_from,
            admitted: BTreeMap::new(),
            has_refused: false,
        })
    }

    fn admit(&mut self, topic: &TopicName, partitions: usize) -> bool {
        if self.admitted.contains_key(topic) {
            return true;
        }
        let partitions = u32::try_from(partitions).unwrap_or(u32::MAX);
        let is_admitted =
            self.manager.charge_mutation(&self.quota, partitions, self.is_strict, Instant::now());
        if is_admitted {
            self.admitted.insert(topic.clone(), partitions);
        }
        self.has_refused |= !is_admitted;
        is_admitted
    }

    /// Refunds the topics that failed, and returns the response's `throttle_time_ms`. As in Kafka,
    /// a client that can be refused is delayed only once it was.
    fn settle<'t>(mut self, failed: impl Iterator<Item = &'t TopicName>) -> i32 {
        let now = Instant::now();
        for partitions in failed.filter_map(|topic| self.admitted.remove(topic)) {
            self.manager.refund_mutation(&self.quota, partitions, now);
        }
        let is_delayed = self.has_refused || !self.is_strict;
        to_millis(match is_delayed {
            true => self.manager.mutation_delay(&self.quota, now),
            false => Duration::ZERO,
        })
    }
}
