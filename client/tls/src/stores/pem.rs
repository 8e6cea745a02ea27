//! PEM keys and certificates, from a file or from a property's value.
//!
//! A value has lost its line breaks to the properties format, or holds them as `\n`, so this reader
//! does not depend on lines.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::pki_types::PrivateKeyDer;

use super::{StoreError, parse, pkcs12};
use crate::Certificate;

pub(super) const BEGIN: &str = "-----BEGIN ";

/// The label and the undecoded body of each block. Text between blocks is ignored.
fn blocks(text: &str) -> Result<Vec<(&str, &str)>, StoreError> {
    let mut blocks = Vec::new();
    for block in text.split(BEGIN).skip(1) {
        let found = block.split_once("-----").and_then(|(label, rest)| {
            Some((label, rest.split_once(&format!("-----END {label}-----"))?.0))
        });
        blocks.push(found.ok_or_else(|| StoreError::content("has a PEM block without its END"))?);
    }
    Ok(blocks)
}

fn decode(body: &str) -> Result<Vec<u8>, StoreError> {
    let body = body.replace("\\n", "").replace("\\r", "");
    let digits: String = body.split_whitespace().collect();
    // The decoder's error would quote a part of the key.
    STANDARD.decode(digits).map_err(|_| StoreError::content("has a PEM block that is not base64"))
}

/// All certificates, at least one.
pub(super) fn certificates(text: &str) -> Result<Vec<Certificate>, StoreError> {
    let mut certificates = Vec::new();
    for (label, body) in blocks(text)? {
        if matches!(label, "CERTIFICATE" | "X509 CERTIFICATE") {
            certificates.push(parse(&decode(body)?)?);
        }
    }
    if certificates.is_empty() {
        return Err(StoreError::content("holds no PEM block CERTIFICATE"));
    }
    Ok(certificates)
}

/// The only private key.
pub(super) fn private_key(
    text: &str,
    password: Option<&str>,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    let mut keys = blocks(text)?;
    keys.retain(|(label, _)| label.ends_with("PRIVATE KEY"));
    match keys[..] {
        [] => Err(StoreError::content("holds no PEM block PRIVATE KEY")),
        [("PRIVATE KEY", body)] => Ok(PrivateKeyDer::Pkcs8(decode(body)?.into())),
        [("ENCRYPTED PRIVATE KEY", body)] => {
            pkcs12::decrypt_pkcs8(&decode(body)?, password.ok_or(StoreError::KeyPassword)?)
        }
        [("RSA PRIVATE KEY", body)] if !body.contains("DEK-Info") => {
            Ok(PrivateKeyDer::Pkcs1(decode(body)?.into()))
        }
        [("EC PRIVATE KEY", body)] if !body.contains("DEK-Info") => {
            Ok(PrivateKeyDer::Sec1(decode(body)?.into()))
        }
        [_] => Err(StoreError::content(
            "holds a private key that is not PKCS#8; convert it with openssl pkcs8 -topk8",
        )),
        _ => Err(StoreError::content("holds more than one private key")),
    }
}

pub(super) fn write_certificates(certificates: &[Certificate]) -> String {
    certificates.iter().map(|certificate| write_block("CERTIFICATE", &certificate.der)).collect()
}

pub(super) fn write_private_key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    write_block(label, key.secret_der())
}

fn write_block(label: &str, der: &[u8]) -> String {
    // These are 64 characters, the line length of RFC 7468.
    const LINE_BYTES: usize = 48;
    let lines: String = der.chunks(LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("{BEGIN}{label}-----\n{lines}-----END {label}-----\n")
}
