//! The StreamsGroupDescribe and ListGroups entries of a Streams group, and the description of its
//! topology that a member sends for them (KIP-1331).

use protocol::{
    ErrorCode, MemberEpoch, MemberId,
    api::{
        list_groups::ListedGroup,
        streams_group_describe::{
            self, Assignment, DESCRIPTION_AVAILABLE, DESCRIPTION_NOT_REQUESTED,
            DESCRIPTION_NOT_STORED, DescribedGroup,
        },
        streams_group_heartbeat::TopicInfo,
        streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest,
    },
    group_record::CoordinatorRecord,
};

use super::{
    Member, StreamsGroup, assignor,
    tasks::{Role, Tasks, to_wire},
};
use crate::{Topics, consumer_group::Rejection};

/// The limit on a topology's record with its description, which must fit in a batch.
const DESCRIBED_TOPOLOGY_BYTES_MAX: usize = 900 << 10;

impl StreamsGroup {
    fn state_name(&self) -> &'static str {
        let epoch = MemberEpoch(self.assignment_epoch.0);
        let topology_epoch = self.topology.as_ref().map(|topology| topology.epoch);
        if self.is_empty() {
            "Empty"
        } else if topology_epoch != Some(self.metadata.validated_topology_epoch) {
            "NotReady"
        } else if self.epoch() > self.assignment_epoch {
            "Assigning"
        } else if self.members.values().all(|member| member.current.is_reconciled_to(epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// The group's ListGroups entry.
    pub(crate) fn list(&self) -> ListedGroup {
        ListedGroup {
            group_id: self.id.clone(),
            protocol_type: "streams".into(),
            group_state: self.state_name().into(),
            group_type: "streams".into(),
        }
    }

    /// The group's StreamsGroupDescribe entry.
    pub(crate) fn describe(&self, topics: &dyn Topics, with_description: bool) -> DescribedGroup {
        let description = self.description.as_deref().filter(|_| with_description);
        DescribedGroup {
            group_id: self.id.clone(),
            group_state: self.state_name().to_owned(),
            group_epoch: self.epoch(),
            assignment_epoch: self.assignment_epoch,
            topology: Some(self.describe_topology(topics)),
            members: self.members.iter().map(|(id, it)| self.describe_member(id, it)).collect(),
            topology_description_status: match description {
                Some(_) => DESCRIPTION_AVAILABLE,
                None if with_description => DESCRIPTION_NOT_STORED,
                None => DESCRIPTION_NOT_REQUESTED,
            },
            topology_description: description.cloned(),
            assignor_name: Some(assignor::NAME.to_owned()),
            ..Default::default()
        }
    }

    /// The topology, with the partition counts that can be derived. It is never null, on which the
    /// admin client fails (KAFKA-19730).
    fn describe_topology(&self, topics: &dyn Topics) -> streams_group_describe::Topology {
        let Some(topology) = &self.topology else {
            return streams_group_describe::Topology { epoch: 0, subtopologies: Some(Vec::new()) };
        };
        let configuration = self.configure(topology, topics);
        let with_count = |topic: &TopicInfo| TopicInfo {
            partitions: configuration.counts.get(&topic.name).copied().unwrap_or(topic.partitions),
            ..topic.clone()
        };
        let subtopologies =
            topology.subtopologies.iter().map(|it| streams_group_describe::Subtopology {
                subtopology_id: it.subtopology_id.clone(),
                source_topics: it.source_topics.clone(),
                repartition_sink_topics: it.repartition_sink_topics.clone(),
                state_changelog_topics: it.state_changelog_topics.iter().map(with_count).collect(),
                repartition_source_topics: it
                    .repartition_source_topics
                    .iter()
                    .map(with_count)
                    .collect(),
            });
        let subtopologies = Some(subtopologies.collect());
        streams_group_describe::Topology { epoch: topology.epoch, subtopologies }
    }

    fn describe_member(
        &self,
        member_id: &MemberId,
        member: &Member,
    ) -> streams_group_describe::Member {
        let assignment = |tasks: &Tasks| Assignment {
            active_tasks: to_wire(tasks, Role::Active),
            standby_tasks: to_wire(tasks, Role::Standby),
            warmup_tasks: Vec::new(),
        };
        let metadata = member.metadata.clone();
        let reported = self.task_offsets.get(member_id).cloned().unwrap_or_default();
        streams_group_describe::Member {
            member_id: member_id.clone(),
            member_epoch: member.current.epoch,
            instance_id: metadata.instance_id,
            rack_id: metadata.rack_id,
            client_id: metadata.client_id,
            client_host: metadata.client_host,
            topology_epoch: metadata.topology_epoch,
            process_id: metadata.process_id,
            user_endpoint: metadata.user_endpoint,
            client_tags: metadata.client_tags,
            task_offsets: reported.offsets,
            task_end_offsets: reported.end_offsets,
            assignment: assignment(&member.current.assigned),
            target_assignment: assignment(&member.target),
            is_classic: false,
        }
    }

    /// Takes a member's description of the topology. Returns the record that stores it, if it is new.
    pub(crate) fn update_description(
        &mut self,
        request: StreamsGroupTopologyDescriptionUpdateRequest,
    ) -> Result<Option<CoordinatorRecord>, Rejection> {
        self.members.member(&self.id, &request.member_id, None)?;
        let epoch = request.topology_epoch;
        let Some(topology) = self.topology.as_deref().filter(|it| it.epoch == epoch) else {
            return Err(Rejection::invalid(format!("The group has no topology of epoch {epoch}.")));
        };
        if self.description.as_deref() == Some(&request.topology_description) {
            self.has_received_description = true;
            return Ok(None);
        }
        let record = self.topology_record(Some(topology), Some(request.topology_description));
        if record.to_bytes().1.is_some_and(|value| value.len() > DESCRIBED_TOPOLOGY_BYTES_MAX) {
            self.has_received_description = true;
            let message = format!(
                "The topology and its description exceed {DESCRIBED_TOPOLOGY_BYTES_MAX} bytes."
            );
            return Err(Rejection::new(ErrorCode::StreamsTopologyDescriptionUpdateFailed, message));
        }
        Ok(Some(record))
    }
}
