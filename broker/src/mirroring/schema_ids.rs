//! Keeps the schema ids in copied records meaningful.

use metadata::SCHEMAS_TOPIC;
use protocol::{ErrorCode, TopicId, TopicName};
use tokio::time::Instant;

use super::{Mirrors, Problem, router::Leaders, source::Source};

impl Mirrors {
    /// Checks that the source of a mirror has a `_schemas` that can replace this cluster's.
    pub(crate) async fn check_source_schemas(&self, name: &str) -> Result<(), (ErrorCode, String)> {
        let context = &self.context;
        if context.read_barrier.wait(Instant::now()).await.is_err() {
            let message = "This broker's metadata is not current.".to_owned();
            return Err((ErrorCode::RequestTimedOut, message));
        }

        // The controller refuses a mirror that does not exist, or has ended.
        let image = context.cluster.metadata.owned_image();
        let Some(record) = image.mirrors().get(name).filter(|record| !record.is_stopped()) else {
            return Ok(());
        };

        let refusal = |reason: String| {
            (ErrorCode::InvalidRequest, format!("{SCHEMAS_TOPIC} is not replaced: {reason}."))
        };
        let source = Source::new(context, &record.config(), Some(record.source_cluster_id.clone()));
        let topics = [TopicName::from(SCHEMAS_TOPIC)];
        let response = source.metadata(Some(&topics)).await;
        let response = response.map_err(|Problem { cause, .. }| refusal(cause))?;
        match Leaders::new(&response).topic(&topics[0], TopicId::ZERO) {
            Ok(_) => Ok(()),
            Err(_) => {
                Err(refusal("the source has no such topic that the mirror's user may read".into()))
            }
        }
    }
}
