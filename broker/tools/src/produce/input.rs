//! Reads standard input or files, and splits them into records.
//!
//! Reads block, on a terminal indefinitely, so they run on their own thread. Records are slices of
//! the block that they were read in, and are passed on a block at a time, so there is no copy or
//! wake-up per record.

#![allow(clippy::disallowed_methods)] // The user's input files are not on the simulated disk.

mod text;

use std::{
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
};

use bytes::{Buf, Bytes, BytesMut};
use controller::blocking;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tracing::warn;

use crate::Error;

/// The size of one read.
const BLOCK_BYTES: usize = 64 << 10;

/// How many blocks are read ahead of the producer.
const BLOCKS_AHEAD: usize = 4;

/// The input of `ottla produce`.
#[derive(Debug)]
pub(crate) struct Input {
    sources: Vec<Source>,
    framing: Framing,
    /// The maximum size of a record, in bytes.
    record_bytes_max: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    Stdin,
    File(PathBuf),
}

/// How the input is split into records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// One record per line, ending in `\n` or `\r\n`.
    Line,
    /// Each record ends at this delimiter, or at the end of the input.
    Delimited(Box<[u8]>),
    /// One record per file.
    Whole,
}

impl Framing {
    /// Names a record of a source in an error. `number` counts from 1.
    pub(crate) fn place(&self, source: &str, number: usize) -> String {
        match self {
            Self::Line => format!("line {number} of {source}"),
            Self::Delimited(_) => format!("record {number} of {source}"),
            Self::Whole => source.to_owned(),
        }
    }
}

/// The records completed by one read, and the number of bytes read.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) records: Vec<Bytes>,
    pub(crate) bytes: u64,
    /// The source's name, and the number of its records before this block.
    pub(crate) source: String,
    pub(crate) records_before: usize,
}

impl Input {
    /// Reads `files`, or standard input if there are none. The file `-` also means standard input.
    pub(crate) fn new(files: &[PathBuf], framing: Framing, record_bytes_max: usize) -> Self {
        let source = |path: &PathBuf| match path.as_os_str() == "-" {
            true => Source::Stdin,
            false => Source::File(path.clone()),
        };
        let mut sources: Vec<_> = files.iter().map(source).collect();
        if sources.is_empty() {
            sources.push(Source::Stdin);
        }
        Self { sources, framing, record_bytes_max }
    }

    /// The total size, or `None` if it is unknown. A missing file fails here, before anything is
    /// sent.
    pub(crate) fn size_in_bytes(&self) -> Result<Option<u64>, Error> {
        let mut size = Some(0);
        for source in &self.sources {
            let Source::File(path) = source else {
                size = None;
                continue;
            };
            let metadata = fs::metadata(path).map_err(|error| file_error(path, &error))?;
            if metadata.is_dir() {
                return Err(Error::Usage(format!("{} is a directory, not a file", path.display())));
            }
            // A pipe has no size, and files such as those in /proc report zero.
            let length = Some(metadata.len()).filter(|length| metadata.is_file() && *length > 0);
            size = size.zip(length).map(|(size, length)| size + length);
        }
        Ok(size)
    }

    /// Reads the input to its end, or to the first error.
    pub(crate) fn read(self) -> Receiver<Result<Block, Error>> {
        let (blocks, received) = mpsc::channel(BLOCKS_AHEAD);
        blocking::spawn(move || {
            for source in &self.sources {
                let read = match source {
                    Source::Stdin => {
                        self.read_source("the standard input", io::stdin().lock(), &blocks)
                    }
                    Source::File(path) => File::open(path)
                        .map_err(Error::Input)
                        .and_then(|file| self.read_source(&path.to_string_lossy(), file, &blocks))
                        .map_err(|error| match error {
                            Error::Input(error) => file_error(path, &error),
                            other => other,
                        }),
                };
                match read {
                    Ok(ReceiverState::Open) => {}
                    Ok(ReceiverState::Closed) => return,
                    Err(error) => {
                        // The send fails only if the receiver is gone, and then no caller needs the
                        // error.
                        let _ = blocks.blocking_send(Err(error));
                        return;
                    }
                }
            }
        });
        received
    }

    fn read_source(
        &self,
        name: &str,
        mut source: impl Read,
        blocks: &Sender<Result<Block, Error>>,
    ) -> Result<ReceiverState, Error> {
        let mut splitter = Splitter::new(name, &self.framing, self.record_bytes_max);
        loop {
            let (block, is_end) = splitter.read(&mut source)?;
            let has_data = !block.records.is_empty() || block.bytes > 0;
            if has_data && blocks.blocking_send(Ok(block)).is_err() {
                return Ok(ReceiverState::Closed);
            }
            if is_end {
                return Ok(ReceiverState::Open);
            }
        }
    }
}

/// Whether the receiver still accepts blocks.
enum ReceiverState {
    Open,
    Closed,
}

/// Adds the file's path to an I/O error.
fn file_error(path: &Path, error: &io::Error) -> Error {
    Error::Input(io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

/// Splits one source into records.
struct Splitter<'a> {
    /// The source's name in errors.
    name: &'a str,
    framing: &'a Framing,
    record_bytes_max: usize,
    /// The bytes of the incomplete last record.
    rest: BytesMut,
    /// The length of the prefix of `rest` in which no delimiter can start.
    searched: usize,
    /// Whether a first line is still to be checked.
    is_at_first_line: bool,
    /// Whether a line had a CR inside, which is reported once.
    saw_lone_cr: bool,
    /// The number of records so far.
    records: usize,
}

impl<'a> Splitter<'a> {
    fn new(name: &'a str, framing: &'a Framing, record_bytes_max: usize) -> Self {
        let is_at_first_line = *framing == Framing::Line;
        Self {
            name,
            framing,
            record_bytes_max,
            rest: BytesMut::new(),
            searched: 0,
            saw_lone_cr: false,
            is_at_first_line,
            records: 0,
        }
    }

    /// Reads once. Returns the completed records, and whether the source has ended.
    fn read(&mut self, source: &mut impl Read) -> Result<(Block, bool), Error> {
        let before = self.rest.len();
        self.rest.resize(before + BLOCK_BYTES, 0);
        let read = loop {
            match source.read(&mut self.rest[before..]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => break other.map_err(Error::Input)?,
            }
        };
        self.rest.truncate(before + read);
        let mut records = match self.framing {
            Framing::Line => self.split(b"\n"),
            Framing::Delimited(delimiter) => self.split(delimiter),
            Framing::Whole => Vec::new(),
        };
        let is_end = read == 0;
        if self.is_at_first_line {
            self.check_first_line(records.first_mut(), is_end)?;
        }
        // With `--whole-file`, an empty file is still a record.
        if is_end && (!self.rest.is_empty() || *self.framing == Framing::Whole) {
            records.push(self.rest.split().freeze());
        }
        if *self.framing == Framing::Line {
            if !self.saw_lone_cr && records.iter().any(|line| text::has_lone_carriage_return(line))
            {
                self.saw_lone_cr = true;
                let name = self.name;
                warn!(
                    r"{name}: a CR without LF stays in its record; --delimiter '\r' splits there"
                );
            }
            records.iter_mut().for_each(strip_carriage_return);
        }
        if self.rest.len() > self.record_bytes_max {
            let max = self.record_bytes_max;
            let tip = "raise the limit with -X max.request.size=.., up to the topic's \
                 max.message.bytes, or split the input with --delimiter";
            return Err(Error::Usage(format!("a record has more than {max} bytes")).with_tip(tip));
        }
        let bytes = u64::try_from(read).unwrap_or(u64::MAX);
        let records_before = self.records;
        self.records += records.len();
        Ok((Block { records, bytes, source: self.name.to_owned(), records_before }, is_end))
    }

    /// Checks the first line once it is complete or too long, before any record of the source is
    /// sent, and removes a UTF-8 byte order mark.
    fn check_first_line(&mut self, line: Option<&mut Bytes>, is_end: bool) -> Result<(), Error> {
        let bom =
            |line: &[u8]| if line.starts_with(text::UTF8_BOM) { text::UTF8_BOM.len() } else { 0 };
        if let Some(line) = line {
            text::check_first_line(self.name, line, true)?;
            line.advance(bom(line));
            self.is_at_first_line = false;
        } else if is_end || self.rest.len() > self.record_bytes_max {
            text::check_first_line(self.name, &self.rest, false)?;
            if is_end {
                self.rest.advance(bom(&self.rest));
            }
        }
        Ok(())
    }

    /// Removes and returns the records that end in a delimiter.
    fn split(&mut self, delimiter: &[u8]) -> Vec<Bytes> {
        let mut ends = Vec::new();
        let mut from = self.searched;
        while let Some(at) = find(&self.rest[from..], delimiter) {
            ends.push(from + at);
            from += at + delimiter.len();
        }
        let consumed = ends.last().map_or(0, |end| end + delimiter.len());
        let complete = self.rest.split_to(consumed).freeze();
        // The buffer may end with the first bytes of a delimiter, so search those again.
        self.searched = (self.rest.len() + 1).saturating_sub(delimiter.len());
        let mut start = 0;
        let mut record = |end: usize| {
            let record = complete.slice(start..end);
            start = end + delimiter.len();
            record
        };
        ends.into_iter().map(&mut record).collect()
    }
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    match needle {
        [byte] => bytes.iter().position(|other| other == byte),
        _ => bytes.windows(needle.len()).position(|window| window == needle),
    }
}

fn strip_carriage_return(line: &mut Bytes) {
    if line.last() == Some(&b'\r') {
        line.truncate(line.len() - 1);
    }
}

#[cfg(test)]
mod tests;
