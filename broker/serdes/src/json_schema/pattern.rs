//! Checks a schema's regular expressions, and bounds their size, before the validator sees them.

use regex::RegexBuilder;

use crate::excerpt::excerpt;

const TEXT_BYTES_MAX: usize = 8192;

/// The sizes in which a compiled pattern is measured. The last is below the validator's limit.
const SIZES: [usize; 6] = [4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 8 << 20];

/// The limit on the size of all patterns of a schema. Slow syntax counts as size too.
const TOTAL_BYTES_MAX: usize = 64 << 20;
const BYTES_PER_CHARACTER: usize = 256;
const BYTES_PER_CASELESS_CLASS: usize = 256 << 10;

const SPACES: &str = r"\t-\r\x20\xA0\x{2028}\x{2029}\x{FEFF}\p{Zs}";

#[derive(Default)]
pub(super) struct Patterns {
    bytes: usize,
}

impl Patterns {
    /// The pattern in the syntax of the `regex` crate, and its compiled size.
    pub(super) fn admit(&mut self, pattern: &str) -> Result<(String, usize), String> {
        let refused = |reason: &str| format!("the pattern {} {reason}", excerpt(pattern));
        let text = translate(pattern);
        if text.len() > TEXT_BYTES_MAX {
            return Err(refused("is too long"));
        }
        let flags = text.split("(?").skip(1);
        let mut flags = flags.flat_map(|rest| rest.chars().take_while(char::is_ascii_alphabetic));
        if flags.any(|flag| flag == 'i') {
            self.charge(text.matches(['[', '\\']).count() * BYTES_PER_CASELESS_CLASS)?;
        }
        self.charge(text.len() * BYTES_PER_CHARACTER)?;
        for size in SIZES {
            match RegexBuilder::new(&text).size_limit(size).build() {
                Ok(_) => return self.charge(size).map(|()| (text, size)),
                Err(regex::Error::CompiledTooBig(_)) => {}
                Err(error) => {
                    let error = error.to_string();
                    let reason = error.rsplit("error: ").next().unwrap_or_default();
                    return Err(refused(&format!("is not supported: {}", excerpt(reason))));
                }
            }
        }
        Err(refused("is too large"))
    }

    fn charge(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        match self.bytes {
            ..=TOTAL_BYTES_MAX => Ok(()),
            _ => Err("its patterns are too many or too large".to_owned()),
        }
    }
}

/// Spells out ECMA 262's classes, which are narrower than Unicode's. The validator would do that
/// too, but in quadratic time, and after the size was measured.
fn translate(pattern: &str) -> String {
    let (mut text, mut chars) = (String::new(), pattern.chars());
    while let Some(c) = chars.next() {
        let Some(escaped) = (c == '\\').then(|| chars.next()).flatten() else {
            text.push(c);
            continue;
        };
        let negation = if escaped.is_ascii_uppercase() { "^" } else { "" };
        match escaped {
            'd' | 'D' => text.extend(["[", negation, "0-9]"]),
            'w' | 'W' => text.extend(["[", negation, "A-Za-z0-9_]"]),
            's' | 'S' => text.extend(["[", negation, SPACES, "]"]),
            // These are literals in ECMA 262.
            'a' | '<' | '>' => text.push(escaped),
            _ => text.extend([c, escaped]),
        }
    }
    text
}
