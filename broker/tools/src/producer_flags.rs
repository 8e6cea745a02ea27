//! The producer flags, shared by all commands that send records.

use std::{str::FromStr, time::Duration};

use clap::{
    Args,
    builder::{PossibleValue, PossibleValuesParser, TypedValueParser},
};
use client::{Acks, ProducerOptions};
use protocol::records::Compression;

use crate::Error;

#[derive(Debug, Args)]
#[command(next_help_heading = "Producer")]
pub(crate) struct ProducerFlags {
    /// Acknowledgements to wait for: 0 = none, 1 = the leader, all = every in-sync replica.
    #[arg(long, visible_alias = "request-required-acks", value_parser = acks_values())]
    #[arg(default_value = "all", allow_negative_numbers = true)]
    acks: Acks,
    /// Compression codec.
    #[arg(long, short = 'z', visible_alias = "compression-codec", value_name = "CODEC")]
    #[arg(value_parser = codecs(), default_value = "none")]
    compression: Compression,
    /// Compression level: 1 to 9 for gzip, 1 to 22 for zstd.
    #[arg(long, value_name = "LEVEL", allow_negative_numbers = true)]
    compression_level: Option<i32>,
    /// How long a batch waits to fill, in milliseconds.
    #[arg(long, visible_alias = "linger-ms", value_name = "MS", default_value = "5")]
    linger: u64,
    /// A batch of this size is sent without further waiting.
    #[arg(long, value_name = "BYTES", default_value_t = ProducerOptions::default().batch_bytes)]
    batch_size: usize,
    /// A Kafka producer property, such as acks=1 or max.request.size=10000000.
    #[arg(
        long = "producer-property",
        short = 'X',
        visible_alias = "command-property",
        value_name = "NAME=VALUE",
        value_parser = property
    )]
    producer_properties: Vec<String>,
}

impl ProducerFlags {
    /// The producer's options. `timeout` limits each record's wait, unless a property sets that.
    ///
    /// # Errors
    /// The codec does not support the compression level.
    pub(crate) fn options(&self, timeout: Option<Duration>) -> Result<ProducerOptions, Error> {
        let defaults = ProducerOptions::default();
        let mut options = ProducerOptions {
            acks: self.acks,
            compression: self.compression,
            compression_level: self.compression_level,
            linger: Duration::from_millis(self.linger),
            batch_bytes: self.batch_size,
            // A request must fit at least one batch.
            request_bytes_max: defaults.request_bytes_max.max(self.batch_size),
            delivery_timeout: timeout.unwrap_or(defaults.delivery_timeout),
            block_max: timeout.unwrap_or(defaults.block_max),
            ..defaults
        };
        for property in &self.producer_properties {
            set(&mut options, property).expect("clap has validated the property");
        }
        check_level(options.compression, options.compression_level)?;
        Ok(options)
    }
}

pub(crate) fn check_level(codec: Compression, level: Option<i32>) -> Result<(), Error> {
    let levels = match codec {
        Compression::Gzip => Some(1..=9),
        Compression::Zstd => Some(-131_072..=22),
        Compression::None | Compression::Snappy | Compression::Lz4 => None,
    };
    match (level, levels) {
        (Some(level), Some(levels)) if !levels.contains(&level) => {
            let (min, max) = levels.into_inner();
            Err(Error::Usage(format!(
                "--compression-level {level}: {codec} supports {min} to {max}"
            )))
        }
        (Some(level), None) => {
            let error = format!("--compression-level {level}: only gzip and zstd have levels");
            Err(Error::Usage(error))
        }
        _ => Ok(()),
    }
}

/// Applies a property, by its name in the Java client or in librdkafka.
fn set(options: &mut ProducerOptions, property: &str) -> Result<(), String> {
    let (name, value) = property.split_once('=').ok_or("expected NAME=VALUE")?;
    set_if_known(options, name, value)?
        .then_some(())
        .ok_or_else(|| format!("unknown property {name}; supported: {NAMES}"))
}

/// Returns whether the name is that of a supported property.
pub(crate) fn set_if_known(
    options: &mut ProducerOptions,
    name: &str,
    value: &str,
) -> Result<bool, String> {
    match name {
        "acks" | "request.required.acks" => options.acks = acks(value)?,
        "enable.idempotence" => options.idempotence = parse_value(name, value)?,
        "compression.type" | "compression.codec" => options.compression = compression(value)?,
        "compression.level" | "compression.gzip.level" | "compression.zstd.level" => {
            options.compression_level = Some(parse_value(name, value)?);
        }
        "linger.ms" | "queue.buffering.max.ms" => options.linger = millis(name, value)?,
        "batch.size" => options.batch_bytes = parse_value(name, value)?,
        "max.request.size" | "message.max.bytes" => {
            options.request_bytes_max = parse_value(name, value)?
        }
        "buffer.memory" => options.buffer_bytes = parse_value(name, value)?,
        "max.block.ms" => options.block_max = millis(name, value)?,
        "delivery.timeout.ms" | "message.timeout.ms" => {
            options.delivery_timeout = millis(name, value)?;
        }
        "request.timeout.ms" => options.ack_timeout = millis(name, value)?,
        _ => return Ok(false),
    }
    Ok(true)
}

const NAMES: &str = "acks, enable.idempotence, compression.type, compression.level, linger.ms, \
                     batch.size, max.request.size, buffer.memory, max.block.ms, \
                     delivery.timeout.ms, request.timeout.ms";

pub(crate) fn parse_value<T: FromStr>(name: &str, value: &str) -> Result<T, String>
where
    T::Err: std::fmt::Display,
{
    value.parse().map_err(|error| format!("{name}: {error}"))
}

pub(crate) fn millis(name: &str, value: &str) -> Result<Duration, String> {
    parse_value(name, value).map(Duration::from_millis)
}

fn property(text: &str) -> Result<String, String> {
    set(&mut ProducerOptions::default(), text).map(|()| text.to_owned())
}

fn acks(text: &str) -> Result<Acks, String> {
    match text {
        "0" | "none" => Ok(Acks::None),
        "1" | "leader" => Ok(Acks::Leader),
        "all" | "-1" => Ok(Acks::All),
        _ => Err("expected 0, 1 or all".to_owned()),
    }
}

fn compression(text: &str) -> Result<Compression, String> {
    Compression::from_name(text)
        .ok_or_else(|| "expected none, gzip, snappy, lz4 or zstd".to_owned())
}

/// The parser of `--acks`. With possible values, clap lists them in the help and suggests
/// corrections.
fn acks_values() -> impl TypedValueParser<Value = Acks> {
    let value = |name, alias| PossibleValue::new(name).alias(alias);
    PossibleValuesParser::new([value("0", "none"), value("1", "leader"), value("all", "-1")])
        .try_map(|text| acks(&text))
}

fn codecs() -> impl TypedValueParser<Value = Compression> {
    PossibleValuesParser::new(Compression::ALL.map(Compression::name))
        .try_map(|name| compression(&name))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        sending: ProducerFlags,
    }

    fn options(arguments: &[&str]) -> Result<ProducerOptions, String> {
        let line = Line::try_parse_from([&["produce"], arguments].concat());
        let line = line.map_err(|error| error.to_string())?;
        line.sending.options(None).map_err(|error| error.to_string())
    }

    #[test]
    fn flags_and_properties_are_equivalent() {
        let native =
            ["--acks", "leader", "-z", "zstd", "--compression-level", "3", "--linger", "50"];
        let kafka_style =
            ["acks=1", "compression.type=zstd", "compression.zstd.level=3", "linger.ms=50"];
        let kafka_style = kafka_style.map(|property| format!("--producer-property={property}"));
        let kafka_style = kafka_style.each_ref().map(String::as_str);
        for arguments in [&native[..], &kafka_style] {
            let options = options(arguments).unwrap();
            assert_eq!(options.acks, Acks::Leader);
            assert_eq!(options.compression, Compression::Zstd);
            assert_eq!(options.compression_level, Some(3));
            assert_eq!(options.linger, Duration::from_millis(50));
        }
    }

    #[test]
    fn defaults_match_the_client_library() {
        let (options, defaults) = (options(&[]).unwrap(), ProducerOptions::default());
        assert_eq!(format!("{options:?}"), format!("{defaults:?}"));
    }

    #[test]
    fn command_can_override_the_linger_default() {
        #[derive(Parser)]
        #[command(mut_arg("linger", |linger| linger.default_value("0")))]
        struct NoLinger {
            #[command(flatten)]
            sending: ProducerFlags,
        }
        let linger = |arguments: &[&str]| {
            let line = NoLinger::try_parse_from([&["e2e"], arguments].concat()).unwrap();
            line.sending.options(None).unwrap().linger.as_millis()
        };
        assert_eq!(linger(&[]), 0);
        assert_eq!(linger(&["--linger", "7"]), 7);
        assert_eq!(linger(&["-X", "linger.ms=8"]), 8);
    }

    #[test]
    fn request_limit_grows_to_the_batch_size() {
        let options = options(&["--batch-size", "4000000"]).unwrap();
        assert_eq!((options.batch_bytes, options.request_bytes_max), (4_000_000, 4_000_000));
    }

    #[test]
    fn invalid_values_are_rejected() {
        let error_message = |arguments: &[&str]| options(arguments).unwrap_err();
        assert!(error_message(&["-X", "ack=1"]).contains("unknown property ack; supported: acks"));
        assert!(error_message(&["-X", "linger.ms=soon"]).contains("linger.ms: invalid digit"));
        assert!(error_message(&["-z", "brotli"]).contains("none, gzip, snappy, lz4, zstd"));
        assert!(error_message(&["-X", "compression.type=brotli"]).contains("snappy, lz4 or zstd"));
        assert!(error_message(&["--acks", "2"]).contains("0, 1, all"));
        assert!(
            error_message(&["-z", "gzip", "--compression-level", "10"])
                .contains("gzip supports 1 to 9")
        );
        assert!(
            error_message(&["-z", "lz4", "--compression-level", "1"])
                .contains("only gzip and zstd have levels")
        );
    }
}
