//! Parses the first line as mapping rules, and applies them to the rest. Neither may panic, and a
//! trailing `DEFAULT` must not change the result of a rule that matches.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tls::PrincipalMapping;

fuzz_target!(|text: &str| {
    let (rules, subject) = text.split_once('\n').unwrap_or((text, "CN=a"));
    if let Some(name) = PrincipalMapping::parse(rules).ok().and_then(|it| it.apply(subject)) {
        let extended =
            PrincipalMapping::parse(&format!("{rules},DEFAULT")).expect("the rules parse");
        assert_eq!(extended.apply(subject), Some(name));
    }
});
