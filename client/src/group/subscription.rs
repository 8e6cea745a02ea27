//! A group member's subscription.

use std::{collections::BTreeSet, fmt, sync::Arc};

use protocol::TopicName;

use crate::metadata_cache::Topic;

/// Topic names, a predicate that the client evaluates, or a pattern that the coordinator evaluates.
#[derive(Clone)]
pub(super) enum Subscription {
    Names(BTreeSet<TopicName>),
    Matching(Arc<dyn Fn(&TopicName) -> bool + Send + Sync>),
    Pattern(String),
}

impl Subscription {
    /// Whether the subscription is empty, which makes the member leave the group.
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Names(names) if names.is_empty())
    }

    /// The subscribed topics, given all existing ones. A predicate never matches internal topics.
    /// Empty for a pattern, which only the coordinator resolves.
    pub(super) fn topics(&self, existing: &[Arc<Topic>]) -> BTreeSet<TopicName> {
        match self {
            Self::Names(names) => names.clone(),
            Self::Pattern(_) => BTreeSet::new(),
            Self::Matching(matches) => {
                let external = existing.iter().filter(|topic| !topic.is_internal);
                external.map(|topic| &topic.name).filter(|name| matches(name)).cloned().collect()
            }
        }
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Names(names) => f.debug_set().entries(names).finish(),
            Self::Matching(_) => f.write_str("Matching"),
            Self::Pattern(pattern) => f.debug_tuple("Pattern").field(pattern).finish(),
        }
    }
}
