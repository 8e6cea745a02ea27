//! The driver of the property tests that draw a schema, a change and records.

use std::cell::Cell;

use proptest::{
    collection::vec,
    prelude::any,
    test_runner::{Config, RngAlgorithm, TestRng, TestRunner},
};
use serde_json::Value;

use super::Topic;

/// Random bytes, which make one choice each. They shrink towards each choice's first option.
pub(super) struct Choices(std::vec::IntoIter<u8>);

impl Choices {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        usize::from(self.0.next().unwrap_or(0)) % bound
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == count - 1
    }

    pub(super) fn pick<T: Clone>(&mut self, options: &[T]) -> T {
        options[self.below(options.len())].clone()
    }
}

/// Runs `case` with a fixed seed. It draws two schemas, and checks records if they are compatible.
/// It returns the verdict, or `None` if it drew no change. Both verdicts must be common.
pub(super) fn check_verdicts(cases: u32, case: impl Fn(&mut Choices) -> Option<bool>) {
    let (compatible, refused) = (Cell::new(0_u32), Cell::new(0_u32));
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));

    let result = runner.run(&vec(any::<u8>(), 400), |bytes| {
        match case(&mut Choices(bytes.into_iter())) {
            Some(true) => compatible.update(|count| count + 1),
            Some(false) => refused.update(|count| count + 1),
            None => {}
        }
        Ok(())
    });

    result.unwrap();
    assert!(
        compatible.get().min(refused.get()) >= cases / 20,
        "{} changes were compatible, and {} were refused",
        compatible.get(),
        refused.get()
    );
}

/// Why `new` is not backward compatible with `old`, if it is not. Both must be valid.
pub(super) fn incompatibility(kind: &str, old: &str, new: &str) -> Option<String> {
    let mut topic = Topic::default();
    let first = topic.register("s", kind, old);
    assert_eq!(first["id"], 1, "{old}: {first}");
    refusal(&topic.register("s", kind, new))
}

/// The message of a registration's response, which must be a success or an incompatibility.
pub(super) fn refusal(response: &Value) -> Option<String> {
    assert!(response["id"].is_i64() || response["error_code"] == 40901, "{response}");
    response["message"].as_str().map(str::to_owned)
}

/// `reason` is a part of the refusal's message, or empty if the change is compatible.
#[track_caller]
pub(super) fn assert_verdict(kind: &str, old: &str, new: &str, reason: &str) {
    let found = incompatibility(kind, old, new);
    let is_expected = match &found {
        Some(message) => !reason.is_empty() && message.contains(reason),
        None => reason.is_empty(),
    };
    assert!(is_expected, "from {old} to {new}: {found:?}, but expected {reason:?}");
}
