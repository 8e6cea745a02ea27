//! Divides topics and groups into pages by the hash of their names, so that a change rewrites only one page.

use std::collections::BTreeMap;

use protocol::records::crc32c;

use crate::{Group, Groups, Topic, TopicPage};

/// The most pages of one kind. Readers do not depend on it.
const PAGES_MAX: u32 = 64;

/// The pages that are not empty.
#[must_use]
pub fn topic_pages(topics: Vec<Topic>) -> Vec<TopicPage> {
    divide(topics, |topic| topic.name.as_str()).map(|topics| TopicPage { topics }).collect()
}

/// The pages that are not empty.
#[must_use]
pub fn group_pages(groups: Vec<Group>) -> Vec<Groups> {
    divide(groups, |group| group.group_id.as_str()).map(|groups| Groups { groups }).collect()
}

fn divide<T>(mut items: Vec<T>, name: fn(&T) -> &str) -> impl Iterator<Item = Vec<T>> {
    items.sort_by(|left, right| name(left).cmp(name(right)));

    let mut pages: BTreeMap<u32, Vec<T>> = BTreeMap::new();
    for item in items {
        let page = crc32c(name(&item).as_bytes()) % PAGES_MAX;
        pages.entry(page).or_default().push(item);
    }
    pages.into_values()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_topic_changes_one_page_in_any_order() {
        let topic = |number: u32| Topic { name: format!("t{number}").into(), ..Topic::default() };
        let before = topic_pages((0..500).map(topic).collect());
        let after = topic_pages((0..501).rev().map(topic).collect());

        assert_eq!(after.iter().map(|page| page.topics.len()).sum::<usize>(), 501);
        assert_eq!(after.iter().filter(|page| !before.contains(page)).count(), 1);
        assert!((2..=64).contains(&after.len()));
    }
}
