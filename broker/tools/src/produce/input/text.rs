//! Recognises text files that cannot be split at `\n`: UTF-16, UTF-32, and CR-only line ends.

use crate::Error;

/// The byte order mark that some editors put in front of UTF-8. It is not part of the first line.
pub(super) const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// How many bytes of a line without a byte order mark are compared with UTF-16.
const SAMPLE_BYTES: usize = 16;

/// Refuses an input by its first line. `is_terminated` is whether a `\n` ended that line.
pub(super) fn check_first_line(name: &str, line: &[u8], is_terminated: bool) -> Result<(), Error> {
    if let Some(encoding) = wide_encoding(line) {
        let tip = format!(
            r"convert it with `iconv -f {encoding} -t UTF-8`; --delimiter or --whole-file sends the bytes as they are"
        );
        return Err(Error::Usage(format!("{name} is {encoding} text, not UTF-8")).with_tip(tip));
    }
    if !is_terminated && has_lone_carriage_return(line) {
        let tip = r"--delimiter '\r' sends a record for each line; --whole-file sends one record";
        return Err(Error::Usage(format!("{name} has CR-only line ends")).with_tip(tip));
    }
    Ok(())
}

/// Whether a line, given without its `\n`, has a CR before its last byte.
pub(super) fn has_lone_carriage_return(line: &[u8]) -> bool {
    line.split_last().is_some_and(|(_, inner)| inner.contains(&b'\r'))
}

/// The encoding's `iconv` name, detected by a byte order mark or by ASCII padded with zeros.
fn wide_encoding(line: &[u8]) -> Option<&'static str> {
    let (units, _) = line[..line.len().min(SAMPLE_BYTES)].as_chunks::<2>();
    let is_text = |decode: fn([u8; 2]) -> u16| {
        units.len() >= 2 && units.iter().all(|unit| matches!(decode(*unit), 9 | 13 | 0x20..0x7f))
    };
    match line {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some("UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some("UTF-16"),
        _ if is_text(u16::from_le_bytes) => Some("UTF-16LE"),
        _ if is_text(u16::from_be_bytes) => Some("UTF-16BE"),
        _ => None,
    }
}
