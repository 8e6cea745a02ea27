//! The batch of some dead letters, in the forms that are tried until the topic takes one.

use bytes::Bytes;
use coordinator::share::DeadLetter;
use protocol::{
    GroupId, Timestamp, TopicPartition,
    records::{BatchBuilder, BatchOptions, Compression, Record, RecordHeader},
};

/// A record may fit its own topic only compressed. Every client reads gzip. `None` omits the record.
pub(super) const FORMS: [Option<Compression>; 4] =
    [Some(Compression::None), Some(Compression::Gzip), Some(Compression::Zstd), None];

const HEADER_PREFIX: &str = "__dlq.errors.";

/// Dead letters of one share-partition.
pub(super) struct DeadLetterBatch {
    pub(super) group: GroupId,
    pub(super) partition: TopicPartition,
    pub(super) copies_records: bool,
    /// Such a topic refuses a letter without a key, and deletes one without a value.
    pub(super) is_compacted: bool,
    /// Each with its record, unless that is deleted or not copied.
    pub(super) letters: Vec<(DeadLetter, Option<Record>)>,
    /// The letters' timestamp. With that of an old record, retention would delete its letter at once.
    pub(super) now: Timestamp,
}

impl DeadLetterBatch {
    /// Keeps the letters that fit `bytes_max` uncompressed, and at least one.
    pub(super) fn limit(&mut self, bytes_max: usize) {
        let mut batch = BatchBuilder::new();
        let fitting = self.letters.iter().take_while(|(letter, record)| {
            self.append(&mut batch, letter, record.as_ref(), true);
            batch.size_in_bytes() <= bytes_max
        });
        let count = fitting.count().max(1);
        self.letters.truncate(count);
    }

    pub(super) fn encode(&self, form: Option<Compression>) -> Bytes {
        let mut batch = BatchBuilder::new();
        for (letter, record) in &self.letters {
            self.append(&mut batch, letter, record.as_ref(), form.is_some());
        }
        batch.finish(&BatchOptions {
            compression: form.unwrap_or(Compression::None),
            ..BatchOptions::default()
        })
    }

    fn append(
        &self,
        batch: &mut BatchBuilder,
        letter: &DeadLetter,
        record: Option<&Record>,
        fits: bool,
    ) {
        let message = match letter.is_rejected {
            true => "Offset rejected by client.",
            false => "Offset delivery count exceeded the threshold.",
        };
        let omitted = match record {
            None => self.copies_records.then_some("deleted"),
            Some(_) => (!fits).then_some("too large"),
        };
        let ours = [
            record.map(|it| ("timestamp", it.timestamp.0.to_string())),
            omitted.map(|reason| ("record.omitted", reason.to_owned())),
        ];
        let kafkas = [
            ("topic", self.partition.topic.to_string()),
            ("partition", self.partition.partition.to_string()),
            ("offset", letter.offset.to_string()),
            ("group", self.group.to_string()),
            ("delivery.count", letter.deliveries.to_string()),
            ("message", message.to_owned()),
        ];
        let record = record.filter(|_| fits);
        let mut headers: Vec<RecordHeader> =
            record.map(|it| it.headers.clone()).unwrap_or_default();
        let errors = kafkas.into_iter().chain(ours.into_iter().flatten());

        // A letter that was queued again still has the headers of its earlier failure.
        let is_own_origin = |(name, value): &RecordHeader| {
            name.strip_prefix(HEADER_PREFIX) == Some("topic")
                && value.as_deref() == Some(self.partition.topic.as_str().as_bytes())
        };
        if headers.iter().any(is_own_origin) {
            headers.retain(|(name, _)| !name.starts_with(HEADER_PREFIX));
        }

        headers.extend(
            errors.map(|(name, value)| (format!("{HEADER_PREFIX}{name}"), Some(value.into()))),
        );
        let origin = self
            .is_compacted
            .then(|| format!("{}:{}:{}", self.group, self.partition, letter.offset));
        batch.append(
            self.now,
            record
                .and_then(|it| it.key.as_deref())
                .or_else(|| origin.as_deref().map(str::as_bytes)),
            record
                .and_then(|it| it.value.as_deref())
                .or_else(|| self.is_compacted.then_some(&[][..])),
            &headers,
        );
    }
}
