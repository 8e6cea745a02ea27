//! The subjects of the cluster's registry, their versions, and the differences between two of them.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use base::{runtime::blocking, security::Operation};
use hyper::StatusCode;
use serde_json::{Value, json};
use serdes::{Part, Registry, Sample, subject_path};
use similar::TextDiff;
use tokio::{runtime::Handle, time::timeout};

use super::{error::ApiError, listing::Listing, query::Query, source::Source};
use crate::{admin::viewer::Viewer, coordinators::schemas::Caller};

/// The timeout for one schema with its references.
const TIMEOUT: Duration = Duration::from_secs(3);

/// After this time, a difference is completed without looking for the shortest one.
const DIFF_TIME_MAX: Duration = Duration::from_millis(200);

/// A client that calls this broker's registry as the viewer.
pub(super) fn client(viewer: &Viewer) -> Registry {
    let (broker, runtime) = (Arc::clone(&viewer.broker), Handle::current());
    let caller = Caller { principal: viewer.principal.clone(), host: viewer.host };
    let transport = move |request, limit| {
        let ((sender, receiver), broker, caller) =
            (mpsc::sync_channel(1), Arc::clone(&broker), caller.clone());
        runtime.spawn(async move {
            timeout(limit, broker.call_registry(&caller, &request))
                .await
                .map(|it| drop(sender.send(it)))
        });
        receiver.recv().map_err(|_| "no response in time".to_owned())
    };
    Registry::of_cluster(Box::new(transport), TIMEOUT)
}

pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["name"])?;
    with(source.cluster_registry(), move |registry| {
        let subjects = get(registry, "/subjects")?;
        let names = subjects
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .filter(|it| listing.matches(it));
        Ok(json!(listing.page(names.collect(), Ord::cmp)))
    })
    .await
}

pub(super) async fn describe(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let name = subject_path(query.required("name")?);
    let (version, base) =
        (query.number::<i32>("version")?.unwrap_or(-1), query.number::<i32>("base")?);
    with(source.cluster_registry(), move |registry| {
        let read = |version| get(registry, &format!("/subjects/{name}/versions/{version}"));
        let shown = read(version)?;
        let compared = base.map_or_else(|| Ok(shown.clone()), read)?;
        let [old, new] =
            [&compared, &shown].map(|version| version["schema"].as_str().unwrap_or_default());
        let lines = difference(old, new);

        Ok(json!({
            "version": shown["version"],
            "id": shown["id"],
            "type": shown["schemaType"],
            "references": shown["references"],
            "lines": lines,
            "versions": get(registry, &format!("/subjects/{name}/versions"))?,
        }))
    })
    .await
}

/// The lines of two schemas, each after `+`, `-` or a space. JSON is indented alike first. It blocks.
pub(super) fn difference(old: &str, new: &str) -> Vec<String> {
    let [old, new] = [old, new].map(registry::json::indented);
    let [old, new] =
        [&old, &new].map(|text| text.trim_end().lines().map(str::trim_end).collect::<Vec<_>>());

    let diff = TextDiff::configure().timeout(DIFF_TIME_MAX).diff_slices(&old, &new);
    diff.iter_all_changes().map(|change| format!("{} {}", change.tag(), change.value())).collect()
}

/// The subjects of a topic's keys and values, each with an example, for the dialog that produces.
pub(super) async fn samples(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let topic = source.topic(query.required("topic")?, Operation::Write)?.name.clone();
    with(source.registry(), move |registry| {
        let sample = |part| {
            Sample::of(registry, topic.as_str(), part)
                .map_err(|error| ApiError::unavailable(error.to_string()))
        };
        Ok(json!({ "key": sample(Part::Key)?, "value": sample(Part::Value)? }))
    })
    .await
}

async fn with(
    registry: Option<Arc<Registry>>,
    work: impl FnOnce(&Registry) -> Result<Value, ApiError> + Send + 'static,
) -> Result<Value, ApiError> {
    let registry = registry.ok_or_else(no_registry)?;
    blocking::spawn(move || work(&registry))
        .await
        .map_err(|_| ApiError::unavailable("the request was interrupted"))?
}

pub(super) fn no_registry() -> ApiError {
    ApiError::not_found("this node has no schema registry")
}

fn get(registry: &Registry, path: &str) -> Result<Value, ApiError> {
    match registry
        .call("GET", path, "")
        .map_err(|error| ApiError::unavailable(error.to_string()))?
    {
        (200, json) => Ok(json),
        (status, error) => Err(ApiError {
            status: StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY),
            message: error["message"].as_str().unwrap_or_default().trim_end_matches('.').to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn difference_ignores_line_ends_and_the_layout_of_json() {
        assert_eq!(difference("", "a\n"), ["+ a"]);
        assert_eq!(difference("a \r\nb", "a\nb\nc\n\n"), ["  a", "  b", "+ c"]);
        assert_eq!(
            difference(r#"{"type":"int"}"#, "{ \"type\" :\n \"long\" }"),
            ["  {", r#"-   "type": "int""#, r#"+   "type": "long""#, "  }"]
        );
    }
}
