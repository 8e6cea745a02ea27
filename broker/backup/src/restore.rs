//! Restores a backup into a running cluster. All progress is in that cluster, so a second run continues the first.

mod acls;
mod batches;
mod copy;
mod plan;
mod positions;
mod settings;
mod stored_schemas;
mod target;
mod topic_configs;
mod topics;

use std::time::Duration;

use archive::{Manifest, Note, NoteKind};
use client::Cluster;
use protocol::{GroupId, TopicName, acl::Acl};

use self::{
    copy::Copier,
    plan::{Selection, TopicPlan},
    positions::GroupPlan,
    settings::ClusterSettings,
    stored_schemas::Schemas,
    target::Target,
};
use crate::{Backup, Error, Meter, Repository, Stage};

/// One topic to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicChoice {
    /// Its name in the backup.
    pub source: TopicName,
    /// Its name in the cluster.
    pub target: TopicName,
}

/// The options of [`restore`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Empty for the whole backup. Otherwise no users, quotas or configs of the cluster return, and only these topics'
    /// ACLs.
    pub topics: Vec<TopicChoice>,
    /// `None` keeps each topic's own, up to the number of brokers.
    pub replication_factor: Option<i16>,
    /// Whether groups get their positions in the topics that keep their names.
    pub restores_groups: bool,
    /// Whether ACLs return.
    pub restores_acls: bool,
    /// Whether schemas return. If not, clashing ids are not looked for.
    pub restores_schemas: bool,
    /// Whether users return. If so, the whole restore of a backup with users needs its key.
    pub restores_users: bool,
    /// Whether a partial backup, or one whose cut has failed, may be restored.
    pub accepts_inconsistent: bool,
    /// Whether batches return although their records are invalid, as the source has stored them.
    pub accepts_unreadable: bool,
    /// Makes every check of the plan, and changes nothing.
    pub is_dry_run: bool,
    /// The longest wait without progress.
    pub timeout: Duration,
}

impl Default for RestoreOptions {
    fn default() -> Self {
        Self {
            topics: Vec::new(),
            replication_factor: None,
            restores_groups: true,
            restores_acls: true,
            restores_schemas: true,
            restores_users: true,
            accepts_inconsistent: false,
            accepts_unreadable: false,
            is_dry_run: false,
            timeout: Duration::from_secs(60),
        }
    }
}

/// The result of [`restore`]. In a dry run, it has the things that would return.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreReport {
    /// Sorted by their names in the cluster.
    pub topics: Vec<RestoredTopic>,
    /// The groups that got positions.
    pub groups: Vec<GroupId>,
    /// The ACLs that the cluster lacked.
    pub acls: Vec<Acl>,
    /// The names of the users.
    pub users: Vec<String>,
    /// The number of entities that got quotas.
    pub quota_count: usize,
    /// The number of resources, other than topics, that got configs.
    pub config_count: usize,
    /// Whether the cluster lacked any schemas.
    pub has_new_schemas: bool,
    /// The things that were left out, or that the cluster already has with another value.
    pub notes: Vec<Note>,
}

/// One topic of a [`RestoreReport`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RestoredTopic {
    /// Its names.
    pub choice: TopicChoice,
    /// The number of its partitions.
    pub partition_count: usize,
    /// The size of its batches in the backup.
    pub bytes: u64,
    /// The transactions that were open at the cut, counted in each partition. 0 in a dry run.
    pub aborted_transactions: u64,
    /// Whether an earlier run had finished it, so that this one left it alone.
    pub was_finished: bool,
}

/// Restores a backup from [`Repository::select`]. Success means that every batch is verified and committed, the open
/// transactions are aborted, and the topics are open to clients.
///
/// # Errors
/// [`Error::Refused`] before any change, if a topic exists or a schema id clashes. [`Error::Object`] names a missing or
/// damaged object. After any error the unfinished topics stay closed.
pub async fn restore(
    cluster: &Cluster,
    repository: &Repository,
    backup: &Backup,
    options: &RestoreOptions,
    meter: &Meter,
) -> Result<RestoreReport, Error> {
    meter.set_stage(Stage::Planning);
    let manifest = &backup.manifest;
    plan::check_consistency(manifest, options)?;
    plan::check_key(manifest, repository.key.is_some(), options)?;
    let Selection { topics: chosen, schemas, dead_letters } =
        plan::select(repository.topics(manifest).await?, options)?;

    let target = Box::pin(Target::connect(cluster, manifest.run, options.timeout)).await?;
    let defaults = Box::pin(topic_configs::cluster_defaults(&target)).await?;
    let mut plans = Vec::new();
    for (name, source) in chosen {
        let factor = options.replication_factor;
        plans.push(TopicPlan::new(name, source, factor, target.broker_count, &defaults)?);
    }
    Box::pin(topics::begin(&target, &mut plans, true)).await?;

    // Dead letters outlive their topic, so the cluster may have them still. That must not keep it from returning.
    let mut report = RestoreReport::default();
    for source in dead_letters {
        let name = source.name.clone();
        let planning = async {
            let factor = options.replication_factor;
            let mut plan =
                [TopicPlan::new(name.clone(), source, factor, target.broker_count, &defaults)?];
            topics::begin(&target, &mut plan, true).await.map(|()| plan)
        };

        match Box::pin(planning).await {
            Ok(plan) => plans.extend(plan),
            Err(Error::Refused { cause, .. }) => {
                let detail = format!("{cause}; `--topic {name}=NAME` restores these dead letters");
                report.notes.push(Note::new(NoteKind::LeftOut, name.as_str(), detail));
            }
            Err(error) => return Err(error),
        }
    }

    for plan in plans.iter().filter(|plan| !plan.was_finished) {
        report.notes.extend_from_slice(&plan.notes);
    }

    let restore = Restore { target: &target, repository, manifest, options, meter };
    if !plans.is_empty() && plans.iter().all(|plan| plan.was_finished) {
        // The operator may have removed an ACL, a user or a schema since then.
        let detail = "an earlier run has finished every topic, so nothing else is restored";
        report.notes.push(Note::new(NoteKind::LeftOut, "", detail));
    } else {
        let contents = Box::pin(restore.read_contents(&plans, schemas.as_ref())).await?;
        let mut planned = report.clone();
        Box::pin(restore.check(&contents, &mut planned)).await?;
        if options.is_dry_run {
            report = planned;
        } else {
            report.acls = planned.acls;
            Box::pin(restore.apply(&mut plans, &contents, &mut report)).await?;
        }
    }

    if !options.is_dry_run {
        meter.set_stage(Stage::Finishing);
        Box::pin(topics::finish(&target, &plans)).await?;
        Box::pin(restore.copier().wait_until_open(&plans)).await?;
    }
    report.topics = plans.iter().map(TopicPlan::restored).collect();
    Ok(report)
}

/// One run.
struct Restore<'a> {
    target: &'a Target,
    repository: &'a Repository,
    manifest: &'a Manifest,
    options: &'a RestoreOptions,
    meter: &'a Meter,
}

/// The things that return beside the topics.
#[derive(Default)]
struct Contents {
    /// Only those that the cluster lacks.
    acls: Vec<Acl>,
    schemas: Option<Schemas>,
    groups: Vec<GroupPlan>,
    /// Only in a whole restore.
    settings: Option<ClusterSettings>,
}

impl Restore<'_> {
    async fn read_contents(
        &self,
        plans: &[TopicPlan],
        schemas: Option<&archive::Topic>,
    ) -> Result<Contents, Error> {
        let Self { target, repository, manifest, options, .. } = *self;
        let stored = repository.settings(manifest).await?;
        let is_whole = options.topics.is_empty();
        let mut contents = Contents::default();

        if options.restores_acls {
            let chosen = (!is_whole).then(|| plan::unfinished_choices(plans));
            contents.acls = acls::missing(target, &stored.acls, chosen.as_deref()).await?;
        }
        if let Some(topic) = schemas {
            let factor = options.replication_factor;
            contents.schemas = Schemas::read(repository, topic, factor, target).await?;
        }
        if options.restores_groups {
            contents.groups = positions::plan(repository.groups(manifest).await?, plans);
        }
        if is_whole {
            let users =
                if options.restores_users { repository.users(manifest).await? } else { None };
            contents.settings = Some(ClusterSettings {
                configs: stored.configs,
                quotas: stored.quotas,
                credentials: users.unwrap_or_default().credentials,
                has_other_topics: topics::has_others(target, plans).await?,
            });
        }
        Ok(contents)
    }

    /// Makes the checks that precede any change, and reports the things that would return.
    async fn check(&self, contents: &Contents, report: &mut RestoreReport) -> Result<(), Error> {
        report.acls.clone_from(&contents.acls);
        if let Some(schemas) = &contents.schemas {
            report.has_new_schemas = schemas.restore(self.target, true).await?;
        }
        Box::pin(positions::check(self.target, &contents.groups, report)).await?;
        if let Some(settings) = &contents.settings {
            Box::pin(settings.restore(self.target, true, report)).await?;
        }
        Ok(())
    }

    /// Restores everything, and leaves the topics closed.
    async fn apply(
        &self,
        plans: &mut [TopicPlan],
        contents: &Contents,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        acls::create(self.target, &contents.acls).await?;
        Box::pin(topics::begin(self.target, plans, false)).await?;
        if let Some(schemas) = &contents.schemas {
            report.has_new_schemas = schemas.restore(self.target, false).await?;
        }

        self.meter.set_stage(Stage::Copying);
        Box::pin(self.copier().copy(plans)).await?;

        self.meter.set_stage(Stage::Finishing);
        Box::pin(positions::commit(self.target, &contents.groups, report)).await?;
        if let Some(settings) = &contents.settings {
            Box::pin(settings.restore(self.target, false, report)).await?;
        }
        Ok(())
    }

    fn copier(&self) -> Copier<'_> {
        Copier {
            target: self.target,
            repository: self.repository,
            meter: self.meter,
            accepts_unreadable: self.options.accepts_unreadable,
        }
    }
}
