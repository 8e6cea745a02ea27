//! The `sim` program. The library's module `cli` describes its commands.

use std::process::ExitCode;

/// Allocation dominates the CPU time of a run.
#[cfg(madsim)]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(madsim)]
fn main() -> ExitCode {
    sim::cli::main()
}

#[cfg(not(madsim))]
#[allow(clippy::print_stderr, reason = "a command line program")]
fn main() -> ExitCode {
    eprintln!("this program needs the simulation build: run `cargo xtask sim --seed 1`");
    ExitCode::from(2)
}
