//! Errors that wait to be returned to the application: the latest one per partition, topic and
//! broker, so that repeated errors do not pile up.

use std::collections::BTreeMap;

use protocol::{BrokerId, TopicName, TopicPartition};

use crate::error::Error;

/// The resource that an error concerns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Partition(TopicPartition),
    Topic(TopicName),
    Broker(BrokerId),
    Cluster,
}

#[derive(Debug, Default)]
pub(super) struct PendingErrors(BTreeMap<Subject, Error>);

impl PendingErrors {
    /// Stores an error, replacing an earlier one for the same subject.
    pub(super) fn put(&mut self, subject: Subject, error: Error) {
        self.0.insert(subject, error);
    }

    /// Drops a partition's error after a seek or an unassignment.
    pub(super) fn forget(&mut self, partition: &TopicPartition) {
        self.0.remove(&Subject::Partition(partition.clone()));
    }

    /// Takes the next error, skipping partitions for which `is_due` is false.
    pub(super) fn take(&mut self, is_due: impl Fn(&TopicPartition) -> bool) -> Option<Error> {
        let is_next = |subject: &&Subject| match subject {
            Subject::Partition(partition) => is_due(partition),
            Subject::Topic(_) | Subject::Broker(_) | Subject::Cluster => true,
        };
        let next = self.0.keys().find(is_next)?.clone();
        self.0.remove(&next)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
