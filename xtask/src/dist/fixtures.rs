//! The packages of the test fixtures, from `broker/testkit/fixtures`. Each function writes to
//! `directory` and returns its file, or fails with `Missing` without its language.

use super::files::{copy, read, write};
use super::{notices, output};
use crate::project::{Project, require};
use crate::python;
use crate::scratch::Scratch;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

const WHEEL: &str = "wheel==0.48.0";

fn sources(project: &Project, language: &str) -> PathBuf {
    project.root.join("broker/testkit/fixtures").join(language)
}

/// Fails with `Missing` if the wheel or the jar cannot be built.
pub(super) fn require_languages(project: &Project) -> Result<()> {
    python::environment(project, "wheel", WHEEL)?;
    maven(project, &project.root).map(drop)
}

pub(crate) fn rust_crate(project: &Project, directory: &Path) -> Result<PathBuf> {
    let Scratch(target) = &Scratch::create()?;
    let mut package = Command::new(env!("CARGO"));
    package.current_dir(sources(project, "rust")).env("CARGO_TARGET_DIR", target);
    output(package.args(["package", "--allow-dirty", "--no-verify", "--exclude-lockfile"]))?;
    let name = format!("ottla-fixture-{VERSION}.crate");
    copy(&target.join("package").join(&name), &directory.join(&name))?;
    Ok(directory.join(name))
}

/// The Python package, with `binary` in it.
pub(crate) fn wheel(project: &Project, binary: &Path, directory: &Path) -> Result<PathBuf> {
    let python = python::environment(project, "wheel", WHEEL)?;
    let (Scratch(root), sources) = (&Scratch::create()?, sources(project, "python"));
    for file in ["__init__.py", "pytest_plugin.py", "py.typed"].map(|it| format!("ottla/{it}")) {
        copy(&sources.join(&file), &root.join(&file))?;
    }
    copy(binary, &root.join("ottla/bin/ottla"))?;
    output(Command::new("strip").arg(root.join("ottla/bin/ottla")))?;
    let (version, architecture) = (python_version(VERSION), std::env::consts::ARCH);
    let info = root.join(format!("ottla-{version}.dist-info"));
    for file in ["METADATA", "WHEEL", "entry_points.txt"] {
        let text = read(&sources.join("dist-info").join(file))?;
        write(
            &info.join(file),
            text.replace("@VERSION@", &version).replace("@ARCHITECTURE@", architecture),
        )?;
    }
    copy(&project.root.join("LICENSE"), &info.join("licenses/LICENSE"))?;
    write(&info.join("licenses/third-party-notices.txt"), notices::collect(project)?)?;
    output(
        Command::new(python).args(["-m", "wheel", "pack", "--dest-dir"]).arg(directory).arg(root),
    )?;
    Ok(directory.join(format!("ottla-{version}-py3-none-linux_{architecture}.whl")))
}

/// The normal form of a version in Python's packaging.
fn python_version(version: &str) -> String {
    let version = version.replace("-alpha.", "a").replace("-beta.", "b").replace("-rc.", "rc");
    version.replace("-dev", ".dev0")
}

/// The JUnit extension. The jar contains its POM.
pub(crate) fn jar(project: &Project, directory: &Path) -> Result<PathBuf> {
    let (Scratch(root), sources) = (&Scratch::create()?, sources(project, "junit"));
    copy(&sources.join("src"), &root.join("src"))?;
    write(&root.join("pom.xml"), read(&sources.join("pom.xml"))?.replace("@VERSION@", VERSION))?;
    output(maven(project, root)?.args(["--quiet", "package"]))
        .context("building the JUnit extension")?;
    let name = format!("ottla-junit-{VERSION}.jar");
    copy(&root.join("target").join(&name), &directory.join(&name))?;
    Ok(directory.join(name))
}

/// Maven, with a repository under the target directory instead of the user's.
pub(crate) fn maven(project: &Project, directory: &Path) -> Result<Command> {
    require(&["javac", "mvn"])?;
    let mut maven = Command::new("mvn");
    maven.current_dir(directory).env("MAVEN_OPTS", crate::maven::FAST_START_OPTIONS.join(" "));
    maven.args(["--batch-mode", "--no-transfer-progress"]);
    maven.arg(format!("-Dmaven.repo.local={}", project.target.join("maven").display()));
    Ok(maven)
}

#[cfg(test)]
mod tests {
    use super::python_version;

    #[test]
    fn pre_releases_get_pythons_spelling() {
        let versions = ["0.2.0", "0.2.0-dev", "0.2.0-rc.1"].map(python_version);
        assert_eq!(versions, ["0.2.0", "0.2.0.dev0", "0.2.0rc1"]);
    }
}
