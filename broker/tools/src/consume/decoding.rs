//! The flags that decode keys and values.

use std::sync::Arc;

use clap::Args;
use protocol::TopicName;
use serdes::{Decoder, Format, Part, Registry};

use crate::{
    Error,
    connect::Connect,
    registry::{RegistryFlags, formats},
};

#[derive(Debug, Args)]
#[command(next_help_heading = "Decoding")]
pub(super) struct DecodingFlags {
    #[command(flatten)]
    registry: RegistryFlags,
    /// Print internal topics, and Avro, Protobuf and JSON Schema records, as JSON. A registry
    /// implies it, unless only --command-config names it.
    #[arg(long)]
    decode: bool,
    /// The format of keys [default: auto when decoding, otherwise raw].
    #[arg(long, value_name = "FORMAT", value_parser = formats(|_| true))]
    key_format: Option<Format>,
    /// The format of values, as for keys.
    #[arg(long, value_name = "FORMAT", value_parser = formats(|_| true))]
    #[arg(hide_possible_values = true)]
    value_format: Option<Format>,
}

/// The formats that the flags select. `None` leaves a part as it is stored, but was not asked for.
#[derive(Debug)]
pub(super) struct Decoding {
    key: Option<Format>,
    value: Option<Format>,
    registry: Option<Arc<Registry>>,
}

impl DecodingFlags {
    pub(super) async fn decoding(&self, connect: &Connect) -> Result<Decoding, Error> {
        // A --command-config file may name a registry for other programs, so that alone changes no
        // output.
        let in_profile =
            connect.uses_profile() && connect.property("schema.registry.url")?.is_some();
        let default = (self.decode || self.registry.is_set() || in_profile).then_some(Format::Auto);
        let (key, value) = (self.key_format.or(default), self.value_format.or(default));
        let registry = match [key, value].contains(&Some(Format::Auto)) {
            true => self.registry.find(connect).await?.map(Arc::new),
            false => None,
        };
        Ok(Decoding { key, value, registry })
    }
}

impl Decoding {
    pub(super) fn decoder(&self, topic: &TopicName) -> Decoder {
        let [key, value] = [self.key, self.value].map(|format| format.unwrap_or(Format::Raw));
        Decoder::new(topic.as_str(), key, value, self.registry.clone())
    }

    /// Whether no flag says how to read the part.
    pub(super) fn is_unset(&self, part: Part) -> bool {
        if part == Part::Key { self.key.is_none() } else { self.value.is_none() }
    }

    /// Whether a decoder may wait for the registry.
    pub(super) fn may_block(&self) -> bool {
        self.registry.is_some()
    }
}
