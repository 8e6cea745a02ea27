//! `ottla cluster metadata`: the cluster's metadata as a tree, from a broker or from the disk of a
//! stopped controller.

mod layout;
mod live;
mod stopped;
mod tree;

use std::{io::BufWriter, path::PathBuf};

use clap::Args;
use controller::blocking;

pub(super) use self::stopped::read as read_stopped;
use self::tree::{Limits, Node};
use crate::{
    Context, Error,
    connect::Connect,
    output::{Format, Output, ignore_broken_pipe},
    printable::printable,
};

const EXAMPLES: &str = "\
Examples:
  ottla cluster metadata
  ottla cluster metadata /brokers/1
  ottla cluster metadata /topics/orders/partitions/0
  ottla cluster metadata /topics -o json
  ottla cluster metadata --dir /var/lib/ottla/data --depth 3

The root has source, features, quorum, brokers, topics, topic_ids, configs, users, acls, quotas and
producer_ids; also life, and remote_logs if there are any. Sensitive configuration
values are hidden.";

/// The levels of a text tree without `--depth`.
const DEFAULT_DEPTH: u16 = 2;

/// The entries of each directory in a text tree without `--limit`.
const DEFAULT_LIMIT: u32 = 50;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Metadata {
    /// The part of the tree to show.
    #[arg(value_name = "PATH", default_value = "/")]
    path: String,
    /// Read a stopped controller's metadata.log.dir instead of a cluster. No file is changed.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Show this many levels below PATH [default: 2, or all in JSON].
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    depth: Option<u16>,
    /// Show at most this many brokers, topics, partitions or keys of each list [default: 50, or all
    /// in JSON].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The whole tree, and how current it is.
struct Loaded {
    root: Node,
    /// One line on the origin of the metadata.
    origin: String,
    warnings: Vec<String>,
}

impl Metadata {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let path: Vec<&str> = self.path.split('/').filter(|name| !name.is_empty()).collect();
        let loaded = match self.dir.clone() {
            None => self.connect.within(live::load(&self.connect, &path)).await?,
            Some(dir) => {
                let keys = context.broker_keys.clone();
                let read = blocking::spawn(move || stopped::load(&dir, &keys)).await;
                // A replay panics on a record that contradicts the image.
                read.map_err(|_| Error::Cluster("the metadata log is inconsistent".to_owned()))??
            }
        };
        let is_text = self.output.format == Format::Table;
        if is_text {
            context.note(printable(&loaded.origin));
        }
        loaded.warnings.iter().for_each(|warning| context.warn(printable(warning)));
        let node = loaded.root.find(&path)?;
        let entries = self.limit.or_else(|| is_text.then_some(DEFAULT_LIMIT));
        let limits = Limits {
            depth: self.depth.unwrap_or(if is_text { DEFAULT_DEPTH } else { u16::MAX }),
            entries: entries.map_or(usize::MAX, |entries| entries as usize),
        };
        let text = |view: &tree::View<'_>| view.text(&format!("/{}", path.join("/")));
        let out = &mut BufWriter::new(&mut *context.output);
        ignore_broken_pipe(self.output.print_text(out, &node.view(limits), text))
    }
}
