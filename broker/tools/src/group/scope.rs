//! `--topic TOPIC[:PARTITIONS]`, as in `kafka-consumer-groups.sh`.

use std::str::FromStr;

use protocol::{PartitionIndex, TopicName};

/// A topic, or some of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) topic: TopicName,
    /// Empty for all partitions.
    pub(crate) partitions: Vec<PartitionIndex>,
}

impl FromStr for Scope {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        // Topic names cannot contain a colon.
        let (topic, listed) = text.split_once(':').map_or((text, None), |(t, l)| (t, Some(l)));
        let partition = |index: &str| index.parse().map(PartitionIndex);
        match listed.into_iter().flat_map(|listed| listed.split(',')).map(partition).collect() {
            Ok(partitions) => Ok(Self { topic: topic.into(), partitions }),
            Err(_) => Err("expected a topic, or a topic and partitions such as orders:0,3"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_topic_with_optional_partitions() {
        let scope =
            |text: &str| text.parse::<Scope>().map(|it| (it.topic.to_string(), it.partitions));
        let some = vec![PartitionIndex(0), PartitionIndex(3)];
        assert_eq!(scope("orders"), Ok(("orders".to_owned(), Vec::new())));
        assert_eq!(scope("orders:0,3"), Ok(("orders".to_owned(), some)));
        for text in ["orders:", "orders:a", "orders:0,", "orders:0:1"] {
            assert!(scope(text).is_err(), "{text}");
        }
    }
}
