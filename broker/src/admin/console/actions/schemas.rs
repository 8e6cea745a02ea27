//! Registers a schema in two requests. The preview has the difference from the subject's latest
//! version and the registry's verdict, and the registration is refused if that version has changed.
//!
//! These need no Envelope: every broker has the registry, which checks the user's rights itself.

use base::runtime::blocking;
use hyper::StatusCode;
use protocol::api::call_registry::CallRegistryRequest;
use registry::{Code, limits::SCHEMA_BYTES_MAX, printed_protobuf};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use serdes::subject_path;

use super::{actor::Actor, check_limit, failure::Failure};
use crate::{
    admin::console::{
        error::ApiError,
        schemas::{difference, no_registry},
    },
    coordinators::schemas::Caller,
};

/// The limit on a subject in a request's path. The registry has a lower one for new subjects.
const SUBJECT_BYTES_MAX: usize = 4096;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Offer {
    subject: String,
    /// `AVRO`, which is the default, `PROTOBUF` or `JSON`.
    #[serde(rename = "type")]
    schema_type: Option<String>,
    schema: String,
    #[serde(default)]
    references: Vec<Reference>,
    /// For a registration, the latest version in the preview. `None` for a new subject.
    latest: Option<i64>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

impl Offer {
    /// The subject as a segment of a path.
    fn subject_segment(&self) -> Result<String, Failure> {
        check_limit("bytes in a subject", self.subject.len(), SUBJECT_BYTES_MAX)?;

        // Without this segment, a path would name another route.
        match self.subject.is_empty() {
            true => Err(Failure::invalid("the subject is empty")),
            false => Ok(subject_path(&self.subject)),
        }
    }

    /// The body of the registry's requests.
    fn body(&self) -> Result<String, Failure> {
        check_limit("bytes in a schema", self.schema.len(), SCHEMA_BYTES_MAX)?;

        let body = json!({
            "schemaType": self.schema_type.as_deref().unwrap_or("AVRO"),
            "schema": self.schema,
            "references": self.references,
        });
        Ok(body.to_string())
    }
}

/// A response of the registry.
struct Reply {
    status: StatusCode,
    json: Value,
}

impl Reply {
    fn has_code(&self, code: Code) -> bool {
        self.json["error_code"] == code as u16
    }

    fn message(&self) -> &str {
        self.json["message"].as_str().unwrap_or_default().trim_end_matches('.')
    }

    /// The JSON of a success. An error's message may quote the schema, so only its code is logged.
    fn into_result(self) -> Result<Value, Failure> {
        let status = match self.status {
            StatusCode::OK => return Ok(self.json),
            status if status.is_server_error() => StatusCode::SERVICE_UNAVAILABLE,
            status => status,
        };

        let reason = format!("registry error {}", self.json["error_code"]);
        Err(Failure::new(status, self.message()).logged_as(reason))
    }
}

pub(super) async fn preview(actor: &Actor<'_>, offer: Offer) -> Result<Value, Failure> {
    let (subject, body) = (offer.subject_segment()?, offer.body()?);
    let latest = latest_version(actor, &subject).await?;

    // Registering a version's schema again changes nothing, whatever the later versions are.
    let lookup = call(actor, "POST", format!("/subjects/{subject}"), &body).await?;
    let is_new = lookup.status == StatusCode::NOT_FOUND || lookup.has_code(Code::InvalidSchema);
    let (registered_as, verdict) = match is_new {
        true => {
            let target = format!("/compatibility/subjects/{subject}/versions?verbose=true");
            (Value::Null, call(actor, "POST", target, &body).await?.into_result()?)
        }
        false => {
            let version = lookup.into_result()?["version"].take();
            (version, json!({ "is_compatible": true, "messages": [] }))
        }
    };

    // An alias has the level and the mode of the subject that it stands for.
    let target = latest["subject"].as_str().map_or(subject, subject_path);
    let (level, mode) = level_and_mode(actor, &target).await?;

    let old = latest["schema"].as_str().unwrap_or_default().to_owned();
    let compare = move || difference(&printed_protobuf(&old), &printed_protobuf(&offer.schema));
    let lines = blocking::spawn(compare).await;
    let lines = lines.map_err(|_| ApiError::unavailable("the request was interrupted"))?;

    Ok(json!({
        "latest": latest["version"],
        "lines": lines,
        "registered_as": registered_as,
        "is_compatible": verdict["is_compatible"],
        "problems": verdict["messages"],
        "level": level,
        "mode": mode,
    }))
}

pub(super) async fn register(actor: &Actor<'_>, offer: Offer) -> Result<Value, Failure> {
    let (subject, body) = (offer.subject_segment()?, offer.body()?);
    actor.entry.add(format!("subject={:?}", offer.subject));

    // A version may still arrive after this check. The registry's own check then covers it.
    if latest_version(actor, &subject).await?["version"].as_i64() != offer.latest {
        return Err(Failure::conflict(
            "the subject has another latest version than in the preview; nothing was changed",
        ));
    }

    actor.begin_change()?;
    let reply = call(actor, "POST", format!("/subjects/{subject}/versions"), &body).await?;
    if reply.has_code(Code::Timeout) {
        return Err(Failure::unknown(reply.message()));
    }

    let registered = reply.into_result()?;
    actor.entry.add(format!("version={} id={}", registered["version"], registered["id"]));
    Ok(json!({ "version": registered["version"], "id": registered["id"] }))
}

/// Both are null without DescribeConfigs, which a user who may register can lack.
async fn level_and_mode(actor: &Actor<'_>, subject: &str) -> Result<(Value, Value), Failure> {
    let config = call(actor, "GET", format!("/config/{subject}?defaultToGlobal=true"), "").await?;
    if config.has_code(Code::Forbidden) {
        return Ok((Value::Null, Value::Null));
    }

    let mode = call(actor, "GET", format!("/mode/{subject}?defaultToGlobal=true"), "").await?;
    Ok((config.into_result()?["compatibilityLevel"].take(), mode.into_result()?["mode"].take()))
}

/// Null if the subject has no version.
async fn latest_version(actor: &Actor<'_>, subject: &str) -> Result<Value, Failure> {
    let reply = call(actor, "GET", format!("/subjects/{subject}/versions/latest"), "").await?;
    match reply.status {
        StatusCode::NOT_FOUND => Ok(Value::Null),
        _ => reply.into_result(),
    }
}

/// Calls this broker's registry as the user. The action's timeout limits the wait.
async fn call(
    actor: &Actor<'_>,
    method: &str,
    target: String,
    body: &str,
) -> Result<Reply, Failure> {
    if !actor.source.has_cluster_registry() {
        return Err(no_registry().into());
    }

    let viewer = &actor.source.viewer;
    let caller = Caller { principal: viewer.principal.clone(), host: viewer.host };
    let request = CallRegistryRequest {
        method: method.to_owned(),
        target,
        body: body.to_owned().into(),
        ..Default::default()
    };
    let response = Box::pin(actor.source.broker.call_registry(&caller, &request)).await;

    let status = StatusCode::from_u16(response.status).ok();
    let json = serde_json::from_slice::<Value>(&response.body).ok();
    let malformed = || actor.entry.interrupted("the registry's response is malformed");
    status.zip(json).map(|(status, json)| Reply { status, json }).ok_or_else(malformed)
}
