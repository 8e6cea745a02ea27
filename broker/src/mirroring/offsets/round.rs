//! One round of copying group offsets, from the source's coordinators to this broker's shards.
//!
//! A round may be delayed at any wait. Its offsets are written only if, at the append, the shard is in
//! the term and the mirror in the epoch in which the round began, and the topic is still read-only. A
//! read barrier follows the last read, so those checks see every promotion that preceded a read.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use coordinator::{CopyConflict, SourceOffset};
use futures_util::{StreamExt as _, stream};
use metadata::ClusterImage;
use protocol::{
    GroupId, Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition,
    api::describe_mirrors::MirrorPartition, bug, limit, variation::Limit,
};
use tokio::time::Instant;

use super::{
    source_groups::{self, DENIED, GROUPS_MAX, Listed, Listing, SourceGroup, Topic, Topics},
    write::{GroupCopy, explain, is_current},
};
use crate::{
    coordinators::{
        group::{GroupShard, OFFSETS_TOPIC, ShardTerm, partition_for},
        runtime::{Shard, Work},
        share::{SHARE_STATE_TOPIC, share_version},
    },
    mirroring::{
        Mirror, Problem,
        comparison::{Comparison, Kind, listed},
        problem,
    },
};

/// The most reasons to wait that one broker reports.
const WAITS_MAX: usize = 20;

/// The writes that wait for their commits at once.
const WRITES_MAX: Limit = limit!(64, 1..=2);

/// The remedy for a failure in this cluster.
const LOCAL_REMEDY: &str =
    "the mirror retries by itself; if this lasts, `ottla cluster status` shows the cause";

/// The result of a round.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The shards whose groups were all examined.
    pub(super) shards: BTreeSet<PartitionIndex>,
    /// The reasons why the offsets may not be final, including all failures.
    pub(super) waits: Vec<String>,
    /// The first failure. Without one, the round is complete.
    pub(super) failure: Option<Problem>,
    /// The first group that needs the operator before it can be copied.
    pub(super) uncopied: Option<Problem>,
    pub(super) comparison: Comparison,
}

pub(super) struct Round<'a> {
    mirror: &'a Mirror,
    /// Whether a promotion depends on the round.
    is_final: bool,
    /// The image at the start.
    image: Arc<ClusterImage>,
    topics: Topics,
    shards: BTreeMap<PartitionIndex, (Arc<Shard<GroupShard>>, ShardTerm)>,
    /// The topics in which each group has a copied position. Only a final round knows them.
    copied_earlier: BTreeMap<GroupId, Vec<TopicId>>,
    outcome: Outcome,
}

impl<'a> Round<'a> {
    /// Copies the offsets for the topics that are being `promoted`, or else for all read-only topics.
    pub(super) async fn run(
        mirror: &'a Mirror,
        promoted: Option<&[TopicId]>,
        accepted: &[String],
    ) -> Outcome {
        let mut seen = mirror.offsets.seen.lock().await;
        let mut round = Self {
            mirror,
            is_final: promoted.is_some(),
            image: mirror.context.cluster.metadata.owned_image(),
            topics: Topics::new(),
            shards: BTreeMap::new(),
            copied_earlier: BTreeMap::new(),
            outcome: Outcome { comparison: Comparison::accepting(accepted), ..Outcome::default() },
        };
        if let Err(problem) = round.copy(promoted, &mut seen).await {
            round.fail(None, problem);
        }
        round.outcome
    }

    async fn copy(
        &mut self,
        promoted: Option<&[TopicId]>,
        seen: &mut BTreeMap<GroupId, bool>,
    ) -> Result<(), Problem> {
        let (mirror, context) = (self.mirror, &self.mirror.context);
        if self.is_final {
            // A promoted topic or partition may be newer than this broker's image.
            self.catch_up().await?;
            self.image = context.cluster.metadata.owned_image();
        }
        if !is_current(mirror, &self.image) {
            return Err(local("the mirror has changed or is paused"));
        }
        self.topics = read_only_topics(mirror, &self.image, promoted);
        if !self.topics.is_empty() && self.image.topics().get(OFFSETS_TOPIC).is_none() {
            create_topic(mirror, OFFSETS_TOPIC, "offsets.topic").await?;
            self.image = context.cluster.metadata.owned_image();
        }
        for shard in context.groups.shards() {
            self.shards.extend(shard.term().map(|term| (term.partition, (shard, term))));
        }
        self.outcome.shards = self.shards.keys().copied().collect();
        self.outcome.comparison.count(Kind::Groups, 0, 0);
        if self.topics.is_empty() || self.shards.is_empty() {
            return Ok(());
        }
        let read_at = context.cluster.clock.stamp_time();
        let listing = self.list_groups(seen).await?;
        let mut groups = Vec::new();
        let read = source_groups::read(&mirror.source, &listing, &self.topics, self.is_final);
        for (group, result) in read.await? {
            match result {
                Ok(read) => groups.extend(self.examine(group, read)),
                Err(problem) if problem.remedy == DENIED => self.leave_out(&group, problem),
                Err(problem) => self.fail(Some(&group), problem),
            }
        }
        if groups.iter().any(|(_, read)| read.is_share)
            && let Err(problem) = prepare_share_groups(mirror).await
        {
            for (group, _) in groups.extract_if(.., |(_, read)| read.is_share) {
                self.leave_out(&group, problem.clone());
            }
        }
        let copies = if groups.is_empty() { Vec::new() } else { self.cap(groups).await? };
        if self.is_final || !copies.is_empty() {
            self.catch_up().await?;
        }
        self.write(copies, read_at).await;
        match self.shards.values().find(|(shard, term)| shard.term() != Some(*term)) {
            Some((_, term)) => Err(local(format!("{OFFSETS_TOPIC}-{} has moved", term.partition))),
            None => Ok(()),
        }
    }

    /// The selected groups that hash to this round's shards.
    async fn list_groups(
        &mut self,
        seen: &mut BTreeMap<GroupId, bool>,
    ) -> Result<Listing, Problem> {
        let (config, mut selects_any, mut excluded) = (&self.mirror.config, false, BTreeSet::new());
        let wanted = |group: &GroupId| {
            let is_selected = config.selects_group(group.as_str());
            selects_any |= is_selected;
            excluded.extend((!is_selected && excluded.len() < GROUPS_MAX).then(|| group.clone()));
            is_selected && self.shard_of(group).is_some()
        };
        let (mut listing, failure) = source_groups::list(&self.mirror.source, wanted).await?;
        if let Some(problem) = failure {
            self.fail(None, problem);
        }
        let own = excluded.iter().filter(|group| self.shard_of(group).is_some()).count();
        self.outcome.comparison.count(Kind::Groups, 0, own);
        self.outcome.comparison.exclude(Kind::Groups, &excluded);
        if !selects_any
            && let Some(names) =
                listed(excluded.iter().filter(|it| !config.excludes_group(it.as_str())))
        {
            self.outcome.comparison.block("no-groups", problem(
        format!("mirror.groups.include matches none of the source's groups, such as {names}"),
        "it is one regular expression for the whole name: correct it with `ottla mirror alter NAME --groups REGEX`",
    ));
        }
        seen.extend(
            listing
                .iter()
                .take(GROUPS_MAX.saturating_sub(seen.len()))
                .map(|(group, it)| (group.clone(), it.is_share)),
        );
        if self.is_final {
            // ListGroups silently omits a group whose coordinator is moving.
            let mut known = seen.clone();
            for (shard, term) in self.shards.values() {
                let topics = self.topics.values().map(|topic| topic.id).collect();
                let unread = |error| local(format!("{OFFSETS_TOPIC}-{}: {error}", term.partition));
                let plain = shard.groups_with_copies(*term, topics).await.map_err(unread)?;
                let shared = shard
                    .serve(Work::Long, |shard, _| shard.groups().share_groups_with_copies())
                    .await
                    .map_err(unread)?;
                for ((group, topic), is_share) in shared
                    .into_iter()
                    .map(|it| (it, true))
                    .chain(plain.into_iter().map(|it| (it, false)))
                {
                    known.insert(group.clone(), is_share);
                    self.copied_earlier.entry(group).or_default().push(topic);
                }
            }

            for (group, is_share) in known.into_iter().filter(|(group, _)| self.is_wanted(group)) {
                listing.entry(group).or_insert(Listed { is_share, has_members: None });
            }
        }
        Ok(listing)
    }

    /// Notes why a group's offsets may still change in the source. `None` if it has none to copy.
    fn examine(&mut self, group: GroupId, read: SourceGroup) -> Option<(GroupId, SourceGroup)> {
        if let Some(reason) = members_wait(&group, &read) {
            self.wait(reason);
        }
        if let Some(at) = &read.pending {
            self.wait(format!("group {group} has an offset for {at} in an open transaction"));
        }
        if let Some(at) = &read.unstarted {
            self.outcome.comparison.warn(format!("group:{group}"), problem(
        format!("share group {group} has no start offset in {at}, and the source hides its share.auto.offset.reset"),
        "set that key for the group in this cluster, or grant the mirror's user DescribeConfigs on the group",
    ));
        }
        let copied = self
            .copied_earlier
            .get(&group)
            .into_iter()
            .flatten()
            .filter_map(|id| self.image.topics().by_id(*id));
        let deleted = copied.map(|it| &it.name).filter(|name| {
            self.topics.contains_key(*name) && read.offsets.keys().all(|at| at.topic != **name)
        });
        if let Some(topics) = listed(deleted) {
            self.outcome.comparison.warn(format!("group:{group}"), problem(
        format!("the source no longer has the offsets of group {group} for {topics}, and this cluster keeps their last copy"),
        "if the group is to start again, delete them after the promotion",
    ));
        }
        (!read.offsets.is_empty()).then_some((group, read))
    }

    /// Pairs each offset with its partition's high watermark, and drops those that may refer to other
    /// records than the ones here.
    async fn cap(
        &mut self,
        groups: Vec<(GroupId, SourceGroup)>,
    ) -> Result<Vec<GroupCopy>, Problem> {
        let names = groups.iter().flat_map(|(_, read)| read.offsets.keys().map(|at| &at.topic));
        let names: Vec<_> = names.collect::<BTreeSet<_>>().into_iter().cloned().collect();
        let partition_counts = self.verify_topics(&names).await?;
        // The reports must come from the current leaders.
        self.catch_up().await?;
        let reports = self.mirror.partitions().await;
        let mut capped = Vec::new();
        for (group, read) in groups {
            let mut copies = Vec::new();
            for (partition, (offset, metadata)) in read.offsets {
                let Some(count) = partition_counts.get(&partition.topic) else { continue };
                // An offset can outlive an earlier topic of this name that had more partitions.
                if !usize::try_from(partition.partition.0).is_ok_and(|index| index < *count) {
                    continue;
                }
                let topic_id = self.topics[&partition.topic].id;
                let report = reports.get(&(topic_id, partition.partition));
                if let Some(end) = self.high_watermark(&group, &partition, report) {
                    let high_watermark = if bug!(MirrorOffsetsNotClamped) { offset } else { end };
                    copies.push(SourceOffset {
                        partition,
                        topic_id,
                        offset,
                        metadata,
                        high_watermark,
                    });
                }
            }
            capped.extend((!copies.is_empty()).then_some(GroupCopy {
                group,
                is_share: read.is_share,
                offsets: copies,
            }));
        }
        Ok(capped)
    }

    /// The partition counts of those topics that the source has not deleted or re-created. A topic id
    /// never returns, so a check after the read of the offsets covers that read.
    async fn verify_topics(
        &mut self,
        names: &[TopicName],
    ) -> Result<BTreeMap<TopicName, usize>, Problem> {
        let described = self.mirror.source.metadata(Some(names)).await?.topics;
        let described: BTreeMap<_, _> =
            described.iter().filter_map(|it| Some((it.name.as_ref()?, it))).collect();
        let mut partition_counts = BTreeMap::new();
        for name in names {
            let Topic { source_id, partitions, .. } = self.topics[name];
            let is_same = |id| [id, source_id].contains(&TopicId::ZERO) || id == source_id;
            match described.get(name) {
                Some(topic) if topic.error_code.is_none() && is_same(topic.topic_id) => {
                    partition_counts.insert(name.clone(), partitions.max(topic.partitions.len()));
                }
                // The topic's partitions report the problem.
                _ => self.wait(format!("the source does not describe {name} as the copied topic")),
            }
        }
        Ok(partition_counts)
    }

    fn high_watermark(
        &mut self,
        group: &GroupId,
        at: &TopicPartition,
        report: Option<&MirrorPartition>,
    ) -> Option<Offset> {
        match report {
            Some(MirrorPartition { problem: Some(problem), .. }) => {
                self.wait(format!("the offsets for {at} are not copied: {}", problem.cause));
            }
            Some(report) if report.high_watermark >= Offset(0) => {
                return Some(report.high_watermark);
            }
            _ => self.fail(Some(group), local(format!("the high watermark of {at} is unknown"))),
        }
        None
    }

    async fn write(&mut self, copies: Vec<GroupCopy>, read_at: Timestamp) {
        let mut writes = Vec::new();
        for copy in &copies {
            let (shard, term) = self.shard_of(&copy.group).expect("a listed group has a shard");
            writes.push(copy.write(self.mirror, shard, *term, read_at));
        }
        let results: Vec<_> = stream::iter(writes).buffered(WRITES_MAX.get()).collect().await;
        for (GroupCopy { group, .. }, result) in copies.iter().zip(results) {
            let (comparison, name) = (&mut self.outcome.comparison, format!("group:{group}"));
            match result {
                Ok(None) => comparison.count(Kind::Groups, 1, 0),
                Ok(Some(conflict @ (CopyConflict::Ahead | CopyConflict::Reset))) => {
                    comparison.count(Kind::Groups, 0, 1);
                    comparison.warn(name, explain(group, conflict));
                }
                // It may yet catch up, so this is no problem.
                Ok(Some(conflict @ CopyConflict::InUse)) => {
                    comparison.count(Kind::Groups, 0, 1);
                    comparison.block(name, explain(group, conflict));
                }
                Ok(Some(conflict)) => self.leave_out(group, explain(group, conflict)),
                Err(error) => {
                    let cause = format!("the offsets of group {group} were not stored: {error}");
                    self.fail(Some(group), local(cause));
                }
            }
        }
    }

    /// Notes a group that no retry will copy.
    fn leave_out(&mut self, group: &GroupId, problem: Problem) {
        self.outcome.comparison.count(Kind::Groups, 0, 1);
        self.outcome.comparison.block(format!("group:{group}"), problem.clone());
        self.outcome.uncopied.get_or_insert(problem);
    }

    async fn catch_up(&self) -> Result<(), Problem> {
        let caught_up = self.mirror.context.read_barrier.wait(Instant::now()).await;
        caught_up.map_err(|_| local("this broker cannot reach the active controller"))
    }

    fn shard_of(&self, group: &GroupId) -> Option<&(Arc<Shard<GroupShard>>, ShardTerm)> {
        self.shards.get(&partition_for(&self.image, group)?.partition)
    }

    fn is_wanted(&self, group: &GroupId) -> bool {
        self.shard_of(group).is_some() && self.mirror.config.selects_group(group.as_str())
    }

    fn wait(&mut self, reason: String) {
        if self.outcome.waits.len() < WAITS_MAX && !self.outcome.waits.contains(&reason) {
            self.outcome.waits.push(reason);
        }
    }

    /// Notes a failure that affects one group's shard, or else all shards.
    fn fail(&mut self, group: Option<&GroupId>, problem: Problem) {
        match group.and_then(|group| partition_for(&self.image, group)) {
            Some(shard) => drop(self.outcome.shards.remove(&shard.partition)),
            None => self.outcome.shards.clear(),
        }
        let cause = format!("group offsets are not copied: {}", problem.cause);
        self.wait(cause.clone());
        self.outcome.failure.get_or_insert(Problem { cause, ..problem });
    }
}

/// The wait for a group's members in the source. An old offset in a topic that they do not read is final.
fn members_wait(group: &GroupId, read: &SourceGroup) -> Option<String> {
    if let Some(topic) = read.consumed.as_ref()?.first() {
        return Some(format!("group {group} reads {topic}, and has members in the source"));
    }

    let topic = &read.offsets.keys().next().filter(|_| !read.is_consumed_complete)?.topic;
    Some(format!(
        "group {group} has members in the source, and an offset in {topic}; stop them, or if they no \
         longer read it, run `ottla group delete-offsets {group} --topic {topic}` in the source"
    ))
}

fn local(cause: impl Into<String>) -> Problem {
    problem(cause, LOCAL_REMEDY)
}

fn read_only_topics(mirror: &Mirror, image: &ClusterImage, only: Option<&[TopicId]>) -> Topics {
    let only: Option<BTreeSet<_>> = only.map(|ids| ids.iter().collect());
    let records = image.mirrors().topics_of(mirror.record.id).filter(|record| {
        !record.is_stopped && only.as_ref().is_none_or(|only| only.contains(&record.topic_id))
    });
    let topics = records.filter_map(|record| {
        let topic = image.topics().by_id(record.topic_id)?;
        let (source_id, partitions) = (record.source_topic_id, topic.partition_count());
        Some((topic.name.clone(), Topic { id: topic.id, source_id, partitions }))
    });
    topics.collect()
}

async fn prepare_share_groups(mirror: &Mirror) -> Result<(), Problem> {
    if share_version(&mirror.context.cluster.metadata.image()) == 0 {
        return Err(problem(
            "share groups are disabled in this cluster",
            "run `ottla cluster upgrade`",
        ));
    }
    create_topic(mirror, SHARE_STATE_TOPIC, "share.coordinator.state.topic").await
}

/// A standby cluster may have no client that would create a coordinator's topic. `prefix` is that of its keys.
async fn create_topic(mirror: &Mirror, name: &'static str, prefix: &str) -> Result<(), Problem> {
    let exists = |image: &ClusterImage| image.topics().get(name).is_some();
    let metadata = &mirror.context.cluster.metadata;
    if !exists(&metadata.image()) {
        mirror.context.needed_topics.lock().insert(name);
        mirror.context.topic_needed.notify_one();
        metadata.wait_until(exists).await;
    }
    match exists(&metadata.image()) {
        true => Ok(()),
        false => Err(problem(
            format!("{name} does not exist yet"),
            format!(
                "if this lasts, check that this cluster has {prefix}.replication.factor brokers"
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_offset_holds_a_promotion_only_if_the_members_may_read_its_topic() {
        let wait = |consumed: Option<&[&str]>, is_consumed_complete| {
            let at = TopicPartition { topic: "a".into(), partition: PartitionIndex(0) };
            let read = SourceGroup {
                offsets: BTreeMap::from([(at, (Offset(1), String::new()))]),
                consumed: consumed.map(|names| names.iter().map(|name| (*name).into()).collect()),
                is_consumed_complete,
                ..SourceGroup::default()
            };
            members_wait(&"g".into(), &read).unwrap_or_default()
        };

        assert_eq!([wait(None, false), wait(Some(&[]), true)], ["", ""]);
        assert!(wait(Some(&["a"]), true).contains("reads a"));
        assert!(wait(Some(&[]), false).contains("delete-offsets g --topic a"));
    }
}
