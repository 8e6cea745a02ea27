//! The part of the report on the topics that the bucket lacks.

use std::{collections::BTreeMap, fmt};

use serde::Serialize;
use tiering::{ListedTopic, restore::Plan};

use crate::{output::Table, printable, time::rfc3339};

/// The most topics that a warning names. The table and the JSON output have all.
const NAMED_TOPICS_MAX: usize = 10;

#[derive(Debug, Default, Serialize)]
pub(super) struct AbsentTopics {
    /// The time of the old cluster's list of topics. `None` if the bucket has no readable one.
    topics_listed_at: Option<i64>,
    absent_topics: Vec<AbsentTopic>,
}

/// The facts that an operator needs to create the topic again.
#[derive(Debug, Serialize)]
struct AbsentTopic {
    topic: String,
    reason: &'static str,
    partitions: i32,
    replication_factor: i16,
    configs: BTreeMap<String, String>,
}

impl AbsentTopic {
    fn of(ListedTopic { description, is_compacted, is_tiered }: &ListedTopic) -> Self {
        let configs = description.configs.iter();
        Self {
            topic: description.name.to_string(),
            reason: match (is_tiered, is_compacted) {
                (true, _) => "no-manifest",
                (false, true) => "compacted",
                (false, false) => "not-tiered",
            },
            partitions: description.partition_count,
            replication_factor: description.replication_factor,
            configs: configs.map(|config| (config.name.clone(), config.value.clone())).collect(),
        }
    }
}

impl AbsentTopics {
    pub(super) fn of(plan: &Plan) -> Self {
        Self {
            topics_listed_at: plan.topics_listed_at.map(|time| time.0),
            absent_topics: plan.absent.iter().map(AbsentTopic::of).collect(),
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        if self.topics_listed_at.is_none() {
            let warning = "the bucket has no list of the old cluster's topics, so those that it lacks are unknown; \
                           reset each Kafka Streams application with state before you start it";
            return Some(warning.to_owned());
        }

        let names: Vec<_> = self.absent_topics.iter().map(|absent| absent.topic.as_str()).collect();
        (!names.is_empty()).then(|| {
            format!("the bucket lacks these topics, which are not restored: {}", name_some(&names))
        })
    }
}

/// Joins the first names, and counts the rest.
pub(super) fn name_some(names: &[&str]) -> String {
    let (named, rest) = names.split_at(names.len().min(NAMED_TOPICS_MAX));
    let named = printable(&named.join(", "));
    if rest.is_empty() { named } else { format!("{named} and {} more", rest.len()) }
}

impl fmt::Display for AbsentTopics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(listed_at) = self.topics_listed_at.filter(|_| !self.absent_topics.is_empty())
        else {
            return Ok(());
        };

        let mut table = Table::new(["TOPIC", "PARTITIONS", "REPLICAS", "REASON"]);
        for absent in &self.absent_topics {
            table.row([
                printable(&absent.topic),
                absent.partitions.to_string(),
                absent.replication_factor.to_string(),
                absent.reason.to_owned(),
            ]);
        }
        write!(f, "\nThe bucket lacks these topics of the list of {}:\n{table}", rfc3339(listed_at))
    }
}

#[cfg(test)]
mod tests {
    use protocol::Timestamp;

    use super::*;

    #[test]
    fn missing_list_is_a_warning_and_a_complete_bucket_is_not() {
        let mut plan = Plan::default();
        assert!(AbsentTopics::of(&plan).warning().unwrap().contains("no list"));

        plan.topics_listed_at = Some(Timestamp(1));
        assert_eq!(AbsentTopics::of(&plan).warning(), None);
    }

    #[test]
    fn long_list_of_names_is_shortened() {
        assert_eq!(name_some(&["a", "b"]), "a, b");
        assert!(name_some(&["a"; NAMED_TOPICS_MAX + 2]).ends_with("a, a and 2 more"));
    }
}
