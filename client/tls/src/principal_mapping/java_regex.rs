//! Java's regular expressions and `String.replaceAll`, on the `regex` crate.
//!
//! A rule must give the names that it gives in Kafka, or be refused: a construct that the two
//! dialects read differently is translated, or is an error. Matching takes linear time, so a
//! subject can't make a rule backtrack.

use regex::bytes::{Regex, RegexBuilder};

/// The size limit of a compiled pattern.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// Java's `\p{..}` classes that are ASCII, with their POSIX names in lower case.
const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank",
    "Cntrl", "XDigit", "Space",
];

#[derive(Clone, Debug)]
pub(super) struct Pattern {
    anywhere: Regex,
    whole: Regex,
}

impl Pattern {
    pub(super) fn compile(java: &str) -> Result<Self, String> {
        let translated = translate(java)
            .map_err(|construct| format!("uses {construct}, which is not supported"))?;
        // Java folds the case of ASCII letters only, as this crate does without Unicode.
        let is_unicode = !java.contains("(?i");
        let compile = |text: &str| {
            RegexBuilder::new(text).unicode(is_unicode).size_limit(COMPILED_BYTES_MAX).build()
        };
        // Compiled alone first, so that unbalanced parentheses can't escape the anchors.
        let compiled = compile(&translated).and_then(|anywhere| {
            Ok(Self { anywhere, whole: compile(&format!(r"\A(?:{translated})\z"))? })
        });
        compiled.map_err(|error| {
            let error = error.to_string();
            format!("has an invalid pattern ({})", error.lines().last().unwrap_or_default())
        })
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        self.whole.is_match(text.as_bytes())
    }

    /// Replaces every match. As in Java, an empty match may directly follow another match. `None`
    /// if a group ends inside a character.
    pub(super) fn replace_all(&self, text: &str, replacement: &Replacement) -> Option<String> {
        let (mut replaced, mut copied, mut from) = (String::new(), 0, 0);
        while from <= text.len()
            && let Some(groups) = self.anywhere.captures_at(text.as_bytes(), from)
        {
            let found = groups.get(0)?.range();
            replaced.push_str(text.get(copied..found.start)?);
            for part in &replacement.0 {
                match *part {
                    Part::Literal(c) => replaced.push(c),
                    Part::Group(index) => {
                        replaced
                            .push_str(text.get(groups.get(index).map_or(0..0, |it| it.range()))?);
                    }
                }
            }
            copied = found.end;
            from = match found.is_empty() {
                true => copied + text.get(copied..)?.chars().next().map_or(1, char::len_utf8),
                false => copied,
            };
        }
        Some(replaced + text.get(copied..)?)
    }
}

/// Rewrites a pattern in the syntax of the `regex` crate. The error names a construct.
fn translate(java: &str) -> Result<String, &'static str> {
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
            '~' => push_literal(c, &mut out),
            _ if class_depth > 0 => out.push(c),
            '.' => out.push_str(r"(?u-i:[^\n\r\x{85}\x{2028}\x{2029}])"),
            '*' | '+' | '?' | '}' if rest.starts_with('+') => {
                return Err("a possessive quantifier");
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
        'b' | 'B' => out.push_str(&format!(r"(?-u:\{c})")),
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

#[derive(Clone, Debug)]
pub(super) struct Replacement(Vec<Part>);

#[derive(Clone, Copy, Debug)]
enum Part {
    Literal(char),
    Group(usize),
}

impl Replacement {
    pub(super) fn parse(mut rest: &str, pattern: &Pattern) -> Result<Self, String> {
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
/// first names none, Kafka keeps the `$` as a literal.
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
    match groups.last() {
        Some((index, length)) => {
            *rest = &rest[length..];
            Some(Part::Group(index))
        }
        None => (digits > 0).then_some(Part::Literal('$')),
    }
}
