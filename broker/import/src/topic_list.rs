//! Parses the output of `kafka-topics.sh --describe`, whose fields are separated by tabs:
//!
//! ```text
//! Topic: orders  TopicId: pdX3BCdLSPqRJyXLbHmYhQ  PartitionCount: 1  ReplicationFactor: 2  Configs:
//!     Topic: orders  Partition: 0  Leader: 1  Replicas: 1,2  Isr: 1,2  Elr:  LastKnownElr:
//! ```

use std::collections::BTreeMap;

use protocol::{BrokerId, PartitionIndex, TopicId, TopicName};

use crate::topic_configs::{ParseError, parse_lines, topic_name};

/// The topics of the source, as its controller knew them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TopicList(pub(crate) BTreeMap<TopicName, ListedTopic>);

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ListedTopic {
    /// `None` before Kafka 2.8.
    pub(crate) id: Option<TopicId>,
    pub(crate) partition_count: usize,
    pub(crate) replication_factor: usize,
    pub(crate) isr: BTreeMap<PartitionIndex, Vec<BrokerId>>,
}

const UNKNOWN_LINE: &str = "is not output of `kafka-topics.sh --describe`";

impl TopicList {
    /// Parses the tool's output.
    ///
    /// # Errors
    /// The first line that is malformed.
    pub fn parse(bytes: &[u8]) -> Result<Self, ParseError> {
        let mut list = Self::default();
        parse_lines(bytes, |line| {
            let topic = topic_name(field(line, "Topic:").ok_or(UNKNOWN_LINE)?)?;
            let number = |name| field(line, name).and_then(|text| text.parse::<i32>().ok());
            let count = |name| number(name).and_then(|count| usize::try_from(count).ok());
            if let Some(partition_count) = count("PartitionCount:") {
                let id = field(line, "TopicId:").map(str::parse::<TopicId>).transpose();
                let listed = ListedTopic {
                    id: id.map_err(|_| UNKNOWN_LINE)?.filter(|id| *id != TopicId::ZERO),
                    partition_count,
                    replication_factor: count("ReplicationFactor:").ok_or(UNKNOWN_LINE)?,
                    isr: BTreeMap::new(),
                };
                list.0.insert(topic, listed);
                return Ok(());
            }
            let partition = PartitionIndex(number("Partition:").ok_or(UNKNOWN_LINE)?);
            let isr = field(line, "Isr:").ok_or(UNKNOWN_LINE)?.split_terminator(',');
            let isr: Result<_, _> = isr.map(|id| id.parse().map(BrokerId)).collect();
            let listed = list.0.get_mut(&topic).ok_or("precedes its topic's first line")?;
            listed.isr.insert(partition, isr.map_err(|_| UNKNOWN_LINE)?);
            Ok(())
        })?;
        Ok(list)
    }
}

/// The word after `name`, which is empty if the next field follows at once. Before Kafka 2.4 no
/// space follows the colon.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let mut words = line.split_whitespace();
    let attached = words.find_map(|word| word.strip_prefix(name))?;
    match attached {
        "" => Some(words.next().filter(|word| !word.contains(':')).unwrap_or_default()),
        _ => Some(attached),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn current_and_old_output_is_understood() {
        let text = "Topic: a\tTopicId: pdX3BCdLSPqRJyXLbHmYhQ\tPartitionCount: 2\t\
                    ReplicationFactor: 3\tConfigs: x=1\n\
                    \tTopic: a\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,3\tElr: \n\
                    \tTopic: a\tPartition: 1\tLeader: none\tReplicas: 1,2,3\tIsr: \tElr: 2\n\
                    Topic:b\tPartitionCount:1\tReplicationFactor:1\tConfigs:\n";
        let list = TopicList::parse(text.as_bytes()).unwrap();
        let [a, b] = ["a", "b"].map(|name| &list.0[&TopicName::from(name)]);
        assert_eq!(a.id.unwrap().to_string(), "pdX3BCdLSPqRJyXLbHmYhQ");
        assert_eq!((a.partition_count, a.replication_factor), (2, 3));
        assert_eq!(
            Vec::from_iter(a.isr.values().cloned()),
            [vec![BrokerId(1), BrokerId(3)], vec![]]
        );
        assert_eq!((b.id, b.partition_count), (None, 1));
    }

    #[test]
    fn other_text_is_an_error() {
        for text in ["orders", "Topic: a\tPartition: 0\tIsr: 1", "Topic: a\tPartitionCount: 1"] {
            assert!(TopicList::parse(text.as_bytes()).is_err(), "{text}");
        }
    }
}
