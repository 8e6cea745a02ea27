//! Administers share groups and their start offsets (KIP-932).

use std::collections::BTreeMap;

use protocol::{
    GroupId, Offset, TopicName, TopicPartition,
    api::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
            AlterShareGroupOffsetsRequestTopic,
        },
        delete_share_group_offsets::{
            DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
        },
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
        },
        share_group_describe::{DescribedGroup, Member, ShareGroupDescribeRequest},
    },
};

use super::{
    Admin, GroupDescription, GroupResults, MemberDescription, TopicResults, groups::subject,
    missing_from_response,
};
use crate::{by_topic::by_topic, connection::Connection, error::Error};

/// A share group's progress in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharePartitionOffset {
    /// Every record before it is finished. `None` before the group's first fetch.
    pub start_offset: Option<Offset>,
    /// The number of unfinished offsets, if the brokers know it (KIP-1226).
    pub lag: Option<i64>,
    /// The number of records that wait for their dead letters. Only Ottla reports it.
    pub pending_dead_letters: i64,
    /// Whether those records keep the partition from delivering new ones.
    pub is_stopped: bool,
}

impl Admin {
    /// Describes share groups. Several members may have the same partition.
    ///
    /// # Errors
    /// Errors are reported per group: GROUP_ID_NOT_FOUND if it does not exist or has another type.
    pub async fn describe_share_groups(
        &self,
        groups: &[GroupId],
    ) -> GroupResults<GroupDescription> {
        let (pool, mut results) = (self.pool(), BTreeMap::new());
        for group in groups {
            let request =
                &ShareGroupDescribeRequest { group_ids: vec![group.clone()], ..Default::default() };
            let describe = |connection: Connection| async move {
                let described = connection.call(request).await?.groups.pop();
                let described = described.ok_or_else(|| missing_from_response(subject(group)))?;
                let message = described.error_message.as_deref();
                Error::check(described.error_code, subject(group), message)?;
                Ok(description(described))
            };
            results.insert(group.clone(), self.call_coordinator(&pool, group, describe).await);
        }
        results
    }

    /// The start offset and the lag of each partition of a share group.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let offsets = admin.list_share_group_offsets(&"resizers".into()).await?;
    /// let lag: i64 = offsets.values().filter_map(|partition| partition.lag).sum();
    /// println!("{lag} records are unfinished");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If a coordinator does not respond. An unknown group has no offsets and is not an error.
    pub async fn list_share_group_offsets(
        &self,
        group: &GroupId,
    ) -> Result<BTreeMap<TopicPartition, SharePartitionOffset>, Error> {
        let all = DescribeShareGroupOffsetsRequestGroup { group_id: group.clone(), topics: None };
        let request = &DescribeShareGroupOffsetsRequest { groups: vec![all] };
        let list = |connection: Connection| async move {
            let described = connection.call(request).await?.groups.pop();
            let described = described.ok_or_else(|| missing_from_response(subject(group)))?;
            Error::check(described.error_code, subject(group), described.error_message.as_deref())?;
            let mut offsets = BTreeMap::new();
            for topic in described.topics {
                for entry in topic.partitions {
                    let partition = entry.partition_index;
                    let at = TopicPartition { topic: topic.topic_name.clone(), partition };
                    let offset =
                        match Error::check(entry.error_code, &at, entry.error_message.as_deref()) {
                            Ok(()) => SharePartitionOffset {
                                start_offset: Some(entry.start_offset).filter(|it| it.0 >= 0),
                                lag: Some(entry.lag).filter(|lag| *lag >= 0),
                                pending_dead_letters: entry.pending_dead_letters,
                                is_stopped: entry.is_stopped,
                            },
                            // An offline or deleted partition must not hide the others.
                            Err(error) if error.indicates_stale_metadata() => Default::default(),
                            Err(error) => return Err(error),
                        };
                    offsets.insert(at, offset);
                }
            }
            Ok(offsets)
        };
        self.call_coordinator(&self.pool(), group, list).await
    }

    /// Sets start offsets of a share group that has no members, and drops the delivery state of
    /// those partitions. Creates the group if it does not exist.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP, or GROUP_ID_NOT_FOUND for a group of another type. Also the first error of a
    /// partition; the other partitions are then still altered.
    pub async fn alter_share_group_offsets(
        &self,
        group: &GroupId,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), Error> {
        let partitions = offsets.iter().map(|(at, &start_offset)| {
            let partition_index = at.partition;
            (at, AlterShareGroupOffsetsRequestPartition { partition_index, start_offset })
        });
        let topic = |(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic {
            topic_name,
            partitions,
        };
        let topics = by_topic(partitions).map(topic).collect();
        let request = &AlterShareGroupOffsetsRequest { group_id: group.clone(), topics };
        let alter = |connection: Connection| async move {
            let response = connection.call(request).await?;
            Error::check(response.error_code, subject(group), response.error_message.as_deref())?;
            for topic in response.responses {
                for entry in topic.partitions {
                    let partition = entry.partition_index;
                    let at = TopicPartition { topic: topic.topic_name.clone(), partition };
                    Error::check(entry.error_code, at, entry.error_message.as_deref())?;
                }
            }
            Ok(())
        };
        self.call_coordinator(&self.pool(), group, alter).await
    }

    /// Deletes the state of some topics in a share group that has no members. Its next members start
    /// there according to `share.auto.offset.reset`.
    ///
    /// # Errors
    /// NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND. Each topic has its own result.
    pub async fn delete_share_group_offsets(
        &self,
        group: &GroupId,
        topics: &[TopicName],
    ) -> Result<TopicResults, Error> {
        let topic =
            |name: &TopicName| DeleteShareGroupOffsetsRequestTopic { topic_name: name.clone() };
        let request = &DeleteShareGroupOffsetsRequest {
            group_id: group.clone(),
            topics: topics.iter().map(topic).collect(),
        };
        let delete = |connection: Connection| async move {
            let response = connection.call(request).await?;
            Error::check(response.error_code, subject(group), response.error_message.as_deref())?;
            Ok(response.responses)
        };
        let missing = |name: &TopicName| Err(missing_from_response(format_args!("topic {name}")));
        let mut results: BTreeMap<_, _> =
            topics.iter().map(|it| (it.clone(), missing(it))).collect();
        for entry in self.call_coordinator(&self.pool(), group, delete).await? {
            let (name, message) = (entry.topic_name, entry.error_message.as_deref());
            let result = Error::check(entry.error_code, format_args!("topic {name}"), message);
            results.insert(name, result);
        }
        Ok(results)
    }
}

fn description(group: DescribedGroup) -> GroupDescription {
    let member = |member: Member| {
        let assignment = member.assignment.topic_partitions.into_iter().flat_map(|topic| {
            let at = move |partition| TopicPartition { topic: topic.topic_name.clone(), partition };
            topic.partitions.into_iter().map(at)
        });
        let description = MemberDescription {
            instance_id: None,
            client_id: member.client_id,
            client_host: member.client_host,
            assignment: assignment.collect(),
        };
        (member.member_id, description)
    };
    GroupDescription {
        state: group.group_state,
        protocol_type: "share".to_owned(),
        assignor: group.assignor_name,
        members: group.members.into_iter().map(member).collect(),
    }
}
