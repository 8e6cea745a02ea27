//! The `fixtures` steps: each packages a test fixture as `dist` does, and runs its example of
//! `broker/testkit/examples` as a project outside the checkout.

use crate::dist::files::copy;
use crate::dist::fixtures::{self as packages, VERSION};
use crate::scratch::Scratch;
use crate::step::{Outcome, StepContext};
use crate::{clients, go, npm, programs, python};
use anyhow::{Context, Result, ensure};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(crate) const PYTEST: &str = "pytest==9.2.0";
const CONFLUENT_KAFKA: &str = "confluent-kafka==2.16.1";
const INSTALL_FILE: &str = "org.apache.maven.plugins:maven-install-plugin:3.1.4:install-file";

/// It includes the first download of the example's dependencies.
const TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// A copy of an example, with the debug binary.
struct Example {
    scratch: Scratch,
    ottla: PathBuf,
}

impl Example {
    fn directory(&self) -> &Path {
        &self.scratch.0
    }

    /// The `PATH` of a user who has installed Ottla.
    fn path(&self) -> Result<OsString> {
        let inherited = std::env::var_os("PATH").unwrap_or_default();
        let own = self.ottla.parent().map(Path::to_owned);
        Ok(std::env::join_paths(own.into_iter().chain(std::env::split_paths(&inherited)))?)
    }

    /// Runs the example's tests, whose output must have `summary`.
    fn test(
        &self,
        context: &mut StepContext<'_>,
        command: &mut Command,
        summary: &str,
    ) -> Result<()> {
        command.current_dir(self.directory()).env_remove("OTTLA_BINARY");
        context.log.run(command, TIMEOUT)?;
        ensure!(context.log.text()?.contains(summary), "the output lacks {summary:?}");
        Ok(())
    }
}

fn with_example(
    context: &mut StepContext<'_>,
    name: &str,
    run: fn(&mut StepContext<'_>, &Example) -> Result<()>,
) -> Result<Outcome> {
    let example = Example { scratch: Scratch::create()?, ottla: clients::ottla(context)? };
    let source = context.project.root.join("broker/testkit/examples").join(name);
    copy(&source.join("."), example.directory())?;
    run(context, &example)
        .map(|()| Outcome::Passed(String::new()))
        .or_else(Outcome::skip_if_missing)
}

/// The only `ottla` here is the one in the wheel.
pub(crate) fn pytest(context: &mut StepContext<'_>) -> Result<Outcome> {
    with_example(context, "pytest", |context, example| {
        let wheel = packages::wheel(context.project, &example.ottla, example.directory())?;
        let requirements = format!("{PYTEST}\n{CONFLUENT_KAFKA}\n");
        let python = python::environment(context.project, "pytest", &requirements)?;
        let mut install = Command::new(&python);
        context.build(
            install.args(["-m", "pip", "install", "--no-index", "--force-reinstall"]).arg(wheel),
        )?;
        example.test(context, Command::new(python).args(["-m", "pytest", "-Werror"]), "3 passed")
    })
}

pub(crate) fn junit(context: &mut StepContext<'_>) -> Result<Outcome> {
    with_example(context, "junit", |context, example| {
        programs::java(context)?;
        let maven = || packages::maven(context.project, example.directory());
        let [mut install, mut test] = [maven()?, maven()?];
        let jar = packages::jar(context.project, example.directory())?;
        install.arg(format!("-Dfile={}", jar.display()));
        let version = format!("-Dottla.version={VERSION}");
        context.build(install.args([&version, INSTALL_FILE]))?;
        test.args([&version, "test"]).env("PATH", example.path()?);
        example.test(context, &mut test, "Tests run: 4, Failures: 0, Errors: 0, Skipped: 0")
    })
}

pub(crate) fn rust(context: &mut StepContext<'_>) -> Result<Outcome> {
    with_example(context, "rust", |context, example| {
        let (project, directory) = (context.project, example.directory());
        let package = packages::rust_crate(project, directory)?;
        context.build(Command::new("tar").current_dir(directory).arg("-xf").arg(package))?;
        let manifest = format!(
            "[package]\nname = \"failover\"\nedition = \"2024\"\n\
             [[test]]\nname = \"failover\"\npath = \"failover.rs\"\n\
             [dev-dependencies]\nottla-fixture.path = \"ottla-fixture-{VERSION}\"\n"
        );
        std::fs::write(directory.join("Cargo.toml"), manifest).context("writing the manifest")?;
        // With the checkout's versions, the step does not depend on the day.
        copy(&project.root.join("Cargo.lock"), &directory.join("Cargo.lock"))?;
        let mut test = Command::new(env!("CARGO"));
        test.arg("test").env("CARGO_TARGET_DIR", project.target.join("fixture-example"));
        example.test(
            context,
            test.env("PATH", example.path()?).env("CARGO_INCREMENTAL", "0"),
            "1 passed",
        )
    })
}

/// The recipes for languages without a fixture.
pub(crate) fn recipes(context: &mut StepContext<'_>) -> Result<Outcome> {
    let go = with_example(context, "go", |context, example| {
        let mut test = go::command(context.project, example.directory(), "test")?;
        example.test(
            context,
            test.args(["-v", "-count=1"]).env("PATH", example.path()?),
            "--- PASS",
        )
    })?;
    let node = with_example(context, "node", |context, example| {
        let mut test = Command::new("node");
        test.env("NODE_PATH", npm::modules(context, "kafkajs", &[clients::KAFKAJS])?);
        example.test(context, test.arg("--test").env("PATH", example.path()?), " pass 1")
    })?;
    Ok(if matches!(go, Outcome::Skipped(_)) { go } else { node })
}
