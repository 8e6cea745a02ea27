//! Tests of splitting the input into records.
use proptest::prelude::*;

use super::*;

/// A reader that returns its bytes in chunks of the given sizes.
struct ChunkedReader<'a> {
    bytes: &'a [u8],
    steps: Vec<usize>,
}

impl Read for ChunkedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let step = self.steps.pop().unwrap_or(usize::MAX).max(1);
        let count = step.min(self.bytes.len()).min(buffer.len());
        buffer[..count].copy_from_slice(&self.bytes[..count]);
        self.bytes = &self.bytes[count..];
        Ok(count)
    }
}

fn split(framing: &Framing, bytes: &[u8], steps: Vec<usize>) -> Result<Vec<Bytes>, Error> {
    let mut source = ChunkedReader { bytes, steps };
    let mut splitter = Splitter::new("input", framing, 1 << 20);
    let (mut records, mut total) = (Vec::new(), 0);
    loop {
        let (block, is_end) = splitter.read(&mut source)?;
        records.extend(block.records);
        total += block.bytes;
        if is_end {
            assert_eq!(total, bytes.len() as u64);
            return Ok(records);
        }
    }
}

fn delimited(delimiter: &str) -> Framing {
    Framing::Delimited(delimiter.as_bytes().into())
}

#[test]
fn lines_end_in_lf_crlf_or_end_of_input() {
    let lines = |text: &str| split(&Framing::Line, text.as_bytes(), vec![]).unwrap();
    assert_eq!(lines("one\r\ntwo\nthree"), ["one", "two", "three"]);
    assert_eq!(lines("one\n\n"), ["one", ""]);
    assert_eq!(lines("one\r"), ["one"]);
    assert!(lines("").is_empty());
}

#[test]
fn cr_only_line_ends_are_refused() {
    let long = "a line\r".repeat(200_000);
    for text in ["one\rtwo\rthree\r", "one\rtwo", &long] {
        let error = split(&Framing::Line, text.as_bytes(), vec![2]).unwrap_err();
        assert_eq!(error.to_string(), "input has CR-only line ends");
    }
    assert_eq!(split(&delimited("\r"), b"one\rtwo\r", vec![]).unwrap(), ["one", "two"]);
}

#[test]
fn a_cr_inside_a_line_is_kept_and_reported() {
    for (mut text, expected) in [(&b"one\ntwo\rthree\n"[..], true), (b"one\r\ntwo\r\n", false)] {
        let mut splitter = Splitter::new("input", &Framing::Line, 100);
        let (block, _) = splitter.read(&mut text).unwrap();
        assert_eq!((block.records.len(), splitter.saw_lone_cr), (2, expected));
    }
}

#[test]
fn utf_16_is_refused_with_and_without_a_byte_order_mark() {
    for text in ["\u{feff}one\r\ntwo\r\n", "\u{feff}één", "one\ntwo\n"] {
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<_> = text.encode_utf16().flat_map(encode).collect();
            let error = split(&Framing::Line, &bytes, vec![1, 1]).unwrap_err().to_string();
            assert!(error.starts_with("input is UTF-16"), "{error}");
            assert_eq!(split(&Framing::Whole, &bytes, vec![]).unwrap(), [bytes]);
        }
    }
    assert_eq!(split(&Framing::Line, b"\0\0\0\x01a\0\n", vec![]).unwrap(), ["\0\0\0\x01a\0"]);
}

#[test]
fn a_utf_8_byte_order_mark_is_not_part_of_the_first_line() {
    let lines = |text: &str| split(&Framing::Line, text.as_bytes(), vec![1, 1]).unwrap();
    assert_eq!(lines("\u{feff}one\n\u{feff}two"), ["one", "\u{feff}two"]);
    assert_eq!(lines("\u{feff}one"), ["one"]);
    assert!(lines("\u{feff}").is_empty());
}

#[test]
fn another_delimiter_leaves_carriage_returns_alone() {
    assert_eq!(split(&delimited("\n"), b"a\r\nb", vec![]).unwrap(), ["a\r", "b"]);
    assert_eq!(split(&delimited("--"), b"a--b---c", vec![]).unwrap(), ["a", "b", "-c"]);
}

#[test]
fn a_whole_file_is_one_record() {
    assert_eq!(split(&Framing::Whole, b"a\nb\r\n", vec![1, 2]).unwrap(), ["a\nb\r\n"]);
    assert_eq!(split(&Framing::Whole, b"", vec![]).unwrap(), [""]);
}

#[test]
fn oversized_record_is_rejected() {
    let bytes = vec![b'x'; (1 << 20) + 1];
    for framing in [Framing::Line, Framing::Whole] {
        let error = split(&framing, &bytes, vec![]).unwrap_err().to_string();
        assert!(error.contains("more than 1048576 bytes"), "{error}");
    }
}

#[test]
fn size_is_known_only_for_regular_files() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lines");
    fs::write(&path, "one\ntwo\n").unwrap();
    let size = |files: &[PathBuf]| Input::new(files, Framing::Line, 10).size_in_bytes();
    assert_eq!(size(&[path.clone(), path.clone()]).unwrap(), Some(16));
    assert_eq!(size(&[path, "-".into()]).unwrap(), None);
    assert_eq!(size(&[]).unwrap(), None);
    let missing = size(&[directory.path().join("none")]).unwrap_err().to_string();
    assert!(missing.contains("/none: "), "{missing}");
    assert!(size(&[directory.path().into()]).unwrap_err().to_string().contains("directory"));
}

proptest! {
    /// The records do not depend on how the reads divide the input.
    #[test]
    fn splitting_is_independent_of_read_sizes(
        text in "[ab-]*",
        delimiter in "a|-|--|ab|aba",
        steps in prop::collection::vec(1..5_usize, 0..20),
    ) {
        let mut expected: Vec<_> = text.split(&delimiter).map(str::to_owned).collect();
        if expected.last().is_some_and(String::is_empty) {
            expected.pop();
        }
        prop_assert_eq!(split(&delimited(&delimiter), text.as_bytes(), steps).unwrap(), expected);
    }
}
