//! Fails in a build without `--cfg madsim`, which compiles the simulator's tests out. Cargo would
//! report success for running none of them.
//!
//! It has no test harness, so that a filter on test names does not skip it. The packages `billing`
//! and `model` include it too.

#![allow(clippy::print_stderr, reason = "the message is this program's result")]

use std::process::ExitCode;

fn main() -> ExitCode {
    if cfg!(madsim) {
        return ExitCode::SUCCESS;
    }

    let package = env!("CARGO_PKG_NAME");
    eprintln!(
        "The tests of `{package}` did not run: they need the simulator's build. Run\n\n  \
         cargo xtask test \"simulation: tests\"\n\n\
         or, for this package alone,\n\n  \
         RUSTFLAGS='--cfg madsim --cfg planted_bugs' cargo test --profile sim --package {package}\n"
    );
    ExitCode::FAILURE
}
