//! `sasl.kerberos.principal.to.local.rules`: the rules that turn a Kerberos principal into a user name.
//!
//! A rule is `DEFAULT` or `RULE:[n:format](regex)s/from/to/g/L`, in which everything after `]` is
//! optional. The first one that applies decides.

use tls::java_regex::{Pattern, Replacement};

/// Parsed rules.
#[derive(Clone, Debug)]
pub struct Rules {
    texts: Vec<String>,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
enum Rule {
    /// The first component of a principal of the default realm.
    Default,
    Rewrite(Box<Rewrite>),
}

#[derive(Clone, Debug)]
struct Rewrite {
    components: usize,
    /// `$0` is the realm, and `$1` and `$2` are the components.
    format: String,
    filter: Option<Pattern>,
    /// With the limit on the number of replacements.
    substitution: Option<(Pattern, Replacement, usize)>,
    change_case: fn(&str) -> String,
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        self.texts == other.texts
    }
}

impl Eq for Rules {}

impl Rules {
    /// # Errors
    /// The invalid rule, and the reason.
    pub fn parse(texts: Vec<String>) -> Result<Self, String> {
        let parse = |text: &String| match text.trim() {
            "DEFAULT" => Ok(Rule::Default),
            text => Rewrite::parse(text)
                .map(|it| Rule::Rewrite(Box::new(it)))
                .map_err(|reason| format!("{text} {reason}")),
        };
        Ok(Self { rules: texts.iter().map(parse).collect::<Result<_, _>>()?, texts })
    }

    /// The user name of `NAME@REALM` or `NAME/HOST@REALM`. `None` refuses the login.
    #[must_use]
    pub fn apply(&self, principal: &str, default_realm: Option<&str>) -> Option<String> {
        let (name, realm) = principal.split_once('@')?;
        let parts: Vec<&str> = [realm].into_iter().chain(name.split('/')).collect();
        // An escaped separator could make one principal look like another.
        if principal.contains('\\') || realm.contains(['/', '@']) || parts.len() > 3 {
            return None;
        }
        let user = self.rules.iter().find_map(|rule| match rule {
            Rule::Default => (default_realm == Some(realm)).then(|| parts[1].to_owned()),
            Rule::Rewrite(rewrite) => rewrite.apply(&parts),
        });
        user.filter(|user| !user.is_empty() && !user.contains(['/', '@']))
    }
}

impl Rewrite {
    fn parse(text: &str) -> Result<Self, String> {
        const MALFORMED: &str = "is neither DEFAULT nor RULE:[n:format](regex)s/from/to/g/L";
        let (head, mut rest) =
            text.strip_prefix("RULE:[").and_then(|it| it.split_once(']')).ok_or(MALFORMED)?;
        let (count, format) = head.split_once(':').ok_or(MALFORMED)?;
        let components = usize::from(count.parse::<u8>().map_err(|_| MALFORMED)?);
        expand(format, &vec![""; components + 1])
            .ok_or("has a $ in its format that names no component")?;
        let (mut filter, mut substitution) = (None, None);
        if let Some((pattern, after)) = rest.strip_prefix('(').and_then(|it| it.split_once(')')) {
            (filter, rest) = (Some(Pattern::compile(pattern)?), after);
        }
        if let ["s", from, to, after] = rest.splitn(4, '/').collect::<Vec<_>>()[..] {
            let from = Pattern::compile(from)?;
            let to = Replacement::parse(to, &from)?;
            let (limit, after) = after.strip_prefix('g').map_or((1, after), |it| (usize::MAX, it));
            (substitution, rest) = (Some((from, to, limit)), after);
        }
        let change_case = match rest.strip_prefix('/').unwrap_or(rest) {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return Err(MALFORMED.to_owned()),
        };
        Ok(Self { components, format: format.to_owned(), filter, substitution, change_case })
    }

    fn apply(&self, parts: &[&str]) -> Option<String> {
        let text = expand(&self.format, parts).filter(|_| parts.len() == self.components + 1)?;
        if self.filter.as_ref().is_some_and(|filter| !filter.matches(&text)) {
            return None;
        }
        Some((self.change_case)(&match &self.substitution {
            Some((from, to, limit)) => from.replace(&text, to, *limit)?,
            None => text,
        }))
    }
}

fn expand(format: &str, parts: &[&str]) -> Option<String> {
    let mut pieces = format.split('$');
    let mut text = pieces.next()?.to_owned();
    for piece in pieces {
        let (index, rest) = piece.split_at(piece.bytes().take_while(u8::is_ascii_digit).count());
        text = text + parts.get(index.parse::<usize>().ok()?)? + rest;
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(rules: &str) -> Result<Rules, String> {
        Rules::parse(rules.split(',').map(str::to_owned).collect())
    }

    #[test]
    fn first_rule_that_applies_decides() {
        for (rules, principal, user) in [
            ("DEFAULT", "kafka/host@HOME", Some("kafka")),
            ("DEFAULT", "kafka/host@CORP", None),
            ("DEFAULT", "a/b/c@HOME", None),
            ("DEFAULT", r"admin\@HOME@CORP", None),
            ("RULE:[2:$1@$0](.*@CORP)s/@.*///L,DEFAULT", "App/host@CORP", Some("app")),
            ("RULE:[2:$1@$0](.*@CORP)s/@.*///L,DEFAULT", "App/host@CORP2", None),
            ("RULE:[2:$1-$2]/U,DEFAULT", "alice@HOME", Some("alice")),
            ("RULE:[2:$1-$2]/U,DEFAULT", "a/b@HOME", Some("A-B")),
            ("RULE:[1:$1]s/a/o/", "anna@CORP", Some("onna")),
            ("RULE:[1:$1](a.*)s/(a)/$1$1/g", "anna@CORP", Some("aannaa")),
            ("RULE:[1:$1@$0],DEFAULT", "alice@HOME", None),
        ] {
            assert_eq!(
                parse(rules).unwrap().apply(principal, Some("HOME")).as_deref(),
                user,
                "{rules} {principal}"
            );
        }
    }

    #[test]
    fn malformed_rules_are_refused() {
        for rule in [
            "default",
            "RULE:[1:$2]",
            "RULE:[:$1]",
            "RULE:[1:$1](a",
            "RULE:[1:$1]s/a/b",
            "RULE:[1:$1]/X",
        ] {
            assert!(parse(rule).unwrap_err().starts_with(rule));
        }
    }
}
