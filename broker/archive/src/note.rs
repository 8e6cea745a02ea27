//! A manifest's notes: the things that a backup lacks, and the events that its run has noticed.

protocol::wire_struct! {
    /// One note.
    Note {
        /// The name of a [`NoteKind`].
        name: String { 0.. },
        /// The topic, partition, group or setting. Empty for the whole backup.
        subject: String { 0.. },
        /// For the operator. It may quote the cluster.
        detail: String { 0.. },
    }
}

/// The kinds of notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum NoteKind {
    /// A partition or group could not be read. A partition keeps its earlier copy.
    Unavailable,
    /// ACLs hide topics from the backup's user. A named one keeps its earlier copy.
    Hidden,
    /// The cluster offers this user no hold of its commits, as Apache Kafka does not.
    NoCut,
    /// The last attempt to hold the commits has failed. Another run may succeed.
    FailedCut,
    /// The cleaner, a log start offset or a truncation took records that the last cut needs.
    Overtaken,
    /// A read-only mirror topic, whose transactions the cut does not cover.
    MirrorTopic,
    /// Something that the backup does not have, such as users without a key.
    LeftOut,
    /// Records were deleted before any run copied them.
    Expired,
    /// A topic has another id than in the previous backup.
    Recreated,
    /// A log no longer continues the previous backup's copy.
    Truncated,
    /// An object of the previous backup is missing or damaged, and its content was copied again.
    Damaged,
}

impl NoteKind {
    const ALL: [Self; 11] = [
        Self::Unavailable,
        Self::Hidden,
        Self::NoCut,
        Self::FailedCut,
        Self::Overtaken,
        Self::MirrorTopic,
        Self::LeftOut,
        Self::Expired,
        Self::Recreated,
        Self::Truncated,
        Self::Damaged,
    ];

    /// The name in manifests and in JSON output.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unavailable => "unavailable",
            Self::Hidden => "hidden",
            Self::NoCut => "no-cut",
            Self::FailedCut => "failed-cut",
            Self::Overtaken => "overtaken",
            Self::MirrorTopic => "mirror-topic",
            Self::LeftOut => "left-out",
            Self::Expired => "expired",
            Self::Recreated => "recreated",
            Self::Truncated => "truncated",
            Self::Damaged => "damaged",
        }
    }

    pub(crate) fn makes_partial(self) -> bool {
        matches!(self, Self::Unavailable | Self::Hidden)
    }

    pub(crate) fn breaks_consistency(self) -> bool {
        matches!(
            self,
            Self::Unavailable
                | Self::Hidden
                | Self::NoCut
                | Self::FailedCut
                | Self::Overtaken
                | Self::MirrorTopic
        )
    }
}

impl Note {
    /// A note of this kind.
    #[must_use]
    pub fn new(kind: NoteKind, subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { name: kind.name().to_owned(), subject: subject.into(), detail: detail.into() }
    }

    /// `None` for a later release's kind. The backup then counts as partial and inconsistent.
    #[must_use]
    pub fn kind(&self) -> Option<NoteKind> {
        NoteKind::ALL.into_iter().find(|kind| kind.name() == self.name)
    }
}
