//! `ottla man-pages`: writes a manual page for each command, with the text of its `--help`.
#![allow(clippy::disallowed_methods)] // The pages are plain files; this code is not simulated.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use base::runtime::build_info::VERSION;
use clap::{Args, Command, CommandFactory as _};
use clap_mangen::{
    Man,
    roff::{Roff, roman},
};

use super::{Cli, Error, Process};

const EXAMPLES: &str = "\
Examples:
  ottla man-pages ~/.local/share/man/man1";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ManPages {
    /// The directory for the pages. It is created if it is missing.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

impl ManPages {
    pub(super) fn run(self, mut process: Process) -> Result<(), Error> {
        let mut command = Cli::command().disable_help_subcommand(true);
        command.build();
        let directory = self.directory.display();
        let count = fs::create_dir_all(&self.directory)
            .and_then(|()| write_pages(&command, &self.directory))
            .map_err(|error| io::Error::new(error.kind(), format!("{directory}: {error}")))?;
        Ok(writeln!(process.output, "Wrote {count} pages to {directory}.")?)
    }
}

/// Writes the pages of a command and of its subcommands, and returns their number.
fn write_pages(command: &Command, directory: &Path) -> io::Result<usize> {
    let man = Man::new(command.clone().after_help(None::<&str>))
        .title(command.get_display_name().unwrap_or("ottla").to_uppercase())
        // An empty argument would shift the later ones.
        .date("\\&")
        .source(format!("Ottla {VERSION}"))
        .manual("Ottla Manual");
    let mut page = Vec::new();
    man.render(&mut page)?;
    if let Some(text) = command.get_after_help() {
        closing_sections(&text.to_string()).to_writer(&mut page)?;
    }
    fs::write(directory.join(man.get_filename()), page)?;
    let mut count = 1;
    for subcommand in command.get_subcommands().filter(|command| !command.is_hide_set()) {
        count += write_pages(subcommand, directory)?;
    }
    Ok(count)
}

/// Renders the end of `--help` with its line breaks, which clap_mangen would drop. A heading such
/// as `Examples:` starts a section.
fn closing_sections(text: &str) -> Roff {
    let heading = |line: &str| {
        let is_heading = !line.starts_with(' ') && line.split(' ').count() <= 2;
        line.strip_suffix(':').filter(|_| is_heading).map(str::to_uppercase)
    };
    let mut roff = Roff::new();
    for (index, line) in text.lines().enumerate() {
        if let Some(heading) = heading(line) {
            roff.control("SH", [heading.as_str()]).control("nf", []);
            continue;
        }
        if index == 0 {
            roff.control("SH", ["NOTES"]).control("nf", []);
        }
        roff.text([roman(line)]);
    }
    roff
}
