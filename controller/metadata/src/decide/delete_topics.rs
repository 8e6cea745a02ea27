//! DeleteTopics, by name or by id. The topics go to the [trash](super::trash).

use std::collections::BTreeMap;

use protocol::{
    ErrorCode, TopicId, TopicName,
    api::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse},
};

use super::{DecideContext, Decision, Refusal, Settings};
use crate::{ClusterImage, Topic};

impl ClusterImage {
    /// `delete.topic.enable`.
    pub(super) fn allows_topic_deletion(&self, settings: &Settings) -> bool {
        !self.configs().is_turned_off("delete.topic.enable", &settings.static_config)
    }

    /// Decides a DeleteTopics request. Each topic succeeds or fails on its own.
    pub fn delete_topics(
        &self,
        request: &DeleteTopicsRequest,
        context: &DecideContext<'_>,
    ) -> Decision<DeleteTopicsResponse> {
        let settings = context.settings;
        let by_name = request.topic_names.iter().map(|name| (Some(name), TopicId::ZERO));
        let by_either = request.topics.iter().map(|topic| (topic.name.as_ref(), topic.topic_id));
        let named = by_name.chain(by_either);

        let mut requested: BTreeMap<_, usize> = BTreeMap::new();
        for topic in named.clone() {
            *requested.entry(topic).or_default() += 1;
        }
        let mut found: BTreeMap<TopicId, usize> = BTreeMap::new();
        for ((name, id), _) in requested.iter().filter(|(_, times)| **times == 1) {
            if let Ok(topic) = self.topic_to_delete(*name, *id, settings) {
                *found.entry(topic.id).or_default() += 1;
            }
        }

        let mut decision = Decision::unchanged(DeleteTopicsResponse::default());
        for (name, id) in named {
            // A topic that is listed twice, even once by name and once by id, gets a single error
            // and is not deleted.
            let topic = match requested.remove(&(name, id)) {
                None => continue,
                Some(1) => self.topic_to_delete(name, id, settings),
                Some(_) => Err(duplicate_error(name)),
            };
            let found = match topic.map(|topic| (topic, found.remove(&topic.id))) {
                Ok((_, None)) => continue,
                Ok((topic, Some(1))) => self.check_unused_by_registry(topic).map(|()| topic),
                Ok((_, Some(_))) => Err(Refusal::new(
                    ErrorCode::InvalidRequest,
                    "The provided topic name maps to an ID that was already supplied.",
                )),
                Err(refusal) => Err(refusal),
            };
            let result = match found {
                Ok(topic) => {
                    decision.records.extend(self.topic_removal(topic, context));
                    DeletableTopicResult {
                        name: Some(topic.name.clone()),
                        topic_id: topic.id,
                        ..DeletableTopicResult::default()
                    }
                }
                Err(refusal) => DeletableTopicResult {
                    name: name.cloned(),
                    topic_id: id,
                    error_code: refusal.error,
                    error_message: Some(refusal.message),
                },
            };
            decision.response.responses.push(result);
        }
        decision
    }

    fn topic_to_delete(
        &self,
        name: Option<&TopicName>,
        id: TopicId,
        settings: &Settings,
    ) -> Result<&Topic, Refusal> {
        if !self.allows_topic_deletion(settings) {
            return Err(Refusal::new(
                ErrorCode::TopicDeletionDisabled,
                "Topic deletion is disabled.",
            ));
        }
        let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
        match (name, id) {
            (None, TopicId::ZERO) => invalid("Neither topic name nor id were specified."),
            (Some(name), TopicId::ZERO) => self.topics().get(name.as_str()).ok_or_else(|| {
                Refusal::new(
                    ErrorCode::UnknownTopicOrPartition,
                    "This server does not host this topic-partition.",
                )
            }),
            (None, id) => self.topics().by_id(id).ok_or_else(|| {
                Refusal::new(ErrorCode::UnknownTopicId, "This server does not host this topic ID.")
            }),
            (Some(_), _) => invalid("You may not specify both topic name and topic id."),
        }
    }
}

fn duplicate_error(name: Option<&TopicName>) -> Refusal {
    let message = if name.is_some() { "Duplicate topic name." } else { "Duplicate topic id." };
    Refusal::new(ErrorCode::InvalidRequest, message)
}

#[cfg(test)]
mod tests;
