//! ManageMirror: an administrator creates, changes, stops or deletes a mirror.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    ErrorCode,
    api::{
        describe_mirrors::MirrorComparison,
        manage_mirror::{
            ALTER, CANCEL_PROMOTION, CREATE, DELETE, DELETE_WITH_TOPICS, FAIL_OVER,
            ManageMirrorRequest, ManageMirrorResponse, MirrorConfigEntry, PAUSE, PROMOTE,
            REPLACE_SCHEMAS, RESUME,
        },
    },
};

use super::{invalid, matching, next_epoch};
use crate::{
    ClusterImage, DecideContext, Decision, MetadataRecord, Refusal, SCHEMAS_TOPIC, Settings, Topic,
    config::{
        DELETED_TOPIC_RETENTION_MS, Layers, MirrorConfig, check_mirror_entries,
        is_mirror_connection_key, validate_topic,
    },
    record::{MirrorRecord, RemoveMirrorRecord},
    validate_topic_name,
};

/// The maximum number of mirrors. Each has connections and tasks on every broker.
const MIRRORS_MAX: usize = 64;

const NAME_LENGTH_MAX: usize = 100;

/// The most topics that a refusal names.
const NAMED_TOPICS_MAX: usize = 10;

/// The limits on a mirror's `stopped_topics`, which are compiled for each search for new topics. The
/// whole mirror can always be stopped.
const STOPPED_PATTERNS_MAX: usize = 1000;
const STOPPED_PATTERN_BYTES_MAX: usize = 256 << 10;

/// The records of an action, and the topics that it applies to.
type Outcome<'a> = Result<(Vec<MetadataRecord>, Vec<&'a Topic>), Refusal>;

impl ClusterImage {
    /// Decides a ManageMirror request.
    pub fn manage_mirror(
        &self,
        request: &ManageMirrorRequest,
        context: &mut DecideContext<'_>,
    ) -> Decision<ManageMirrorResponse> {
        let mut response = ManageMirrorResponse::default();
        let (records, topics) = match self.act_on_mirror(request, context) {
            Ok(outcome) => outcome,
            Err(Refusal { error, message }) => {
                (response.error_code, response.error_message) = (error, Some(message));
                return Decision::unchanged(response);
            }
        };
        response.topics = topics.iter().map(|topic| topic.name.clone()).collect();
        if request.validate_only {
            return Decision::unchanged(response);
        }
        response.mirror_epoch = match records.last() {
            Some(MetadataRecord::Mirror(mirror)) => mirror.epoch,
            Some(MetadataRecord::RemoveMirror(_)) => -1,
            _ => self.mirrors().get(&request.name).map_or(-1, |mirror| mirror.epoch),
        };
        Decision { records, response }
    }

    fn act_on_mirror(
        &self,
        request: &ManageMirrorRequest,
        context: &mut DecideContext<'_>,
    ) -> Outcome<'_> {
        check_request(request)?;
        let name = &request.name;
        if request.action == CREATE {
            let mirror = self.new_mirror(request, context)?;
            let range = self.own_producer_id_range(mirror.id).map(MetadataRecord::from);
            return Ok((range.into_iter().chain([mirror.into()]).collect(), Vec::new()));
        }

        let mirror = self.mirrors().get(name).ok_or_else(|| {
            Refusal::new(ErrorCode::ResourceNotFound, format!("Mirror '{name}' does not exist."))
        })?;
        let mut changed = MirrorRecord::clone(mirror);
        match request.action {
            PROMOTE | FAIL_OVER => return self.begin_stop(changed, request),
            DELETE | DELETE_WITH_TOPICS => {
                return self.delete_mirror(mirror, request.action, context);
            }
            _ if mirror.is_stopped() => {
                return Err(invalid(format!(
                    "Mirror '{name}' has ended with a promotion or a failover, and can only be \
                     deleted."
                )));
            }
            ALTER => return self.alter_mirror(mirror, request, context),
            REPLACE_SCHEMAS => return self.replace_schemas(mirror, context),
            PAUSE if mirror.promotion.is_some() => return Err(promotion_in_progress(mirror)),
            PAUSE | RESUME => changed.is_paused = request.action == PAUSE,
            // A success would hide that the promotion has completed.
            _ if mirror.promotion.is_none() => {
                return Err(invalid(format!("Mirror '{name}' has no promotion in progress.")));
            }
            _ => changed.promotion = None,
        }

        let record = (changed != **mirror).then(|| next_epoch(changed).into());
        Ok((record.into_iter().collect(), Vec::new()))
    }

    fn new_mirror(
        &self,
        request: &ManageMirrorRequest,
        context: &mut DecideContext<'_>,
    ) -> Result<MirrorRecord, Refusal> {
        if self.mirrors().get(&request.name).is_some() {
            let message = format!("Mirror '{}' already exists.", request.name);
            return Err(Refusal::new(ErrorCode::DuplicateResource, message));
        }
        if self.mirrors().iter().len() >= MIRRORS_MAX {
            let message = format!("A cluster can have at most {MIRRORS_MAX} mirrors.");
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
        let configs = self.valid_mirror_configs(&request.configs, context.settings)?;
        let source_cluster_id = source_cluster_id(request)?;
        if source_cluster_id == context.cluster_id {
            return Err(invalid_config(format!(
                "The source has this cluster's own id, {source_cluster_id}, so the mirror would be \
                 a loop. Give the address of another cluster."
            )));
        }
        Ok(MirrorRecord {
            name: request.name.clone(),
            id: (context.new_id)(),
            source_cluster_id: source_cluster_id.to_owned(),
            configs,
            ..MirrorRecord::default()
        })
    }

    /// The selection only decides which topics are created, so a topic that leaves it would still be copied.
    fn alter_mirror(
        &self,
        mirror: &MirrorRecord,
        request: &ManageMirrorRequest,
        context: &DecideContext<'_>,
    ) -> Outcome<'_> {
        let changed = MirrorRecord {
            configs: self.altered_configs(mirror, request, context.settings)?,
            ..mirror.clone()
        };

        let (before, after) = (mirror.config(), changed.config());
        let mut deselected = self.mirror_topics(mirror.id, false);
        deselected.retain(|it| {
            before.selects_topic(it.name.as_str()) && !after.selects_topic(it.name.as_str())
        });
        if !deselected.is_empty() && !request.deletes_topics {
            let names = deselected.iter().take(NAMED_TOPICS_MAX).map(|it| it.name.as_str());
            return Err(invalid(format!(
                "The change leaves out {} topic(s) that the mirror already copies, such as {}. Add \
                 `--delete-topics` to delete their copies in this cluster, or first keep them with \
                 `ottla mirror failover {} --topics REGEX`.",
                deselected.len(),
                Vec::from_iter(names).join(", "),
                mirror.name
            )));
        }

        let mut records = self.dismiss_findings(mirror, &request.accepted)?;
        records.extend(self.removals(&deselected, context)?);
        records.extend((changed != *mirror).then(|| next_epoch(changed).into()));
        Ok((records, deselected))
    }

    /// Moves this cluster's own `_schemas` to the trash. The registry cannot create it again, because the mirror selects
    /// the name.
    fn replace_schemas(&self, mirror: &MirrorRecord, context: &DecideContext<'_>) -> Outcome<'_> {
        let name = &mirror.name;
        if !mirror.config().selects_topic(SCHEMAS_TOPIC) {
            return Err(invalid(format!(
                "Mirror '{name}' leaves out {SCHEMAS_TOPIC}. Select it first, with `ottla mirror alter \
                 {name}` and --topics or --exclude."
            )));
        }
        if mirror.stopped_patterns().iter().any(|pattern| pattern.matches(SCHEMAS_TOPIC)) {
            return Err(invalid(format!(
                "A promotion or a failover of mirror '{name}' has ended the copying of {SCHEMAS_TOPIC}. \
                 Create another mirror for that topic."
            )));
        }

        // A retry finds the topic deleted, or already copied.
        let Some(topic) = self.topics().get(SCHEMAS_TOPIC) else { return Ok(Default::default()) };
        match self.mirrors().copier_of(topic.id) {
            None if self.deleted_topic_retention_ms(&context.settings.static_config) == 0 => {
                Err(invalid(format!(
                    "The replaced schemas would be erased at once, because {DELETED_TOPIC_RETENTION_MS} is 0. \
                     First run `ottla config set cluster {DELETED_TOPIC_RETENTION_MS}=86400000`."
                )))
            }
            None => Ok((self.removals(&[topic], context)?, vec![topic])),
            Some(copier) if copier.id == mirror.id => Ok(Default::default()),
            Some(copier) => Err(invalid(format!(
                "Mirror '{}' already copies {SCHEMAS_TOPIC}, and a cluster has only one registry.",
                copier.name
            ))),
        }
    }

    fn removals(
        &self,
        topics: &[&Topic],
        context: &DecideContext<'_>,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        if !topics.is_empty() && !self.allows_topic_deletion(context.settings) {
            return Err(Refusal::new(
                ErrorCode::TopicDeletionDisabled,
                "Topic deletion is disabled.",
            ));
        }
        Ok(topics.iter().flat_map(|topic| self.topic_removal(topic, context)).collect())
    }

    fn altered_configs(
        &self,
        mirror: &MirrorRecord,
        request: &ManageMirrorRequest,
        settings: &Settings,
    ) -> Result<Vec<MirrorConfigEntry>, Refusal> {
        let is_connection = |entry: &MirrorConfigEntry| is_mirror_connection_key(&entry.name);
        let reconnects = request.configs.iter().any(is_connection);
        // The stored credentials must never go to an address that the request chooses.
        let kept = mirror.configs.iter().filter(|entry| !(reconnects && is_connection(entry)));
        let configs = self.valid_mirror_configs(kept.chain(&request.configs), settings)?;
        if reconnects && source_cluster_id(request)? != mirror.source_cluster_id {
            return Err(invalid_config(format!(
                "Mirror '{}' copies cluster {}, but the cluster at this address has the id {}. \
                 Another cluster needs another mirror.",
                mirror.name,
                mirror.source_cluster_id,
                source_cluster_id(request)?
            )));
        }
        Ok(configs)
    }

    /// The configuration to store. Of two entries with one key, the later one counts.
    fn valid_mirror_configs<'a>(
        &self,
        entries: impl IntoIterator<Item = &'a MirrorConfigEntry>,
        settings: &Settings,
    ) -> Result<Vec<MirrorConfigEntry>, Refusal> {
        let by_key: BTreeMap<_, _> = entries.into_iter().map(|it| (&it.name, it)).collect();
        let set: Vec<_> = by_key.into_values().filter(|it| it.value.is_some()).cloned().collect();
        let mut topic = MirrorConfig::parse(&set).map_err(invalid_config)?.topic_configs;
        // Each topic takes these keys from the source, so the cluster's defaults decide nothing.
        for (key, value) in
            [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")]
        {
            topic.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        let layers = self.configs().layers("", &settings.static_config);
        validate_topic(&Layers { topic: &topic, ..layers })?;
        Ok(set)
    }

    /// Starts a promotion, or performs a failover.
    fn begin_stop(&self, mut mirror: MirrorRecord, request: &ManageMirrorRequest) -> Outcome<'_> {
        let pattern = request.topics.as_deref().unwrap_or(MirrorRecord::ALL_TOPICS);
        let topics = matching(self.mirror_topics(mirror.id, false), pattern)?;
        let is_promoting = mirror.promotion.as_deref() == Some(pattern);
        let is_whole = pattern == MirrorRecord::ALL_TOPICS;
        // A retry finds its work done.
        if mirror.stopped_topics.iter().any(|stopped| stopped == pattern) {
            return Ok(Default::default());
        }
        if topics.is_empty() && !is_whole && !is_promoting {
            return match matching(self.mirror_topics(mirror.id, true), pattern)?.is_empty() {
                true => Err(invalid(format!(
                    "No topic of mirror '{}' matches '{pattern}'. The pattern is a regular \
                     expression for the whole name.",
                    mirror.name
                ))),
                false => Ok(Default::default()),
            };
        }
        if !is_whole && !is_promoting {
            check_room_for(pattern, &mirror)?;
        }
        if request.action == FAIL_OVER {
            return Ok((self.fail_over(mirror, pattern, &topics)?, topics));
        }
        let accepts_more = self.accept_differences(&mut mirror, &request.accepted)?;
        if is_promoting {
            return Ok((Vec::from_iter(accepts_more.then(|| next_epoch(mirror).into())), topics));
        }
        if mirror.promotion.is_some() {
            return Err(promotion_in_progress(&mirror));
        }
        if mirror.is_paused {
            return Err(invalid(format!(
                "Mirror '{}' is paused, so a promotion could not complete. Resume it first.",
                mirror.name
            )));
        }
        mirror.promotion = Some(pattern.to_owned());
        Ok((vec![next_epoch(mirror).into()], topics))
    }

    fn fail_over(
        &self,
        mut mirror: MirrorRecord,
        pattern: &str,
        topics: &[&Topic],
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let mut records = Vec::new();
        if let Some(promotion) = &mirror.promotion {
            let stopped: BTreeSet<_> = topics.iter().map(|topic| topic.id).collect();
            let promoted = matching(self.mirror_topics(mirror.id, false), promotion)?;
            // A record of its own tells this end of the promotion from its completion.
            if promoted.iter().all(|topic| stopped.contains(&topic.id)) {
                mirror = next_epoch(MirrorRecord { promotion: None, ..mirror });
                records.push(mirror.clone().into());
            }
        }
        mirror.promoted = MirrorComparison::default();
        records.extend(self.stop_topics(mirror, pattern, topics));
        Ok(records)
    }

    fn delete_mirror(
        &self,
        mirror: &MirrorRecord,
        action: i8,
        context: &DecideContext<'_>,
    ) -> Outcome<'_> {
        let (name, topics) = (mirror.name.clone(), self.mirror_topics(mirror.id, false));
        match topics.first() {
            Some(first) if action == DELETE => Err(invalid(format!(
                "Mirror '{name}' has {} read-only topic(s), such as '{}'. Make them writable with \
                 `ottla mirror promote` or `ottla mirror failover`, or delete them too with \
                 `--delete-topics`.",
                topics.len(),
                first.name
            ))),

            _ => {
                // Otherwise a new mirror would take the copied ACLs for the administrator's, and ignore their revocation.
                let acls =
                    if topics.is_empty() { Vec::new() } else { self.copy_acls(mirror.id, &[])? };
                let removals = acls.into_iter().chain(self.removals(&topics, context)?);
                Ok((removals.chain([RemoveMirrorRecord { name }.into()]).collect(), topics))
            }
        }
    }
}

fn check_request(request: &ManageMirrorRequest) -> Result<(), Refusal> {
    let ManageMirrorRequest { name, action, configs, topics, .. } = request;
    if name.len() > NAME_LENGTH_MAX || validate_topic_name(name).is_err() {
        return Err(invalid(format!(
            "A mirror's name must have 1 to {NAME_LENGTH_MAX} ASCII letters, digits, '.', '_' or \
             '-', and cannot be '.' or '..'."
        )));
    }
    if !(CREATE..=REPLACE_SCHEMAS).contains(action) {
        return Err(invalid(format!("Unknown action {action} on a mirror.")));
    }
    if !configs.is_empty() && ![CREATE, ALTER].contains(action) {
        return Err(invalid("Only the creation or a change of a mirror takes configs."));
    }
    if topics.is_some() && ![PROMOTE, CANCEL_PROMOTION, FAIL_OVER].contains(action) {
        return Err(invalid("Only a promotion or a failover takes a pattern of topics."));
    }
    if !request.accepted.is_empty() && ![ALTER, PROMOTE].contains(action) {
        return Err(invalid("Only a promotion or a change of a mirror accepts differences."));
    }
    check_mirror_entries(configs).map_err(invalid_config)
}

fn check_room_for(pattern: &str, mirror: &MirrorRecord) -> Result<(), Refusal> {
    let patterns = || mirror.stopped_topics.iter().chain(&mirror.promotion);
    let bytes = pattern.len() + patterns().map(String::len).sum::<usize>();
    if patterns().count() < STOPPED_PATTERNS_MAX && bytes <= STOPPED_PATTERN_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "A mirror can stop topics by at most {STOPPED_PATTERNS_MAX} patterns, of \
         {STOPPED_PATTERN_BYTES_MAX} bytes together. Stop the remaining topics without a pattern."
    );
    Err(Refusal::new(ErrorCode::PolicyViolation, message))
}

fn source_cluster_id(request: &ManageMirrorRequest) -> Result<&str, Refusal> {
    /// Kafka's ids have 22 characters, and other products use short names.
    const CLUSTER_ID_BYTES_MAX: usize = 255;
    match request.source_cluster_id.as_deref() {
        Some(id) if (1..=CLUSTER_ID_BYTES_MAX).contains(&id.len()) => Ok(id),
        Some(_) => Err(invalid_config(format!(
            "The source's cluster id must have 1 to {CLUSTER_ID_BYTES_MAX} bytes."
        ))),
        None => Err(invalid(
            "The request lacks the source's cluster id. Send it to a broker, which asks the source.",
        )),
    }
}

fn promotion_in_progress(mirror: &MirrorRecord) -> Refusal {
    invalid(format!(
        "Mirror '{}' is promoting the topics that match '{}'. Wait for that, or end it with `ottla \
         mirror promote --cancel`.",
        mirror.name,
        mirror.promotion.as_deref().unwrap_or_default()
    ))
}

fn invalid_config(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidConfig, message)
}
