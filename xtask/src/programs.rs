//! Installs the programs that some steps need, such as Prometheus, Helm and Chromium. A program on
//! the `PATH` is preferred. One that cannot be installed is [`Missing`], which skips the step,
//! or fails it in CI.

use crate::project::{Missing, installed, require};
use crate::step::StepContext;
use anyhow::{Context, Result, bail};
use launcher::conda;
use std::path::PathBuf;
use std::process::Command;

/// A self-contained program of a Debian package, unpacked into the target directory. That needs no
/// root, and starts none of the package's services.
pub(crate) fn unpack_debian(
    context: &mut StepContext<'_>,
    package: &str,
    program: &str,
) -> Result<PathBuf> {
    if installed(program) {
        return Ok(program.into());
    }
    let file = format!("usr/bin/{program}");
    Ok(unpack_debian_packages(context, &[package], &file)?.join(file))
}

/// Unpacks packages into one directory, unless it has `file` already, and returns the directory.
pub(crate) fn unpack_debian_packages(
    context: &mut StepContext<'_>,
    packages: &[&str],
    file: &str,
) -> Result<PathBuf> {
    let directory = context.project.target.join("programs").join(packages[0]);
    if directory.join(file).is_file() {
        return Ok(directory);
    }
    require(&["apt-get", "dpkg-deb"])?;
    std::fs::create_dir_all(&directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    if may_change_system(context) {
        context.build(Command::new("apt-get").args(["update", "--quiet"]))?;
    }
    let mut download = Command::new("apt-get");
    if context.build(download.current_dir(&directory).arg("download").args(packages)).is_err() {
        let packages = packages.join(" ");
        bail!(Missing(format!("{file} is missing, and `apt-get download {packages}` failed")));
    }
    for entry in std::fs::read_dir(&directory).context("listing the download")? {
        let archive = entry?.path();
        if archive.extension().is_some_and(|extension| extension == "deb") {
            context
                .build(Command::new("dpkg-deb").arg("--extract").arg(&archive).arg(&directory))?;
            std::fs::remove_file(&archive).context("removing the download")?;
        }
    }
    Ok(directory)
}

/// A program of a Debian package that needs other packages. It is installed only if
/// [`may_change_system`]: a plain test must not change a developer's system. `package` may list
/// several, separated by spaces.
pub(crate) fn install_debian(
    context: &mut StepContext<'_>,
    package: &str,
    program: &str,
) -> Result<PathBuf> {
    if !installed(program) {
        install_with_apt(context, package, program)?;
    }
    Ok(program.into())
}

/// Like [`install_debian`], for packages such as libraries, which have no program to look for.
pub(crate) fn install_debian_packages(
    context: &mut StepContext<'_>,
    packages: &[&str],
) -> Result<()> {
    let absent = Vec::from_iter(packages.iter().copied().filter(|name| !has_debian_package(name)));
    if absent.is_empty() {
        return Ok(());
    }
    install_with_apt(context, &absent.join(" "), "a package")
}

fn has_debian_package(name: &str) -> bool {
    let mut query = Command::new("dpkg-query");
    query.args(["--show", "--showformat=${db:Status-Status}", name]);
    query.output().is_ok_and(|status| status.stdout.starts_with(b"installed"))
}

fn install_with_apt(context: &mut StepContext<'_>, packages: &str, missing: &str) -> Result<()> {
    if !may_change_system(context) || !installed("apt-get") {
        bail!(Missing(format!("{missing} is missing: apt-get install {packages}")));
    }
    context.build(Command::new("apt-get").args(["update", "--quiet"]))?;

    let mut install = Command::new("apt-get");
    install.env("DEBIAN_FRONTEND", "noninteractive");
    install.args(["install", "--yes", "--no-install-recommends"]).args(packages.split(' '));
    context.build(&mut install)
}

/// A program of a conda-forge package, installed into the target directory.
pub(crate) fn install_conda(
    context: &mut StepContext<'_>,
    package: &str,
    program: &str,
) -> Result<PathBuf> {
    if installed(program) {
        return Ok(program.into());
    }
    let prefix = context.project.target.join("programs").join(package);
    let path = prefix.join("bin").join(program);
    if !path.is_file() {
        let Some(mut create) = conda::create(&prefix, &[package]) else {
            bail!(Missing(format!("{program} is missing, and so is micromamba to install it")));
        };
        context.build(&mut create)?;
    }
    Ok(path)
}

/// The S3 server of [`testkit::object_store::Minio`].
pub(crate) fn minio(context: &mut StepContext<'_>) -> Result<PathBuf> {
    install_conda(context, "minio-server", "minio")
}

/// A JDK and Maven, for the steps that use Java.
pub(crate) fn java(context: &mut StepContext<'_>) -> Result<()> {
    install_debian(context, "default-jdk-headless", "javac")?;
    install_debian(context, "maven", "mvn").map(drop)
}

/// Whether the tests run as root, on a CI machine or with the demand that no step is skipped.
fn may_change_system(context: &StepContext<'_>) -> bool {
    (context.forbids_skips || std::env::var_os("CI").is_some()) && is_root()
}

pub(crate) fn is_root() -> bool {
    let user = Command::new("id").arg("-u").output();
    user.is_ok_and(|user| user.stdout.trim_ascii() == b"0")
}
