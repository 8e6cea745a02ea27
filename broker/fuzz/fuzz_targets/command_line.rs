//! Parses arbitrary text as the value of an argument of a client command, and as the settings of a node.
//! Nothing may panic. No command runs.
//!
//! Each line is one value, after two bytes that select its argument and its key.

#![no_main]

use std::sync::LazyLock;

use broker::config::{BrokerConfig, Sources, broker_key};
use clap::{Arg, Command, Subcommand, builder::ValueParser};
use libfuzzer_sys::fuzz_target;

/// With these keys, loading would read the files and resolve the hosts that an input names.
const KEYS_WITH_IO: [&str; 2] = ["config.providers", "max.connections.per.ip.overrides"];

/// The reference is generated from the table of keys, which is private.
static KEYS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let quoted = include_str!("../../../docs/reference/configuration.md").split('`');
    quoted.filter(|name| broker_key(name).is_some() && !KEYS_WITH_IO.contains(name)).collect()
});

static PARSERS: LazyLock<Vec<ValueParser>> =
    LazyLock::new(|| value_parsers(&tools::Command::augment_subcommands(Command::new("ottla"))));

fuzz_target!(|bytes: &[u8]| {
    let mut sources = Sources { hostname: "localhost".to_owned(), ..Sources::default() };
    for line in bytes.split(|byte| *byte == b'\n') {
        let Some((index, value)) = line.split_first_chunk() else { return };
        let (index, value) =
            (usize::from(u16::from_le_bytes(*index)), String::from_utf8_lossy(value));
        let argument = Arg::new("value").value_parser(PARSERS[index % PARSERS.len()].clone());
        let _ = Command::new("ottla").arg(argument).try_get_matches_from(["ottla", "--", &value]);
        let key = KEYS[index % KEYS.len()];
        let _ = tools::expand_units(key, &value);
        sources.sets.push(format!("{key}={value}"));
    }
    let _ = BrokerConfig::load(&sources).map_err(|error| error.to_string());
});

fn value_parsers(command: &Command) -> Vec<ValueParser> {
    let own = command.get_arguments().map(|argument| argument.get_value_parser().clone());
    own.chain(command.get_subcommands().flat_map(value_parsers)).collect()
}
