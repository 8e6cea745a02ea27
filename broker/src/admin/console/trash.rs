//! `/api/trash`: the entries in the trash of every broker's log directories.

use protocol::{
    BrokerId,
    api::describe_trash::{
        CHANGED_RETENTION, DELETED_TOPIC, DescribeTrashRequest, POSSIBLE_LAST_COPY,
        TrashEntryDescription,
    },
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    error::ApiError,
    listing::{Listing, Long},
    query::Query,
    source::Source,
};

#[derive(Serialize)]
struct EntryRow {
    id: String,
    broker: i32,
    path: String,
    /// Empty if the broker does not know it.
    topic: String,
    partition: i32,
    reason: String,
    class: &'static str,
    start_offset: Option<Long>,
    end_offset: Option<Long>,
    bytes: i64,
    trashed_at: i64,
    /// `None` if only a command erases it.
    expires_at: Option<i64>,
}

pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["partition", "broker", "size", "until"])?;
    let mut requests = Vec::new();
    for broker in source.image.brokers().iter() {
        if broker.fenced {
            source.warn(format!("broker {} is fenced, so its trash is left out", broker.id));
        } else {
            requests
                .push((broker.id, DescribeTrashRequest { topic_ids: None, ..Default::default() }));
        }
    }

    let mut rows = Vec::new();
    for (broker, response) in source.call_each(requests).await {
        source.is_ok(broker, "DescribeTrash", response.error_code);
        for directory in response.directories {
            source.is_ok(broker, "DescribeTrash", directory.error_code);
            rows.extend(directory.entries.into_iter().map(|entry| EntryRow::of(broker, entry)));
        }
    }
    rows.retain(|row| listing.matches(&row.topic));

    let bytes = rows.iter().map(|row| row.bytes).fold(0, i64::saturating_add);
    let until = |row: &EntryRow| row.expires_at.unwrap_or(i64::MAX);
    let page = listing.page(rows, |a, b| match listing.sort {
        "broker" => a.broker.cmp(&b.broker),
        "size" => a.bytes.cmp(&b.bytes),
        "until" => until(a).cmp(&until(b)),
        _ => (&a.topic, a.partition).cmp(&(&b.topic, b.partition)),
    });

    let mut body = json!(page);
    body["bytes"] = json!(bytes);
    Ok(body)
}

impl EntryRow {
    fn of(broker: BrokerId, entry: TrashEntryDescription) -> Self {
        let known = |value: i64| (value >= 0).then_some(value);
        Self {
            id: entry.entry_id.to_string(),
            broker: broker.0,
            path: entry.path,
            topic: entry.topic.to_string(),
            partition: entry.partition_index.0,
            reason: entry.reason,
            class: match entry.class {
                DELETED_TOPIC => "deleted-topic",
                CHANGED_RETENTION => "changed-retention",
                POSSIBLE_LAST_COPY => "possible-last-copy",
                _ => "until-command",
            },
            start_offset: known(entry.first_offset.0).map(Long),
            end_offset: known(entry.log_end_offset.0).map(Long),
            bytes: entry.bytes.max(0),
            trashed_at: entry.trashed_at.0,
            expires_at: known(entry.expires_at.0),
        }
    }
}
