//! Splits a stream of EDN or JSON into the texts of its operations, by matching brackets.
//!
//! Operations may span lines or share one, and one vector or array may enclose them all.

use super::read::ReadError;

/// The limit on the text of one operation. Parsing takes about ten times as much memory.
const OPERATION_BYTES_MAX: usize = 32 << 20;

/// The lexical context of the next byte.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Context {
    #[default]
    Code,
    /// After the backslash of an EDN character.
    Character,
    String,
    /// After a backslash in a string.
    Escape,
    Comment,
}

/// The vector, list or array around the operations.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Enclosure {
    /// The stream has had only whitespace and comments.
    #[default]
    Undecided,
    Absent,
    Open,
    Closed,
}

#[derive(Default)]
pub(super) struct Splitter {
    /// The current operation so far; empty between operations.
    text: Vec<u8>,
    /// The line on which the current operation began.
    first_line: usize,
    line_breaks: usize,
    previous: u8,
    depth: usize,
    context: Context,
    enclosure: Enclosure,
}

impl Splitter {
    /// Consumes the next bytes, and passes each complete operation with its first line to `emit`.
    pub(super) fn feed(
        &mut self,
        bytes: &[u8],
        mut emit: impl FnMut(usize, &[u8]) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        for &byte in bytes {
            if self.text.is_empty() {
                self.between(byte)?;
            } else if self.within(byte)? {
                emit(self.first_line, &self.text)?;
                self.text.clear();
            }
            let is_line_break = byte == b'\r' || (byte == b'\n' && self.previous != b'\r');
            self.line_breaks += usize::from(is_line_break);
            self.previous = byte;
        }
        Ok(())
    }

    /// Checks that the stream may end here.
    pub(super) fn finish(&self) -> Result<(), ReadError> {
        if !self.text.is_empty() {
            let problem = "the operation is not closed: a bracket or quote is missing, or the file \
                           is truncated";
            return Err(ReadError::at(self.first_line, problem));
        }
        if self.enclosure == Enclosure::Open {
            let problem = "the list of operations is not closed: the file may be truncated";
            return Err(ReadError::at(self.first_line.max(1), problem));
        }
        Ok(())
    }

    /// The line of the next byte.
    pub(super) fn line(&self) -> usize {
        self.line_breaks + 1
    }

    fn between(&mut self, byte: u8) -> Result<(), ReadError> {
        match (byte, self.enclosure) {
            (b'\n' | b'\r', _) => self.context = Context::Code,
            _ if self.context == Context::Comment => {}
            (b';', _) => self.context = Context::Comment,
            (b' ' | b'\t' | b',', _) => {}
            (b'[' | b'(', Enclosure::Undecided) => self.enclosure = Enclosure::Open,
            (b']' | b')', Enclosure::Open) => self.enclosure = Enclosure::Closed,
            (_, Enclosure::Closed) => {
                return Err(ReadError::at(self.line(), "text after the list of operations"));
            }
            (b'{' | b'#', enclosure) => {
                if enclosure == Enclosure::Undecided {
                    self.enclosure = Enclosure::Absent;
                }
                self.first_line = self.line();
                self.depth = usize::from(byte == b'{');
                self.text.push(byte);
            }
            (0x1f, Enclosure::Undecided) => {
                return Err(ReadError::at(self.line(), "the file is compressed: run gunzip first"));
            }
            _ => {
                let problem = format!(
                    "expected an operation as an EDN map or a JSON object, found `{}`",
                    byte.escape_ascii()
                );
                return Err(ReadError::at(self.line(), problem));
            }
        }
        Ok(())
    }

    /// Returns whether the byte ends the operation.
    fn within(&mut self, byte: u8) -> Result<bool, ReadError> {
        if self.text.len() >= OPERATION_BYTES_MAX {
            let problem = format!(
                "the operation is not closed within {} MiB: a bracket or quote may be missing",
                OPERATION_BYTES_MAX >> 20
            );
            return Err(ReadError::at(self.first_line, problem));
        }
        // The EDN parser ends a comment only at a line feed.
        let ends_comment = self.context == Context::Comment && byte == b'\r';
        self.text.push(if ends_comment { b'\n' } else { byte });
        match (self.context, byte) {
            (Context::Code, b'"') | (Context::Escape, _) => self.context = Context::String,
            (Context::Code, b'\\') => self.context = Context::Character,
            (Context::Code, b';') => self.context = Context::Comment,
            (Context::Code, b'{' | b'[' | b'(') => self.depth += 1,
            (Context::Code, b'}' | b']' | b')') => {
                self.depth = self.depth.saturating_sub(1);
                return Ok(self.depth == 0);
            }
            (Context::String, b'\\') => self.context = Context::Escape,
            (Context::String, b'"')
            | (Context::Character, _)
            | (Context::Comment, b'\n' | b'\r') => self.context = Context::Code,
            _ => {}
        }
        Ok(false)
    }
}
