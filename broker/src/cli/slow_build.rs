//! The notice of a build that is not fully optimised, so that nobody takes its speed for Ottla's.

const NOTICE: &str = "This build is not fully optimised, so it is not the one to measure. Use a \
                      package, or target/production/ottla from \
                      `cargo xtask cargo build --profile production`.";

/// The notice, unless this is a build of the profile `production` or `pgo`.
pub(super) fn notice() -> Option<&'static str> {
    (env!("OTTLA_OPT_LEVEL") != "3").then_some(NOTICE)
}

/// The notice as a line of a welcome message, or nothing.
pub(super) fn notice_line() -> String {
    notice().map(|notice| format!("{notice}\n")).unwrap_or_default()
}
