//! The keys and values of `kafka-producer-perf-test`.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    num::NonZeroU64,
    path::{self, Path, PathBuf},
};

use bytes::Bytes;
use clap::{ArgGroup, Args, ValueEnum};
use client::{ProducerRecord, env::SystemEntropy};
use protocol::TopicName;

use crate::{
    Context, Error,
    perf::{
        files,
        payload::{PAYLOAD_FILE_BYTES_MAX, Payload},
    },
};

/// The values are slices of one block, which is a little larger than a value.
const RECORD_BYTES_MAX: i64 = 1 << 30;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("payload").required(true))]
pub(super) struct RecordFlags {
    /// Send values of this many random letters.
    #[arg(long, group = "payload", value_parser = clap::value_parser!(u32).range(1..=RECORD_BYTES_MAX))]
    record_size: Option<u32>,
    /// Send random lines of this file.
    #[arg(long, group = "payload", value_name = "FILE")]
    payload_file: Option<PathBuf>,
    /// Send each record's number.
    #[arg(long, group = "payload")]
    payload_monotonic: bool,
    /// The text between the values in that file [default: \n].
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    payload_delimiter: Option<String>,
    /// How each record's key is chosen.
    #[arg(long, default_value = "none")]
    key_distribution: KeyDistribution,
    /// The keys are the numbers below this one.
    #[arg(long)]
    record_key_range: Option<NonZeroU64>,
    /// The seed for the choice of keys and of lines [default: 0].
    #[arg(long, allow_negative_numbers = true)]
    random_seed: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum KeyDistribution {
    None,
    Range,
    Random,
}

#[derive(Debug)]
enum Values {
    Letters(Payload),
    FromFile(Payload),
    Numbers,
}

/// The source of the records.
#[derive(Debug)]
pub(super) struct Records {
    topic: TopicName,
    values: Values,
    key_range: Option<NonZeroU64>,
    has_random_keys: bool,
    seed: i64,
}

impl RecordFlags {
    pub(super) fn load(&self, topic: &str, context: &mut Context) -> Result<Records, Error> {
        if self.record_key_range.is_some() == (self.key_distribution == KeyDistribution::None) {
            let reason =
                "--record-key-range and --key-distribution range or random need each other";
            return Err(Error::Usage(reason.to_owned()));
        }

        let has_file = self.payload_file.is_some();
        let has_random_keys = self.key_distribution == KeyDistribution::Random;
        context.warn_of_ignored(&[
            (
                "--payload-delimiter without --payload-file",
                self.payload_delimiter.is_some() && !has_file,
            ),
            (
                "--random-seed without --payload-file or random keys",
                self.random_seed.is_some() && !has_file && !has_random_keys,
            ),
        ]);

        let values = match &self.payload_file {
            _ if self.payload_monotonic => Values::Numbers,
            Some(file) => Values::FromFile(self.read(file, context)?),
            None => {
                let size = self.record_size.expect("clap requires a payload");
                Values::Letters(Payload::letters(size as usize, &SystemEntropy))
            }
        };
        Ok(Records {
            topic: topic.into(),
            values,
            key_range: self.record_key_range,
            has_random_keys,
            seed: self.random_seed.unwrap_or(0),
        })
    }

    fn read(&self, file: &Path, context: &mut Context) -> Result<Payload, Error> {
        let absolute = path::absolute(file).map_err(Error::Input)?;
        context.line(format_args!("Reading payloads from: {}", absolute.display()))?;

        let invalid = |problem: &str| Error::Usage(format!("{} {problem}", file.display()));
        let text = String::from_utf8(files::read(file, PAYLOAD_FILE_BYTES_MAX)?);
        let text = text.map_err(|_| invalid("is not UTF-8"))?;
        let delimiter = self.payload_delimiter.as_deref().unwrap_or("\n").replace("\\n", "\n");
        let values: Vec<_> = text
            .split_terminator(delimiter.as_str())
            .map(|value| Bytes::copy_from_slice(value.as_bytes()))
            .collect();
        if values.is_empty() {
            return Err(invalid("is empty"));
        }

        context.line(format_args!("Number of records read: {}", values.len()))?;
        Ok(Payload::Given(values))
    }
}

impl Records {
    pub(super) fn numbered(&self, number: u64) -> ProducerRecord {
        let value = match &self.values {
            Values::Letters(payload) => payload.value(number),
            Values::FromFile(payload) => payload.value(self.random("value", number)),
            Values::Numbers => Bytes::from(number.to_string()),
        };

        let mut record = ProducerRecord::new(self.topic.clone(), value);
        record.key = self.key_range.map(|range| {
            let key = if self.has_random_keys { self.random("key", number) } else { number };
            Bytes::from((key % range.get()).to_string())
        });
        record
    }

    /// A pseudo-random number, which is the same in each run with this seed.
    fn random(&self, purpose: &str, number: u64) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.seed, purpose, number).hash(&mut hasher);
        hasher.finish()
    }
}
