//! Names the topics and groups that a change of a mirror's patterns adds to the copy. A pattern replaces the earlier
//! one, so an exclusion that is meant to copy less can copy more.

use std::time::Duration;

use metadata::{
    config::{MirrorConfig, TOPICS_EXCLUDE},
    record::MirrorRecord,
};
use protocol::GroupId;
use tokio::time::timeout;

use super::{Mirrors, Problem, comparison::listed, offsets, source::Source};

/// The wait for the source's topics and groups. It is well below the timeout of a command.
const LISTING_TIME_MAX: Duration = Duration::from_secs(3);

/// Stands for the topics that a provider or a tool keeps for itself.
const ANY_INTERNAL_TOPIC: &str = "__internal";

impl Mirrors {
    /// The warnings about a change that is already applied. `before` is `None` for a new mirror, which is compared
    /// with one that has the default exclusion.
    pub(crate) async fn selection_warnings(
        &self,
        before: Option<&MirrorRecord>,
        after: &MirrorRecord,
    ) -> Vec<String> {
        let before = before.cloned().unwrap_or_else(|| {
            let mut default = after.clone();
            default.configs.retain(|entry| entry.name != TOPICS_EXCLUDE);
            default
        });
        let [topics_changed, groups_changed] = ["mirror.topics.", "mirror.groups."]
            .map(|prefix| patterns(&before, prefix) != patterns(after, prefix));
        if !topics_changed && !groups_changed {
            return Vec::new();
        }

        let (name, old, new) = (&after.name, before.config(), after.config());
        let source = Source::new(&self.context, &new, Some(after.source_cluster_id.clone()));
        let listing = async {
            let topics =
                if topics_changed { added_topics(&source, &old, &new).await? } else { None };
            let groups =
                if groups_changed { added_groups(&source, &old, &new).await? } else { None };
            Ok::<_, Problem>([topics, groups])
        };
        let mut warnings: Vec<_> = match timeout(LISTING_TIME_MAX, Box::pin(listing)).await {
            Ok(Ok(added)) => {
                let added = added.into_iter().flatten();
                added.map(|names| format!("mirror {name} now also copies {names}")).collect()
            }
            _ => vec![format!(
                "the source has not listed its topics and groups, so mirror {name} may now copy more of them; \
                 `ottla mirror status {name}` shows its topics"
            )],
        };

        warnings.extend(dropped_exclusion(name, &old, &new));
        warnings
    }
}

/// The keys with this prefix, and their values.
fn patterns<'a>(mirror: &'a MirrorRecord, prefix: &str) -> Vec<(&'a str, Option<&'a str>)> {
    let entries = mirror.configs.iter().filter(|entry| entry.name.starts_with(prefix));
    entries.map(|entry| (entry.name.as_str(), entry.value.as_deref())).collect()
}

async fn added_topics(
    source: &Source,
    old: &MirrorConfig,
    new: &MirrorConfig,
) -> Result<Option<String>, Problem> {
    let topics = source.metadata(None).await?.topics;
    let names =
        topics.into_iter().filter(super::topics::has_users_records).filter_map(|topic| topic.name);
    let added =
        names.filter(|name| new.selects_topic(name.as_str()) && !old.selects_topic(name.as_str()));
    Ok(listed(added).map(|names| format!("these topics: {names}")))
}

async fn added_groups(
    source: &Source,
    old: &MirrorConfig,
    new: &MirrorConfig,
) -> Result<Option<String>, Problem> {
    let is_added =
        |group: &GroupId| new.selects_group(group.as_str()) && !old.selects_group(group.as_str());
    let added = offsets::list_groups(source, is_added).await?;
    Ok(listed(added).map(|names| format!("the offsets of these groups: {names}")))
}

/// The warning also covers the internal topics that the source creates later.
fn dropped_exclusion(name: &str, old: &MirrorConfig, new: &MirrorConfig) -> Option<String> {
    let is_dropped =
        old.excludes_topic(ANY_INTERNAL_TOPIC) && new.selects_topic(ANY_INTERNAL_TOPIC);
    is_dropped.then(|| {
        format!(
            "the exclusion no longer has `__.*`, so topics that start with two underscores are copied; to leave \
             them out, run `ottla mirror alter {name} --exclude '{}' --delete-topics`",
            new.exclusion_with("__.*")
        )
    })
}

#[cfg(test)]
mod tests {
    use protocol::api::manage_mirror::MirrorConfigEntry;

    use super::*;

    fn excluding(pattern: Option<&str>) -> MirrorConfig {
        let entry = MirrorConfigEntry {
            name: TOPICS_EXCLUDE.to_owned(),
            value: pattern.map(str::to_owned),
        };
        MirrorRecord { configs: vec![entry], ..MirrorRecord::default() }.config()
    }

    #[test]
    fn only_the_change_that_drops_the_default_exclusion_warns_of_it() {
        let warning = |old, new| dropped_exclusion("m", &excluding(old), &excluding(new));

        assert!(warning(None, Some("test")).unwrap().contains("--exclude 'test|__.*'"));
        assert!(warning(None, Some("")).unwrap().contains("--exclude '__.*'"));
        assert_eq!(warning(None, Some("__.*|test")), None);
        assert_eq!(warning(Some("a"), Some("b")), None);
    }
}
