//! Character encoding detection for properties files.

/// Decodes UTF-8, ISO-8859-1 (in which Kafka reads these files), or UTF-16 in either byte order.
///
/// The first two are detected per line, since an editor may add UTF-8 to an ISO-8859-1 file. A byte
/// order mark stays in the text; [`parse`](super::parse) skips it.
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    match bytes {
        // Without a byte order mark, the zero byte of the first character identifies UTF-16.
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => utf16(bytes, u16::from_be_bytes),
        _ => bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')).map(line).collect(),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let units: Vec<u16> = bytes.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect();
    String::from_utf16_lossy(&units)
}

fn line(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::parse, *};

    #[test]
    fn every_encoding_and_line_end_gives_the_same_properties() {
        let clean = "a=1\n# geändert\nrack=Zürich\ndirs=/a,\\\n  /b\n";
        let expected = parse(clean).unwrap();
        assert_eq!(expected[1].value, "Zürich");
        for end in ["\n", "\r\n", "\r", " \t\n", " \r\n", "\u{a0}\n"] {
            let text = clean.replace('\n', end);
            let mut files = vec![text.chars().map(|c| u8::try_from(c).unwrap()).collect()];
            for text in [format!("\u{feff}{text}"), text] {
                files.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
                files.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
                files.push(text.into_bytes());
            }
            for bytes in files {
                assert_eq!(parse(&decode(&bytes)).unwrap(), expected, "{bytes:?}");
            }
        }
    }

    #[test]
    fn latin1_comment_does_not_garble_a_utf8_value() {
        assert_eq!(decode(b"# \xe4\nrack=Z\xc3\xbcrich"), "# ä\nrack=Zürich");
    }
}
