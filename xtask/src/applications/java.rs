//! Compiles the Java programs, and builds their command lines.

use crate::maven::{self, FAST_START_OPTIONS, LINT_OPTIONS};
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::fs::File;
use std::path::Path;
use std::process::Command;

/// Spark refuses to start with less than 450 MiB.
const HEAP_MAX: &str = "-Xmx512m";

/// The class path of one directory of `clients/applications`: its POM's jars and its own classes.
#[derive(Debug, Clone)]
pub(crate) struct Java {
    pub(crate) class_path: String,
}

impl Java {
    /// Fetches the jars and compiles the sources.
    pub(crate) fn prepare(context: &mut StepContext<'_>, libraries: &str) -> Result<Self> {
        let sources = context.project.clients().join("applications").join(libraries);
        let built = context.project.target.join("applications").join(libraries);
        let jars = maven::class_path(context, &sources.join("pom.xml"), &built.join("jars"))?;
        let classes = built.join("classes");
        let mut compiler = Command::new("javac");
        compiler.args(FAST_START_OPTIONS.map(|option| format!("-J{option}")));
        compiler.args(LINT_OPTIONS).args(["-proc:none", "-cp", &jars, "-d"]).arg(&classes);
        for entry in std::fs::read_dir(&sources).context("listing the Java sources")? {
            let path = entry.context("listing the Java sources")?.path();
            if path.extension().is_some_and(|extension| extension == "java") {
                compiler.arg(path);
            }
        }
        context.build(&mut compiler)?;
        Ok(Self { class_path: format!("{}:{jars}", classes.display()) })
    }

    /// `java` with its options, to be followed by the main class. A killed JVM cannot remove its
    /// temporary files, so it keeps them in `directory`.
    pub(crate) fn command(&self, directory: &Path) -> Command {
        let mut command = Command::new("java");
        command.current_dir(directory).args(FAST_START_OPTIONS);
        command.args([HEAP_MAX, "-XX:-UsePerfData", "-cp", &self.class_path]);
        command.arg(format!("-Djava.io.tmpdir={}", directory.display()));
        command.arg("-Dorg.slf4j.simpleLogger.showDateTime=true");
        command.arg("-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS");
        command
    }
}

/// Opens a JVM's log for appending, so that it covers restarts.
pub(crate) fn open_log(path: &Path) -> Result<File> {
    let file = File::options().create(true).append(true).open(path);
    file.with_context(|| format!("opening {}", path.display()))
}
