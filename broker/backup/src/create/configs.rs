//! Reads the configs of topics and of other resources.

use archive::ConfigValue;
use metadata::config::{INHERITED_KEYS, SourceValue, translate_configs};
use protocol::{
    ErrorCode, TopicName,
    api::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
        DescribeConfigsResult, RESOURCE_TOPIC, SOURCE_TOPIC,
    },
    limit,
    variation::Limit,
};

use super::{Fault, requests::refusal};
use crate::cut::Source;

const RESOURCES_PER_REQUEST_MAX: Limit = limit!(200, 1..=4);

/// The stored configs of one resource.
pub(super) type Described = Result<Vec<ConfigValue>, Fault>;

/// One result for each topic, in order.
pub(super) async fn of_topics(source: &Source, topics: &[TopicName]) -> Vec<Described> {
    let names: Vec<String> = topics.iter().map(ToString::to_string).collect();
    describe(source, RESOURCE_TOPIC, &names, topic_configs).await
}

/// One result for each name, in order. `select` chooses the configs to keep.
pub(super) async fn describe(
    source: &Source,
    resource_type: i8,
    names: &[String],
    select: fn(&[DescribeConfigsResourceResult]) -> Vec<ConfigValue>,
) -> Vec<Described> {
    let mut described = Vec::with_capacity(names.len());
    for chunk in names.chunks(RESOURCES_PER_REQUEST_MAX.get()) {
        let mut request = DescribeConfigsRequest::default();
        for name in chunk {
            request.resources.push(DescribeConfigsResource {
                resource_type,
                resource_name: name.clone(),
                configuration_keys: None,
            });
        }

        let response =
            source.call_any(&request, 1, |response| retriable_error(&response.results)).await;
        let results = match response {
            Ok(response) => response.results,
            Err(fault) => {
                // The other requests would each wait for the timeout too.
                described.resize(names.len(), Err(fault));
                break;
            }
        };

        for name in chunk {
            described.push(match results.iter().find(|result| result.resource_name == *name) {
                Some(result) if result.error_code.is_none() => Ok(select(&result.configs)),
                Some(result) if result.error_code == ErrorCode::UnknownTopicOrPartition => {
                    Err(Fault::Changed("the topic was deleted".to_owned()))
                }
                Some(result) => Err(refusal(result.error_code)),
                None => Err(Fault::Transient("the response lacks them".to_owned())),
            });
        }
    }
    described
}

/// The first error for which the request is sent again. A deleted topic does not return.
fn retriable_error(results: &[DescribeConfigsResult]) -> ErrorCode {
    let mut codes = results.iter().map(|result| result.error_code);
    let retriable =
        codes.find(|code| code.is_retriable() && *code != ErrorCode::UnknownTopicOrPartition);
    retriable.unwrap_or(ErrorCode::None)
}

/// A topic's overrides, and the inherited values that decide which records it accepts and keeps.
fn topic_configs(described: &[DescribeConfigsResourceResult]) -> Vec<ConfigValue> {
    let values = described.iter().map(|config| {
        let value = config.value.clone().filter(|_| !config.is_sensitive);
        (
            config.name.clone(),
            SourceValue { value, is_override: config.config_source == SOURCE_TOPIC },
        )
    });

    let mut configs = Vec::new();
    for (name, SourceValue { value, is_override }) in translate_configs(values.collect()) {
        if let Some(value) =
            value.filter(|_| is_override || INHERITED_KEYS.contains(&name.as_str()))
        {
            configs.push(ConfigValue { name, value, is_inherited: !is_override });
        }
    }
    configs
}

#[cfg(test)]
mod tests {
    use protocol::api::describe_configs::SOURCE_DEFAULT;

    use super::*;

    #[test]
    fn topic_keeps_translated_overrides_and_inherited_retention() {
        let config = |name: &str, value: &str, config_source| DescribeConfigsResourceResult {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            config_source,
            ..Default::default()
        };
        let kept = topic_configs(&[
            config("segment.bytes", "100", SOURCE_TOPIC),
            config("segment.ms", "7", SOURCE_DEFAULT),
            config("retention.ms", "-1", SOURCE_DEFAULT),
            DescribeConfigsResourceResult {
                is_sensitive: true,
                ..config("key", "a", SOURCE_TOPIC)
            },
        ]);

        let kept: Vec<_> = kept
            .iter()
            .map(|config| (config.name.as_str(), config.value.as_str(), config.is_inherited))
            .collect();
        assert_eq!(kept, [("retention.ms", "-1", true), ("segment.bytes", "1048576", false)]);
    }
}
