//! Decides whether a command connects with a profile, and with which.
//!
//! A profile is used whole or not at all, so its credentials go only to its own addresses. The
//! first of these names the cluster:
//! 1. `--profile`, or else `--bootstrap` and `--command-config`;
//! 2. `OTTLA_BOOTSTRAP` and `OTTLA_COMMAND_CONFIG`;
//! 3. `OTTLA_PROFILE`;
//! 4. the current profile.

use std::{env, path::PathBuf};

use clap::{ArgMatches, Args, FromArgMatches, parser::ValueSource};

use super::store::{Name, Store};
use crate::{Context, Error, command_config::ClientSettings};

const OTHER_VARIABLES: [&str; 2] = ["OTTLA_BOOTSTRAP", "OTTLA_COMMAND_CONFIG"];

/// Which of the connection flags are on the command line, rather than in the environment. It adds no
/// flag, and must precede those flags in a struct, because parsing a flag removes its source.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sources {
    has_profile_flag: bool,
    /// `--bootstrap` or `--command-config`.
    has_other_flag: bool,
}

/// A profile in use.
#[derive(Debug)]
pub(crate) struct Selected {
    pub(crate) name: Name,
    pub(crate) path: PathBuf,
    pub(crate) settings: ClientSettings,
}

impl Sources {
    /// `named` is the value of `--profile` or of its variable. `has_other` is whether the addresses or a
    /// command config are given, in either way.
    pub(crate) fn select(
        self,
        named: Option<&str>,
        has_other: bool,
    ) -> Result<Option<Selected>, Error> {
        // An empty variable counts as unset.
        let named = named.filter(|name| self.has_profile_flag || !name.is_empty());
        if self.has_profile_flag && self.has_other_flag {
            let message = "--profile cannot be combined with --bootstrap or --command-config";
            return Err(Error::Usage(message.to_owned()).with_tip(
                "a profile's credentials go only to its own addresses; --command-config can take \
                 its file, which `ottla profile show NAME` names",
            ));
        }
        if !self.has_profile_flag && (has_other || self.has_other_flag) {
            if named.is_some() && !self.has_other_flag {
                let [bootstrap, config] = OTHER_VARIABLES;
                tracing::warn!("OTTLA_PROFILE is ignored, because {bootstrap} or {config} is set");
            }
            return Ok(None);
        }
        let (store, name) = match (Store::of_user(), named) {
            (store, Some(name)) => (store?, name.parse().map_err(Error::Usage)?),
            (Ok(store), None) => match store.current()? {
                Some(name) => (store, name),
                None => return Ok(None),
            },
            (Err(_), None) => return Ok(None),
        };
        let path = store.existing(&name)?;
        let settings = ClientSettings::read(Some(&path), "the profile").map_err(Error::Usage)?;
        if settings.bootstrap.is_none() {
            return Err(Error::Usage(format!("profile {name} has no bootstrap.servers"))
                .with_tip(format!("add the key to {}", path.display())));
        }
        Ok(Some(Selected { name, path, settings }))
    }
}

/// Warns about each variable that takes precedence over the current profile.
pub(super) fn warn_if_overridden(context: &mut Context) {
    for variable in OTHER_VARIABLES.into_iter().chain(["OTTLA_PROFILE"]) {
        if env::var_os(variable).is_some_and(|value| !value.is_empty()) {
            context.warn(format_args!("the current profile has no effect while {variable} is set"));
        }
    }
}

impl FromArgMatches for Sources {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_flag = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        Ok(Self {
            has_profile_flag: is_flag("profile"),
            has_other_flag: is_flag("bootstrap") || is_flag("command_config"),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|sources| *self = sources)
    }
}

impl Args for Sources {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}
