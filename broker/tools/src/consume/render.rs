//! Decodes, filters and formats polled records into a buffer.
//!
//! This work may wait for the registry, so it is apart from the output, and can run on the blocking
//! pool. Work that is abandoned at Ctrl-C has then printed nothing.

use std::time::Duration;

use client::ConsumerRecord;
use serdes::{Decoder, Filter, Format, Part, View};
use tokio::time::Instant;

use super::{decoding::Decoding, layout::Printer, shown::Shown};
use crate::{Error, printable};

/// A chunk ends with the record that takes its text past this size. Decoding can enlarge a poll's
/// records many times over.
const CHUNK_BYTES_MAX: usize = 256 << 10;

/// A chunk also ends after this time, so that a slow registry does not hold back finished records.
const CHUNK_TIME_MAX: Duration = Duration::from_millis(100);

/// The number of undecodable records that are reported one by one.
pub(super) const WARNINGS_MAX: u64 = 5;

#[derive(Debug)]
pub(super) struct Renderer {
    pub(super) printer: Printer,
    pub(super) decoding: Decoding,
    pub(super) filter: Filter,
    /// The value of `--count`.
    pub(super) printed_max: u64,
    pub(super) is_on_terminal: bool,
    /// The parts that get a tip if they could be decoded, but are not.
    pub(super) advised_parts: Vec<Part>,
}

/// The totals of a command.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally {
    pub(super) read: u64,
    pub(super) printed: u64,
    /// Records that could not be decoded, apart from those whose output has the reason.
    pub(super) undecoded: u64,
    has_advised: bool,
    /// A bit for each of the first conditions on fields: whether any record has had that field.
    pub(super) present_fields: u64,
}

/// The output for some records.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    pub(super) text: Vec<u8>,
    /// The number of records that are dealt with, whether they matched or not.
    pub(super) records: usize,
    /// The totals, including this chunk.
    pub(super) tally: Tally,
    pub(super) warnings: Vec<String>,
    pub(super) tip: Option<&'static str>,
    /// The reason that the command ends after this chunk.
    pub(super) error: Option<Error>,
}

impl Renderer {
    /// Renders the first records, all of one topic. `delivery_counts` is empty outside a share group.
    pub(super) fn render(
        &self,
        records: &[ConsumerRecord],
        delivery_counts: &[i16],
        tally: Tally,
    ) -> Chunk {
        let mut chunk = Chunk { tally, ..Chunk::default() };
        let Some(topic) = records.first().map(|it| &it.partition.topic) else { return chunk };
        let decoder = self.decoding.decoder(topic);
        let probe = Decoder::new(topic.as_str(), Format::Auto, Format::Auto, None);
        let deadline = self.decoding.may_block().then(|| Instant::now() + CHUNK_TIME_MAX);
        for record in records.iter().take_while(|record| record.partition.topic == *topic) {
            let (stored, delivery_count) = (Stored(record), delivery_counts.get(chunk.records));
            if let Err(error) = self.add(&decoder.view(&stored), delivery_count, &mut chunk) {
                chunk.error = Some(error);
                break;
            }
            if !chunk.tally.has_advised {
                chunk.tip = self.advised_parts.iter().find_map(|it| tip(&probe.view(&stored), *it));
                chunk.tally.has_advised = chunk.tip.is_some();
            }
            chunk.records += 1;
            chunk.tally.read += 1;
            if chunk.tally.printed == self.printed_max
                || chunk.text.len() >= CHUNK_BYTES_MAX
                || deadline.is_some_and(|deadline| Instant::now() >= deadline)
            {
                break;
            }
        }
        chunk
    }

    fn add(
        &self,
        view: &View<'_, Stored<'_>>,
        delivery_count: Option<&i16>,
        chunk: &mut Chunk,
    ) -> Result<(), Error> {
        let record = view.record.0;
        let decoded = |part| if self.printer.shows(part) { view.decoded(part) } else { Ok(None) };
        let shown = self.filter.matches(view, record.timestamp.0).then(|| Shown {
            record,
            delivery_count: delivery_count.copied(),
            key: decoded(Part::Key),
            value: decoded(Part::Value),
            is_on_terminal: self.is_on_terminal,
        });
        // The registry may be back in a moment, and the record may be the one that is sought.
        let outage = view.errors().find(|(_, error)| matches!(error, serdes::Error::Registry(_)));
        if let Some((part, error)) = outage.filter(|_| !self.filter.is_empty()) {
            let failure = describe(record, part, error);
            let error = Error::Cluster(format!("the search is incomplete: {failure}"));
            let tip = format!("--{}-format raw searches the stored bytes", part.name());
            return Err(error.with_tip(tip));
        }
        let has_reason_in_output = shown.is_some() && matches!(self.printer, Printer::Json);
        if view.errors().next().is_some() && !has_reason_in_output {
            if chunk.tally.undecoded < WARNINGS_MAX {
                chunk.warnings.extend(view.errors().map(|(part, it)| describe(record, part, it)));
            }
            chunk.tally.undecoded += 1;
        }
        for (field, bit) in self.filter.fields.iter().zip(0..u64::BITS) {
            if chunk.tally.present_fields >> bit & 1 == 0 && field.is_present(view) {
                chunk.tally.present_fields |= 1 << bit;
            }
        }
        if let Some(shown) = shown {
            self.printer.print(&shown, &mut chunk.text)?;
            chunk.tally.printed += 1;
        }
        Ok(())
    }
}

fn describe(record: &ConsumerRecord, part: Part, error: &serdes::Error) -> String {
    let (topic, partition) = (&record.partition.topic, record.partition.partition);
    let (part, offset) = (part.name(), record.offset);
    printable(&format!(
        "can't decode the {part} at {topic}, partition {partition}, offset {offset}: {error}"
    ))
}

/// The flag that would decode a part. `probe` decodes all that it can without a registry.
fn tip(probe: &View<'_, Stored<'_>>, part: Part) -> Option<&'static str> {
    match probe.decoded(part) {
        Ok(Some(_)) => Some("this is an internal topic: --decode reads its records as JSON"),
        Err(serdes::Error::Setting(_)) => Some(
            "a record seems to name a schema: --decode reads it as JSON, with --schema-registry URL or the cluster's registry",
        ),
        _ => None,
    }
}

#[derive(Debug)]
pub(crate) struct Stored<'a>(pub(crate) &'a ConsumerRecord);

impl serdes::Record for Stored<'_> {
    fn key(&self) -> Option<&[u8]> {
        self.0.key.as_deref()
    }

    fn value(&self) -> Option<&[u8]> {
        self.0.value.as_deref()
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.0.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref()))
    }
}
