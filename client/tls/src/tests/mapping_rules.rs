//! `ssl.principal.mapping.rules`.

use proptest::prelude::*;

use super::assert_contains;
use crate::PrincipalMapping;

/// Each line has rules, a subject, and the name that Kafka 4.4's `SslPrincipalMapper` gives.
const KAFKA_RESULTS: &str = include_str!("../../testdata/mapping-rules.tsv");

#[test]
fn rules_give_kafkas_names() {
    for line in KAFKA_RESULTS.lines() {
        let fields: Vec<&str> = line.split('\t').collect();
        let mapping =
            PrincipalMapping::parse(fields[0]).unwrap_or_else(|it| panic!("{line}: {it}"));
        assert_eq!(
            mapping.apply(fields[1]).as_deref().unwrap_or("!NoMatchingRule"),
            fields[2],
            "{line}"
        );
    }
}

#[test]
fn rule_that_would_differ_from_kafkas_is_refused() {
    for (rules, words) in [
        ("default", "rule 1 is neither"),
        ("DEFAULT,DEFAULTL", "rule 2 is neither"),
        ("RULE:a/b", "neither"),
        ("RULE:a/b/LU", "neither"),
        ("RULE:a)|(b/x/", "invalid pattern"),
        ("RULE:(a{1000}){1000}/x/", "invalid pattern"),
        ("RULE:(?!a).*/x/", "look-around"),
        (r"RULE:(a)\1/x/", "back reference"),
        ("RULE:a*+a/x/", "possessive"),
        ("RULE:(?s).*/x/", "flag"),
        (r"RULE:\p{L}/x/", "Unicode class"),
        (r"RULE:.*\b/x/", "word boundary"),
        ("RULE:[a&&]/x/", "&& inside"),
        ("RULE:.+{2}/x/", "after a quantifier"),
        ("RULE:(?i)é/x/", "beyond ASCII"),
        ("RULE:CN=.*/$1/", "names no group"),
        ("RULE:CN=(.*)/$2/", "names no group"),
        ("RULE:a/$/", "names no group"),
        ("RULE:a/${user}/", "names no group"),
    ] {
        assert_contains(PrincipalMapping::parse(rules).unwrap_err(), words);
    }
}

#[test]
fn line_break_in_a_subject_does_not_end_it() {
    let mapping = PrincipalMapping::parse("RULE:^CN=(.*)$/$1/").unwrap();
    for subject in ["CN=admin\n", "CN=admin\rx", "x\nCN=admin", "CN=admin\u{2028}"] {
        assert_eq!(mapping.apply(subject), None, "{subject:?}");
    }
}

proptest! {
    #[test]
    fn any_rule_is_refused_or_applies_without_a_panic(
        pattern in r"(\(\?i\))?([aé.*+?|^$()\[\]{}12,-]|\\[wQEbp\\/é]){0,8}",
        replacement in r"[aé$\\{}019]{0,5}",
        subject in "[aé,\n]{0,4}",
    ) {
        if let Ok(mapping) = PrincipalMapping::parse(&format!("RULE:{pattern}/{replacement}/")) {
            let _name = mapping.apply(&subject);
        }
    }

    #[test]
    fn quoted_subject_matches_only_itself(subject in "[ -.0-DF-\\[\\]-~é]{1,12}", other in ".{0,12}") {
        let mapping = PrincipalMapping::parse(&format!(r"RULE:\Q{subject}\E/<$0>/")).unwrap();
        prop_assert_eq!(mapping.apply(&subject), Some(format!("<{subject}>")));
        prop_assert_eq!(mapping.apply(&other).is_some(), other == subject);
    }
}
