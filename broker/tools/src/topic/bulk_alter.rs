//! Alters all topics that match a pattern, for `topic alter`, `config set` and `config unset`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use client::{
    Admin, Cluster,
    admin::{ConfigChange, ConfigResource, ResourceId, ResourceKind},
    metadata_cache::Topic,
};
use protocol::TopicName;

use crate::{
    Context, Error,
    advice::{Keys, explain_config_error},
    config::{
        change::{TOPICS_PER_REQUEST, alter, as_pair, describe_change},
        loss::ConfigLoss,
    },
    outcomes::Outcomes,
    output::Output,
};

/// The same changes for each topic.
pub(crate) struct BulkAlter<'a> {
    pub(crate) changes: &'a [ConfigChange],
    pub(crate) partitions: Option<i32>,
    pub(crate) validate_only: bool,
    /// Without it the changes are only validated, because a shorter retention deletes records.
    pub(crate) execute: bool,
    /// The command's timeout.
    pub(crate) limit: Duration,
}

impl BulkAlter<'_> {
    /// Changes no topic unless the changes are valid for all of them.
    pub(crate) async fn run(
        &self,
        cluster: &Cluster,
        topics: &[Arc<Topic>],
        mut context: Context,
        output: &Output,
    ) -> Result<(), Error> {
        let admin = &Admin::new(cluster.clone());

        // A misspelt key gets one error, and not one for each topic.
        if let (Some(first), [_, ..]) = (topics.first(), self.changes) {
            let resource = ResourceId::new(ResourceKind::Topic, first.name.as_str());
            alter(admin, &resource, Keys::Topic, self.changes, true).await?;
        }
        let mut failures = self.send(admin, topics, true).await?;
        let mut loss = ConfigLoss::of_topics(cluster, topics, self.changes, self.limit).await;
        let is_applied = self.execute && failures.is_empty();
        if is_applied {
            failures = self.send(admin, topics, false).await?;
        }

        failures.keys().for_each(|name| loss.forget(name));
        loss.warn(&mut context, is_applied);
        for warning in Keys::Topic.no_effect_warnings(self.changes.iter().map(as_pair)) {
            context.warn(warning);
        }
        if self.partitions.is_some() {
            context.warn("records with the same key may go to another partition than before");
        }
        let partitions = self.partitions.map(|count| format!("{count} partitions"));
        let changes = partitions.into_iter().chain(self.changes.iter().map(describe_change));
        let changes = changes.collect::<Vec<_>>().join(", ");
        let note = match failures.is_empty() {
            true => "no topics were altered: add --execute to alter them",
            false => "no topics were altered, because the changes are invalid for some",
        };
        let mut outcomes = Outcomes::new("topic");
        for name in topics.iter().map(|topic| &topic.name) {
            match failures.remove(name) {
                Some(error) => outcomes.failure(name, error),
                None if is_applied => {
                    outcomes.success(name, format!("topic {name}: {changes}"), "altered");
                }
                None => {
                    outcomes.success(
                        name,
                        format!("topic {name} could be altered: {changes}"),
                        "valid",
                    );
                }
            }
            outcomes.add_records(loss.records_of(name));
        }
        if !is_applied && !self.validate_only {
            outcomes.note(note);
        }
        outcomes.finish(context, output)
    }

    /// Returns the errors of single topics.
    async fn send(
        &self,
        admin: &Admin,
        topics: &[Arc<Topic>],
        validate_only: bool,
    ) -> Result<BTreeMap<TopicName, Error>, Error> {
        let mut failures = BTreeMap::new();
        for topics in topics.chunks(TOPICS_PER_REQUEST) {
            let (mut configs, mut counts) = (BTreeMap::new(), BTreeMap::new());
            for topic in topics {
                if !self.changes.is_empty() {
                    configs
                        .insert(ConfigResource::Topic(topic.name.clone()), self.changes.to_vec());
                }
                // Brokers refuse the count that a topic already has.
                let is_new = |count: &i32| usize::try_from(*count) != Ok(topic.partitions.len());
                counts.extend(self.partitions.filter(is_new).map(|it| (topic.name.clone(), it)));
            }
            for (resource, result) in
                admin.incremental_alter_configs(&configs, validate_only).await?
            {
                if let (ConfigResource::Topic(name), Err(error)) = (resource, result) {
                    let settings = self.changes.iter().map(as_pair);
                    failures.insert(name, explain_config_error(Keys::Topic, settings, error));
                }
            }
            for (name, result) in admin.create_partitions(&counts, validate_only).await? {
                failures.extend(result.err().map(|error| (name, error.into())));
            }
        }
        Ok(failures)
    }
}
