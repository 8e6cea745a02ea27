//! Locates libclang, which bindgen needs for RocksDB's bindings. It comes from the environment, the
//! system, or a PyPI wheel, in that order.

use crate::project::Project;
use crate::python;
use crate::toolchain::Environment;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

const WHEEL: &str = "libclang==18.1.1\n";

/// The variables of bindgen. A user may set them too.
pub(crate) const PATH_VARIABLE: &str = "LIBCLANG_PATH";
pub(crate) const ARGUMENTS_VARIABLE: &str = "BINDGEN_EXTRA_CLANG_ARGS";

/// The environment variables that point bindgen to libclang and to the compiler's built-in headers.
pub(crate) fn environment(project: &Project) -> Result<Environment> {
    // A path in the target directory comes from `cargo xtask env`, and `cargo clean` may have
    // removed its wheel.
    let inherited = std::env::var_os(PATH_VARIABLE).map(PathBuf::from);
    if inherited.is_some_and(|path| path.exists() || !path.starts_with(&project.target)) {
        return Ok(Vec::new());
    }

    let directory = match find_on_system() {
        Some(directory) => directory,
        None => install_wheel(project).context(
            "libclang is missing, and RocksDB's bindings need it: install it (Debian, Ubuntu: \
             apt-get install libclang-dev; Fedora: dnf install clang-devel; macOS: xcode-select \
             --install), or install Python 3 with venv so that it can be fetched from PyPI, or \
             set LIBCLANG_PATH to its folder",
        )?,
    };

    let mut environment = Vec::new();
    // If clang's built-in headers such as stddef.h are missing, use those of the C compiler.
    if std::env::var_os(ARGUMENTS_VARIABLE).is_none()
        && !has_headers(&directory)
        && let Some(include) = gcc_include_directory()
    {
        environment.push((ARGUMENTS_VARIABLE, format!("-I{include}").into()));
    }
    environment.push((PATH_VARIABLE, directory.into()));
    Ok(environment)
}

fn find_on_system() -> Option<PathBuf> {
    let mut directories = Vec::new();
    for parent in ["/usr/lib", "/usr/lib64", "/opt/homebrew/opt", "/usr/local/opt"] {
        for entry in std::fs::read_dir(parent).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with("llvm") {
                directories.push(entry.path().join("lib"));
                directories.push(entry.path().join("lib64"));
            }
        }
    }
    // Reverse name order usually puts the newest version first.
    directories.sort();
    directories.reverse();
    directories.push("/Library/Developer/CommandLineTools/usr/lib".into());
    directories.extend(linker_directories());
    directories.into_iter().find(|directory| has_library(directory))
}

fn linker_directories() -> Vec<PathBuf> {
    let Ok(listed) = Command::new("ldconfig").arg("-p").output() else { return Vec::new() };
    String::from_utf8_lossy(&listed.stdout)
        .lines()
        .filter_map(|line| line.split_once("=> "))
        .map(|(_, path)| Path::new(path.trim()))
        .filter(|path| path.file_name().is_some_and(|name| is_library(&name.to_string_lossy())))
        .filter_map(|path| path.parent().map(Path::to_owned))
        .collect()
}

fn has_library(directory: &Path) -> bool {
    std::fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| is_library(&entry.file_name().to_string_lossy()))
}

/// `libclang.so`, `libclang.so.1`, `libclang-14.so.1`, `libclang.dylib`; not `libclang-cpp`.
fn is_library(name: &str) -> bool {
    name.strip_prefix("libclang").is_some_and(|rest| {
        let version = rest.trim_start_matches(|c: char| c == '-' || c == '.' || c.is_ascii_digit());
        rest.starts_with(['-', '.']) && (version.starts_with("so") || version == "dylib")
    })
}

fn has_headers(directory: &Path) -> bool {
    std::fs::read_dir(directory.join("clang"))
        .into_iter()
        .flatten()
        .flatten()
        .any(|version| version.path().join("include/stddef.h").is_file())
}

fn gcc_include_directory() -> Option<String> {
    let printed = Command::new("cc").arg("-print-file-name=include").output().ok()?;
    let path = String::from_utf8(printed.stdout).ok()?.trim().to_owned();
    Path::new(&path).is_dir().then_some(path)
}

fn install_wheel(project: &Project) -> Result<PathBuf> {
    let python = python::environment(project, "libclang", WHEEL)?;
    let printed = Command::new(&python)
        .args(["-c", "import clang, os; print(os.path.dirname(clang.__file__))"])
        .output()
        .context("locating the libclang wheel")?;
    let package =
        String::from_utf8(printed.stdout).context("the path of the libclang wheel is not UTF-8")?;
    Ok(Path::new(package.trim()).join("native"))
}

#[cfg(test)]
mod tests {
    use super::is_library;

    #[test]
    fn recognizes_versioned_library_names() {
        for name in ["libclang.so", "libclang.so.1", "libclang-14.so.1", "libclang.dylib"] {
            assert!(is_library(name), "{name}");
        }
        for name in ["libclang-cpp.so.14", "libclangAST.a", "libc.so", "libclang.a"] {
            assert!(!is_library(name), "{name}");
        }
    }
}
