//! Disaster recovery on a stopped node: turns its controller into the only voter of a new quorum
//! generation, or into a newcomer that can join one.
//!
//! [`plan`] changes nothing. It compares the copies of the metadata that it is given or can reach,
//! and returns a [`Plan`], whose [`execute`](Plan::execute) rewrites the store. All I/O goes through
//! [`Env`].
//!
//! A drill makes the same choices from the given copies, but builds a cluster with a new id on an
//! unformatted node. It contacts no node, so the original cluster may be running.

mod error;
mod sources;
mod survey;
mod target;

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use base::{config::BrokerConfig, runtime::Env};
use controller::{
    disaster_recovery::backup::Backup,
    rebuild::{INDEX_MARGIN, RebuiltQuorum, TERM_MARGIN},
};
use metadata::{ClusterImage, generation::NewGeneration, record::QuorumGeneration};
use protocol::BrokerId;

use self::target::Target;
pub use self::{
    error::RecoverError,
    sources::{Origin, Source},
    survey::Unreachable,
};

/// The inputs of a recovery, besides the node's configuration.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RecoverOptions {
    /// A backup to restore, with its name. It is used even if a newer copy is found, and the node's
    /// store must have no metadata.
    pub restore: Option<(String, Backup)>,
    /// Further copies to compare, with their names.
    pub survivors: Vec<(String, Backup)>,
    /// Whether to use the node's own store even if a newer copy is found.
    pub use_own_store: bool,
    /// Further brokers to ask for their copies.
    pub brokers: Vec<(String, u16)>,
    /// The cluster id that every copy must have. Required if the node is unformatted and no copy
    /// is given.
    pub cluster_id: Option<String>,
    /// Brokers whose log reports are awaited, although no copy knows them.
    pub expected_brokers: Vec<BrokerId>,
    /// Brokers whose log reports are not awaited.
    pub lost_brokers: Vec<BrokerId>,
    /// Whether to build a separate cluster, with a new id, that has no access to the original's
    /// nodes, bucket or mirror sources.
    pub is_drill: bool,
}

/// A recovery that is ready to run. It holds the locks of the node's directories.
#[derive(Debug)]
#[non_exhaustive]
pub struct Plan {
    /// The copies of the metadata, the newest first.
    pub sources: Vec<Source>,
    /// The position of the copy in `sources` that the new quorum starts from.
    pub chosen: usize,
    /// The nodes that gave no copy.
    pub unreachable: Vec<Unreachable>,
    /// The new quorum.
    pub quorum: RebuiltQuorum,
    target: Target,
}

/// Plans the recovery of the quorum on this node.
///
/// # Errors
/// [`RecoverError`].
pub async fn plan(
    config: &BrokerConfig,
    env: &Env,
    options: RecoverOptions,
) -> Result<Plan, RecoverError> {
    let target = Target::open(config, env).await?;
    if options.is_drill {
        check_drill(config, &target)?;
    }
    if options.restore.is_some() && target.backup.is_some() {
        return Err(RecoverError::NotEmpty(target.store_path()));
    }
    let restore = options.restore.map(|(name, backup)| Source::new(Origin::Restore(name), backup));
    let own = target.backup.clone().map(|backup| Source::new(Origin::OwnStore, backup));
    let given = options.survivors.into_iter();
    let given = given.map(|(name, backup)| Source::new(Origin::Survivor(name), backup));
    let mut sources: Vec<_> = restore.into_iter().chain(own).chain(given).collect();
    let cluster_id =
        sources::cluster_id(target.cluster_id.as_deref(), options.cluster_id, &sources)?;

    let voters: Vec<_> = target.voters.values().cloned().collect();
    let unreachable = if options.is_drill {
        Vec::new()
    } else {
        survey::collect(config, env, &cluster_id, &voters, &options.brokers, &mut sources).await?
    };
    let sources = sources::newest_first(sources);
    check_no_majority(&target, &sources)?;
    let is_required = |source: &Source| match source.origin {
        Origin::Restore(_) => true,
        Origin::OwnStore => options.use_own_store,
        _ => false,
    };
    let chosen = match sources.iter().position(is_required) {
        Some(required) => required,
        None if sources.is_empty() || options.use_own_store => {
            return Err(RecoverError::NoMetadata);
        }
        None => 0,
    };
    let image = &sources[chosen].backup.image;

    let known =
        sources.iter().flat_map(|it| [it.backup.latest_generation, it.backup.image.generation()]);
    let latest = known.chain([target.generation]).map(|it| it.number).max().unwrap_or(0);
    let new = NewGeneration {
        generation: QuorumGeneration { number: latest.saturating_add(1), id: env.entropy.uuid() },
        now: env.clock.now(),
        expected_brokers: expected_brokers(image, &sources, options.expected_brokers),
        lost_brokers: options.lost_brokers,
    };
    let is_known =
        |id: &BrokerId| image.brokers().get(*id).is_some() || new.expected_brokers.contains(id);
    if let Some(id) = new.lost_brokers.iter().find(|id| !is_known(id)) {
        return Err(RecoverError::UnknownBroker(*id));
    }

    let (cluster_id, image) = if options.is_drill {
        (env.entropy.uuid().to_string(), image.for_drill().start_generation(&new)?)
    } else {
        (cluster_id, image.start_generation(&new)?)
    };
    let image = Arc::new(image);
    let (term, index) = first_position(&sources, new.generation)?;
    let (key, endpoint) = (target.key, target.endpoint.clone());
    let quorum = RebuiltQuorum { cluster_id, key, endpoint, term, index, image };
    Ok(Plan { sources, chosen, unreachable, quorum, target })
}

impl Plan {
    /// The id of the original cluster, if this is a drill.
    #[must_use]
    pub fn drill_of(&self) -> Option<&str> {
        let original = self.sources[self.chosen].backup.cluster_id.as_str();
        (original != self.quorum.cluster_id).then_some(original)
    }

    /// Rewrites the store, and formats the node if it is new. Returns the directory that has the
    /// previous store, if that had metadata. After a crash, the recovery can simply be run again.
    ///
    /// # Errors
    /// The disk or a store failed.
    pub async fn execute(self) -> Result<Option<PathBuf>, RecoverError> {
        self.target.write_quorum(self.quorum).await
    }
}

/// The replacement of a superseded controller's store. It holds the locks of the node's directories.
#[derive(Debug)]
#[non_exhaustive]
pub struct Rejoin {
    /// The generation that the controller will join.
    pub generation: QuorumGeneration,
    cluster_id: String,
    target: Target,
}

/// Plans to empty the store of a controller whose quorum a recovery has replaced, or to format its
/// replacement, which needs `cluster_id`.
///
/// # Errors
/// [`RecoverError`], also if no newer generation is known.
pub async fn plan_rejoin(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: Option<String>,
) -> Result<Rejoin, RecoverError> {
    let target = Target::open(config, env).await?;
    let cluster_id = sources::cluster_id(target.cluster_id.as_deref(), cluster_id, &[])?;
    let own = target.backup.as_ref().map(|backup| backup.image.generation()).unwrap_or_default();
    let reached = survey::newest_generation(config, env, &cluster_id).await?;
    let generation =
        if reached.supersedes(target.generation) { reached } else { target.generation };
    match generation.supersedes(own) {
        true => Ok(Rejoin { generation, cluster_id, target }),
        false => Err(RecoverError::NotSuperseded(own)),
    }
}

impl Rejoin {
    /// Makes the controller a newcomer. Returns the directory that has the previous store, if that
    /// had metadata.
    ///
    /// # Errors
    /// The disk or a store failed.
    pub async fn execute(self) -> Result<Option<PathBuf>, RecoverError> {
        self.target.write_newcomer(self.cluster_id).await
    }
}

/// Refuses a drill that could change a node or the bucket of the original cluster.
fn check_drill(config: &BrokerConfig, target: &Target) -> Result<(), RecoverError> {
    if let Some(cluster_id) = &target.cluster_id {
        return Err(RecoverError::DrillOnFormattedNode(cluster_id.clone()));
    }

    // A backup does not name its bucket, and a copied configuration has the original's.
    if config.remote_storage.is_some() {
        return Err(RecoverError::DrillWithBucket);
    }
    Ok(())
}

/// Refuses if this node and the running voters could elect a leader, and so have every committed
/// entry.
fn check_no_majority(target: &Target, sources: &[Source]) -> Result<(), RecoverError> {
    let Some(own) = &target.backup else { return Ok(()) };
    let is_peer = |source: &&Source| {
        matches!(source.origin, Origin::Controller(_))
            && source.backup.image.generation() == own.image.generation()
    };
    let peers: BTreeSet<_> = sources.iter().filter(is_peer).map(|it| it.backup.node_id).collect();
    let running: Vec<_> = peers.into_iter().filter(|id| target.voters.contains_key(id)).collect();
    let votes = running.len() + usize::from(target.voters.contains_key(&own.node_id));
    match !running.is_empty() && votes > target.voters.len() / 2 {
        true => Err(RecoverError::MajorityIsLeft(running.iter().map(|id| id.0).collect())),
        false => Ok(()),
    }
}

/// The brokers that may have joined after the chosen image, and the unregistered ones that it still
/// relies on.
fn expected_brokers(
    chosen: &ClusterImage,
    sources: &[Source],
    mut expected: Vec<BrokerId>,
) -> Vec<BrokerId> {
    let newest = sources.first().map(|source| &source.backup.image);
    expected.extend(newest.into_iter().flat_map(|image| image.brokers().iter().map(|it| it.id)));
    let brokers = sources.iter().filter(|source| matches!(source.origin, Origin::Broker(_)));
    expected.extend(brokers.map(|source| source.backup.node_id));
    expected.extend(chosen.unregistered_brokers_relied_on());
    expected.retain(|id| chosen.brokers().get(*id).is_none());
    expected
}

/// A term and an index beyond those of every earlier generation.
fn first_position(
    sources: &[Source],
    generation: QuorumGeneration,
) -> Result<(u64, u64), RecoverError> {
    let (mut term, mut index) = (0, 0);
    for Source { backup, .. } in sources {
        let steps = u64::from(generation.number.abs_diff(backup.image.generation().number));
        let own_term = backup.term.max(backup.last_term.unwrap_or(0));
        term = own_term.saturating_add(TERM_MARGIN * steps).max(term);
        let own_index = u64::try_from(backup.index).unwrap_or(0);
        index = own_index.saturating_add(INDEX_MARGIN * steps).max(index);
    }
    // Kafka's APIs carry the term as an i32, and the index as an i64.
    let fits = i32::try_from(term.saturating_add(TERM_MARGIN)).is_ok() && index < 1 << 62;
    let overflow = metadata::generation::AdvanceError::Overflow("the Raft term or index");
    if fits { Ok((term, index)) } else { Err(overflow.into()) }
}
