//! OffsetDelete: deletes a group's offsets for topics that it doesn't subscribe to.

use protocol::{
    ErrorCode, TopicPartition,
    api::offset_delete::{
        OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
        OffsetDeleteResponseTopic,
    },
};

use super::{Groups, classic::check_group_id};
use crate::{
    CommittedOffsets, Effects, Now, RequestId, Response, committed_offsets::tombstone,
    effects::EffectsBuilder,
};

impl Groups {
    /// OffsetDelete. The caller removes unknown and unauthorized topics from the request.
    pub fn offset_delete(
        &mut self,
        request_id: RequestId,
        request: OffsetDeleteRequest,
        offsets: &impl CommittedOffsets,
        now: Now,
    ) -> Effects {
        let mut effects = EffectsBuilder::new(now, self.config);
        let group = self.groups.get(&request.group_id).ok_or(ErrorCode::GroupIdNotFound);
        let subscribed = check_group_id(&request.group_id)
            .and_then(|()| group.and_then(|group| group.check_offset_delete()));
        let subscribed = match subscribed {
            Ok(subscribed) => subscribed,
            Err(error_code) => {
                let response = OffsetDeleteResponse { error_code, ..Default::default() };
                effects.respond(request_id, Response::OffsetDelete(response));
                return effects.build();
            }
        };
        let mut response = OffsetDeleteResponse::default();
        for topic in request.topics {
            let is_subscribed = subscribed.as_ref().is_none_or(|names| names.contains(&topic.name));
            let stored = topic.partitions.iter().filter_map(|it| {
                let partition =
                    TopicPartition { topic: topic.name.clone(), partition: it.partition_index };
                offsets.get(&request.group_id, &partition).map(|it| (it.topic_id, it.is_copied))
            });
            let error_code = match is_subscribed {
                true => ErrorCode::GroupSubscribedToTopic,
                false if self.would_be_restored(&request.group_id, stored) => {
                    ErrorCode::PolicyViolation
                }
                false => ErrorCode::None,
            };
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for partition_index in
                topic.partitions.iter().map(|partition| partition.partition_index)
            {
                partitions.push(OffsetDeleteResponsePartition { partition_index, error_code });
                let partition =
                    TopicPartition { topic: topic.name.clone(), partition: partition_index };
                if error_code == ErrorCode::None
                    && (offsets.contains(&request.group_id, &partition)
                        || offsets.pending().contains(&request.group_id, &partition))
                {
                    effects.append(tombstone(&request.group_id, partition));
                }
            }
            response.topics.push(OffsetDeleteResponseTopic { name: topic.name, partitions });
        }
        effects.respond_when_committed(request_id, Response::OffsetDelete(response));
        effects.build()
    }
}
