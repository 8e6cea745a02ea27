//! The code blocks of a page, for the steps that follow its procedures.

use crate::project::Project;
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;

#[derive(Debug)]
pub(crate) struct Page(String);

impl Page {
    /// `file` is a path from the root.
    pub(crate) fn read(project: &Project, file: &str) -> Result<Self> {
        let text = std::fs::read_to_string(project.root.join(file));
        text.map(Self).with_context(|| format!("reading {file}"))
    }

    /// The code blocks of a section, of which there must be `N`.
    pub(crate) fn blocks<const N: usize>(
        &self,
        heading: &str,
        language: &str,
    ) -> Result<[String; N]> {
        let section = self.0.split("\n## ").find(|section| section.starts_with(heading));
        let fenced = section.unwrap_or_default().split("```").skip(1).step_by(2);
        let blocks = fenced.filter_map(|block| block.strip_prefix(language)).map(str::to_owned);
        let blocks = Vec::from_iter(blocks).try_into().ok();
        blocks.with_context(|| format!("{heading:?} must have {N} blocks of {language}"))
    }
}

/// A shell that runs a block until a command fails. Its `ottla` is this binary, with `flags` last.
pub(crate) fn shell(ottla: &Path, flags: &str, block: &str) -> Command {
    let script = format!("ottla() {{ \"$OTTLA\" \"$@\" {flags}; }}\n{block}");
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).env("OTTLA", ottla);
    shell
}
