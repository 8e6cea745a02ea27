//! Passes this crate's optimisation level to its code, which Rust has no `cfg` for.

fn main() {
    let level = std::env::var("OPT_LEVEL").expect("cargo sets OPT_LEVEL for build scripts");
    println!("cargo::rustc-env=OTTLA_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
}
