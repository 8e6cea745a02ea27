//! `cargo xtask env`: prints the variables with which plain cargo and rust-analyzer use the cached
//! RocksDB. With the same values as `cargo xtask`, neither rebuilds the other's bindings.

use crate::project::Project;
use crate::toolchain::Toolchain;
use crate::{libclang, rocksdb};
use anyhow::{Result, anyhow};
use std::collections::BTreeMap;
use std::io::Write;
use std::process::ExitCode;

const VARIABLES: [&str; 4] = [
    libclang::PATH_VARIABLE,
    libclang::ARGUMENTS_VARIABLE,
    rocksdb::DIRECTORY_VARIABLE,
    rocksdb::STATIC_VARIABLE,
];

#[derive(Clone, Copy, Debug)]
pub enum Format {
    /// `export` commands for a shell.
    Shell,
    /// An object for rust-analyzer's setting `cargo.extraEnv`.
    Json,
}

pub fn run(format: Format) -> Result<ExitCode> {
    let toolchain = Toolchain::prepare(&Project::locate()?)?;

    let mut values = BTreeMap::new();
    for name in VARIABLES {
        if let Some(value) = toolchain.variable(name) {
            let value = value.into_string().map_err(|_| anyhow!("{name} is not UTF-8"))?;
            values.insert(name, value);
        }
    }

    let text = match format {
        Format::Shell => values.iter().map(|(name, value)| export(name, value)).collect(),
        Format::Json => serde_json::to_string_pretty(&values)? + "\n",
    };
    std::io::stdout().write_all(text.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

fn export(name: &str, value: &str) -> String {
    format!("export {name}='{}'\n", value.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::export;
    use std::process::Command;

    #[test]
    fn shell_reads_any_path_as_text() {
        let path = "/home/o'brien/my $(files) `x` \"y\" \\";
        let script = export("A", path) + "printf %s \"$A\"";
        let printed = Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(printed).unwrap(), path);
    }
}
