//! The matcher against the `regex` crate, and the syntax of patterns.

use std::convert::Infallible;

use proptest::prelude::*;

use super::{Pattern, Translated, Unsupported, flaw};

fn compile(pattern: &str) -> Result<Pattern, Unsupported> {
    Pattern::compile(&Translated::new(pattern)?)
}

fn is_match(pattern: &str, text: &str) -> bool {
    compile(pattern).unwrap().is_match(text, |_| Ok::<_, Infallible>(())).unwrap()
}

fn any_pattern() -> impl Strategy<Value = String> {
    let atoms = vec!["a", "b", "ab", "", ".", "[^a]", r"\w", r"\s", "^", "$", r"\b", r"\B"];
    let repetitions = vec!["*", "+", "?", "{2}", "{0,3}", "{2,}", "*?"];
    let atom = prop::sample::select(atoms).prop_map(str::to_owned);
    atom.prop_recursive(4, 16, 2, move |part| {
        prop_oneof![
            (part.clone(), part.clone()).prop_map(|(first, second)| format!("{first}{second}")),
            (part.clone(), part.clone()).prop_map(|(first, second)| format!("({first}|{second})")),
            (part, prop::sample::select(repetitions.clone()))
                .prop_map(|(part, repetition)| format!("(?:{part}){repetition}")),
        ]
    })
}

proptest! {
    #[test]
    fn matches_are_those_of_the_regex_crate(
        pattern in any_pattern(),
        texts in prop::collection::vec("[ab \n]{0,6}", 20),
    ) {
        let oracle = regex::Regex::new(Translated::new(&pattern).unwrap().text()).unwrap();
        for text in texts {
            prop_assert_eq!(is_match(&pattern, &text), oracle.is_match(&text), "{:?}", text);
        }
    }
}

#[test]
fn repetitions_share_their_class() {
    let pattern = r"^[\p{L}\p{N} ]{1,255}$";
    assert!(compile(pattern).unwrap().bytes() < 32 << 10);
    assert!(is_match(pattern, &"語".repeat(255)));
    assert!(!is_match(pattern, &"語".repeat(256)) && !is_match(pattern, "?"));

    assert_eq!(compile("(a{1000}){1000}").unwrap_err(), Unsupported::TooLarge);
}

#[test]
fn only_what_no_dialect_allows_is_a_flaw() {
    for valid in [
        r"^(?!a)(?<n>b)\1\k<n>$",
        r"^[\w-.]+\(",
        "[^]",
        "[[]",
        "[]a(]",
        "^{.*}$",
        r"[\x7A-\x7F+-]",
        "(?i)a++",
        "a{,2}",
    ] {
        assert_eq!(flaw(valid), None, "{valid}");
    }
    for invalid in ["((", "a)", "(?=a", "[a", "*.json", "a|+", "[z-a]", "a{3,2}", "a\\"] {
        assert!(flaw(invalid).is_some(), "{invalid}");
    }
}
