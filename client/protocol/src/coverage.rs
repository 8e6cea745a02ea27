//! Coverage markers: named states that a simulation campaign must reach to have tested them.
//!
//! Outside the simulation build a marker is dead code, and its condition is not evaluated.

/// Marks a rare state: `sometimes!("a follower truncates")`, or with a condition as the second
/// argument. The condition must have no side effects.
#[macro_export]
macro_rules! sometimes {
    ($state:literal) => {
        $crate::sometimes!($state, true)
    };
    ($state:literal, $condition:expr $(,)?) => {
        if $crate::coverage::IS_ENABLED && $condition {
            $crate::coverage::reach($state);
        }
    };
}

/// Whether this build reports markers.
pub const IS_ENABLED: bool = cfg!(planted_bugs);

// Each simulation run has its own thread.
#[cfg(planted_bugs)]
thread_local! {
    static LISTENER: std::cell::Cell<Option<fn(&'static str)>> =
        const { std::cell::Cell::new(None) };
}

/// Sets the function that is told of every marker that this thread reaches. It may be called under
/// any lock, so it must not call back into a node.
#[cfg(planted_bugs)]
pub fn listen(listener: fn(&'static str)) {
    LISTENER.set(Some(listener));
}

/// Reports a marker to this thread's listener. Use [`sometimes!`] instead.
pub fn reach(state: &'static str) {
    #[cfg(planted_bugs)]
    if let Some(listener) = LISTENER.get() {
        listener(state);
    }
    let _ = state;
}

#[cfg(all(test, not(planted_bugs)))]
mod tests {
    #[test]
    fn condition_is_not_evaluated_outside_simulation() {
        let evaluations = std::cell::Cell::new(0);
        crate::sometimes!("a test runs", evaluations.replace(1) == 0);
        assert_eq!(evaluations.get(), 0);
    }
}
