//! `ssl.principal.mapping.rules`: the rules that turn a certificate's subject into a user name.
//!
//! A list of `RULE:pattern/replacement/`, each with an optional `L` or `U`, and `DEFAULT`. The first
//! rule whose pattern matches the whole subject applies.

use crate::java_regex::{Pattern, Replacement};

/// Parsed mapping rules. The default leaves every subject as it is.
#[derive(Clone, Debug)]
pub struct PrincipalMapping {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
enum Rule {
    Default,
    Replace { pattern: Pattern, replacement: Replacement, case: Option<Case> },
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Lower,
    Upper,
}

impl Default for PrincipalMapping {
    fn default() -> Self {
        Self { text: "DEFAULT".to_owned(), rules: vec![Rule::Default] }
    }
}

impl PartialEq for PrincipalMapping {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl PrincipalMapping {
    /// Parses a comma-separated list of rules.
    ///
    /// # Errors
    /// The number of the invalid rule, and the reason.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text;
        loop {
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if rest.is_empty() {
                return Ok(Self { text: text.to_owned(), rules });
            }
            let number = rules.len() + 1;
            rules.push(take_rule(&mut rest).map_err(|reason| format!("rule {number} {reason}"))?);
        }
    }

    /// The user name of a subject. `None` if no rule matches.
    #[must_use]
    pub fn apply(&self, subject: &str) -> Option<String> {
        for rule in &self.rules {
            let Rule::Replace { pattern, replacement, case } = rule else {
                return Some(subject.to_owned());
            };
            if pattern.matches(subject) {
                let name = pattern.replace(subject, replacement, usize::MAX)?;
                return Some(match case {
                    Some(Case::Lower) => name.to_lowercase(),
                    Some(Case::Upper) => name.to_uppercase(),
                    None => name,
                });
            }
        }
        None
    }
}

fn take_rule(rest: &mut &str) -> Result<Rule, String> {
    let malformed =
        || "is neither DEFAULT nor RULE:pattern/replacement/ with an optional L or U".to_owned();
    let (rule, after) = match rest.strip_prefix("DEFAULT") {
        Some(after) => (Rule::Default, after),
        None => {
            let body = rest.strip_prefix("RULE:").ok_or_else(malformed)?;
            let (pattern, body) = split_at_slash(body).ok_or_else(malformed)?;
            let (replacement, body) = split_at_slash(body).ok_or_else(malformed)?;
            let (case, after) = match (body.strip_prefix('L'), body.strip_prefix('U')) {
                (Some(after), _) => (Some(Case::Lower), after),
                (_, Some(after)) => (Some(Case::Upper), after),
                _ => (None, body),
            };
            let pattern = Pattern::compile(pattern)?;
            let replacement = Replacement::parse(replacement, &pattern)?;
            (Rule::Replace { pattern, replacement, case }, after)
        }
    };
    *rest = after.trim_start();
    if rest.is_empty() || rest.starts_with(',') { Ok(rule) } else { Err(malformed()) }
}

/// Splits at the first slash that no backslash escapes.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut chars = text.char_indices();
    while let Some((index, c)) = chars.next() {
        match c {
            '\\' => _ = chars.next(),
            '/' => return Some((&text[..index], &text[index + 1..])),
            _ => {}
        }
    }
    None
}
