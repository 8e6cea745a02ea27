//! Turns the errors of a store's client into errors without secrets. The client's own text holds the
//! request's URL and the response's body, in which S3 repeats the key id and the signature, so only the
//! status and the error code are kept.

use std::{error::Error, iter};

use object_store::client::{HttpError, HttpErrorKind};
use tiering::{StoreError, StoreErrorKind};

use crate::config::remote_storage::StoreOptions;

// The beginnings of messages, by which `ottla doctor` chooses its remedy.
pub const UNREACHABLE: &str = "the endpoint is unreachable";
pub const NO_BUCKET: &str = "the bucket does not exist";
pub const OTHER_REGION: &str = "the bucket is in another region";
pub const NO_CREDENTIALS: &str = "the platform provides no credentials";
pub const CREDENTIALS_REFUSED: &str = "the credentials are refused";
pub const PERMISSION_DENIED: &str = "permission denied";
pub const LOCKED: &str = "the object is locked";
pub const THROTTLED: &str = "the store throttles requests";
pub const FULL: &str = "the store is full";
pub const KEY_UNUSABLE: &str = "the bucket's KMS key is not usable";
pub const ARCHIVED: &str = "the object is archived, and must return to a readable storage class";

/// Parts of the error codes with which the various stores refuse a request for its rate, or for a lack of space.
const THROTTLING_CODES: [&str; 6] =
    ["SlowDown", "Throttl", "TooMany", "RequestLimit", "RateLimit", "ServerBusy"];
const FULL_CODES: [&str; 4] =
    ["Quota", "StorageFull", "InsufficientStorage", "InsufficientCapacity"];

/// The size limit of a read, far above that of any object that a broker writes.
const READ_BYTES_MAX: u64 = 1 << 30;

/// The length limits of an error code, and of the text that is kept from another error.
const CODE_CHARS_MAX: usize = 64;
const CAUSE_CHARS_MAX: usize = 200;

/// A shorter value, such as `true`, also occurs in ordinary words. It is hidden only in quotes.
const SECRET_CHARS_MIN: usize = 6;

pub(super) fn invalid_key() -> StoreError {
    StoreError::new(StoreErrorKind::Damaged, "the key is invalid")
}

pub(super) fn check_read_size(bytes: u64) -> Result<usize, StoreError> {
    usize::try_from(bytes).ok().filter(|_| bytes <= READ_BYTES_MAX).ok_or_else(|| {
        StoreError::new(StoreErrorKind::Damaged, format!("the object is too large: {bytes} bytes"))
    })
}

/// Classifies a failed request. The client exposes a response's status and body only as text.
pub(super) fn classify(error: &object_store::Error, options: &StoreOptions) -> StoreError {
    use StoreErrorKind::{Archived, Damaged, Denied, Full, NotFound, Throttled, Unavailable};
    let text = error.to_string();
    let code = word_after(&text, "<Code>").or_else(|| word_after(&text, "(code: "));
    // Azure gives the status of one deletion in a batch as its code.
    let status = word_after(&text, "status code: ").or(code).and_then(|it| it.parse::<u16>().ok());
    let code = code.filter(|code| code.parse::<u16>().is_err());
    let transport = causes(error).find_map(|cause| cause.downcast_ref::<HttpError>());
    let is_missing = matches!(error, object_store::Error::NotFound { .. });
    let has_any =
        |parts: &[&str]| code.is_some_and(|code| parts.iter().any(|part| code.contains(part)));

    let (kind, summary) = match (status, code) {
        _ if text.contains("token request") || text.contains(" http://169.254.") => {
            (Unavailable, NO_CREDENTIALS)
        }
        (_, Some("NoSuchBucket" | "ContainerNotFound")) => (Unavailable, NO_BUCKET),
        (_, None | Some("NoSuchKey" | "BlobNotFound")) if is_missing => {
            (NotFound, "the object does not exist")
        }
        _ if status == Some(429) || has_any(&THROTTLING_CODES) => (Throttled, THROTTLED),
        (_, Some("KMS.KMSInternalException" | "KMS.DependencyTimeoutException")) => {
            (Unavailable, "the key service has failed")
        }
        (_, Some(code)) if code.starts_with("KMS.") => (Denied, KEY_UNUSABLE),
        _ if status == Some(507) || has_any(&FULL_CODES) => (Full, FULL),
        (_, Some("InvalidObjectState" | "BlobArchived" | "BlobBeingRehydrated")) => {
            (Archived, ARCHIVED)
        }
        // A deletion in a batch has no error code, and its reason phrase varies.
        (Some(409), None) if text.contains("delete request failed for key") => (Denied, LOCKED),
        (_, Some(code)) if code.starts_with("BlobImmutable") => (Denied, LOCKED),
        (Some(403), None)
        | (_, Some("AccessDenied" | "AuthorizationFailure" | "AuthorizationPermissionMismatch")) => {
            (Denied, PERMISSION_DENIED)
        }
        (Some(401 | 403), _) | (_, Some("ExpiredToken" | "InvalidToken")) => {
            (Denied, CREDENTIALS_REFUSED)
        }
        (_, Some("AuthorizationHeaderMalformed" | "PermanentRedirect")) => {
            (Unavailable, OTHER_REGION)
        }
        (None, None) if text.contains("redirect without LOCATION") => (Unavailable, OTHER_REGION),
        (Some(416), _) => (Damaged, "the object ends before the range"),
        _ if transport.is_some_and(|it| it.kind() == HttpErrorKind::Connect) => {
            (Unavailable, UNREACHABLE)
        }
        _ => (Unavailable, "the request failed"),
    };

    let details = match (status, code) {
        (None, None) => excerpt(&innermost_cause(error), options),
        (None, Some(code)) => redact(code, options),
        (Some(status), None) => format!("HTTP {status}"),
        (Some(status), Some(code)) => format!("HTTP {status} {}", redact(code, options)),
    };
    StoreError::new(kind, format!("{summary} ({details})"))
}

/// Describes why a client could not be built.
pub(super) fn explain(error: &object_store::Error, options: &StoreOptions) -> String {
    let (text, cause) = (error.to_string(), innermost_cause(error));
    excerpt(&if text.contains(&cause) { text } else { format!("{text}: {cause}") }, options)
}

/// The start of a text without its secrets, up to any XML or JSON in it.
fn excerpt(text: &str, options: &StoreOptions) -> String {
    let text = redact(text, options);
    text.chars().take_while(|&c| !"<{\n".contains(c)).take(CAUSE_CHARS_MAX).collect()
}

fn innermost_cause(error: &object_store::Error) -> String {
    causes(error).last().map(ToString::to_string).unwrap_or_default()
}

pub(super) fn causes(error: &object_store::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    iter::successors(Some::<&(dyn Error + 'static)>(error), |&cause| cause.source())
}

/// A word may have dots within it, like S3's `KMS.DisabledException`.
fn word_after<'a>(text: &'a str, marker: &str) -> Option<&'a str> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '.';
    let word = text.split_once(marker)?.1.split(is_separator).next()?.trim_end_matches('.');
    Some(word).filter(|word| (1..=CODE_CHARS_MAX).contains(&word.len()))
}

/// Replaces the value of an option with its name, and hides any other quoted text.
fn redact(text: &str, options: &StoreOptions) -> String {
    let mut text = text.to_owned();
    for (name, value) in &options.0 {
        let shown = format!("[{name}]");
        text = text.replace(&format!("\"{value}\""), &shown);
        if value.len() >= SECRET_CHARS_MIN {
            text = text.replace(value, &shown);
        }
    }
    Vec::from_iter(text.split('"').step_by(2)).join("[hidden]")
}
