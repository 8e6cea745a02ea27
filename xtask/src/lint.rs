//! The `lint` step: the usual linters of Python, JavaScript and Go. `ruff.toml` and
//! `eslint.config.js` hold the rules, and list the files that predate them. TypeScript checks the
//! JSDoc types of each folder that has a `jsconfig.json`, and mypy the Python package.

use crate::project::{Missing, require};
use crate::step::{Outcome, StepContext};
use crate::tidy::tracked_files;
use crate::{fixtures, go, npm, python};
use anyhow::{Context, Result, ensure};
use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

const RUFF: &str = "ruff==0.17.8";
const MYPY: &str = "mypy==2.5.0";
const ESLINT: [&str; 3] = ["eslint@10.17.0", "@eslint/js@10.0.1", "globals@17.15.1"];
const TYPESCRIPT: &str = "typescript@7.1.2";

/// Runs every linter whose language is installed. The step is skipped if any language is missing.
pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let files = tracked_files(&context.project.root)?;
    let mut missing = Vec::new();
    for linter in [ruff, mypy, eslint, tsc, gofmt, go_vet] {
        if let Err(error) = linter(context, &files) {
            missing.push(error.downcast::<Missing>()?.to_string());
        }
    }
    if missing.is_empty() {
        Ok(Outcome::Passed("ruff, mypy, ESLint, tsc, gofmt, go vet".to_owned()))
    } else {
        Ok(Outcome::Skipped(format!("{}; the other linters passed", missing.join(", "))))
    }
}

fn ruff(context: &mut StepContext<'_>, files: &[String]) -> Result<()> {
    let python = python::environment(context.project, "ruff", RUFF)?;
    for arguments in [&["check"][..], &["format", "--diff"]] {
        let mut command = Command::new(&python);
        command.current_dir(&context.project.root).args(["-m", "ruff"]).args(arguments);
        context.build(command.arg("--no-cache").args(with_extension(files, &["py"])))?;
    }
    Ok(())
}

fn mypy(context: &mut StepContext<'_>, _: &[String]) -> Result<()> {
    let requirements = format!("{MYPY}\n{}\n", fixtures::PYTEST);
    let mut command = Command::new(python::environment(context.project, "mypy", &requirements)?);
    command.current_dir(&context.project.root).args(["-m", "mypy", "--strict", "--cache-dir"]);
    command.arg(context.project.target.join("python/mypy-cache"));
    context.build(command.arg("broker/testkit/fixtures/python/ottla"))
}

fn eslint(context: &mut StepContext<'_>, files: &[String]) -> Result<()> {
    let modules = npm::modules(context, "eslint", &ESLINT)?;
    let mut command = Command::new(modules.join(".bin/eslint"));
    command.current_dir(&context.project.root).env("NODE_PATH", &modules);
    command.args(["--max-warnings=0", "--no-warn-ignored"]);
    context.build(command.args(with_extension(files, &["js", "cjs", "mjs"])))
}

fn tsc(context: &mut StepContext<'_>, files: &[String]) -> Result<()> {
    let modules = npm::modules(context, "typescript", &[TYPESCRIPT])?;
    for project in files.iter().filter(|file| Path::new(file).ends_with("jsconfig.json")) {
        let mut command = Command::new(modules.join(".bin/tsc"));
        command.current_dir(&context.project.root).args(["--project", project]);
        context.build(command.args(["--checkJs", "--strict", "--noEmit"]))?;
    }
    Ok(())
}

fn gofmt(context: &mut StepContext<'_>, files: &[String]) -> Result<()> {
    require(&["gofmt"])?;
    let mut command = Command::new("gofmt");
    command.current_dir(&context.project.root).arg("-d").args(with_extension(files, &["go"]));
    // Older versions exit with zero even if they print a difference.
    let output = command.stderr(context.log.output()?).output().context("running gofmt")?;
    context.log.note(&String::from_utf8_lossy(&output.stdout))?;
    ensure!(output.status.success() && output.stdout.is_empty(), "gofmt would change a file");
    Ok(())
}

fn go_vet(context: &mut StepContext<'_>, files: &[String]) -> Result<()> {
    let manifests = files.iter().map(Path::new).filter(|file| file.ends_with("go.mod"));
    for module in manifests.filter_map(Path::parent) {
        let mut command = go::command(context.project, &context.project.root.join(module), "vet")?;
        context.build(command.arg("./..."))?;
    }
    Ok(())
}

fn with_extension<'a>(files: &'a [String], extensions: &[&str]) -> Vec<&'a Path> {
    let is_wanted = |extension: &OsStr| extensions.iter().any(|wanted| extension == *wanted);
    files.iter().map(Path::new).filter(|file| file.extension().is_some_and(is_wanted)).collect()
}
