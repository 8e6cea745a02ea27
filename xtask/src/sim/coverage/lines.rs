//! Line coverage of the state machines, from LLVM's counters.

use crate::project::{Project, installed};
use crate::sim::rules;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result, bail, ensure};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A simulator whose state machines count their lines.
pub(super) struct Instrumented {
    pub(super) program: PathBuf,
    /// The directory of the raw counters.
    profiles: PathBuf,
}

impl Instrumented {
    pub(super) fn build(project: &Project) -> Result<Self> {
        llvm_tool("llvm-cov")?;
        let directory = project.target.join("sim-coverage");
        let (program, profiles) = (directory.join("sim"), directory.join("profiles"));
        if profiles.exists() {
            std::fs::remove_dir_all(&profiles).context("removing earlier counters")?;
        }
        std::fs::create_dir_all(&profiles).context("creating the directory of the counters")?;
        // Unlike RUSTFLAGS, a wrapper leaves the dependencies' builds valid. The build serves one
        // campaign, so full optimisation would cost more time than it saves. Only an instrumented
        // binary crate links the runtime that writes the counters.
        let wrapper = directory.join("rustc-wrapper");
        let script = format!(
            "#!/bin/sh\nset -- \"$@\" -Copt-level=1\ncase \"$CARGO_CRATE_NAME:$CARGO_BIN_NAME\" in {}:|sim:sim) exec \"$@\" -Cinstrument-coverage;; esac\nexec \"$@\"\n",
            rules::libraries().join(":|")
        );
        std::fs::write(&wrapper, script).context("writing the wrapper")?;
        std::fs::set_permissions(&wrapper, PermissionsExt::from_mode(0o755))?;
        let mut build = crate::sim::build(&Toolchain::prepare(project)?);
        let status = build.env("RUSTC_WORKSPACE_WRAPPER", wrapper).status();
        ensure!(status.context("running cargo build")?.success(), "failed to build the simulator");
        // The next ordinary build restores the simulator that this one has replaced.
        std::fs::copy(crate::sim::program(project), &program).context("copying the simulator")?;
        let build = Self { program, profiles };
        // Fail before the campaign, which takes many minutes.
        let mut list = Command::new(&build.program);
        build.prepare(list.arg("list"));
        output_of(&mut list)?;
        build.report(project).context("the simulator's line counters cannot be read")?;
        Ok(build)
    }

    /// Makes a run add its counters to those of the others.
    pub(super) fn prepare(&self, run: &mut Command) {
        run.env("LLVM_PROFILE_FILE", self.profiles.join("%4m.profraw"));
    }

    /// The lines of each file that never ran, and the share of each area that did.
    pub(super) fn report(&self, project: &Project) -> Result<String> {
        let merged = self.program.with_extension("profdata");
        let mut merge = Command::new(llvm_tool("llvm-profdata")?);
        output_of(merge.arg("merge").arg(&self.profiles).arg("-o").arg(&merged))?;
        let mut export = Command::new(llvm_tool("llvm-cov")?);
        export.args(["export", "--format=lcov", "--instr-profile"]).arg(merged).arg(&self.program);
        let counted = parse_lcov(&output_of(&mut export)?);
        let (mut text, mut areas) = (String::new(), BTreeMap::<_, (usize, usize)>::new());
        for (area, file) in rules::files(&project.root)? {
            let Some((_, lines)) = counted.iter().find(|(path, _)| path.ends_with(&file)) else {
                continue;
            };
            let missed: Vec<_> = lines.iter().filter(|(_, ran)| !ran).map(|it| it.0).collect();
            if !missed.is_empty() {
                writeln!(text, "{file}: {}", ranges(&missed))?;
            }
            for area in [area, "all"] {
                let (reached, all) = areas.entry(area).or_default();
                (*reached, *all) = (*reached + lines.len() - missed.len(), *all + lines.len());
            }
        }
        text.push_str("\n| area | lines | reached |\n|---|---|---|\n");
        for area in rules::AREA_NAMES.into_iter().chain(["all"]) {
            let (reached, all) = areas.get(area).copied().unwrap_or_default();
            writeln!(text, "| {area} | {all} | {} % |", 100 * reached / all.max(1))?;
        }
        Ok(format!("Lines that never ran:\n{text}"))
    }
}

/// For each file, its lines with code and whether each ran.
fn parse_lcov(text: &str) -> Vec<(PathBuf, Vec<(u32, bool)>)> {
    let line = |record: &str| {
        let (number, times) = record.strip_prefix("DA:")?.split_once(',')?;
        Some((number.parse().ok()?, times != "0"))
    };
    let file = |section: &str| {
        let path = section.lines().find_map(|record| record.strip_prefix("SF:"))?;
        Some((path.into(), section.lines().filter_map(line).collect()))
    };
    text.split("end_of_record").filter_map(file).collect()
}

/// Writes ascending numbers as `1-3, 7`.
fn ranges(numbers: &[u32]) -> String {
    let range = |run: &[u32]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(", ")
}

/// Finds a tool of rustc's LLVM version, whose format of the counters it must share.
fn llvm_tool(name: &str) -> Result<PathBuf> {
    let libraries = output_of(Command::new("rustc").args(["--print", "target-libdir"]))?;
    let of_rustup = Path::new(libraries.trim()).with_file_name("bin").join(name);
    let version = output_of(Command::new("rustc").arg("-vV"))?;
    let major = version.lines().find_map(|it| it.strip_prefix("LLVM version: ")?.split('.').next());
    let major = major.context("rustc does not print its LLVM version")?;
    match format!("{name}-{major}") {
        _ if of_rustup.is_file() => Ok(of_rustup),
        of_system if installed(&of_system) => Ok(of_system.into()),
        _ => bail!(
            "{name} is missing: run `rustup component add llvm-tools`, install LLVM {major}, or \
             pass --no-lines"
        ),
    }
}

fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("running {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lcov_gives_the_lines_of_each_file() {
        let files = parse_lcov("SF:/a.rs\nFN:1,f\nDA:1,10\nDA:2,0\nend_of_record\n");
        assert_eq!(files, [("/a.rs".into(), vec![(1, true), (2, false)])]);
    }

    #[test]
    fn adjacent_lines_form_a_range() {
        assert_eq!(ranges(&[1, 2, 3, 7, 9, 10]), "1-3, 7, 9-10");
    }
}
