//! A mirror that the release starts, and that this build promotes.

use super::{WAIT_MAX, await_records};
use anyhow::Result;
use std::path::Path;
use testkit::{Cli, Node};

/// Starts to copy a topic from a node that runs the release, and returns that node.
pub(super) fn start(cli: &Cli, released: &Path, directory: &Path) -> Result<Node> {
    let mut node = Node::single(released, &directory.join("node-1"), [""; 0])?;
    node.start()?;

    let source = Cli::new(released, node.bootstrap());
    source.run("topic create moved")?;
    source.run_with_input("produce moved", "copied\n")?;

    let flags = "--topics moved --config mirror.promote.quiet.ms=500";
    cli.run(&format!("mirror create old --source {} {flags}", node.bootstrap()))?;
    cli.retry("topic describe moved", WAIT_MAX)?;
    Ok(node)
}

pub(super) fn promote(cli: &Cli, source: &Node) -> Result<()> {
    Cli::new(&cli.ottla, source.bootstrap()).run_with_input("produce moved", "later\n")?;
    cli.run("mirror promote old")?;

    cli.run_with_input("produce moved", "local\n")?;
    await_records(cli, "moved", "copied\nlater\nlocal\n")
}
