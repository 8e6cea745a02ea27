//! Runs the programs of `docs/develop/clients.md`, as the page has them.

use super::{CLIENT_TIMEOUT, KAFKAJS, clients_python, java, with_node};
use crate::step::{Outcome, StepContext};
use crate::{go, npm};
use anyhow::{Context, Result, ensure};
use std::path::Path;
use std::process::Command;
use testkit::Process;

const PAGE: &str = "docs/develop/clients.md";

/// The language of each code block, and its file.
const PROGRAMS: [(&str, &str); 4] =
    [("java", "Orders.java"), ("python", "orders.py"), ("go", "main.go"), ("js", "orders.js")];

pub(crate) fn programs(context: &mut StepContext<'_>) -> Result<Outcome> {
    let page = std::fs::read_to_string(context.project.root.join(PAGE)).context(PAGE)?;
    let directory = context.project.target.join("manual-programs");
    testkit::recreate_dir(&directory)?;
    let commands = match commands(context, &directory) {
        Ok(commands) => commands,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    with_node(context, "manual", |_, node| {
        for ((language, file), mut command) in PROGRAMS.into_iter().zip(commands) {
            let block =
                page.split_once(&format!("```{language}\n")).and_then(|it| it.1.split_once("```"));
            let (source, _) =
                block.with_context(|| format!("{PAGE} has no block of {language}"))?;
            let source = source.replace("127.0.0.1:9092", &node.bootstrap().to_string());
            std::fs::write(directory.join(file), source)?;
            let printed =
                Process::run(command.arg(file).current_dir(&directory), b"", CLIENT_TIMEOUT)?;
            ensure!(printed == "order-1 created\n", "{file} has printed {printed:?}");
        }
        Ok(())
    })?;
    Ok(Outcome::Passed(format!("{} programs", PROGRAMS.len())))
}

/// The commands that run a source file, in the order of [`PROGRAMS`].
fn commands(context: &mut StepContext<'_>, directory: &Path) -> Result<[Command; 4]> {
    let mut java = Command::new("java");
    java.args(["-cp", &java::classes(context)?]);
    let mut node = Command::new("node");
    node.env("NODE_PATH", npm::modules(context, "kafkajs", &[KAFKAJS])?);
    for file in ["go.mod", "go.sum"] {
        let pinned = context.project.clients().join("transactions/franz-go").join(file);
        std::fs::copy(pinned, directory.join(file)).context(file)?;
    }
    let python = Command::new(clients_python(context.project)?);
    Ok([java, python, go::command(context.project, directory, "run")?, node])
}
