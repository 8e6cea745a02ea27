//! One client's last push, as samples with Prometheus' names. The client controls every name and
//! value in it, so each has a limit.

use std::collections::BTreeMap;

use metadata::config::ClientAttributes;

use super::{
    otlp::{self, Visitor},
    protobuf::Malformed,
};

/// The prefix of every metric name, so that no client can imitate a broker's metric.
const NAME_PREFIX: &str = "kafka_client_";

/// The common prefix of the metrics of Kafka's clients, which is dropped.
const STANDARD_PREFIX: &str = "org.apache.kafka.";

/// The labels that the broker sets. A pushed attribute of such a name is dropped.
const OWN_LABELS: [&str; 5] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
];

/// The limit on one report, by [`Report::size`]. Further samples are dropped.
const REPORT_BYTES_MAX: usize = 1 << 20;

/// The limits on a name or a label's value, and on the labels of a sample. A sample beyond them is
/// dropped, because a shortened one could be confused with another.
const TEXT_BYTES_MAX: usize = 256;
const LABELS_MAX: usize = 16;

/// The memory that a sample or a label takes besides its text, roughly.
const ENTRY_BYTES: usize = 64;

/// Label values by name. The names are valid in Prometheus; the values are any text.
pub type Labels = Vec<(String, String)>;

#[derive(Debug, Default)]
pub struct Report {
    /// The labels of every sample: `client_id` and `client_instance_id`.
    pub client: Labels,
    /// The other facts about the client, including its resource attributes.
    pub details: Labels,
    /// Values by metric name and labels. The name of a counter ends in `_total`.
    pub samples: BTreeMap<(String, Labels), f64>,
    /// The number of samples that were beyond a limit.
    pub(super) dropped: usize,
    size: usize,
}

impl Report {
    /// Decodes a push, and keeps the metrics that are `wanted`.
    pub(super) fn decode(
        data: &[u8],
        client: &ClientAttributes,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Self, Malformed> {
        let values = [
            &client.client_id,
            &client.instance_id,
            &client.software_name,
            &client.software_version,
            &client.source_address,
        ];
        let own = OWN_LABELS.into_iter().zip(values).map(|(name, value)| {
            (name.to_owned(), value[..value.floor_char_boundary(TEXT_BYTES_MAX)].to_owned())
        });
        let mut client: Labels = own.collect();
        let details = client.split_off(2);
        let mut builder = Builder {
            report: Self { client, details, ..Self::default() },
            wanted,
            name: None,
            labels: Some(Labels::new()),
        };
        otlp::read(data, &mut builder)?;
        let mut report = builder.report;
        report.size += size_of_labels(&report.client) + size_of_labels(&report.details);
        Ok(report)
    }

    /// An estimate of its size, in memory and on the page.
    pub(super) fn size(&self) -> usize {
        self.size
    }

    #[cfg(test)]
    pub(super) fn of_size(size: usize) -> Self {
        Self { size, ..Self::default() }
    }
}

struct Builder<F> {
    report: Report,
    wanted: F,
    /// The current metric's name, and the current point's labels. `None` if beyond a limit.
    name: Option<String>,
    labels: Option<Labels>,
}

impl<F: Fn(&str) -> bool> Visitor for Builder<F> {
    fn resource_attribute(&mut self, key: &str, value: &str) {
        add_label(&mut self.report.details, key, value);
    }

    fn metric(&mut self, name: &str, is_counter: bool) -> bool {
        self.name = (name.len() <= TEXT_BYTES_MAX).then(|| {
            let name = identifier(name.strip_prefix(STANDARD_PREFIX).unwrap_or(name));
            let suffix = if is_counter && !name.ends_with("_total") { "_total" } else { "" };
            format!("{NAME_PREFIX}{name}{suffix}")
        });
        (self.wanted)(name)
    }

    fn point_attribute(&mut self, key: &str, value: &str) {
        self.labels.take_if(|labels| !add_label(labels, key, value));
    }

    fn point(&mut self, value: Option<f64>) {
        let (labels, report) = (self.labels.replace(Labels::new()), &mut self.report);
        let Some(value) = value else { return };
        let (Some(name), Some(mut labels)) = (&self.name, labels) else {
            report.dropped += 1;
            return;
        };
        let size =
            ENTRY_BYTES + name.len() + size_of_labels(&labels) + size_of_labels(&report.client);
        if report.size + size > REPORT_BYTES_MAX {
            report.dropped += 1;
            return;
        }
        labels.sort();
        if report.samples.insert((name.clone(), labels), value).is_none() {
            report.size += size;
        }
    }
}

/// Adds a label, unless it has no name or value, or its name is taken. False if it is beyond a limit.
fn add_label(labels: &mut Labels, key: &str, value: &str) -> bool {
    if key.len().max(value.len()) > TEXT_BYTES_MAX {
        return false;
    }
    // A label cannot start with a digit, and Prometheus reserves those that start with `__`.
    let name = identifier(key.trim_start_matches(|c: char| !c.is_ascii_alphabetic()));
    let is_taken =
        OWN_LABELS.contains(&name.as_str()) || labels.iter().any(|(known, _)| *known == name);
    if name.is_empty() || value.is_empty() || is_taken {
        return true;
    }
    let fits = labels.len() < LABELS_MAX;
    labels.extend(fits.then(|| (name, value.to_owned())));
    fits
}

fn identifier(text: &str) -> String {
    text.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

fn size_of_labels(labels: &Labels) -> usize {
    labels.iter().map(|(name, value)| ENTRY_BYTES + name.len() + value.len()).sum()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn nested(number: u8, content: &[u8]) -> Vec<u8> {
        let (mut bytes, mut length) = (vec![(number << 3) | 2], content.len());
        while length >= 0x80 {
            bytes.push(length.to_le_bytes()[0] | 0x80);
            length >>= 7;
        }
        [&bytes[..], &length.to_le_bytes()[..1], content].concat()
    }

    fn attribute(number: u8, key: &str, value: &str) -> Vec<u8> {
        let value = nested(2, &nested(1, value.as_bytes()));
        nested(number, &[nested(1, key.as_bytes()), value].concat())
    }

    fn point(value: f64, attributes: &[(&str, &str)]) -> Vec<u8> {
        let mut point = [&[0x21][..], &value.to_le_bytes()].concat();
        point.extend(attributes.iter().flat_map(|(key, value)| attribute(7, key, value)));
        nested(1, &point)
    }

    /// A message with one metric. `kind` is 5 for a gauge and 7 for a sum.
    fn message(name: &str, kind: u8, content: &[u8]) -> Vec<u8> {
        let metric = [nested(1, name.as_bytes()), nested(kind, content)].concat();
        let resource = nested(1, &attribute(1, "group_id", "billing"));
        nested(1, &[resource, nested(2, &nested(2, &metric))].concat())
    }

    fn decode(data: &[u8]) -> Result<Report, Malformed> {
        Report::decode(data, &ClientAttributes::default(), |name| !name.contains("unwanted"))
    }

    fn example() -> Vec<u8> {
        let integer = nested(1, &[&[0x31][..], &(-3_i64).to_le_bytes()].concat());
        let labels = [("node.id", "1"), ("__name__", "up"), ("client_id", "other"), ("a", "")];
        [
            message("org.apache.kafka.producer.rate", 5, &point(0.5, &labels)),
            message("sent\n", 7, &[&integer[..], &[0x10, 2, 0x18, 1]].concat()),
            message("delta", 7, &[&integer[..], &[0x10, 1, 0x18, 1]].concat()),
            message("unwanted", 5, &integer),
        ]
        .concat()
    }

    #[test]
    fn names_and_labels_become_valid_and_cannot_imitate_the_brokers() {
        let report = decode(&example()).unwrap();
        assert_eq!(
            format!("{:?}", report.samples),
            "{(\"kafka_client_producer_rate\", [(\"name__\", \"up\"), (\"node_id\", \"1\")]): 0.5, \
             (\"kafka_client_sent__total\", []): -3.0}"
        );
        assert_eq!(report.details[3..], [("group_id".to_owned(), "billing".to_owned())]);
    }

    #[test]
    fn samples_beyond_a_limit_are_dropped() {
        let long = "x".repeat(TEXT_BYTES_MAX + 1);
        let too_long =
            [message(&long, 5, &point(1.0, &[])), message("a", 5, &point(1.0, &[("k", &long)]))];
        let report = decode(&too_long.concat()).unwrap();
        assert_eq!((report.samples.len(), report.dropped), (0, 2));

        let points = (0..5000).flat_map(|number| point(1.0, &[("k", &number.to_string())]));
        let report = decode(&message("a", 5, &points.collect::<Vec<_>>())).unwrap();
        assert!(report.dropped > 0 && report.size() < REPORT_BYTES_MAX + 1024);
        assert_eq!(report.samples.len() + report.dropped, 5000);
    }

    #[test]
    fn truncated_or_overlong_fields_are_malformed() {
        let whole = example();
        for data in [&whole[..whole.len() - 1], &[0x0a, 0xff], &[0xff; 11], &[0, 0], &[0x0b]] {
            assert_eq!(decode(data).err(), Some(Malformed), "{data:?}");
        }
    }

    proptest! {
        #[test]
        fn damaged_message_never_panics(changes: Vec<(prop::sample::Index, u8)>) {
            let mut data = example();
            for (at, byte) in changes.into_iter().take(3) {
                *at.get_mut(&mut data) = byte;
            }
            for (name, _) in decode(&data).unwrap_or_default().samples.keys() {
                prop_assert_eq!(name, &identifier(name));
            }
        }
    }
}
