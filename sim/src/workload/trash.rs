//! An operator's requests about deleted topics. One that fails may still take effect, also much later.

use anyhow::{Result, ensure};
use client::{Admin, Cluster};
use protocol::{
    TopicId, TopicName,
    api::manage_trash::{ManageTrashRequest, PURGE, UNDELETE},
};

use crate::world::World;

/// Deletes a topic by its id, because a broker may forward the request when the name is another topic's.
pub(crate) async fn delete(world: &World, cluster: &Cluster, id: TopicId) -> Result<()> {
    world.trace.note(format_args!("topic {id} is deleted"));
    let results = Admin::new(cluster.clone()).delete_topics_by_id(&[id]).await?;
    Ok(results.into_values().collect::<Result<(), _>>()?)
}

/// Undeletes a topic as `name`. A topic that has this name goes to the trash.
pub(crate) async fn undelete(
    world: &World,
    cluster: &Cluster,
    id: TopicId,
    name: &TopicName,
) -> Result<()> {
    let replace = world.view.image().topics().get(name.as_str()).is_some();
    world.trace.note(format_args!("topic {id} is undeleted as {name}, replacing one: {replace}"));

    let request = ManageTrashRequest {
        action: UNDELETE,
        topic_ids: vec![id],
        name: Some(name.clone()),
        replace,
        ..ManageTrashRequest::default()
    };
    manage(cluster, &request).await
}

pub(crate) async fn purge(world: &World, cluster: &Cluster, topic_ids: Vec<TopicId>) -> Result<()> {
    world.trace.note(format_args!("{} deleted topics are purged", topic_ids.len()));
    manage(cluster, &ManageTrashRequest { action: PURGE, topic_ids, ..Default::default() }).await
}

async fn manage(cluster: &Cluster, request: &ManageTrashRequest) -> Result<()> {
    let response = cluster.any().await?.call(request).await?;
    ensure!(response.error_code.is_none(), "{}: {:?}", response.error_code, response.error_message);
    Ok(())
}
