#![doc = include_str!("../README.md")]

mod format;
mod index;
mod key;
mod note;
mod pages;
mod retention;
mod secret_key;
#[cfg(test)]
mod tests;

pub use format::{
    Blob, ConfigValue, Envelope, Group, GroupPosition, Groups, Index, Manifest, Partition,
    ResourceConfigs, Settings, Span, Topic, TopicPage, Users,
};
pub use index::FANOUT;
pub use key::{BACKUPS, BackupId, CHECKPOINTS, PACKS, PackId, Root};
pub use note::{Note, NoteKind};
pub use pages::{group_pages, topic_pages};
pub use retention::{Keep, expired_roots, live_roots};
pub use secret_key::{Authenticity, SecretKey, open_manifest, seal_manifest, sha256};
