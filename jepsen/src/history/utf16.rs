//! Detects a file's encoding, and converts UTF-16 to UTF-8. Windows PowerShell redirects output
//! as UTF-16.

use std::io::{self, BufRead, BufReader, Cursor, Read};

/// The bytes of a text after its byte order mark, as UTF-8 if the mark announced UTF-16.
pub(super) fn decoded<'r>(mut reader: impl BufRead + 'r) -> io::Result<Box<dyn BufRead + 'r>> {
    let mut head = Vec::new();
    reader.by_ref().take(3).read_to_end(&mut head)?;
    let (mark, unit): (usize, Option<ToUnit>) = match head[..] {
        [0xef, 0xbb, 0xbf] => (3, None),
        [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
        [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
        [1..=0xff, 0, ..] => (0, Some(u16::from_le_bytes)),
        [0, 1..=0xff, ..] => (0, Some(u16::from_be_bytes)),
        _ => (0, None),
    };
    let bytes = Cursor::new(head.split_off(mark)).chain(reader);
    Ok(match unit {
        Some(unit) => Box::new(BufReader::new(Utf16 { bytes, unit })),
        None => Box::new(bytes),
    })
}

type ToUnit = fn([u8; 2]) -> u16;

struct Utf16<R> {
    bytes: R,
    unit: ToUnit,
}

impl<R: BufRead> Utf16<R> {
    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        if self.bytes.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut pair = [0; 2];
        self.bytes.read_exact(&mut pair)?;
        Ok(Some((self.unit)(pair)))
    }
}

/// Only for a `BufReader`, whose buffer always holds a character.
impl<R: BufRead> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const CHAR_BYTES_MAX: usize = 4;
        let mut filled = 0;
        while buffer.len() - filled >= CHAR_BYTES_MAX {
            let Some(first) = self.next_unit()? else { break };
            let is_high_surrogate = (0xd800..0xdc00).contains(&first);
            let second = if is_high_surrogate { self.next_unit()? } else { None };
            let char = char::decode_utf16([first].into_iter().chain(second)).next();
            let char = char.and_then(Result::ok).unwrap_or(char::REPLACEMENT_CHARACTER);
            filled += char.encode_utf8(&mut buffer[filled..]).len();
        }
        Ok(filled)
    }
}
