//! Names what this release changes for the cluster of a running broker, before it does.
//!
//! A change is named only if the cluster uses what it concerns, and nothing sets its key.

mod facts;

use base::{config::BrokerConfig, security::acl_fence};
use controller::rehearsal::read_metadata;
use metadata::{
    MetadataVersion,
    config::{MIN_INSYNC_REPLICAS, RETENTION_FROM_ARRIVAL, RETENTION_TRASH_MS, SHARED_KEYS},
    replication::{FULL_REPLICATION_FACTOR, default_replication_factor},
};

use self::facts::{Facts, TopicFacts};
use super::{
    cluster::OwnBroker,
    finding::{About, Finding},
};

const CHECK: &str = "upgrade";

/// How many topics a message names.
const NAMED_MAX: usize = 3;

/// When a change takes effect.
#[derive(Clone, Copy, Debug)]
enum Moment {
    /// With the node's first start on this release.
    Restart,
    /// When `metadata.version` rises.
    NewLevel,
}

/// A default that differs from the previous release's.
struct Change {
    moment: Moment,
    /// The setting that keeps the previous behaviour. Any value of its key settles the matter.
    previous: (&'static str, &'static str),
    /// The effect on this cluster, if it has one.
    effect: fn(&BrokerConfig, &Facts) -> Option<String>,
}

const CHANGES: &[Change] = &[
    Change {
        moment: Moment::Restart,
        previous: ("ottla.log.sync.enable", "false"),
        effect: |config, facts| {
            let effect =
                "acks=all and consumers wait for a sync of the disk, which `fsync` measures";
            (facts.value(config, "log.flush.interval.messages") != Some("1"))
                .then(|| effect.to_owned())
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("default.replication.factor", "1"),
        effect: |_, facts| {
            let factor = default_replication_factor(facts.brokers);
            (factor > 1).then(|| format!("new topics get {factor} replicas instead of 1"))
        },
    },
    Change {
        moment: Moment::NewLevel,
        previous: (MIN_INSYNC_REPLICAS, "1"),
        effect: |_, facts| {
            let topics = topics_where(facts, |topic| {
                topic.replication_factor >= FULL_REPLICATION_FACTOR
                    && !topic.overrides.contains_key(MIN_INSYNC_REPLICAS)
            })?;
            Some(format!("acks=all needs 2 in-sync replicas instead of 1 in {topics}"))
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.balancer.enable", "false"),
        effect: |_, facts| {
            let effect = "the replicas of a broker that stays down are rebuilt on the others";
            (facts.brokers > 2).then(|| effect.to_owned())
        },
    },
    Change {
        moment: Moment::NewLevel,
        previous: (RETENTION_TRASH_MS, "0"),
        effect: |_, _| {
            Some("what a lowered retention removes stays in the trash for a day".to_owned())
        },
    },
    Change {
        moment: Moment::NewLevel,
        previous: (RETENTION_FROM_ARRIVAL, "false"),
        effect: |_, _| {
            Some("records with old timestamps stay for their whole retention".to_owned())
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.trash.volume.percent.max", "67"),
        effect: |config, _| {
            let percent = config.trash_volume_percent_max;
            Some(format!("deleted topics stay in the trash until the volume is {percent}% full"))
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("offsets.retention.minutes", "10080"),
        effect: |_, facts| {
            let effect = "an unused group's offsets stay for 30 days or more, instead of 7";
            facts.has_topic("__consumer_offsets").then(|| effect.to_owned())
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("log.cleaner.delete.retention.ms", "86400000"),
        effect: |config, facts| {
            let default_policy = facts.value(config, "log.cleanup.policy");
            let topics = topics_where(facts, |topic| {
                let own_policy = topic.overrides.get("cleanup.policy").map(String::as_str);
                own_policy.or(default_policy).is_some_and(|policy| policy.contains("compact"))
                    && !topic.overrides.contains_key("delete.retention.ms")
            })?;
            Some(format!("tombstones stay for 35 days instead of 1 in {topics}"))
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.group.share.auto.offset.reset", "latest"),
        effect: |_, facts| for_share_groups(facts, "start a new topic at its oldest record"),
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.group.share.isolation.level", "read_uncommitted"),
        effect: |_, facts| for_share_groups(facts, "get only committed records"),
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.group.share.redelivery.backoff.ms", "0"),
        effect: |_, facts| for_share_groups(facts, "wait 1 s or more before a redelivery"),
    },
    Change {
        moment: Moment::NewLevel,
        previous: ("ottla.group.share.dead.letters.enable", "false"),
        effect: |_, facts| {
            for_share_groups(facts, "copy rejected and exhausted records to __TOPIC.dead-letters")
        },
    },
    Change {
        moment: Moment::NewLevel,
        previous: ("log.retention.hours", "168"),
        effect: |config, facts| {
            let is_set = |key: &&str| facts.value(config, key).is_some();
            let waits = facts.has_topic("__share_group_state")
                && !["log.retention.ms", "log.retention.minutes"].iter().any(is_set);
            waits.then(|| "the default retention waits up to 28 days for share groups".to_owned())
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.admin.login.required", "false"),
        effect: |config, _| {
            let effect = "the admin port needs a login, also for the metrics of topics and groups";
            let was_open = config.admin_listener.is_some() && config.authorizer.is_none();
            (was_open && config.requires_login()).then(|| effect.to_owned())
        },
    },
    Change {
        moment: Moment::Restart,
        previous: ("ottla.files.private.enable", "false"),
        effect: |_, _| Some("only the node's user and group can read its directories".to_owned()),
    },
];

pub(super) async fn check(config: &BrokerConfig, broker: Option<&OwnBroker>) -> Vec<Finding> {
    let Some(broker) = broker else { return Vec::new() };

    let pages = broker.read(async |cluster| read_metadata(&cluster.any().await?, None).await).await;
    match pages {
        Ok(pages) => judge(config, &Facts::new(config.node_id, &pages.records)),
        Err(reason) => {
            let remedy = "go through the changelog's table for this release instead";
            vec![Finding::of(CHECK, "").warning(reason, remedy)]
        }
    }
}

fn judge(config: &BrokerConfig, facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    if facts.has_acls && !acl_fence::serves_with_acls(config) {
        let about = Finding::of(CHECK, "ACLs");
        findings.push(about.failure("this release does not start on this node", acl_fence::REASON));
    }
    if facts.level >= MetadataVersion::CURRENT.level() {
        return findings;
    }

    findings.extend(CHANGES.iter().filter_map(|change| change.judge(config, facts)));
    findings.extend(values_that_start_to_count(config));

    if facts.runs_older_release && facts.brokers > 1 {
        findings.push(Moment::Restart.about().warning(
            "a partition waits without a timeout for a replica that may have more records",
            "if its broker cannot return, run the command that `ottla topic explain` names",
        ));
    }
    findings
}

impl Change {
    fn judge(&self, config: &BrokerConfig, facts: &Facts) -> Option<Finding> {
        let (key, value) = self.previous;
        let has_happened = matches!(self.moment, Moment::Restart) && !facts.runs_older_release;
        if has_happened || facts.value(config, key).is_some() {
            return None;
        }

        let effect = (self.effect)(config, facts)?;
        let remedy = format!(
            "none, unless you need the previous behaviour: {key}={value} in server.properties"
        );
        Some(self.moment.about().warning(effect, remedy))
    }
}

impl Moment {
    fn about(self) -> About {
        match self {
            Self::Restart => Finding::of(CHECK, "from the restart"),
            Self::NewLevel => Finding::of(
                CHECK,
                format_args!("from metadata.version {}", MetadataVersion::CURRENT.level()),
            ),
        }
    }
}

/// The previous release read these keys only from the active controller's file.
fn values_that_start_to_count(config: &BrokerConfig) -> Option<Finding> {
    let setting = |key: &&str| Some(format!("{key}={}", config.static_overrides.get(*key)?));
    let settings: Vec<String> = SHARED_KEYS.iter().filter_map(setting).collect();

    (!config.roles.controller && !settings.is_empty()).then(|| {
        Finding::of(CHECK, "this broker's file").warning(
            format_args!("these values count for the whole cluster: {}", settings.join(", ")),
            "remove those that should not",
        )
    })
}

fn for_share_groups(facts: &Facts, effect: &str) -> Option<String> {
    let has_share_groups = facts.has_topic("__share_group_state");
    has_share_groups.then(|| format!("share groups that do not set otherwise {effect}"))
}

/// Names the users' topics that match. `None` if there is none.
fn topics_where(facts: &Facts, matches: impl Fn(&TopicFacts) -> bool) -> Option<String> {
    let names: Vec<&str> = facts
        .topics
        .iter()
        .filter(|(name, topic)| !name.starts_with("__") && matches(topic))
        .map(|(name, _)| name.as_str())
        .collect();

    match names.len() {
        0 => None,
        1..=NAMED_MAX => Some(names.join(", ")),
        count => Some(format!("{} and {} more", names[..NAMED_MAX].join(", "), count - NAMED_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use metadata::config::Overrides;

    use super::*;
    use crate::cli::doctor::{finding::Status, tests::config};

    fn topic(replication_factor: usize, overrides: &[(&str, &str)]) -> TopicFacts {
        let overrides: Overrides =
            overrides.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        TopicFacts { replication_factor, overrides }
    }

    fn old_cluster() -> Facts {
        let topics = [
            ("chosen", topic(3, &[(MIN_INSYNC_REPLICAS, "1")])),
            ("orders", topic(3, &[])),
            ("table", topic(1, &[("cleanup.policy", "compact")])),
        ];
        Facts {
            level: MetadataVersion::PREVIOUS.level(),
            brokers: 3,
            runs_older_release: true,
            topics: topics.into_iter().map(|(name, topic)| (name.to_owned(), topic)).collect(),
            ..Facts::default()
        }
    }

    fn messages(sets: &[&str], facts: &Facts) -> String {
        let findings = judge(&config(sets), facts);
        findings.iter().map(|finding| finding.message.clone() + "\n").collect()
    }

    #[test]
    fn only_changes_that_concern_the_cluster_are_named() {
        let named = messages(&[], &old_cluster());

        assert!(named.contains("new topics get 3 replicas"), "{named}");
        assert!(named.contains("2 in-sync replicas instead of 1 in orders\n"), "{named}");
        assert!(named.contains("35 days instead of 1 in table\n"), "{named}");
        assert!(!named.contains("share groups") && !named.contains("admin port"), "{named}");
    }

    #[test]
    fn each_remedy_is_a_valid_setting_that_ends_its_finding() {
        let mut facts = old_cluster();
        facts.topics.insert("__consumer_offsets".to_owned(), topic(3, &[]));
        facts.topics.insert("__share_group_state".to_owned(), topic(3, &[]));

        for change in CHANGES {
            let (key, value) = change.previous;
            assert!(base::config::broker_key(key).is_some(), "{key}");
            assert_eq!(change.judge(&config(&[&format!("{key}={value}")]), &facts), None);
        }
    }

    #[test]
    fn changes_that_have_happened_are_not_named() {
        let restarted = Facts { runs_older_release: false, ..old_cluster() };
        let named = messages(&[], &restarted);
        assert!(named.contains("2 in-sync replicas") && !named.contains("new topics"), "{named}");

        let raised = Facts { level: MetadataVersion::CURRENT.level(), ..restarted };
        assert_eq!(messages(&[], &raised), "");
    }

    #[test]
    fn acls_without_an_authorizer_fail() {
        let facts = Facts { has_acls: true, ..old_cluster() };
        let fails = |sets| {
            judge(&config(sets), &facts).iter().any(|finding| finding.status == Status::Failure)
        };

        assert!(fails(&[]));
        assert!(!fails(&["ottla.acls.ignore=true"]));
    }
}
