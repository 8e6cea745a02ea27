//! The topics that a promotion or a failover applies to, and the wait until they are writable.

use std::{collections::BTreeSet, time::Duration};

use metadata::{config::NamePattern, record::MirrorRecord};
use protocol::{
    TopicId,
    api::{
        describe_mirrors::{DescribedMirror, MirrorTopic},
        manage_mirror::ManageMirrorRequest,
    },
};

use super::view::PartitionView;
use crate::Error;

/// The time between two descriptions of a mirror during a wait.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Checks the value of a flag that takes a regular expression.
pub(super) fn pattern(text: &str) -> Result<String, String> {
    NamePattern::new(text).map(|_| text.to_owned())
}

pub(super) struct Selection {
    text: String,
    pattern: NamePattern,
    /// The topics that were writable before the command.
    earlier: BTreeSet<TopicId>,
}

impl Selection {
    /// Selects the matching topics that are still read-only, and those that the mirror creates later.
    pub(super) fn new(topics: Option<&str>, before: &DescribedMirror) -> Result<Self, Error> {
        let text = topics.unwrap_or(MirrorRecord::ALL_TOPICS).to_owned();
        let earlier = before.topics.iter().filter(|it| it.is_stopped).map(|it| it.topic_id);
        let pattern = NamePattern::new(&text).map_err(Error::Usage)?;
        Ok(Self { text, pattern, earlier: earlier.collect() })
    }

    /// Also selects the topics that were writable, for a command that finds its work done.
    pub(super) fn include_earlier(&mut self) {
        self.earlier.clear();
    }

    pub(super) fn request(&self, name: &str, action: i8, is_dry_run: bool) -> ManageMirrorRequest {
        ManageMirrorRequest {
            name: name.to_owned(),
            action,
            topics: Some(self.text.clone()),
            validate_only: is_dry_run,
            ..ManageMirrorRequest::default()
        }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn is_whole(&self) -> bool {
        self.text == MirrorRecord::ALL_TOPICS
    }

    pub(super) fn matches(&self, topic: &str) -> bool {
        self.pattern.matches(topic)
    }

    pub(super) fn topics<'a>(
        &self,
        mirror: &'a DescribedMirror,
    ) -> impl Iterator<Item = &'a MirrorTopic> {
        let topics = mirror.topics.iter();
        topics.filter(|it| self.matches(it.name.as_str()) && !self.earlier.contains(&it.topic_id))
    }

    pub(super) fn names(&self, mirror: &DescribedMirror) -> Vec<String> {
        self.topics(mirror).map(|topic| topic.name.to_string()).collect()
    }

    pub(super) fn is_promoting(&self, mirror: &DescribedMirror) -> bool {
        mirror.promotion.as_ref() == Some(&self.text)
    }

    /// Whether the metadata has the promotion or the failover of all these topics.
    pub(super) fn is_stopped(&self, mirror: &DescribedMirror) -> bool {
        match self.is_whole() {
            true => mirror.is_stopped,
            false => self.topics(mirror).all(|topic| topic.is_stopped),
        }
    }

    /// The partitions for which `test` holds, as `TOPIC-INDEX`.
    pub(super) fn partitions_where(
        &self,
        mirror: &DescribedMirror,
        test: impl Fn(&MirrorTopic, &PartitionView) -> bool,
    ) -> Vec<String> {
        let mut names = Vec::new();
        for topic in self.topics(mirror) {
            let found = topic.partitions.iter().map(PartitionView::of).filter(|it| test(topic, it));
            names.extend(found.map(|it| format!("{}-{}", topic.name, it.partition)));
        }
        names
    }

    pub(super) fn unwritable(&self, mirror: &DescribedMirror) -> Vec<String> {
        self.partitions_where(mirror, |topic, partition| !is_writable(topic, partition))
    }
}

/// A leader accepts producers once it has aborted the copied transactions that were open.
pub(super) fn is_writable(topic: &MirrorTopic, partition: &PartitionView) -> bool {
    topic.is_stopped && partition.leader.is_some() && partition.open_transactions == 0
}

/// Whether a wait continues after this error, because a broker or the controller may come back.
pub(super) fn is_outage(error: &Error) -> bool {
    matches!(error, Error::Client(error) if error.is_retriable())
}
