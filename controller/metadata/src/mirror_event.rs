//! An administrator's changes to a mirror, and the completion of a promotion, as events for operators.

use std::collections::BTreeSet;

use crate::{ClusterImage, MetadataRecord, record::MirrorRecord};

/// A change to a mirror. It names no topic, and holds no value of a config.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorEvent {
    /// The event type, such as `mirror-paused`.
    pub kind: &'static str,
    /// The mirror's name and the details, such as `eu: all topics`.
    pub description: String,
}

impl ClusterImage {
    pub(crate) fn mirror_event(&self, record: &MetadataRecord) -> Option<MirrorEvent> {
        let (name, (kind, details)) = match record {
            MetadataRecord::RemoveMirror(removal) => (&removal.name, ("mirror-deleted", None)),
            MetadataRecord::Mirror(after) => match self.mirrors().get(&after.name) {
                Some(before) => (&after.name, change(before, after)),
                None => {
                    let source = format!("from cluster {}", after.source_cluster_id.escape_debug());
                    (&after.name, ("mirror-created", Some(source)))
                }
            },
            _ => return None,
        };
        let description = details.map_or_else(|| name.clone(), |it| format!("{name}: {it}"));
        Some(MirrorEvent { kind, description })
    }
}

fn change(before: &MirrorRecord, after: &MirrorRecord) -> (&'static str, Option<String>) {
    let scope = |pattern: &str| {
        Some(if pattern == MirrorRecord::ALL_TOPICS { "all topics" } else { "some topics" }.into())
    };
    let stopped = after.stopped_topics.get(before.stopped_topics.len());
    match (&before.promotion, &after.promotion, stopped) {
        (Some(_), None, Some(pattern)) => ("mirror-promoted", scope(pattern)),
        (_, _, Some(pattern)) => ("mirror-failed-over", scope(pattern)),
        (None, Some(pattern), _) => ("mirror-promotion-started", scope(pattern)),
        (Some(pattern), None, _) => ("mirror-promotion-cancelled", scope(pattern)),
        _ if after.accepted != before.accepted => {
            ("mirror-altered", Some("accepted differences".into()))
        }
        _ if after.is_paused && !before.is_paused => ("mirror-paused", None),
        _ if before.is_paused && !after.is_paused => ("mirror-resumed", None),
        _ => {
            let all = before.configs.iter().chain(&after.configs);
            let changed =
                all.filter(|it| before.configs.contains(it) != after.configs.contains(it));
            let keys: BTreeSet<_> = changed.map(|entry| entry.name.as_str()).collect();
            ("mirror-altered", Some(Vec::from_iter(keys).join(", ")))
        }
    }
}
