//! Tests the `ottla` client commands as processes: topic administration, and producing and
//! consuming through pipes.

use super::{ottla, with_cluster, with_node};
use crate::step::{Outcome, StepContext};
use anyhow::{Result, ensure};
use std::time::Duration;
use testkit::{Cli, Process};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

const TOPIC: &str = "first-steps";
const PIPED: &str = "piped";

pub(crate) fn cli_commands(context: &mut StepContext<'_>) -> Result<Outcome> {
    let binary = ottla(context)?;
    with_node(context, "ottla", |_, node| first_steps(&Cli::new(&binary, node.bootstrap())))?;
    with_cluster(context, "ottla", &[], |_, cluster| first_steps(&cluster.cli()))?;
    Ok(Outcome::Passed(String::new()))
}

fn first_steps(cli: &Cli) -> Result<()> {
    let run = |arguments: &[&str], input: &str| {
        Process::run(cli.command("").args(arguments), input.as_bytes(), COMMAND_TIMEOUT)
    };
    let set = ["--config", "retention.ms=60000"];
    run(&[&["topic", "create", TOPIC, "--partitions", "1"][..], &set].concat(), "")?;
    ensure!(run(&["topic", "list"], "")?.contains(TOPIC), "the topic is not listed");
    let described = run(&["topic", "describe", TOPIC], "")?;
    ensure!(described.contains("retention.ms"), "the description lacks retention.ms: {described}");

    run(&["produce", TOPIC, "--key-separator", ":"], "a:one\nb:two\nthree\n")?;
    let all_records = run(&["consume", TOPIC, "--from-beginning", "--exit"], "")?;
    ensure!(all_records == "one\ntwo\nthree\n", "consumed {all_records:?}");
    let rest = run(&["consume", TOPIC, "--offset", "1", "--count", "1"], "")?;
    ensure!(rest == "two\n", "consumed {rest:?} from offset 1");

    run(&["topic", "delete", TOPIC], "")?;
    ensure!(!run(&["topic", "list"], "")?.contains(TOPIC), "the topic is still listed");
    let result = run(&["topic", "describe", TOPIC], "");
    ensure!(result.is_err(), "describing a deleted topic succeeded");
    check_round_trip(&run)
}

/// Checks that keys, values, headers and timestamps survive `produce` and `consume`.
fn check_round_trip(run: &impl Fn(&[&str], &str) -> Result<String>) -> Result<()> {
    // The timestamps are in 1970, so retention must be off.
    run(&["topic", "create", PIPED, "--partitions", "1", "--config", "retention.ms=-1"], "")?;
    let produce = ["produce", PIPED, "-K", ":", "-Z", "-H", "source=own", "-z", "lz4"];
    for (time, lines) in [("1000", "a:one\nb:\n"), ("2000", "c:three\n"), ("3000", "four")] {
        run(&[&produce[..], &["--timestamp", time]].concat(), lines)?;
    }
    let consume = |arguments: &[&str], expected: &str| {
        let printed = run(&[&["consume", PIPED], arguments].concat(), "")?;
        ensure!(printed == expected, "consumed {printed:?} with {arguments:?}");
        anyhow::Ok(())
    };
    let format = r"%o@%T %k[%K]=%s[%S] %h\n";
    let all = "0@1000 a[1]=one[3] source=own\n1@1000 b[1]=[-1] source=own\n\
               2@2000 c[1]=three[5] source=own\n3@3000 [-1]=four[4] source=own\n";
    consume(&["--from-beginning", "--exit", "--format", format], all)?;
    consume(&["--from-time", "1500", "--to-time", "3000", "-f", "%s "], "three ")?;
    consume(&["--offset", "-2", "--to-offset", "end", "-K", "=", "-Z"], "c=three\nNULL=four\n")?;
    let columns = ["--property", "print.key=true", "--property", "print.timestamp=true"];
    let second = [&["--offset", "1", "--max-messages", "1"][..], &columns].concat();
    consume(&second, "CreateTime:1000\tb\tnull\n")?;
    let json = "{\"topic\":\"piped\",\"partition\":0,\"offset\":2,\"timestamp\":2000,\
                \"key\":\"c\",\"value\":\"three\",\
                \"headers\":[{\"key\":\"source\",\"value\":\"own\"}]}\n";
    consume(&["--offset", "2", "-n", "1", "-o", "json"], json)
}
