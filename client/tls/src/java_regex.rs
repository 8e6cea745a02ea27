//! Java's regular expressions and `String.replaceAll`, on the `regex` crate.
//!
//! A rule must give the names that it gives in Kafka, or be refused: a construct that the two
//! dialects read differently is translated, or is an error. Matching takes linear time, so a
//! subject can't make a rule backtrack.

use std::ops::Range;

use regex::bytes::{Regex, RegexBuilder};

/// The size limit of a compiled pattern.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// Java's `\p{..}` classes that are ASCII, with their POSIX names in lower case.
const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank",
    "Cntrl", "XDigit", "Space",
];

/// The characters beyond ASCII that end a line, which `.` does not match.
const LINE_ENDS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

/// A compiled pattern of Java's dialect.
#[derive(Clone, Debug)]
pub struct Pattern {
    anywhere: Regex,
    whole: Regex,
    /// Whether the pattern has `(?i)`. Java folds only ASCII letters, as the `regex` crate does on
    /// bytes, so such a pattern is ASCII and runs on one byte for each character.
    folds_case: bool,
}

impl Pattern {
    /// The error completes a sentence about the rule.
    pub fn compile(java: &str) -> Result<Self, String> {
        let folds_case = java.contains("(?i");
        let translated = translate(java, folds_case)
            .map_err(|construct| format!("uses {construct}, which is not supported"))?;
        let compile = |text: &str| {
            RegexBuilder::new(text).unicode(!folds_case).size_limit(COMPILED_BYTES_MAX).build()
        };
        // Compiled alone first, so that unbalanced parentheses can't escape the anchors.
        let compiled = compile(&translated).and_then(|anywhere| {
            Ok(Self { anywhere, whole: compile(&format!(r"\A(?:{translated})\z"))?, folds_case })
        });
        compiled.map_err(|error| {
            let error = error.to_string();
            format!("has an invalid pattern ({})", error.lines().last().unwrap_or_default())
        })
    }

    /// The bytes on which the pattern runs.
    fn haystack(&self, text: &str) -> Vec<u8> {
        let byte = |c: char| match u8::try_from(c) {
            Ok(ascii @ ..0x80) => ascii,
            _ if LINE_ENDS.contains(&c) => 0x85,
            _ => 0x80,
        };
        if self.folds_case { text.chars().map(byte).collect() } else { text.into() }
    }

    /// Whether all of the text matches.
    pub fn matches(&self, text: &str) -> bool {
        self.whole.is_match(&self.haystack(text))
    }

    /// Replaces the first `limit` matches. As in Java, an empty match may directly follow another match.
    pub fn replace(
        &self,
        text: &str,
        replacement: &Replacement,
        mut limit: usize,
    ) -> Option<String> {
        let haystack = self.haystack(text);
        // The position in `text` of each position in the haystack.
        let positions: Vec<usize> =
            (0..=text.len()).filter(|&at| !self.folds_case || text.is_char_boundary(at)).collect();
        let slice = |range: Range<usize>| {
            text.get(*positions.get(range.start)?..*positions.get(range.end)?)
        };
        let (mut replaced, mut copied, mut from) = (String::new(), 0, 0);
        while limit > 0
            && from <= haystack.len()
            && let Some(groups) = self.anywhere.captures_at(&haystack, from)
        {
            let found = groups.get(0)?.range();
            replaced.push_str(slice(copied..found.start)?);
            for part in &replacement.0 {
                match *part {
                    Part::Literal(c) => replaced.push(c),
                    Part::Group(index) => {
                        replaced.push_str(slice(groups.get(index).map_or(0..0, |it| it.range()))?);
                    }
                }
            }
            (copied, limit) = (found.end, limit - 1);
            from = copied + usize::from(found.is_empty());
            while positions.get(from).is_some_and(|&at| !text.is_char_boundary(at)) {
                from += 1;
            }
        }
        Some(replaced + slice(copied..haystack.len())?)
    }
}

/// Rewrites a pattern in the syntax of the `regex` crate. The error names a construct.
fn translate(java: &str, folds_case: bool) -> Result<String, &'static str> {
    if folds_case && (!java.is_ascii() || java.contains(r"\x") || java.contains(r"\u")) {
        return Err("(?i) with a character code or a character beyond ASCII");
    }
    let (mut out, mut rest) = (String::new(), java);
    let mut class_depth = 0_usize;
    while let Some(c) = take_char(&mut rest) {
        match c {
            '\\' => translate_escape(&mut rest, &mut out)?,
            '[' if rest.starts_with(':') && class_depth > 0 => return Err("[: inside a class"),
            '[' => {
                class_depth += 1;
                out.push(c);
                // A bracket that comes first is a literal.
                if let Some(start) = ["]", "^]"].into_iter().find(|it| rest.starts_with(*it)) {
                    out.push_str(start);
                    rest = &rest[start.len()..];
                }
            }
            ']' if class_depth > 0 => {
                class_depth -= 1;
                out.push(c);
            }
            '-' if class_depth > 0 && rest.starts_with('-') => return Err("-- inside a class"),
            '&' if class_depth > 0 && rest.starts_with('&') => return Err("&& inside a class"),
            '~' => push_literal(c, &mut out),
            _ if class_depth > 0 => out.push(c),
            '.' if folds_case => out.push_str(r"[^\n\r\x85]"),
            '.' => out.push_str(r"[^\n\r\x{85}\x{2028}\x{2029}]"),
            '*' | '+' | '?' | '}' if rest.starts_with('+') => {
                return Err("a possessive quantifier");
            }
            '*' | '+' | '?' | '}' if ["*", "{", "??"].iter().any(|it| rest.starts_with(it)) => {
                return Err("a quantifier after a quantifier");
            }
            '(' if ["?=", "?!", "?<=", "?<!"].iter().any(|it| rest.starts_with(it)) => {
                return Err("look-around");
            }
            '(' if rest.starts_with('?')
                && !["?:", "?<", "?i)", "?i:"].iter().any(|it| rest.starts_with(it)) =>
            {
                return Err("an atomic group, or a flag other than (?i)");
            }
            _ => out.push(c),
        }
    }
    Ok(out)
}

fn translate_escape(rest: &mut &str, out: &mut String) -> Result<(), &'static str> {
    let c = take_char(rest).ok_or("a backslash at its end")?;
    let class = |name: &str| format!("[[:{}{name}:]]", if c.is_uppercase() { "^" } else { "" });
    match c {
        'd' | 'D' => out.push_str(&class("digit")),
        's' | 'S' => out.push_str(&class("space")),
        'w' | 'W' => out.push_str(&class("word")),
        'p' | 'P' => {
            let named = rest.strip_prefix('{').and_then(|it| it.split_once('}'));
            let (name, after) =
                named.filter(|(name, _)| POSIX_CLASSES.contains(name)).ok_or("a Unicode class")?;
            out.push_str(&class(&name.to_ascii_lowercase()));
            *rest = after;
        }
        // Its meaning beyond ASCII depends on the version of Java.
        'b' | 'B' => return Err("a word boundary"),
        'Q' if rest.starts_with(r"\E") => return Err("an empty quotation"),
        'Q' => {
            let (quoted, after) = rest.split_once(r"\E").unwrap_or((*rest, ""));
            quoted.chars().for_each(|c| push_literal(c, out));
            *rest = after;
        }
        'A' | 'z' | 't' | 'n' | 'r' | 'f' | 'x' | 'u' => out.extend(['\\', c]),
        '1'..='9' | 'k' => return Err("a back reference"),
        _ if c.is_ascii_alphanumeric() => return Err("an escape sequence of Java's own"),
        _ => push_literal(c, out),
    }
    Ok(())
}

fn push_literal(c: char, out: &mut String) {
    out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4])));
}

fn take_char(rest: &mut &str) -> Option<char> {
    let c = rest.chars().next()?;
    *rest = &rest[c.len_utf8()..];
    Some(c)
}

/// A text with references to a pattern's groups.
#[derive(Clone, Debug)]
pub struct Replacement(Vec<Part>);

#[derive(Clone, Copy, Debug)]
enum Part {
    Literal(char),
    Group(usize),
}

impl Replacement {
    /// The error completes a sentence about the rule.
    pub fn parse(mut rest: &str, pattern: &Pattern) -> Result<Self, String> {
        let mut parts = Vec::new();
        while let Some(c) = take_char(&mut rest) {
            let part = match c {
                '\\' => take_char(&mut rest).map(Part::Literal),
                '$' => take_reference(&mut rest, &pattern.anywhere),
                _ => Some(Part::Literal(c)),
            };
            parts.push(part.ok_or("has a $ in its replacement that names no group")?);
        }
        Ok(Self(parts))
    }
}

/// Parses the text after a `$`. A number takes as many digits as still name a group. If even the
/// first names none, Kafka either fails the login or gives all subjects the same literal `$1`.
fn take_reference(rest: &mut &str, regex: &Regex) -> Option<Part> {
    if let Some((name, after)) = rest.strip_prefix('{').and_then(|it| it.split_once('}')) {
        *rest = after;
        return regex.capture_names().position(|it| it == Some(name)).map(Part::Group);
    }
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    let groups = (1..=digits).map_while(|length| {
        let index: usize = rest[..length].parse().ok()?;
        (index < regex.captures_len()).then_some((index, length))
    });
    let (index, length) = groups.last()?;
    *rest = &rest[length..];
    Some(Part::Group(index))
}
