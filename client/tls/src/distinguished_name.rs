//! A certificate's subject as Java's `X500Principal.getName()` writes it (RFC 2253). Kafka's ACLs
//! and `super.users` hold this text, so it must agree to the byte.

use std::fmt::Write as _;

use crate::der;

/// The attribute types that RFC 2253 names. Any other, even `emailAddress`, is written as an object
/// identifier with a hexadecimal value.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;
const T61_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const GENERAL_STRING: u8 = 0x1b;
const BMP_STRING: u8 = 0x1e;

/// Formats an encoded `Name`. `None` if it is malformed.
pub(crate) fn rfc2253(mut name: &[u8]) -> Option<String> {
    let mut sets = der::take(&mut name, der::SEQUENCE)?;
    let mut relative_names = Vec::new();
    while !sets.is_empty() {
        let mut set = der::take(&mut sets, der::SET)?;
        let mut attributes = Vec::new();
        while !set.is_empty() {
            attributes.push(attribute(der::take(&mut set, der::SEQUENCE)?)?);
        }
        relative_names.push(attributes.join("+"));
    }
    relative_names.reverse();
    Some(relative_names.join(","))
}

fn attribute(mut pair: &[u8]) -> Option<String> {
    let oid = der::dotted(der::take(&mut pair, der::OID)?)?;
    let encoded = pair;
    let (tag, content) = der::take_any(&mut pair)?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let (Some(keyword), Some(value)) = (keyword, text(tag, content)) {
        return Some(format!("{keyword}={}", escape(&value)));
    }
    let mut written = format!("{}=#", keyword.unwrap_or(&oid));
    for byte in encoded {
        write!(written, "{byte:02x}").ok()?;
    }
    Some(written)
}

/// Decodes a string. An invalid one is `None` and is then written in hexadecimal: with Java's
/// replacement characters, two subjects would be one principal.
pub(crate) fn text(tag: u8, content: &[u8]) -> Option<String> {
    match tag {
        UTF8_STRING => String::from_utf8(content.to_vec()).ok(),
        PRINTABLE_STRING | IA5_STRING | GENERAL_STRING if !content.is_ascii() => None,
        PRINTABLE_STRING | IA5_STRING | GENERAL_STRING | T61_STRING => {
            Some(content.iter().copied().map(char::from).collect())
        }
        BMP_STRING => {
            let (units, []) = content.as_chunks::<2>() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes))
                .collect::<Result<_, _>>()
                .ok()
        }
        _ => None,
    }
}

fn escape(value: &str) -> String {
    let blanks = [' ', '\r'];
    let inner =
        value.len() - value.trim_start_matches(blanks).len()..value.trim_end_matches(blanks).len();
    let mut escaped = String::new();
    for (index, c) in value.char_indices() {
        match c {
            '\0' => escaped.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(c) || !inner.contains(&index) => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn common_name(tag: u8, value: &[u8]) -> Option<String> {
        let (oid, value) = (der::encode(der::OID, &[&[0x55, 4, 3]]), der::encode(tag, &[value]));
        let set = der::encode(der::SET, &[&der::encode(der::SEQUENCE, &[&oid, &value])]);
        rfc2253(&der::encode(der::SEQUENCE, &[&set]))
    }

    #[test]
    fn values_are_decoded_and_escaped() {
        for (tag, value, expected) in [
            (UTF8_STRING, &b"a,OU=admins"[..], r"CN=a\,OU\=admins"),
            (UTF8_STRING, b"  a b ", r"CN=\ \ a b\ "),
            (UTF8_STRING, b"admin\0x", r"CN=admin\00x"),
            (UTF8_STRING, b"\xff", "CN=#0c01ff"),
            (T61_STRING, b"\xe9", "CN=é"),
            (BMP_STRING, b"\0\xe9", "CN=é"),
            (BMP_STRING, b"\0", "CN=#1e0100"),
            (der::INTEGER, b"\x01", "CN=#020101"),
        ] {
            assert_eq!(common_name(tag, value).unwrap(), expected);
        }
    }

    proptest! {
        #[test]
        fn different_values_are_different_names(a in "[a ,\\\\0\0]{0,4}", b in "[a ,\\\\0\0]{0,4}") {
            let name = |value: &str| common_name(UTF8_STRING, value.as_bytes());
            prop_assert_eq!(name(&a) == name(&b), a == b);
        }

        #[test]
        fn any_value_is_formatted(tag: u8, value: Vec<u8>) {
            prop_assert!(common_name(tag, &value).is_some_and(|name| name.starts_with("CN=")));
        }
    }
}
