//! The action that deletes a group of any type, with its offsets.

use base::security::{Operation, Resource};
use protocol::{ErrorCode, GroupId, api::delete_groups::DeleteGroupsRequest};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    STRING_BYTES_MAX,
    actor::{Actor, no_result},
    check_confirmation, check_limit,
    failure::Failure,
};
use crate::admin::console::groups::{self, Found};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Delete {
    group: String,
    confirm: Option<String>,
}

/// The coordinator refuses a group that has members.
pub(super) async fn delete(actor: &Actor<'_>, action: Delete) -> Result<Value, Failure> {
    let resource = Resource::Group(&action.group);
    actor.entry.set_resource(resource);
    check_limit("bytes in a group id", action.group.len(), STRING_BYTES_MAX)?;
    let effect = "this deletes the group's offsets";
    check_confirmation(action.confirm.as_deref(), &action.group, effect)?;

    // With the offsets in the audit line, a reset can undo the deletion.
    let id = GroupId::from(action.group.as_str());
    let Found { coordinator, offsets, .. } = groups::find(actor.source, &id).await?;
    actor.entry.add(format!("partitions={}", offsets.by_partition.len()));
    for (partition, offset) in &offsets.by_partition {
        actor.entry.add(format!("{partition}={offset}"));
    }

    let response = actor.send(coordinator, &DeleteGroupsRequest { groups_names: vec![id] }).await?;
    let result = response.results.first().ok_or_else(no_result)?;
    match result.error_code {
        ErrorCode::None => Ok(json!({})),
        ErrorCode::GroupAuthorizationFailed => Err(actor.denied(Operation::Delete, resource)),
        code => Err(Failure::of_code(code, result.error_message.as_deref())),
    }
}
