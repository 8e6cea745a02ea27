//! Finds the topic for a share-partition's dead letters, and creates it at the first one.

use base::config::topic_config;
use metadata::{ClusterImage, ConfigResource};
use protocol::{
    ErrorCode, TopicId, TopicName,
    api::create_topics::{
        CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
    },
};
use tracing::info;

use super::SharePartitionManager;

/// The topic key with which a named topic consents to dead letters. The broker produces as itself, so
/// this key and the name's prefix stand in for an ACL.
const TOPIC_KEY: &str = "errors.deadletterqueue.group.enable";
const PREFIX_KEY: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE_KEY: &str = "errors.deadletterqueue.auto.create.topics.enable";

impl SharePartitionManager {
    /// The dead-letter topic of `source`, for a group that names none. The error is the cause to log.
    pub(super) async fn automatic_topic(&self, source: &TopicName) -> Result<TopicId, String> {
        let find = |image: &ClusterImage| Some(image.dead_letter_topic(source.as_str())?.id);
        let image = self.cluster.metadata.owned_image();
        if let Some(id) = find(&image) {
            return Ok(id);
        }

        let topic = image.topics().get(source.as_str()).ok_or("the source topic is deleted")?;
        let new = topic_config::with_layers(&self.config, &image, source.as_str(), |layers| {
            image.new_dead_letter_topic(topic, layers)
        });
        self.create(new.ok_or("other topics have all names of the dead-letter topic")?).await?;

        find(&self.cluster.metadata.image()).ok_or_else(|| "the topic is being created".to_owned())
    }

    /// The topic that a group names, if it accepts dead letters. The broker creates it if it may.
    pub(super) async fn named_topic(&self, name: &str) -> Result<TopicId, String> {
        let (config, image) = (&self.config, self.cluster.metadata.owned_image());
        let dynamic = |key| image.configs().broker_value(config.node_id, key).map(str::trim);
        let is_true = |text: &str| text.trim().eq_ignore_ascii_case("true");

        let prefix = dynamic(PREFIX_KEY).unwrap_or(&config.share.dead_letter_prefix);
        if !name.starts_with(prefix) {
            return Err(format!("the topic's name does not start with {prefix:?} ({PREFIX_KEY})"));
        }

        if let Some(topic) = image.topics().get(name) {
            let consent = image.configs().get(&ConfigResource::topic(name), TOPIC_KEY);
            return match consent.is_some_and(is_true) {
                true => Ok(topic.id),
                false => Err(format!("the topic lacks {TOPIC_KEY}=true")),
            };
        }

        if !dynamic(AUTO_CREATE_KEY).map_or(config.share.creates_dead_letter_topics, is_true) {
            return Err(format!("the topic does not exist, and {AUTO_CREATE_KEY} is false"));
        }
        let topic = CreatableTopic {
            name: TopicName::from(name),
            num_partitions: config.num_partitions,
            replication_factor: config.default_replication_factor,
            configs: vec![CreatableTopicConfig {
                name: TOPIC_KEY.to_owned(),
                value: Some("true".to_owned()),
            }],
            ..Default::default()
        };
        self.create(topic).await?;

        // The next attempt finds the topic in the metadata, and checks it.
        Err("the topic is being created".to_owned())
    }

    /// Waits briefly until this broker has a topic of that name, which someone else may have created.
    async fn create(&self, topic: CreatableTopic) -> Result<(), String> {
        let name = topic.name.clone();
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        let error_of = |response: &CreateTopicsResponse| {
            response.topics.first().map(|topic| topic.error_code).unwrap_or_default()
        };
        let response = self.forwarder.send_as_node(&request, error_of).await;
        let mut response =
            response.map_err(|error| format!("{name} cannot be created: {error}"))?;

        match error_of(&response) {
            ErrorCode::None => info!(topic = %name, "created a dead-letter topic"),
            ErrorCode::TopicAlreadyExists => {}
            error => {
                let message = response.topics.pop().and_then(|topic| topic.error_message);
                let reason = message.unwrap_or_else(|| error.to_string());
                return Err(format!("{name} cannot be created: {reason}"));
            }
        }

        self.cluster.metadata.wait_until(|image| image.topics().get(name.as_str()).is_some()).await;
        Ok(())
    }
}
