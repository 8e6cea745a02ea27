//! The flags that choose one backup.

use ::backup::{Selector, archive::BackupId};
use clap::Args;
use client::env::{Clock as _, SystemClock};

use super::local_time::At;
use crate::Error;

#[derive(Debug, Args)]
pub(super) struct Selection {
    /// The backup with this id.
    #[arg(long, value_name = "ID", value_parser = parse_id, conflicts_with = "at")]
    id: Option<BackupId>,
    /// The last backup at or before this time: a date, which is local unless it has a zone, or how long ago.
    #[arg(long, value_name = "TIME")]
    at: Option<At>,
}

impl Selection {
    /// `None` without a flag.
    pub(super) fn selector(&self) -> Result<Option<Selector>, Error> {
        let time = self.at.map(|at| at.resolve(SystemClock.now())).transpose()?;
        Ok(time.map(Selector::At).or_else(|| self.id.map(Selector::Id)))
    }
}

fn parse_id(text: &str) -> Result<BackupId, String> {
    BackupId::parse(text).ok_or_else(|| "expected an id from `ottla backup list`".to_owned())
}
