//! OAUTHBEARER (RFC 7628): one message with a bearer token, and with extensions (KIP-342).

use std::collections::BTreeMap;

use crate::{Accounts, Failure, Identity, Reason, jaas, scram::message::split_header};

/// Separates the fields of a message. Alone, it is the client's reply to [`REFUSAL`].
pub(crate) const SEPARATOR: &str = "\x01";

/// The challenge with which a server refuses a token. Like Kafka's, it gives no reason.
pub(crate) const REFUSAL: &str = r#"{"status":"invalid_token"}"#;

/// Names and values that a client sends beside its token.
pub type Extensions = BTreeMap<String, String>;

/// The extensions of a JAAS entry's `extension_<name>="value"` options.
#[must_use]
pub fn extensions(entry: &jaas::Entry) -> Extensions {
    let options = entry.options_with_prefix("extension_");
    options.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(crate) fn message(token: &str, extensions: &Extensions) -> String {
    let mut message = format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}");
    for (name, value) in extensions {
        message.extend([name.as_str(), "=", value.as_str(), SEPARATOR]);
    }
    message + SEPARATOR
}

/// Whether the text has the syntax of a bearer token (RFC 6750).
pub(crate) fn is_token(text: &str) -> bool {
    let text = text.trim_end_matches('=');
    !text.is_empty() && text.bytes().all(|c| c.is_ascii_alphanumeric() || b"-._~+/".contains(&c))
}

pub(crate) fn is_extension(name: &str, value: &str) -> bool {
    name != "auth"
        && !name.is_empty()
        && name.bytes().all(|c| c.is_ascii_alphabetic())
        && value.bytes().all(|c| c.is_ascii_graphic() || b" \t\r\n".contains(&c))
}

/// Checks a client's message. Its extensions must be well-formed, and have no effect.
pub(crate) fn authenticate(message: &[u8], accounts: &impl Accounts) -> Result<Identity, Failure> {
    let (authorization_id, token) =
        parse(message).ok_or_else(|| Failure::new(None, Reason::Malformed))?;
    let identity = accounts.bearer_token(token)?;
    if authorization_id.is_some_and(|id| id != identity.name) {
        return Err(Failure::new(Some(&identity.name), Reason::OtherAuthorizationId));
    }
    Ok(identity)
}

/// The authorization id and the token.
fn parse(message: &[u8]) -> Option<(Option<String>, &str)> {
    let (authorization_id, rest) = split_header(str::from_utf8(message).ok()?)?;
    let fields = rest.strip_prefix(SEPARATOR)?.strip_suffix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
    let mut credentials = None;
    for field in fields.split(SEPARATOR) {
        match field.split_once('=')? {
            ("auth", value) if credentials.is_none() => credentials = Some(value),
            (name, value) if is_extension(name, value) => {}
            _ => return None,
        }
    }
    let (scheme, token) = credentials?.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    (scheme.eq_ignore_ascii_case("bearer") && is_token(token)).then_some((authorization_id, token))
}
