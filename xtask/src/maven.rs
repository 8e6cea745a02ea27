//! Java class paths, fetched from Maven Central on first use, and the options of `java` and `javac`.

use crate::programs;
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;

/// JVM options that reduce the cost of a short-lived process.
pub(crate) const FAST_START_OPTIONS: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// Options that make `javac` fail on any warning about the source. The excluded ones concern
/// the jars.
pub(crate) const LINT_OPTIONS: [&str; 2] = ["-Xlint:all,-classfile,-path,-processing", "-Werror"];

/// The class path of the dependencies of `pom`, which are kept in the directory `jars`. Fails
/// with `Missing` without a JDK or Maven.
pub(crate) fn class_path(context: &mut StepContext<'_>, pom: &Path, jars: &Path) -> Result<String> {
    programs::java(context)?;

    // A copy of the POM is written last, so it marks a complete download.
    let stamp = jars.join("pom.xml");
    let wanted = std::fs::read(pom).with_context(|| format!("reading {}", pom.display()))?;
    if !std::fs::read(&stamp).is_ok_and(|resolved| resolved == wanted) {
        // The jars of other versions must not stay on the class path.
        if jars.exists() {
            std::fs::remove_dir_all(jars).context("removing outdated jars")?;
        }
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "dependency:copy-dependencies", "--file"]);
        maven.arg(pom).arg(format!("-DoutputDirectory={}", jars.display()));
        let fetched = context.build(&mut maven);
        fetched.with_context(|| format!("fetching the jars of {}", pom.display()))?;
        std::fs::write(&stamp, wanted).context("marking the jars as complete")?;
    }
    Ok(format!("{}/*", jars.display()))
}
