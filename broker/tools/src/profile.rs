//! `ottla profile`: named files of client properties, each for one cluster.

mod create;
mod secrets;
pub(crate) mod selection;
mod store;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use serde::Serialize;

use self::{
    secrets::is_secret,
    store::{Name, Store},
};
use crate::{
    Context, Error,
    outcomes::Outcomes,
    output::{Output, Table, ignore_broken_pipe, optional_cell},
    printable,
};

const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";

const EXAMPLES: &str = "\
Examples:
  ottla profile create staging --bootstrap kafka.staging:9092
  ottla profile create prod --command-config client.properties
  ottla topic list --profile prod
  ottla profile use staging        for commands that name no cluster
  ottla profile use --none

The profiles are in $XDG_CONFIG_HOME/ottla, by default ~/.config/ottla.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Profile {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Save the addresses and the credentials of a cluster under a name.
    Create(create::Create),
    /// List the profiles.
    List(Output),
    /// Show a profile's keys, without its secrets.
    Show {
        /// The profile [default: the current one].
        name: Option<Name>,
        #[command(flatten)]
        output: Output,
    },
    /// Make a profile the current one, for commands that name no cluster.
    Use {
        /// The profile.
        #[arg(required_unless_present = "none")]
        name: Option<Name>,
        /// Have no current profile, so that commands connect to 127.0.0.1:9092.
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a profile.
    Delete {
        /// The profile.
        name: Name,
        #[command(flatten)]
        output: Output,
    },
}

/// One line of the list.
#[derive(Serialize)]
struct Listed {
    profile: String,
    /// Null if the file is unreadable.
    bootstrap: Option<String>,
    current: bool,
}

#[derive(Serialize)]
struct Shown {
    profile: String,
    file: String,
    current: bool,
    /// A secret is null.
    properties: BTreeMap<String, Option<String>>,
}

impl Profile {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let store = Store::of_user()?;
        ignore_broken_pipe(match self.action {
            Action::Create(create) => create.run(&store, context).await,
            Action::List(output) => list(&store, &mut context, &output),
            Action::Show { name, output } => show(&store, name, &mut context, &output),
            Action::Use { name, .. } => make_current(&store, name.as_ref(), &mut context),
            Action::Delete { name, output } => delete(&store, &name, context, &output),
        })
    }
}

fn list(store: &Store, context: &mut Context, output: &Output) -> Result<(), Error> {
    let current = store.current()?;
    let mut profiles = Vec::new();
    for name in store.names()? {
        let properties = store.read(&name).inspect_err(|error| context.warn(error)).ok();
        let bootstrap = properties.and_then(|mut it| it.remove(BOOTSTRAP_SERVERS));
        profiles.push(Listed {
            profile: name.to_string(),
            bootstrap: bootstrap.filter(|value| !is_secret(BOOTSTRAP_SERVERS, value)),
            current: current.as_ref() == Some(&name),
        });
    }
    output.print(&mut *context.output, &profiles, |profiles| {
        let mut table = Table::new(["PROFILE", "BOOTSTRAP", "CURRENT"]);
        for Listed { profile, bootstrap, current } in profiles {
            let bootstrap = optional_cell(bootstrap.as_deref().map(printable));
            table.row([profile.clone(), bootstrap, optional_cell(current.then_some("yes"))]);
        }
        table
    })
}

fn show(
    store: &Store,
    name: Option<Name>,
    context: &mut Context,
    output: &Output,
) -> Result<(), Error> {
    let current = store.current()?;
    let name = name.or_else(|| current.clone()).ok_or_else(|| {
        Error::NotFound("there is no current profile".to_owned())
            .with_tip("`ottla profile list` lists the profiles")
    })?;
    let hide = |(key, value): (String, String)| {
        let value = (!is_secret(&key, &value)).then_some(value);
        (key, value)
    };
    let shown = Shown {
        properties: store.read(&name)?.into_iter().map(hide).collect(),
        profile: name.to_string(),
        file: store.path(&name).display().to_string(),
        current: current == Some(name),
    };
    output.print_text(&mut *context.output, &shown, |shown| {
        let mut table = Table::new(["KEY", "VALUE"]);
        for (key, value) in &shown.properties {
            table.row([printable(key), printable(value.as_deref().unwrap_or("(hidden)"))]);
        }
        let current = if shown.current { " (current)" } else { "" };
        format!("profile {}{current}, in {}\n{table}", shown.profile, shown.file)
    })
}

fn make_current(store: &Store, name: Option<&Name>, context: &mut Context) -> Result<(), Error> {
    store.set_current(name)?;
    let Some(name) = name else {
        return Ok(writeln!(context.output, "there is no current profile")?);
    };
    selection::warn_if_overridden(context);
    Ok(writeln!(context.output, "profile {name} is the current one")?)
}

fn delete(store: &Store, name: &Name, mut context: Context, output: &Output) -> Result<(), Error> {
    let was_current = store.current()?.as_ref() == Some(name);
    store.delete(name)?;
    if was_current {
        store.set_current(None)?;
        context.note("there is no current profile now, so commands connect to 127.0.0.1:9092");
    }
    let mut outcomes = Outcomes::new("profile");
    outcomes.success(name, format!("profile {name} deleted"), "deleted");
    outcomes.finish(context, output)
}
