//! Administers consumer groups and Streams groups, and their committed offsets.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    ErrorCode, GroupId, GroupInstanceId, MemberId, TopicName, TopicPartition,
    api::{
        consumer_group_describe::{self, ConsumerGroupDescribeRequest},
        delete_groups::DeleteGroupsRequest,
        describe_groups::{DescribeGroupsRequest, DescribedGroup, DescribedGroupMember},
        list_groups::{ListGroupsRequest, ListedGroup},
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
        },
        streams_group_describe::{self, StreamsGroupDescribeRequest},
    },
};

use super::{Admin, missing_from_response, should_retry};
use crate::{
    cluster::Pool,
    connection::Connection,
    coordinator::Coordinator,
    error::Error,
    group::{
        GroupMetadata, Offsets,
        consumer_protocol::{PROTOCOL_TYPE, decode_assignment},
        offsets::{Pending, commit, commit_request, fetch},
    },
};

/// A result per group.
pub type GroupResults<T> = BTreeMap<GroupId, Result<T, Error>>;

/// A group, as described by its coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// `Stable` or `Empty`. During a rebalance, `PreparingRebalance` or `CompletingRebalance` in
    /// the classic protocol, and `Assigning` or `Reconciling` in the consumer protocol.
    pub state: String,
    /// The protocol type, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The partition assignor. Empty for a classic group that is not stable.
    pub assignor: String,
    /// The members, by member id.
    pub members: BTreeMap<MemberId, MemberDescription>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDescription {
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<GroupInstanceId>,
    /// The member's `client.id`.
    pub client_id: String,
    /// The host that the member connects from.
    pub client_host: String,
    /// The assigned partitions. Empty in a classic group that is not stable.
    pub assignment: BTreeSet<TopicPartition>,
}

impl Admin {
    /// Lists all groups, sorted by id, by querying every broker. `group_type` is `classic`,
    /// `consumer`, `share` or `streams`.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// for group in admin.list_groups().await? {
    ///     println!("{}: {}", group.group_id, group.group_state);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If any broker does not respond, because the list would be incomplete.
    pub async fn list_groups(&self) -> Result<Vec<ListedGroup>, Error> {
        self.cluster.retry(|| self.cluster.refresh(&[])).await?;
        let pool = Pool::new(self.cluster.clone());
        let mut groups = BTreeMap::new();
        for broker in self.cluster.brokers() {
            let (pool, id) = (&pool, broker.id);
            let send = || async move {
                let connection = pool.connection(id).await?;
                let response = connection.call(&ListGroupsRequest::default()).await?;
                let subject = format!("ListGroups from broker {id}");
                Error::check(response.error_code, subject, None)?;
                Ok(response.groups)
            };
            let theirs = self.cluster.retry(send).await?;
            groups.extend(theirs.into_iter().map(|group| (group.group_id.clone(), group)));
        }
        Ok(groups.into_values().collect())
    }

    /// Describes groups of either protocol and their members.
    ///
    /// # Errors
    /// Errors are reported per group: GROUP_ID_NOT_FOUND if it does not exist.
    pub async fn describe_consumer_groups(
        &self,
        groups: &[GroupId],
    ) -> GroupResults<GroupDescription> {
        let (pool, mut results) = (self.pool(), BTreeMap::new());
        for group in groups {
            results.insert(group.clone(), self.describe(&pool, group).await);
        }
        results
    }

    async fn describe(&self, pool: &Arc<Pool>, group: &GroupId) -> Result<GroupDescription, Error> {
        let describe = |connection: Connection| async move {
            match describe_consumer(&connection, group).await {
                // It may be a classic group, or the broker may not support KIP-848.
                Err(error)
                    if matches!(error, Error::UnsupportedVersion { .. })
                        || matches!(
                            error.code(),
                            Some(ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion)
                        ) =>
                {
                    describe_classic(&connection, group).await
                }
                described => described,
            }
        };
        self.call_coordinator(pool, group, describe).await
    }

    /// Describes Streams groups: their topology, members and tasks (KIP-1071). Their offsets are
    /// listed and altered like those of consumer groups.
    ///
    /// # Errors
    /// Errors are reported per group: GROUP_ID_NOT_FOUND if it does not exist or has another type.
    pub async fn describe_streams_groups(
        &self,
        groups: &[GroupId],
    ) -> GroupResults<streams_group_describe::DescribedGroup> {
        let (pool, mut results) = (self.pool(), BTreeMap::new());
        for group in groups {
            let group_ids = vec![group.clone()];
            let request = &StreamsGroupDescribeRequest { group_ids, ..Default::default() };
            let describe = |connection: Connection| async move {
                let described = connection.call(request).await?.groups.pop();
                let described = described.ok_or_else(|| missing_from_response(subject(group)))?;
                let message = described.error_message.as_deref();
                Error::check(described.error_code, subject(group), message)?;
                Ok(described)
            };
            results.insert(group.clone(), self.call_coordinator(&pool, group, describe).await);
        }
        results
    }

    /// Deletes groups of any type, and their offsets.
    ///
    /// # Errors
    /// Errors are reported per group: NON_EMPTY_GROUP if it has members.
    pub async fn delete_consumer_groups(&self, groups: &[GroupId]) -> GroupResults<()> {
        let (pool, mut results) = (self.pool(), BTreeMap::new());
        for group in groups {
            results.insert(group.clone(), self.delete(&pool, group).await);
        }
        results
    }

    async fn delete(&self, pool: &Arc<Pool>, group: &GroupId) -> Result<(), Error> {
        let request = &DeleteGroupsRequest { groups_names: vec![group.clone()] };
        let delete = |connection: Connection| async move {
            let deleted = connection.call(request).await?.results.pop();
            let deleted = deleted.ok_or_else(|| missing_from_response(subject(group)))?;
            Error::check(deleted.error_code, subject(group), None)
        };
        self.call_coordinator(pool, group, delete).await
    }

    /// All committed offsets of a group. Those of open transactions are not included.
    ///
    /// # Errors
    /// If the coordinator does not respond. An unknown group has no offsets and is not an error.
    pub async fn list_consumer_group_offsets(&self, group: &GroupId) -> Result<Offsets, Error> {
        let offsets = self
            .call_coordinator(&self.pool(), group, |connection| async move {
                fetch(&connection, group, None, Pending::Ignore).await
            })
            .await?;
        Ok(offsets.into_iter().filter_map(|(at, committed)| Some((at, committed?))).collect())
    }

    /// Commits offsets for a group that has no members.
    ///
    /// ```no_run
    /// use client::{Offsets, protocol::{Offset, PartitionIndex, TopicPartition}};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let first = TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) };
    /// let again = Offsets::from([(first, Offset(0).into())]);
    /// admin.alter_consumer_group_offsets(&"billing".into(), &again).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// UNKNOWN_MEMBER_ID if the group has members, which would overwrite the offsets. Also if a
    /// partition does not exist; the other partitions are then still committed.
    pub async fn alter_consumer_group_offsets(
        &self,
        group: &GroupId,
        offsets: &Offsets,
    ) -> Result<(), Error> {
        let non_member = GroupMetadata::from(group.clone());
        let request = &commit_request(&non_member, offsets);
        self.call_coordinator(&self.pool(), group, |connection| async move {
            commit(&connection, request).await
        })
        .await
    }

    /// Deletes a group's committed offsets for some partitions. Its next members start there
    /// according to their reset policy.
    ///
    /// # Errors
    /// If the coordinator does not respond or returns a group-level error. Each partition has its
    /// own result: GROUP_SUBSCRIBED_TO_TOPIC if a member still subscribes to its topic.
    pub async fn delete_consumer_group_offsets(
        &self,
        group: &GroupId,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Result<(), Error>>, Error> {
        let mut topics: BTreeMap<&TopicName, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
        for TopicPartition { topic, partition } in partitions {
            let partition = OffsetDeleteRequestPartition { partition_index: *partition };
            topics.entry(topic).or_default().push(partition);
        }
        let topic = |(name, partitions): (&TopicName, _)| OffsetDeleteRequestTopic {
            name: name.clone(),
            partitions,
        };
        let topics = topics.into_iter().map(topic).collect();
        let request = &OffsetDeleteRequest { group_id: group.clone(), topics };
        let delete = |connection: Connection| async move {
            let response = connection.call(request).await?;
            Error::check(response.error_code, subject(group), None)?;
            Ok(response.topics)
        };
        let missing = partitions.iter().map(|at| (at.clone(), Err(missing_from_response(at))));
        let mut results: BTreeMap<_, _> = missing.collect();
        for topic in self.call_coordinator(&self.pool(), group, delete).await? {
            for entry in topic.partitions {
                let partition = entry.partition_index;
                let at = TopicPartition { topic: topic.name.clone(), partition };
                let result = Error::check(entry.error_code, &at, None);
                results.insert(at, result);
            }
        }
        Ok(results)
    }

    /// Sends a request to a group's coordinator, retrying after retriable errors.
    pub(super) async fn call_coordinator<T, F>(
        &self,
        pool: &Arc<Pool>,
        group: &GroupId,
        send: impl Fn(Connection) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let coordinator = Coordinator::new(self.cluster.clone(), pool.clone(), group.clone());
        let (coordinator, send) = (&coordinator, &send);
        let send = || async move {
            match coordinator.call(send).await {
                Err(error) if !should_retry(&error) => Ok(Err(error)),
                result => result.map(Ok),
            }
        };
        self.cluster.retry(send).await?
    }
}

/// Describes a group of the consumer protocol (KIP-848).
async fn describe_consumer(
    connection: &Connection,
    group: &GroupId,
) -> Result<GroupDescription, Error> {
    let request =
        ConsumerGroupDescribeRequest { group_ids: vec![group.clone()], ..Default::default() };
    let described = connection.call(&request).await?.groups.pop();
    let described = described.ok_or_else(|| missing_from_response(subject(group)))?;
    let message = described.error_message.as_deref();
    Error::check(described.error_code, subject(group), message)?;
    Ok(described.into())
}

async fn describe_classic(
    connection: &Connection,
    group: &GroupId,
) -> Result<GroupDescription, Error> {
    let request = DescribeGroupsRequest { groups: vec![group.clone()], ..Default::default() };
    let described = connection.call(&request).await?.groups.pop();
    let described = described.ok_or_else(|| missing_from_response(subject(group)))?;
    let message = described.error_message.as_deref();
    Error::check(described.error_code, subject(group), message)?;
    // Kafka before 4.0 reports an unknown group as `Dead`.
    if described.group_state == "Dead" {
        return Err(Error::from_code(ErrorCode::GroupIdNotFound, subject(group), None));
    }
    Ok(described.into())
}

impl From<consumer_group_describe::DescribedGroup> for GroupDescription {
    fn from(group: consumer_group_describe::DescribedGroup) -> Self {
        let member = |member: consumer_group_describe::Member| {
            let topics = member.assignment.topic_partitions.into_iter();
            let assignment = topics.flat_map(|topic| {
                let at =
                    move |partition| TopicPartition { topic: topic.topic_name.clone(), partition };
                topic.partitions.into_iter().map(at)
            });
            let description = MemberDescription {
                instance_id: member.instance_id,
                client_id: member.client_id,
                client_host: member.client_host,
                assignment: assignment.collect(),
            };
            (member.member_id, description)
        };
        Self {
            state: group.group_state,
            protocol_type: PROTOCOL_TYPE.to_owned(),
            assignor: group.assignor_name,
            members: group.members.into_iter().map(member).collect(),
        }
    }
}

impl From<DescribedGroup> for GroupDescription {
    fn from(group: DescribedGroup) -> Self {
        let is_consumer_group = group.protocol_type == PROTOCOL_TYPE;
        let member = |member: DescribedGroupMember| {
            // Only consumer groups use the consumer assignment format.
            let assignment = Some(member.member_assignment).filter(|_| is_consumer_group);
            let description = MemberDescription {
                instance_id: member.group_instance_id,
                client_id: member.client_id,
                client_host: member.client_host,
                assignment: assignment
                    .and_then(|it| decode_assignment(it).ok())
                    .unwrap_or_default(),
            };
            (member.member_id, description)
        };
        Self {
            state: group.group_state,
            protocol_type: group.protocol_type,
            assignor: group.protocol_data,
            members: group.members.into_iter().map(member).collect(),
        }
    }
}

pub(super) fn subject(group: &GroupId) -> String {
    format!("group {group}")
}
