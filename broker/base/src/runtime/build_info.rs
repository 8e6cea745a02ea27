//! The version and the commit of this build.
//!
//! The binary supplies the commit, so that a new commit does not recompile the library.

use std::sync::OnceLock;

/// The release version, such as `0.1.0`.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Records the commit that the process was built from. Only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The abbreviated commit that the process was built from, or `unknown`.
#[must_use]
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or("unknown")
}
