//! The audit log: one line for each denied operation, each failed login, each changed ACL, each
//! command's change to the trash, and each action in the console.
//!
//! Any client can cause the first two, so their lines are rate-limited, and the metrics count them all.
//! So are the lines of actions that have changed nothing.
//! This module's path is the logger's documented name.

use std::{fmt::Display, net::IpAddr};

use protocol::{Uuid, acl::Acl, sync::Mutex};
use tokio::time::Instant;

use super::{Operation, Principal, Resource};
use crate::{
    metrics::Counter,
    runtime::line_limit::{LineLimit, truncated_to},
    runtime::log::{Level, enabled, info},
};

/// The limit on lines per kind of event and window.
const LINES_PER_WINDOW_MAX: u32 = 100;

/// The limit for one source, so that a client in a retry loop does not hide the others.
const LINES_PER_SOURCE_MAX: u32 = 10;

/// The limit on the lines for one request that changes ACLs or the trash.
const LINES_PER_CHANGE_MAX: usize = 100;

/// The limit on the characters of a text that a client chose.
const TEXT_CHARS_MAX: usize = 256;

/// The limit on the characters of an action's details, which hold the offsets of 500 partitions or so.
#[cfg(feature = "cli")]
const DETAILS_CHARS_MAX: usize = 16 << 10;

type RateLimit<Source> = LineLimit<Source, LINES_PER_WINDOW_MAX, LINES_PER_SOURCE_MAX>;

/// The node's audit log.
#[derive(Debug, Default)]
pub struct Audit {
    pub denials: Counter,
    pub failed_logins: Counter,
    denial_lines: Mutex<RateLimit<(IpAddr, Principal)>>,
    login_lines: Mutex<RateLimit<IpAddr>>,
    #[cfg(feature = "cli")]
    action_lines: Mutex<RateLimit<(IpAddr, Option<Principal>)>>,
}

/// An action in the console that has ended. No field may contain a secret or a record's content.
#[cfg(feature = "cli")]
pub struct ConsoleAction<'a> {
    /// `None` if the request was refused before its login.
    pub principal: Option<&'a Principal>,
    pub host: IpAddr,
    pub action: &'a str,
    pub resource: Option<(super::ResourceType, &'a str)>,
    pub details: &'a str,
    pub outcome: ActionOutcome,
    pub reason: Option<&'a str>,
}

#[cfg(feature = "cli")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionOutcome {
    Done,
    /// Done in some partitions.
    Partial,
    /// The request was sent, and may have taken effect.
    Unknown,
    Denied,
    Failed,
}

#[cfg(feature = "cli")]
impl ActionOutcome {
    pub fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Partial => "partial",
            Self::Unknown => "unknown",
            Self::Denied => "denied",
            Self::Failed => "failed",
        }
    }
}

/// A TLS handshake or a SASL exchange that failed. No field may contain a secret.
pub struct FailedLogin<'a> {
    pub listener: &'a str,
    pub host: IpAddr,
    /// The SASL mechanism, or `TLS`.
    pub mechanism: &'a str,
    /// The name that the client claimed, if the exchange got that far.
    pub user: Option<&'a str>,
    pub reason: &'a dyn Display,
}

impl Audit {
    pub(crate) fn denied(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) {
        self.denials.increment();
        let host = host.to_canonical();
        let Some(suppressed) = admit(&self.denial_lines, (host, principal.clone())) else { return };
        // The subscriber quotes and escapes `&str` values, so a client cannot forge a line.
        info!(
            principal = truncated(principal.as_str()),
            %host,
            ?operation,
            resource_type = ?resource.resource_type(),
            resource = truncated(resource.name()),
            suppressed = (suppressed > 0).then_some(suppressed),
            "authorization denied"
        );
    }

    pub fn login_failed(&self, login: &FailedLogin<'_>) {
        self.failed_logins.increment();
        let host = login.host.to_canonical();
        let Some(suppressed) = admit(&self.login_lines, host) else { return };
        let principal = login.user.map(|user| Principal::user(truncated(user)));
        info!(
            principal = principal.as_ref().map(Principal::as_str),
            %host,
            listener = login.listener,
            mechanism = truncated(login.mechanism),
            reason = truncated_to(&login.reason.to_string(), 4 * TEXT_CHARS_MAX),
            suppressed = (suppressed > 0).then_some(suppressed),
            "authentication failed"
        );
    }

    #[cfg(feature = "cli")]
    pub fn console_action(&self, action: &ConsoleAction<'_>) {
        let host = action.host.to_canonical();
        let admitted = match action.outcome {
            ActionOutcome::Done | ActionOutcome::Partial | ActionOutcome::Unknown => Some(0),
            ActionOutcome::Denied | ActionOutcome::Failed => {
                admit(&self.action_lines, (host, action.principal.cloned()))
            }
        };
        let Some(suppressed) = admitted else { return };
        let details = Some(action.details).filter(|details| !details.is_empty());
        info!(
            principal = action.principal.map(|principal| truncated(principal.as_str())),
            %host,
            action = truncated(action.action),
            resource_type = action.resource.map(|(kind, _)| crate::runtime::log::field::debug(kind)),
            resource = action.resource.map(|(_, name)| truncated(name)),
            outcome = %action.outcome.name(),
            reason = action.reason.map(|reason| truncated_to(reason, 4 * TEXT_CHARS_MAX)),
            details = details.map(|details| truncated_to(details, DETAILS_CHARS_MAX)),
            suppressed = (suppressed > 0).then_some(suppressed),
            "console action"
        );
    }

    /// Logs the ACLs that one request has `created` or `deleted`.
    pub fn acls_changed(principal: &Principal, host: IpAddr, change: &str, acls: &[Acl]) {
        let (logged, left_out) = acls.split_at(acls.len().min(LINES_PER_CHANGE_MAX));
        for (number, acl) in (1..).zip(logged) {
            let is_last = number == LINES_PER_CHANGE_MAX;
            info!(
                principal = truncated(principal.as_str()),
                host = %host.to_canonical(),
                acl_permission = %acl.permission,
                acl_principal = truncated(&acl.principal),
                acl_host = truncated(&acl.host),
                operation = %acl.operation,
                resource_type = %acl.resource_type,
                pattern = %acl.pattern_type,
                resource = truncated(&acl.resource_name),
                suppressed = (is_last && !left_out.is_empty()).then_some(left_out.len()),
                "ACL {change}"
            );
        }
    }

    /// Logs the deleted topics or trash entries that one request has changed, each by its topic's name,
    /// if that is known, and its id. `new_name` is the topic that now has the records.
    pub fn trash_changed<'a>(
        principal: &Principal,
        host: IpAddr,
        change: &str,
        items: impl ExactSizeIterator<Item = (&'a str, Uuid)>,
        new_name: Option<&str>,
    ) {
        let left_out = items.len().saturating_sub(LINES_PER_CHANGE_MAX);
        for (number, (topic, id)) in (1..=LINES_PER_CHANGE_MAX).zip(items) {
            let is_last = number == LINES_PER_CHANGE_MAX;
            info!(
                principal = truncated(principal.as_str()),
                host = %host.to_canonical(),
                topic = (!topic.is_empty()).then_some(topic),
                %id,
                new_name,
                suppressed = (is_last && left_out > 0).then_some(left_out),
                "{change}"
            );
        }
    }
}

fn admit<Source: Ord>(limit: &Mutex<RateLimit<Source>>, source: Source) -> Option<u64> {
    if !enabled!(Level::INFO) {
        return None;
    }
    limit.lock().admit(source, Instant::now())
}

fn truncated(text: &str) -> &str {
    truncated_to(text, TEXT_CHARS_MAX)
}
