//! Released names that were replaced. They keep working; new code uses the replacements.

#![allow(deprecated)]

/// Re-exported by `cluster`.
pub(crate) mod cluster {
    /// The former name of [`Env`](crate::cluster::Env).
    #[deprecated(note = "use `Env`")]
    pub type Doors = crate::cluster::Env;
}

/// Re-exported by `connection`.
pub(crate) mod connection {
    /// The former name of [`ResponseFuture`](crate::connection::ResponseFuture).
    #[deprecated(note = "use `ResponseFuture`")]
    pub type Answer<R> = crate::connection::ResponseFuture<R>;
}

/// The former name of [`env`](crate::env).
#[deprecated(note = "use `env`")]
pub mod door {
    pub use crate::env::*;
}

/// Re-exported by `group`.
pub(crate) mod group {
    /// The former name of [`ListenerFuture`](crate::group::ListenerFuture).
    #[deprecated(note = "use `ListenerFuture`")]
    pub type Told<'a> = crate::group::ListenerFuture<'a>;
}

/// Re-exported by `offsets`.
pub(crate) mod offsets {
    /// The former name of [`ListedOffset`](crate::offsets::ListedOffset).
    #[deprecated(note = "use `ListedOffset`")]
    pub type Found = crate::offsets::ListedOffset;

    #[deprecated(note = "use `OffsetSpec`")]
    pub use crate::offsets::OffsetSpec as Place;
}

/// Re-exported by `partitioner`.
pub(crate) mod partitioner {
    /// The former name of [`PartitionContext`](crate::partitioner::PartitionContext).
    #[deprecated(note = "use `PartitionContext`")]
    pub type Choice<'a> = crate::partitioner::PartitionContext<'a>;
}

/// Re-exported by `producer`.
pub(crate) mod producer {
    /// The former name of [`DeliveryFuture`](crate::producer::DeliveryFuture).
    #[deprecated(note = "use `DeliveryFuture`")]
    pub type Sent = crate::producer::DeliveryFuture;
}

/// Re-exported by `serialization`.
pub(crate) mod serialization {
    /// The former name of [`CodecError`](crate::serialization::CodecError).
    #[deprecated(note = "use `CodecError`")]
    pub type Reason = crate::serialization::CodecError;
}

/// Methods under their former names.
mod methods {
    use crate::{
        cluster::{Cluster, Env},
        consumer::Consumer,
        error::Error,
        metadata_cache::{Leader, MetadataCache, Topic},
    };
    use protocol::{LeaderEpoch, Offset, TopicName, TopicPartition};
    use std::{sync::Arc, time::Duration};
    use tokio::time::Instant;

    impl Cluster {
        /// The former name of `env`.
        #[deprecated(note = "use `env`")]
        #[must_use]
        pub fn doors(&self) -> &Env {
            self.env()
        }

        /// The former name of `cached_topic`.
        #[deprecated(note = "use `cached_topic`")]
        #[must_use]
        pub fn known_topic(&self, name: &TopicName) -> Option<Arc<Topic>> {
            self.cached_topic(name)
        }
    }

    impl Consumer {
        /// The former name of `seek_with_epoch`.
        #[deprecated(note = "use `seek_with_epoch`")]
        pub fn seek_behind(
            &mut self,
            partition: &TopicPartition,
            offset: Offset,
            epoch: LeaderEpoch,
        ) -> Result<(), Error> {
            self.seek_with_epoch(partition, offset, epoch)
        }
    }

    impl MetadataCache {
        /// The former name of `update_leader`.
        #[deprecated(note = "use `update_leader`")]
        pub fn learn_leader(&mut self, of: &TopicPartition, leader: Leader) -> bool {
            self.update_leader(of, leader)
        }

        /// The former name of `updated_at`.
        #[deprecated(note = "use `updated_at`")]
        #[must_use]
        pub fn learnt_at(&self, name: &TopicName) -> Option<Instant> {
            self.updated_at(name)
        }

        /// The former name of `topics_older_than`.
        #[deprecated(note = "use `topics_older_than`")]
        #[must_use]
        pub fn old(&self, now: Instant, age_max: Duration) -> Vec<TopicName> {
            self.topics_older_than(now, age_max)
        }
    }
}
