//! Runs the commands of `docs/start/tour.md`, and compares their output with the page.
//!
//! Each `sh` block is a script for bash. A `text` block is the expected output of the `sh` block
//! before it, and a line of `..` in it matches any lines. The broker address is replaced, because
//! port 9092 may be in use.

use super::{ottla, with_node};
use crate::programs;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, bail, ensure};
use std::path::Path;
use std::process::{Command, Stdio};

const PAGE: &str = "docs/start/tour.md";
const DOCUMENTED_ADDRESS: &str = "127.0.0.1:9092";
/// A line of expected output that matches any number of lines.
const WILDCARD: &str = "..";

/// A block of commands, with its output if the page shows one.
#[derive(Debug, PartialEq, Eq)]
struct Example {
    commands: String,
    expected: Option<String>,
}

pub(crate) fn tour(context: &mut StepContext<'_>) -> Result<Outcome> {
    let page = std::fs::read_to_string(context.project.root.join(PAGE))
        .with_context(|| format!("reading {PAGE}"))?;
    let examples = parse(&page).with_context(|| format!("parsing {PAGE}"))?;
    let binary = ottla(context)?;

    let kcat = programs::install_debian(context, "kcat", "kcat");
    let has_kcat = context.optional(kcat)?.is_some();
    let mut skipped = 0;
    with_node(context, "tour", |_, node| {
        let bootstrap = node.bootstrap().to_string();
        for example in &examples {
            if example.commands.contains("kcat") && !has_kcat {
                skipped += 1;
                continue;
            }
            let documented = example.commands.trim_end();
            let commands = example.commands.replace(DOCUMENTED_ADDRESS, &bootstrap);
            let output = run(&commands, &binary, &bootstrap, node.data_dir())
                .with_context(|| format!("in {PAGE}: {documented}"))?;
            if let Some(expected) = &example.expected {
                ensure!(
                    output_matches(expected, &output),
                    "{documented}\nprinted\n{output}\nbut {PAGE} shows\n{expected}"
                );
            }
        }
        Ok(())
    })?;
    let count = examples.len() - skipped;
    let note =
        if skipped > 0 { format!(", {skipped} skipped without kcat") } else { String::new() };
    Ok(Outcome::Passed(format!("{count} examples{note}")))
}

/// Runs `commands` in bash with `ottla` on the `PATH`, and returns their standard output.
fn run(commands: &str, binary: &Path, bootstrap: &str, data: &Path) -> Result<String> {
    let directory = binary.parent().context("the binary's path has no parent")?;
    let path = std::env::var("PATH").unwrap_or_default();
    let output = Command::new("bash")
        .args(["-e", "-o", "pipefail", "-c", commands])
        .current_dir(data)
        .env("PATH", format!("{}:{path}", directory.display()))
        .env("OTTLA_BOOTSTRAP", bootstrap)
        .stdin(Stdio::null())
        .output()
        .context("running bash")?;
    let stdout = String::from_utf8(output.stdout).context("the output is not UTF-8")?;
    if !output.status.success() {
        bail!("{}: {stdout}{}", output.status, String::from_utf8_lossy(&output.stderr));
    }
    Ok(stdout)
}

fn parse(page: &str) -> Result<Vec<Example>> {
    let mut examples: Vec<Example> = Vec::new();
    // Every second piece is inside a code fence.
    for block in page.split("```").skip(1).step_by(2) {
        let Some((language, text)) = block.split_once('\n') else { continue };
        match language {
            "sh" => examples.push(Example { commands: text.to_owned(), expected: None }),
            "text" => {
                let example = examples.last_mut().context("a text block precedes all sh blocks")?;
                example.expected = Some(text.to_owned());
            }
            // For commands that the step must not run, such as the one that starts the node.
            "bash" | "console" => {}
            other => bail!("a code block is marked {other:?}: use sh, text, bash or console"),
        }
    }
    ensure!(!examples.is_empty(), "the page has no sh block");
    Ok(examples)
}

fn output_matches(expected: &str, output: &str) -> bool {
    fn matches(expected: &[&str], output: &[&str]) -> bool {
        match (expected, output) {
            ([], []) => true,
            ([first, rest @ ..], _) if *first == WILDCARD => {
                (0..=output.len()).any(|skipped| matches(rest, &output[skipped..]))
            }
            ([first, expected @ ..], [line, output @ ..]) => {
                first == line && matches(expected, output)
            }
            _ => false,
        }
    }
    matches(&expected.lines().collect::<Vec<_>>(), &output.lines().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::{Example, output_matches, parse};

    #[test]
    fn text_block_is_the_output_of_the_preceding_sh_block() {
        let page = "# Tour\n```bash\nno\n```\nFirst:\n```sh\necho a\n```\n\
                    prints\n```text\na\n```\n## Next\n```sh\ntrue\n```\n";
        let expected = [
            Example { commands: "echo a\n".into(), expected: Some("a\n".into()) },
            Example { commands: "true\n".into(), expected: None },
        ];
        assert_eq!(parse(page).unwrap(), expected);
        for invalid in ["# Tour\n", "```text\na\n```\n", "```sh\ntrue\n```\n```shell\nno\n```\n"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn two_dots_match_any_lines() {
        assert!(output_matches("a\n..\nd\n", "a\nb\nc\nd\n"));
        assert!(output_matches("a\n..\nb\n", "a\nb\n"));
        assert!(output_matches("..\n", ""));
        assert!(!output_matches("a\n..\nd\n", "a\nb\n"));
        assert!(!output_matches("a\n", "a\nb\n"));
    }
}
