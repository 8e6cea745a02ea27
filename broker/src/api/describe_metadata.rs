//! DescribeMetadata (an Ottla extension): this broker's metadata image as snapshot records, without
//! sensitive values. It is not forwarded, so it also works while no controller is active.

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::{ClusterImage, MetadataRecord, RecordBatch};
use base::{
    config::broker_key,
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode,
    api::describe_metadata::{
        DescribeMetadataRequest, DescribeMetadataResponse, TOPICS_ALL_VISIBLE, TOPICS_SOME_HIDDEN,
    },
};

use super::shared::config_access::may_describe;
use crate::api::{Broker, RequestContext};

/// A page ends with the topic that takes its records past this size.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// The number of records that are encoded between two chances to yield.
const RECORDS_PER_STEP_MAX: usize = 1000;

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeMetadataRequest,
) -> DescribeMetadataResponse {
    if !context.allows(&broker, Operation::Describe, Resource::Cluster) {
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        return DescribeMetadataResponse { error_code, ..DescribeMetadataResponse::default() };
    }

    // The index is published after the image, so the image is at least this new.
    let index = broker.cluster.metadata.index();
    let image = broker.cluster.metadata.owned_image();
    let level = image.metadata_version();
    let mut response = DescribeMetadataResponse { index, ..DescribeMetadataResponse::default() };

    if request.first_topic.is_none() {
        let mut records = image.redacted_cluster_records(broker_key);
        if !context.may_see(&broker, Operation::DescribeConfigs, Resource::Cluster) {
            records.retain(|record| !matches!(record, MetadataRecord::ClientQuota(_)));
            hide_static_values(&mut records);
        }
        if !request.include_life {
            records.retain(|record| !matches!(record, MetadataRecord::Life(_)));
        }
        hide_config_values(&broker, &context, &mut records);
        response.records = RecordBatch::pack(&records, level).records;
    }

    // For given names or a cursor, the result would reveal the names of hidden topics.
    if request.first_topic.is_none() && request.topics.is_none() {
        response.topic_visibility = topic_visibility(&broker, &context, &image).await;
    }

    let names = request.topics.map(BTreeSet::from_iter);
    let first = request.first_topic.unwrap_or_default();
    let (mut budget, mut bytes) = (YieldBudget::start(), 0);
    for topic in image.topics().iter() {
        let resource = Resource::Topic(&topic.name);
        let is_requested = names.as_ref().is_none_or(|names| names.contains(&topic.name));
        if topic.name < first
            || !is_requested
            || !context.may_see(&broker, Operation::Describe, resource)
        {
            continue;
        }
        if bytes >= PAGE_BYTES_MAX {
            response.next_topic = Some(topic.name.clone());
            break;
        }
        if image.mirrors().is_restoring(topic.id) {
            response.restoring_topics.push(topic.name.clone());
        }

        let mut records = image.redacted_topic_records(topic);
        hide_config_values(&broker, &context, &mut records);
        for step in records.chunks(RECORDS_PER_STEP_MAX) {
            budget.maybe_yield().await;
            let encoded = RecordBatch::pack(step, level).records;
            bytes += encoded.iter().map(|record| record.len()).sum::<usize>();
            response.records.extend(encoded);
        }
    }
    response
}

async fn topic_visibility(broker: &Broker, context: &RequestContext, image: &ClusterImage) -> i8 {
    let mut budget = YieldBudget::start();
    for topic in image.topics().iter() {
        budget.maybe_yield().await;
        if !context.may_see(broker, Operation::Describe, Resource::Topic(&topic.name)) {
            return TOPICS_SOME_HIDDEN;
        }
    }
    TOPICS_ALL_VISIBLE
}

/// Removes the values of the nodes' static configurations.
fn hide_static_values(records: &mut [MetadataRecord]) {
    for record in records {
        match record {
            MetadataRecord::Controller(controller) => controller.values.clear(),
            MetadataRecord::RegisterBroker(registration) => {
                let features = &mut registration.features;
                features.retain(|feature| {
                    ::metadata::config::parse_shared_feature(&feature.name).is_none()
                });
            }
            _ => {}
        }
    }
}

/// Removes the values that DescribeConfigs would refuse.
fn hide_config_values(broker: &Broker, context: &RequestContext, records: &mut [MetadataRecord]) {
    for record in records {
        if let MetadataRecord::Config(config) = record
            && !may_describe(broker, context, (config.resource_type, &config.resource_name))
        {
            config.value = None;
        }
    }
}
