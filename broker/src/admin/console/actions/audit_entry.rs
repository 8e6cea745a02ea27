//! An action's line in the audit log. It is written on drop, so an action that its connection's
//! timeout or a shutdown interrupts has one too.

use std::net::IpAddr;

use base::security::{ActionOutcome, Audit, ConsoleAction, Principal, Resource, ResourceType};
use protocol::sync::Mutex;
use serde_json::Value;

use super::failure::Failure;
use crate::admin::console::error::ApiError;

pub(super) struct AuditEntry<'a> {
    /// `None` for a request that can change nothing.
    audit: Option<&'a Audit>,
    action: &'a str,
    /// `None` if the request was refused before the login.
    principal: Option<Principal>,
    host: IpAddr,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    resource: Option<(ResourceType, String)>,
    details: Vec<String>,
    has_sent: bool,
    /// The outcome, and the reason for any but a success.
    end: Option<(ActionOutcome, Option<String>)>,
}

impl<'a> AuditEntry<'a> {
    pub(super) fn new(
        audit: Option<&'a Audit>,
        action: &'a str,
        principal: Option<Principal>,
        host: IpAddr,
    ) -> Self {
        Self { audit, action, principal, host, progress: Mutex::default() }
    }

    pub(super) fn set_resource(&self, resource: Resource<'_>) {
        self.progress.lock().resource =
            Some((resource.resource_type(), resource.name().to_owned()));
    }

    /// Adds a detail, which must have no content of a record and no secret.
    pub(super) fn add(&self, detail: String) {
        self.progress.lock().details.push(detail);
    }

    /// From now on, the action may take effect.
    pub(super) fn mark_sent(&self) {
        self.progress.lock().has_sent = true;
    }

    /// The failure of an action that ends here.
    pub(super) fn interrupted(&self, cause: &str) -> Failure {
        match self.progress.lock().has_sent {
            true => Failure::unknown(cause),
            false => Failure::unsent(cause),
        }
    }

    /// Writes the line, and passes the result on.
    pub(super) fn finish(self, result: Result<Value, Failure>) -> Result<Value, ApiError> {
        self.progress.lock().end = Some(match &result {
            Ok(body) => outcome_of(body),
            Err(failure) => (failure.outcome(), Some(failure.reason.clone())),
        });
        result.map_err(|Failure { status, message, .. }| ApiError { status, message })
    }
}

/// The outcome of an action that may have failed in some of its parts.
fn outcome_of(body: &Value) -> (ActionOutcome, Option<String>) {
    let Some(failures) = body["failures"].as_array().filter(|it| !it.is_empty()) else {
        return (ActionOutcome::Done, None);
    };
    let is_unknown = |failure: &Value| failure["outcome"] == ActionOutcome::Unknown.name();
    let outcome = match (body["changed"] == 0, failures.iter().any(is_unknown)) {
        (false, _) => ActionOutcome::Partial,
        (true, true) => ActionOutcome::Unknown,
        (true, false) => ActionOutcome::Failed,
    };
    let describe = |failure: &Value| {
        let text = |field: &str| failure[field].as_str().unwrap_or_default();
        format!("{} {}", text("name"), text("outcome"))
    };
    (outcome, Some(failures.iter().map(describe).collect::<Vec<_>>().join(", ")))
}

impl Drop for AuditEntry<'_> {
    fn drop(&mut self) {
        let Some(audit) = self.audit else { return };
        let Progress { resource, details, has_sent, end } =
            std::mem::take(&mut *self.progress.lock());
        let (outcome, reason) = end.unwrap_or_else(|| {
            let outcome = if has_sent { ActionOutcome::Unknown } else { ActionOutcome::Failed };
            (outcome, Some("the connection was closed".to_owned()))
        });
        audit.console_action(&ConsoleAction {
            principal: self.principal.as_ref(),
            host: self.host,
            action: self.action,
            resource: resource.as_ref().map(|(kind, name)| (*kind, name.as_str())),
            details: &details.join(" "),
            outcome,
            reason: reason.as_deref(),
        });
    }
}
