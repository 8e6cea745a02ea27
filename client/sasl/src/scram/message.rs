//! The parsers of SCRAM's four messages (RFC 5802, section 7). `None` means malformed.

use base64::prelude::{BASE64_STANDARD, Engine as _};

/// The size limit of a message. A server keeps the first one until the exchange ends.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// The GS2 header without channel binding or an authorization id.
pub(super) const PLAIN_HEADER: &str = "n,,";

pub(crate) struct ClientFirst<'a> {
    pub(super) header: &'a str,
    pub(super) authorization_id: Option<String>,
    /// The message without its header.
    pub(super) bare: &'a str,
    pub(super) name: String,
    pub(super) nonce: &'a str,
    /// Whether the name is the id of a delegation token.
    pub(crate) is_token: bool,
}

impl<'a> ClientFirst<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let text = text(bytes)?;
        let (authorization_id, bare) = split_header(text)?;
        let mut attributes = bare.split(',');
        let name = unescape_name(attributes.next()?.strip_prefix("n=")?)?;
        let nonce = nonce(attributes.next()?)?;
        let mut is_token = false;
        for extension in attributes {
            if let ("tokenauth", value) = extension.split_once('=')? {
                is_token = value.eq_ignore_ascii_case("true");
            }
        }
        let header = text.strip_suffix(bare)?;
        Some(Self { header, authorization_id, bare, name, nonce, is_token })
    }
}

pub(super) struct ServerFirst<'a> {
    pub(super) text: &'a str,
    /// The client's nonce, followed by the server's.
    pub(super) nonce: &'a str,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: u32,
}

impl<'a> ServerFirst<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let text = text(bytes)?;
        let mut attributes = text.split(',');
        let nonce = nonce(attributes.next()?)?;
        let salt = binary(attributes.next()?, "s=")?;
        let iterations = attributes.next()?.strip_prefix("i=")?.parse().ok()?;
        Some(Self { text, nonce, salt, iterations })
    }
}

pub(super) struct ClientFinal<'a> {
    pub(super) without_proof: &'a str,
    /// The GS2 header of the first message, repeated under the proof.
    pub(super) header: Vec<u8>,
    pub(super) nonce: &'a str,
    pub(super) proof: Vec<u8>,
}

impl<'a> ClientFinal<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (without_proof, proof) = text(bytes)?.rsplit_once(',')?;
        let mut attributes = without_proof.split(',');
        let header = binary(attributes.next()?, "c=")?;
        let nonce = nonce(attributes.next()?)?;
        Some(Self { without_proof, header, nonce, proof: binary(proof, "p=")? })
    }
}

pub(super) enum ServerFinal<'a> {
    Signature(Vec<u8>),
    Error(&'a str),
}

impl<'a> ServerFinal<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let first = text(bytes)?.split(',').next()?;
        match first.strip_prefix("e=") {
            Some(error) => Some(Self::Error(error)),
            None => binary(first, "v=").map(Self::Signature),
        }
    }
}

/// Splits a GS2 header (RFC 5801) off a message, and returns its authorization id. A header that
/// demands channel binding is malformed.
pub(crate) fn split_header(text: &str) -> Option<(Option<String>, &str)> {
    let rest = text.strip_prefix("n,").or_else(|| text.strip_prefix("y,"))?;
    match rest.split_once(',')? {
        ("" | "a=", rest) => Some((None, rest)),
        (id, rest) => Some((Some(unescape_name(id.strip_prefix("a=")?)?), rest)),
    }
}

pub(super) fn escape_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

fn unescape_name(escaped: &str) -> Option<String> {
    let mut parts = escaped.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        name.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        name += rest;
    }
    (!name.is_empty()).then_some(name)
}

fn text(bytes: &[u8]) -> Option<&str> {
    let is_valid = bytes.len() <= MESSAGE_BYTES_MAX && !bytes.contains(&0);
    is_valid.then(|| str::from_utf8(bytes).ok())?
}

fn nonce(attribute: &str) -> Option<&str> {
    let is_valid = |nonce: &&str| !nonce.is_empty() && nonce.bytes().all(|c| c.is_ascii_graphic());
    attribute.strip_prefix("r=").filter(is_valid)
}

fn binary(attribute: &str, prefix: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(attribute.strip_prefix(prefix)?).ok()
}

/// A nonce as text. Hexadecimal digits suit every client's parser.
pub(crate) fn nonce_text(nonce: &crate::Nonce) -> String {
    let digits = nonce.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}
