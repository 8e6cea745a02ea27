//! The topics that the bucket lacks, and the groups that cannot resume without them.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{GroupId, TopicName};

use super::{Inventory, Plan};
use crate::TopicsUpload;

/// Kafka Streams names its internal topics `APPLICATION_ID-NAME` with one of these suffixes. The application id is
/// also its group id.
const STATE_SUFFIXES: [&str; 4] = [
    "-changelog",
    "-repartition",
    "-subscription-registration-topic",
    "-subscription-response-topic",
];

impl Inventory {
    /// Adds a list of the old cluster's topics. The latest one counts.
    pub fn add_topics(&mut self, upload: TopicsUpload) {
        if self.topic_list.as_ref().is_none_or(|known| known.uploaded_at <= upload.uploaded_at) {
            self.topic_list = Some(upload);
        }
    }

    /// Compares the list of topics with the logs, once `plan` has its topics and groups.
    pub(super) fn plan_absent(&self, plan: &mut Plan, is_wanted: impl Fn(&TopicName) -> bool) {
        let Some(list) = &self.topic_list else { return };
        plan.topics_listed_at = Some(list.uploaded_at);

        let described = self.logs.values().filter_map(|log| log.topic.as_ref());
        let in_bucket: BTreeSet<_> = described.map(|(topic, _)| topic.id).collect();
        let absent = list.topics.iter().filter(|listed| {
            !in_bucket.contains(&listed.description.id) && is_wanted(&listed.description.name)
        });
        plan.absent = absent.cloned().collect();

        // The state is also lacking if its log is damaged, or is not among the wanted topics.
        let earlier = self.logs.values().filter(|log| log.is_restored);
        let earlier = earlier.filter_map(|log| log.topic.as_ref()).map(|(topic, _)| topic.id);
        let returning: BTreeSet<_> =
            plan.topics.iter().map(|topic| topic.old_id).chain(earlier).collect();
        let groups = self.uploads.iter().flat_map(|upload| &upload.groups);
        let groups: BTreeMap<_, _> =
            groups.map(|group| (group.group_id.as_str(), &group.group_id)).collect();

        for topic in list.topics.iter().map(|listed| &listed.description) {
            if let Some(group) = owner_of(topic.name.as_str(), &groups)
                && !returning.contains(&topic.id)
                && plan.groups.contains_key(group)
            {
                plan.lacking_state.entry(group.clone()).or_default().push(topic.name.clone());
            }
        }
    }
}

/// The group whose Streams application keeps state in a topic. Of `orders` and `orders-totals`, the longer id owns
/// `orders-totals-counts-changelog`.
fn owner_of<'a>(topic: &str, groups: &BTreeMap<&str, &'a GroupId>) -> Option<&'a GroupId> {
    let stem = STATE_SUFFIXES.iter().find_map(|suffix| topic.strip_suffix(suffix))?;
    stem.rmatch_indices('-').find_map(|(end, _)| groups.get(&stem[..end]).copied())
}
