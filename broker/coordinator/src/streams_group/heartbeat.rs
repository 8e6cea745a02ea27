//! StreamsGroupHeartbeat: a member reports its topology and its tasks, and receives its assignment
//! and the group's statuses.

use std::{sync::Arc, time::Duration};

use protocol::{
    ErrorCode,
    api::streams_group_heartbeat::{
        KeyValue, STATUS_ASSIGNMENT_DELAYED, STATUS_MISSING_CLIENT_TAGS,
        STATUS_MISSING_INTERNAL_TOPICS, STATUS_SHUTDOWN_APPLICATION, STATUS_STALE_TOPOLOGY, Status,
        StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskOffset, TopicInfo,
    },
    group_record::{CoordinatorRecord, StreamsGroupMemberMetadataValue},
};

use super::{
    Member, Report, StreamsGroup,
    configuration::Configuration,
    endpoints::{endpoint_epoch, partitions_by_endpoint},
    reconciliation::with_promotions,
    tasks::{Role, Tasks, from_wire, to_wire},
    topology::Topology,
    update::Update,
    validation::checked_topology,
};
use crate::{
    Cause, ClientContext, Topics,
    consumer_group::Rejection,
    effects::EffectsBuilder,
    membership::{JOIN_GROUP_MEMBER_EPOCH, LEAVE_GROUP_MEMBER_EPOCH, Sender},
};

/// The result of a StreamsGroupHeartbeat.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsHeartbeat {
    /// The response to send.
    pub response: StreamsGroupHeartbeatResponse,
    /// The internal topics that the caller should create as the client, after
    /// [`Groups::begin_topic_creation`](crate::Groups::begin_topic_creation).
    pub missing_topics: Vec<TopicInfo>,
}

impl StreamsHeartbeat {
    /// The result of a refused heartbeat.
    #[must_use]
    pub fn error(error_code: ErrorCode, error_message: Option<String>) -> Self {
        let response =
            StreamsGroupHeartbeatResponse { error_code, error_message, ..Default::default() };
        Self { response, missing_topics: Vec::new() }
    }
}

impl StreamsGroup {
    /// Handles a validated heartbeat. `required_tags` is `streams.rack.aware.assignment.tags`. If it
    /// is accepted, `replaced` is appended before its own records.
    pub(crate) fn heartbeat(
        &mut self,
        context: &ClientContext,
        request: &StreamsGroupHeartbeatRequest,
        topics: &dyn Topics,
        required_tags: &[String],
        replaced: Option<CoordinatorRecord>,
        effects: &mut EffectsBuilder,
    ) -> Result<StreamsHeartbeat, Rejection> {
        if request.member_epoch < JOIN_GROUP_MEMBER_EPOCH {
            return self.leave(request, effects);
        }
        let (now, config) = (effects.now.elapsed, effects.config.streams);
        // Static members that have shut down are still in the group, and must be able to restart.
        if self.shutdown_by.is_some() && self.members.values().all(|it| it.current.has_left()) {
            self.shutdown_by = None;
        }
        let (sender, owned) = self.resolve_member(request, config.max_size)?;
        let topology = self.resolve_topology(request)?;
        let configuration = self.configure(&topology, topics);
        check_owned_tasks(request, &sender.member, &configuration)?;
        let report = self.report(request, &topology, now + config.initial_rebalance_delay);
        let is_retry = sender.member.current.is_retry(request.member_epoch);
        let previous_assignment = sender.member.current.assigned.clone();

        let mut update = Update::new(self, sender);
        update.update_member_metadata(metadata(&update.member.metadata, context, request))?;
        if !self.has_topology(&topology) {
            update.records.push(self.topology_record(Some(&topology), None));
        }
        let settings = assignment_configs(config.standby_replicas, required_tags);
        effects.events.extend(update.maybe_bump_group_epoch(&topology, &configuration, settings));
        let delayed_until = report.delays_until.unwrap_or(self.delayed_until);
        let delay = update.assignment_delay(delayed_until, now, &config);
        if delay.is_none() {
            let (standbys, offsets) = (config.standby_replicas, report.offsets.as_deref());
            update.maybe_update_target_assignment(&configuration, standbys, offsets);
        }
        update.reconcile(owned.as_ref(), is_retry);

        let is_unchanged = update.records.is_empty();
        let known_epoch = request.endpoint_information_epoch;
        let endpoints = (!is_unchanged || self.endpoint_epoch != Some(known_epoch)).then(|| {
            partitions_by_endpoint(update.members_with_endpoints(), &topology, &configuration)
        });
        let endpoint_epoch = endpoints.as_deref().map_or(known_epoch, endpoint_epoch);
        let Update { records, member, member_id, .. } = update;
        let required_tags = if context.api_version >= 1 { required_tags } else { &[] };
        let statuses =
            self.statuses(request, &member, &topology, &configuration, delay, required_tags);
        // A client reports its tasks after every error, so it gets the tasks of a lost response.
        let assigned = Some(&member.current.assigned)
            .filter(|assigned| owned.is_some() || **assigned != previous_assignment);
        let response = StreamsGroupHeartbeatResponse {
            member_epoch: member.current.epoch,
            heartbeat_interval_ms: millis(config.heartbeat_interval),
            task_offset_interval_ms: millis(config.task_offset_interval),
            acceptable_recovery_lag: config.acceptable_recovery_lag,
            status: Some(statuses),
            active_tasks: assigned.map(|tasks| to_wire(tasks, Role::Active)),
            standby_tasks: assigned.map(|tasks| to_wire(tasks, Role::Standby)),
            warmup_tasks: assigned.map(|_| Vec::new()),
            topology_description_required: (self.is_empty() || !self.has_received_description)
                && member.metadata.topology_epoch == topology.epoch,
            endpoint_information_epoch: endpoint_epoch,
            partitions_by_user_endpoint: endpoints.filter(|_| endpoint_epoch != known_epoch),
            member_id,
            ..Default::default()
        };

        replaced.into_iter().chain(records).for_each(|record| effects.append(record));
        self.endpoint_epoch = is_unchanged.then_some(endpoint_epoch);
        let missing_topics = configuration.missing_topics.clone();
        if self.has_topology(&topology) {
            self.configuration = Some((topics.version(), configuration));
        }
        if self.members.contains_key(&request.member_id) {
            let config = &effects.config;
            self.members.update(&request.member_id, |member| member.renew_session(now, config));
            self.apply_report(report);
        } else {
            effects.report_when_appended(report);
        }
        Ok(StreamsHeartbeat { response, missing_topics })
    }

    /// Looks up the heartbeat's member or admits a joining one, and returns it with its owned tasks.
    fn resolve_member(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        max_size: usize,
    ) -> Result<(Sender<StreamsGroupMemberMetadataValue>, Option<Tasks>), Rejection> {
        let (member_id, instance) = (request.member_id.clone(), request.instance_id.as_ref());
        if request.member_epoch == JOIN_GROUP_MEMBER_EPOCH {
            let limit = ("group.streams.max.size", max_size);
            self.members.check_max_size(&self.id, &member_id, instance, limit)?;
            let sender = self.members.get_or_create(member_id, instance, false)?;
            return Ok((sender, Some(Tasks::new())));
        }
        let member = self.members.member(&self.id, &member_id, instance)?.clone();
        let owned = owned_tasks(request).map(|owned| with_promotions(&owned, &member.current));
        member.current.check_heartbeat_epoch(request.member_epoch, owned.as_ref())?;
        if request.process_id.as_ref().is_some_and(|id| *id != member.metadata.process_id) {
            let message = "The process id changed. The member must abandon its tasks and rejoin.";
            return Err(Rejection::new(ErrorCode::FencedMemberEpoch, message));
        }
        Ok((Sender { member_id, member, replaces: None }, owned))
    }

    /// The group's topology after this heartbeat. Unlike in Kafka, an empty group takes a new one.
    fn resolve_topology(
        &self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<Arc<Topology>, Rejection> {
        let sent = request.topology.as_ref().map(checked_topology).transpose()?;
        match (&self.topology, sent) {
            (Some(stored), None) => Ok(Arc::clone(stored)),
            (Some(stored), Some(sent)) if **stored == sent => Ok(Arc::clone(stored)),
            (Some(stored), Some(sent)) if !self.is_empty() => match sent.epoch < stored.epoch {
                true => Ok(Arc::clone(stored)),
                false => Err(Rejection::invalid(
                    "The topology differs from the group's. Stop all members of the group before \
                     you start the new topology.",
                )),
            },
            (_, Some(sent)) => Ok(Arc::new(sent)),
            (None, None) => {
                let message = "The group has no topology. The member must rejoin.";
                Err(Rejection::new(ErrorCode::FencedMemberEpoch, message))
            }
        }
    }

    fn report(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        topology: &Topology,
        delay_end: Duration,
    ) -> Report {
        // A state directory may have tasks of an earlier topology.
        let known = |offsets: &Vec<TaskOffset>| {
            let is_known = |it: &&TaskOffset| topology.subtopology(&it.subtopology_id).is_some();
            offsets.iter().filter(is_known).cloned().collect()
        };
        Report {
            group_id: self.id.clone(),
            member_id: request.member_id.clone(),
            offsets: request.task_offsets.as_ref().map(known),
            end_offsets: request.task_end_offsets.as_ref().map(known),
            requests_shutdown: request.shutdown_application,
            delays_until: self.is_empty().then_some(delay_end),
        }
    }

    /// The statuses. An empty list is sent too, since null means unchanged (KAFKA-19945).
    fn statuses(
        &self,
        request: &StreamsGroupHeartbeatRequest,
        member: &Member,
        topology: &Topology,
        configuration: &Configuration,
        delay: Option<&str>,
        required_tags: &[String],
    ) -> Vec<Status> {
        let mut statuses = Vec::new();
        let mut add =
            |status_code, status_detail| statuses.push(Status { status_code, status_detail });
        let (own, current) = (member.metadata.topology_epoch, topology.epoch);
        if own < current {
            let detail = format!("The member has topology epoch {own}, and the group {current}.");
            add(STATUS_STALE_TOPOLOGY, detail);
        }
        if let Some(detail) = delay {
            add(STATUS_ASSIGNMENT_DELAYED, detail.to_owned());
        }
        if let Some(Status { status_code, status_detail }) = configuration.status.clone() {
            let error = self.topic_creation.error.as_ref();
            match error.filter(|_| status_code == STATUS_MISSING_INTERNAL_TOPICS) {
                Some(error) => add(status_code, format!("{status_detail} {error}")),
                None => add(status_code, status_detail),
            }
        }
        let sender = request.shutdown_application.then_some(&request.member_id);
        if let Some(member_id) = self.shutdown_by.as_ref().or(sender) {
            let detail = format!("Member {member_id} requested the shutdown of the application.");
            add(STATUS_SHUTDOWN_APPLICATION, detail);
        }
        let is_missing = |tag: &&str| member.metadata.client_tags.iter().all(|it| it.key != *tag);
        let missing: Vec<&str> =
            required_tags.iter().map(String::as_str).filter(is_missing).collect();
        if !missing.is_empty() {
            let tags = missing.join(", ");
            let detail =
                format!("The client tags {tags} are missing. Set each as client.tag.NAME.");
            add(STATUS_MISSING_CLIENT_TAGS, detail);
        }
        statuses
    }

    /// Handles a leave: permanent (epoch -1), or a static member's temporary leave (epoch -2).
    fn leave(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        effects: &mut EffectsBuilder,
    ) -> Result<StreamsHeartbeat, Rejection> {
        let member_id = &request.member_id;
        let member = self.members.member(&self.id, member_id, request.instance_id.as_ref())?;
        if request.member_epoch == LEAVE_GROUP_MEMBER_EPOCH {
            self.remove(&[member_id].into(), |_| Cause::LEFT, effects);
        } else {
            let current = member.current.after_static_leave();
            effects.append(self.current_record(member_id, Some(&current)));
        }
        // KAFKA-19190: a failing member may make the request in its last heartbeat.
        if request.shutdown_application {
            self.shutdown_by.get_or_insert_with(|| member_id.clone());
        }
        let response = StreamsGroupHeartbeatResponse {
            member_id: member_id.clone(),
            member_epoch: request.member_epoch,
            status: Some(Vec::new()),
            ..Default::default()
        };
        Ok(StreamsHeartbeat { response, missing_topics: Vec::new() })
    }
}

/// The tasks that a heartbeat reports, if it reports any. A client runs a warm-up task as a standby.
fn owned_tasks(request: &StreamsGroupHeartbeatRequest) -> Option<Tasks> {
    let active = from_wire(Role::Active, request.active_tasks.as_ref()?);
    let standby = from_wire(Role::Standby, request.standby_tasks.as_ref()?);
    Some(
        active
            .chain(standby)
            .chain(from_wire(Role::Standby, request.warmup_tasks.as_ref()?))
            .collect(),
    )
}

/// Refuses a task that the topology lacks, unless the member holds it from before a topic shrank.
fn check_owned_tasks(
    request: &StreamsGroupHeartbeatRequest,
    member: &Member,
    configuration: &Configuration,
) -> Result<(), Rejection> {
    let owned = owned_tasks(request).filter(|_| configuration.is_ready()).unwrap_or_default();
    let owned = with_promotions(&owned, &member.current);
    match owned.iter().find(|it| !configuration.has_task(&it.1) && !member.current.holds(it)) {
        Some((_, (subtopology_id, partition))) => Err(Rejection::invalid(format!(
            "The member owns task {subtopology_id}_{partition}, which the topology does not have."
        ))),
        None => Ok(()),
    }
}

/// The settings whose change starts a rebalance, under Kafka's names.
fn assignment_configs(standby_replicas: usize, required_tags: &[String]) -> Vec<KeyValue> {
    let entry = |key: &str, value| KeyValue { key: key.to_owned(), value };
    let mut configs = vec![entry("num.standby.replicas", standby_replicas.to_string())];
    if !required_tags.is_empty() {
        configs.push(entry("rack.aware.assignment.tags", required_tags.join(",")));
    }
    configs
}

/// The member's metadata, updated from a heartbeat. Null fields are unchanged, except that a join
/// without an endpoint removes it.
fn metadata(
    before: &StreamsGroupMemberMetadataValue,
    context: &ClientContext,
    request: &StreamsGroupHeartbeatRequest,
) -> StreamsGroupMemberMetadataValue {
    let mut client_tags = request.client_tags.as_ref().unwrap_or(&before.client_tags).clone();
    client_tags.sort_by(|a, b| a.key.cmp(&b.key));
    let endpoint = before.user_endpoint.as_ref().filter(|_| request.topology.is_none());
    StreamsGroupMemberMetadataValue {
        instance_id: request.instance_id.clone().or_else(|| before.instance_id.clone()),
        rack_id: request.rack_id.clone().or_else(|| before.rack_id.clone()),
        client_id: context.client_id.clone(),
        client_host: context.client_host.clone(),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => before.rebalance_timeout_ms,
            timeout_ms => timeout_ms,
        },
        topology_epoch: request.topology.as_ref().map_or(before.topology_epoch, |it| it.epoch),
        process_id: request.process_id.as_ref().unwrap_or(&before.process_id).clone(),
        user_endpoint: request.user_endpoint.as_ref().or(endpoint).cloned(),
        client_tags,
    }
}

fn millis(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}
