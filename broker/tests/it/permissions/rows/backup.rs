//! The rows of the APIs for backups and their restore.

use protocol::{
    Offset, Uuid,
    acl::{
        Operation::{Alter, Create, Write},
        ResourceType::{Cluster, Topic},
    },
    api,
};

use crate::permissions::{
    requests::FIRST,
    row::{Row, row},
    world::World,
};

const ID: Uuid = Uuid([95; 16]);

pub(super) fn manage_cut() -> Vec<Row> {
    use api::manage_cut::{ManageCutRequest, RELEASE};

    // This cut has no hold.
    let request = new!(ManageCutRequest { cut_id: ID, action: RELEASE });
    vec![row("", request).needs(Alter, Cluster).may_fail()]
}

pub(super) fn manage_restore(world: &World) -> Vec<Row> {
    use api::manage_restore::{BEGIN, FINISH, ManageRestoreRequest, RestorableTopic};

    // No restore has created the topic.
    let case = |case, action| {
        let name = &world.topic.name;
        let topics = vec![new!(RestorableTopic { name: name.clone(), source_name: name.clone() })];
        let request = new!(ManageRestoreRequest { restore_id: ID, action, topics });
        row(case, request).needs(Alter, Cluster).needs(Create, Topic).may_fail()
    };
    vec![case("to create the topics", BEGIN), case("to open them", FINISH)]
}

pub(super) fn append_restored(world: &World) -> Vec<Row> {
    use api::append_restored::{AppendRestoredRequest, RestoredBatches};

    let partitions = vec![new!(RestoredBatches {
        topic_id: world.topic.id,
        partition: FIRST,
        expected_end_offset: Offset(0)
    })];
    let request = new!(AppendRestoredRequest { restore_id: ID, partitions });
    vec![row("", request).needs(Alter, Cluster).needs(Write, Topic).may_fail()]
}

pub(super) fn restore_users() -> Vec<Row> {
    vec![row("", api::restore_users::RestoreUsersRequest::default()).needs(Alter, Cluster)]
}
