//! Runs `ottla` commands against the cluster that is being upgraded.

use crate::cluster::Nodes;
use anyhow::{Context, Result, ensure};
use std::io::Write;
use std::process::{Output, Stdio};

/// The exit code of `ottla` for a request that the cluster refused.
const REFUSED: i32 = 1;

/// Runs a command that must succeed, and returns its output.
pub(super) fn expect_success(nodes: &Nodes, words: &[&str], input: &str) -> Result<String> {
    let Output { status, stdout, stderr } = run(nodes, words, input)?;
    let (command, error) = (words.join(" "), String::from_utf8_lossy(&stderr));
    ensure!(status.success(), "`ottla {command}` exited with {status}: {}", error.trim_end());
    String::from_utf8(stdout).context("ottla's output is not UTF-8")
}

/// Runs a command that the cluster must refuse, with an error that contains `reason`.
pub(super) fn expect_refusal(nodes: &Nodes, words: &[&str], reason: &str) -> Result<()> {
    expect_refusal_with_input(nodes, words, "", reason)
}

/// Like [`expect_refusal`], with text on standard input.
pub(super) fn expect_refusal_with_input(
    nodes: &Nodes,
    words: &[&str],
    input: &str,
    reason: &str,
) -> Result<()> {
    let Output { status, stderr, .. } = run(nodes, words, input)?;
    let (command, error) = (words.join(" "), String::from_utf8_lossy(&stderr));
    ensure!(
        status.code() == Some(REFUSED) && error.contains(reason),
        "`ottla {command}` must fail with {reason:?}, but exited with {status}: {}",
        error.trim_end()
    );
    Ok(())
}

fn run(nodes: &Nodes, words: &[&str], input: &str) -> Result<Output> {
    let mut command = nodes.command(words);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().context("starting ottla")?;
    // The write fails only if the command has exited, and then its status gives the reason.
    let _ = child.stdin.as_mut().context("ottla has no stdin")?.write_all(input.as_bytes());
    child.wait_with_output().context("waiting for ottla")
}
