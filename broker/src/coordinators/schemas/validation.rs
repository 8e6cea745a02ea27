//! Validation on produce: looks up the schemas that a batch names.

use std::sync::Arc;

use base::runtime::blocking;
use futures_util::future::BoxFuture;
use metadata::config::{SubjectStrategy, TopicConfig};
use protocol::{ErrorCode, TopicName};
use registry::{Registry, Strategy};
use replica_manager::partition::{RefusedBatch, SchemaCheck, SchemaIds};
use tokio::time::Instant;

use super::SchemaRegistry;

impl SchemaCheck for SchemaRegistry {
    fn check<'a>(
        &'a self,
        topic: &'a TopicName,
        config: &'a TopicConfig,
        ids: &'a SchemaIds,
    ) -> BoxFuture<'a, Result<(), RefusedBatch>> {
        let strategies = config.schema_validation;
        Box::pin(async move {
            if self
                .replayed()
                .is_some_and(|it| look_up(&it.registry, topic, strategies, ids, false).is_ok())
            {
                return Ok(());
            }
            if !self.cluster.metadata.image().has_registry() {
                return Err(RefusedBatch::new(
                    ErrorCode::InvalidRecord,
                    "The topic validates schemas, but no broker has ottla.registry.listener.",
                ));
            }

            // The producer may just have registered the schema through another broker.
            let is_current = self.catch_up(Instant::now()).await;
            // Every client retries this error, and knows that nothing was appended.
            let unavailable = || {
                RefusedBatch::new(
                    ErrorCode::NotEnoughReplicas,
                    "The schema cannot be validated yet: the registry is loading, or _schemas has no leader.",
                )
            };

            let (state, topic, ids) =
                (self.replayed().ok_or_else(unavailable)?, topic.clone(), ids.clone());
            let permit = Arc::clone(&self.permits.brief).acquire_owned().await;
            let result = blocking::spawn(move || {
                let _permit = permit;
                look_up(&state.registry, &topic, strategies, &ids, true)
            });
            result.await.ok().filter(|it| it.is_ok() || is_current).ok_or_else(unavailable)?
        })
    }
}

fn look_up(
    registry: &Registry,
    topic: &TopicName,
    strategies: [Option<SubjectStrategy>; 2],
    ids: &SchemaIds,
    may_parse: bool,
) -> Result<(), RefusedBatch> {
    for ((part, strategy), ids) in ["key", "value"].into_iter().zip(strategies).zip(ids) {
        let strategy = match strategy {
            None => continue,
            Some(SubjectStrategy::Topic) => Strategy::TopicName,
            Some(SubjectStrategy::Record) => Strategy::RecordName,
            Some(SubjectStrategy::TopicRecord) => Strategy::TopicRecordName,
        };
        if let Some(id) = ids
            .iter()
            .find(|id| !registry.has_for_topic(**id, topic.as_str(), part, strategy, may_parse))
        {
            let message = format!(
                "A {part} names schema {id}, which is not registered under the subject that {strategy:?}Strategy gives for {topic}."
            );
            return Err(RefusedBatch::new(ErrorCode::InvalidRecord, message));
        }
    }
    Ok(())
}
