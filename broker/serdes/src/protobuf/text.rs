//! Parses untrusted `.proto` text.
//!
//! protox bounds the nesting of messages, but not all of its work: it copies the target of an
//! `extend` to each field, and the options of `extensions` to each range, and without optimisation
//! its lexer may recurse within a token. These parts, comments and the aggregate values of options
//! never affect a record's JSON, so they become spaces first. Errors keep their line and column.

use std::ops::Range;

use prost_reflect::prost_types::FileDescriptorProto;
use protox::file::File;

use super::prune::NAME_BYTES_MAX;
use crate::excerpt::excerpt;

pub(super) fn parse(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    let mut text = text.trim_start_matches('\u{feff}').as_bytes().to_vec();
    let tokens = tokenize(&mut text)?;
    blank_unused(&mut text, &tokens);
    // Only the debug form of the error has the position.
    let file = File::from_source(name, &String::from_utf8_lossy(&text));
    Ok(file.map_err(|error| excerpt(&format!("{error:?}")))?.into())
}

/// The words, strings and other characters. Blanks the comments, and the content of long strings.
fn tokenize(text: &mut [u8]) -> Result<Vec<Range<usize>>, String> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let (mut tokens, mut start) = (Vec::new(), 0);
    while start < text.len() {
        let rest = &mut text[start..];
        let (length, is_comment) = match &*rest {
            [b'/', b'/', ..] | [b'#', ..] => {
                (rest.iter().take_while(|it| **it != b'\n').count(), true)
            }
            [b'/', b'*', body @ ..] => {
                let end = body.windows(2).position(|it| it == b"*/");
                (end.ok_or("a comment has no end")? + 4, true)
            }
            [quote @ (b'"' | b'\''), body @ ..] => {
                (string_length(*quote, body).ok_or("a string has no end")? + 2, false)
            }
            _ => (rest.iter().take_while(|it| is_word(it)).count().max(1), false),
        };
        if is_comment {
            blank(&mut rest[..length]);
        } else if length > NAME_BYTES_MAX && is_word(&rest[0]) {
            return Err(format!("a name has more than {NAME_BYTES_MAX} bytes"));
        } else if length > NAME_BYTES_MAX {
            blank(&mut rest[1..length - 1]);
        }
        if rest[0] > b' ' {
            tokens.push(start..start + length);
        }
        start += length;
    }
    Ok(tokens)
}

fn string_length(quote: u8, body: &[u8]) -> Option<usize> {
    let mut length = 0;
    loop {
        match *body.get(length)? {
            b'\n' => return None,
            b'\\' => length += 2,
            byte if byte == quote => return Some(length),
            _ => length += 1,
        }
    }
}

fn blank_unused(text: &mut [u8], tokens: &[Range<usize>]) {
    let mut at = 0;
    while at + 1 < tokens.len() {
        let first = |index: usize| text[tokens[index].start];
        let end_of = |from: usize, ends: &[u8]| {
            (from..tokens.len()).find(|it| ends.contains(&first(*it))).unwrap_or(tokens.len() - 1)
        };
        // The token that closes the brace at `open`.
        let close_of = |open: usize| {
            let mut depth = 0;
            (open..tokens.len()).find(|it| {
                depth += i32::from(first(*it) == b'{') - i32::from(first(*it) == b'}');
                depth == 0
            })
        };
        let starts_statement = at == 0 || b";{}".contains(&first(at - 1));
        let (unused, last) = match (&text[tokens[at].clone()], first(at + 1)) {
            (b"=", b'{') => {
                let Some(close) = close_of(at + 1) else { return };
                (tokens[at + 1].end..tokens[close].start, close)
            }
            (b"extend", _) if starts_statement && first(end_of(at, b"{};=")) == b'{' => {
                let Some(close) = close_of(end_of(at, b"{")) else { return };
                (tokens[at].start..tokens[close].start, close)
            }
            (b"extensions", b'-' | b'0'..=b'9') if starts_statement => {
                let mut end = end_of(at, b"{;");
                while first(end) == b'{' {
                    let Some(close) = close_of(end) else { return };
                    end = end_of(close, b"{;");
                }
                (tokens[at].start..tokens[end].start, end)
            }
            _ => (0..0, at),
        };
        if unused.start == tokens[at].start && !unused.is_empty() {
            // An empty statement remains.
            text[tokens[last].clone()].fill(b';');
        }
        blank(&mut text[unused]);
        at = last + 1;
    }
}

fn blank(text: &mut [u8]) {
    text.iter_mut().filter(|it| **it != b'\n').for_each(|it| *it = b' ');
}
