//! The sentences for events, in `ottla cluster events` and in the console.

use protocol::BrokerId;

use super::ClusterEvent;

/// Each kind that is no leader change, with its line and its headline. `{}` is the broker, the mirror or the topic.
#[rustfmt::skip]
const SENTENCES: [(&str, &str, &str); 33] = [
    ("broker-registered", "broker {} registered and is catching up", "Broker {} registered"),
    ("broker-unfenced", "broker {} is unfenced", "Broker {} was unfenced"),
    ("broker-fenced", "broker {} is fenced", "Broker {} was fenced"),
    ("broker-leaving", "broker {} is in controlled shutdown", "Broker {} began a controlled shutdown"),
    ("broker-lost-directories", "broker {} lost replicas", "Broker {} lost replicas"),
    ("broker-disk-slow", "a disk of broker {} is slow", "A disk of broker {} is slow"),
    ("broker-disk-recovered", "a disk of broker {} is no longer slow", "A disk of broker {} is no longer slow"),
    ("broker-unregistered", "broker {} is unregistered", "Broker {} was unregistered"),
    ("replica-damaged", "broker {}: replica-damaged", "A replica is damaged"),
    ("replica-repaired", "broker {}: replica-repaired", "A replica was repaired"),
    ("replica-damage-discarded", "broker {}: replica-damage-discarded", "Damaged records were discarded"),
    ("controller-changed", "controller {} is active", "Controller {} became active"),
    ("reassignment-started", "reassignment started", "Reassignment started"),
    ("reassignment-completed", "reassignment completed", "Reassignment completed"),
    ("reassignment-cancelled", "reassignment cancelled", "Reassignment cancelled"),
    ("mirror-created", "mirror {} is created", "Mirror {} was created"),
    ("mirror-altered", "mirror {} is reconfigured", "Mirror {} was reconfigured"),
    ("mirror-paused", "mirror {} is paused", "Mirror {} was paused"),
    ("mirror-resumed", "mirror {} is resumed", "Mirror {} was resumed"),
    ("mirror-promotion-started", "mirror {} is being promoted", "Mirror {} began a promotion"),
    ("mirror-promotion-cancelled", "mirror {} is no longer being promoted", "Mirror {} had its promotion cancelled"),
    ("mirror-promoted", "mirror {} is promoted", "Mirror {} was promoted"),
    ("mirror-failed-over", "mirror {} is failed over", "Mirror {} was failed over"),
    ("mirror-deleted", "mirror {} is deleted", "Mirror {} was deleted"),
    ("topic-deleted", "topic {} is deleted, and in the trash", "Topic {} was moved to the trash"),
    ("topic-erased", "topic {} is deleted, and skips the trash", "Topic {} was deleted without the trash"),
    ("topic-undeleted", "topic {} is undeleted", "Topic {} was undeleted"),
    ("topic-restored", "topic {} is restored from trash entries", "Topic {} was restored from trash entries"),
    ("topic-restore-started", "topic {} is being restored from a backup", "Topic {} began a restore from a backup"),
    ("topic-restore-finished", "topic {} is restored from a backup", "Topic {} was restored from a backup"),
    ("topic-purged", "deleted topic {} is purged", "Deleted topic {} was purged"),
    ("topic-expired", "deleted topic {} has expired", "Deleted topic {} expired"),
    ("topic-purged-early", "deleted topic {} is purged, because the trash has too many topics", "Deleted topic {} was purged before its expiry"),
];

impl ClusterEvent {
    /// Describes the event with its partition and its cause.
    #[must_use]
    pub fn line(&self) -> String {
        let known = |id: BrokerId| (id >= BrokerId(0)).then_some(id);
        let Some(topic) = &self.topic else {
            // A newer controller may report other kinds.
            let other =
                format!("{}{}", known(self.broker).map_or("", |_| "broker {}: "), self.kind);
            return self.fill(self.sentences().map_or(&other, |(line, _)| line));
        };
        let election = self.reason.as_deref().unwrap_or("no reason given");
        let change = match (known(self.previous_leader), known(self.leader)) {
            (Some(from), Some(to)) => format!("leader changed from {from} to {to} ({election})"),
            (None, Some(to)) => format!("is back online with leader {to} ({election})"),
            (Some(from), None) => format!("is offline: no eligible leader to replace {from}"),
            (None, None) => "is offline: no eligible leader".to_owned(),
        };
        let because = self.because.as_deref().map(|cause| format!(", because {cause}"));
        format!("{topic}-{} {change}{}", self.partition, because.unwrap_or_default())
    }

    /// Describes the event without them, so that equal changes of many partitions can be folded.
    #[must_use]
    pub fn headline(&self) -> String {
        let (from, to) = (self.previous_leader, self.leader);
        self.fill(&match self.kind.as_str() {
            "partition-offline" => "Offline: no eligible leader".to_owned(),
            "leader-changed" if from < BrokerId(0) => format!("Back online with leader {to}"),
            "leader-changed" => format!("Leader changed from {from} to {to}"),
            other => self.sentences().map_or(other, |(_, headline)| headline).to_owned(),
        })
    }

    fn sentences(&self) -> Option<(&str, &str)> {
        SENTENCES.iter().find(|it| it.0 == self.kind).map(|it| (it.1, it.2))
    }

    /// Adds the subject and the reason. The reason of a mirror's or a topic's event starts with its name.
    fn fill(&self, sentence: &str) -> String {
        let is_named = self.kind.starts_with("mirror-") || self.kind.starts_with("topic-");
        let (subject, details) = match &self.reason {
            Some(reason) if is_named && self.sentences().is_some() => {
                let (name, details) = reason.split_at(reason.find(':').unwrap_or(reason.len()));
                (name.to_owned(), details.to_owned())
            }
            Some(reason) => (self.broker.to_string(), format!(": {reason}")),
            None => (self.broker.to_string(), String::new()),
        };
        sentence.replace("{}", &subject) + &details
    }
}
