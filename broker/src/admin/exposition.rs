//! Writes Prometheus' text format 0.0.4 and OpenMetrics 1.0. The two differ only in the name of a
//! counter's family and in the final `# EOF` line.
//!
//! The available crates each write only one of the formats, and the shared part is small.

use std::fmt::Write as _;

const INFALLIBLE: &str = "writing to a String cannot fail";

/// An exposition format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    OpenMetrics,
}

impl Format {
    /// Chooses OpenMetrics if the `Accept` header lists it at all, and the text format otherwise.
    pub(super) fn negotiate(accept: &str) -> Self {
        if accept.contains("application/openmetrics-text") { Self::OpenMetrics } else { Self::Text }
    }

    pub(super) fn content_type(self) -> &'static str {
        match self {
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Gauge,
    Counter,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Gauge => "gauge",
            Self::Counter => "counter",
        }
    }
}

/// The descriptor of a metric. All of them are declared in `catalog`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Metric {
    /// The name, without a counter's `_total` suffix.
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) labels: &'static [&'static str],
    pub(super) help: &'static str,
}

impl Metric {
    /// The name that its samples carry.
    pub(super) fn sample_name(&self) -> String {
        match self.kind {
            Kind::Gauge => self.name.to_owned(),
            Kind::Counter => format!("{}_total", self.name),
        }
    }
}

/// Builds the body of a scrape response.
#[derive(Debug)]
pub(super) struct Exposition {
    format: Format,
    text: String,
}

/// Writes the samples of one metric.
#[derive(Debug)]
pub(super) struct Family<'a> {
    text: &'a mut String,
    name: String,
    labels: &'static [&'static str],
}

impl Exposition {
    pub(super) fn new(format: Format) -> Self {
        Self { format, text: String::new() }
    }

    /// Starts a metric with its `HELP` and `TYPE` lines.
    pub(super) fn family(&mut self, metric: &Metric) -> Family<'_> {
        let name = metric.sample_name();
        let family = if self.format == Format::OpenMetrics { metric.name } else { &name };
        let (help, kind) = (metric.help, metric.kind.name());
        write!(self.text, "# HELP {family} {help}\n# TYPE {family} {kind}\n").expect(INFALLIBLE);
        Family { text: &mut self.text, name, labels: metric.labels }
    }

    pub(super) fn finish(mut self) -> String {
        if self.format == Format::OpenMetrics {
            self.text.push_str("# EOF\n");
        }
        self.text
    }
}

impl Family<'_> {
    /// Writes a sample, with one value for each of the metric's labels, in their declared order.
    pub(super) fn sample(&mut self, label_values: &[&str], value: impl Into<i128>) {
        debug_assert_eq!(label_values.len(), self.labels.len(), "labels of {}", self.name);
        self.write_sample(label_values, value.into());
    }

    /// Writes a sample without labels: the metric's only value, or its total.
    pub(super) fn value(&mut self, value: impl Into<i128>) {
        self.write_sample(&[], value.into());
    }

    fn write_sample(&mut self, label_values: &[&str], value: i128) {
        self.text.push_str(&self.name);
        for (index, (label, text)) in self.labels.iter().zip(label_values).enumerate() {
            let before = if index == 0 { '{' } else { ',' };
            write!(self.text, "{before}{label}=\"").expect(INFALLIBLE);
            self.push_escaped(text);
            self.text.push('"');
        }
        let after = if label_values.is_empty() { "" } else { "}" };
        writeln!(self.text, "{after} {value}").expect(INFALLIBLE);
    }

    fn push_escaped(&mut self, text: &str) {
        for c in text.chars() {
            match c {
                '\\' => self.text.push_str("\\\\"),
                '"' => self.text.push_str("\\\""),
                '\n' => self.text.push_str("\\n"),
                c => self.text.push(c),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(format: Format) -> String {
        let mut page = Exposition::new(format);
        let gauge =
            Metric { name: "a_lag", kind: Kind::Gauge, labels: &["topic", "b"], help: "How far." };
        page.family(&gauge).sample(&["t\\\"\n", ""], -1_i64);
        let counter = Metric { name: "b", kind: Kind::Counter, labels: &["c"], help: "How often." };
        let mut family = page.family(&counter);
        family.value(2_u64);
        family.sample(&["d"], 3_u64);
        page.finish()
    }

    #[test]
    fn formats_differ_in_counter_family_name_and_eof() {
        assert_eq!(
            render(Format::Text),
            "# HELP a_lag How far.\n# TYPE a_lag gauge\na_lag{topic=\"t\\\\\\\"\\n\",b=\"\"} -1\n\
             # HELP b_total How often.\n# TYPE b_total counter\nb_total 2\nb_total{c=\"d\"} 3\n"
        );
        assert_eq!(
            render(Format::OpenMetrics),
            "# HELP a_lag How far.\n# TYPE a_lag gauge\na_lag{topic=\"t\\\\\\\"\\n\",b=\"\"} -1\n\
             # HELP b How often.\n# TYPE b counter\nb_total 2\nb_total{c=\"d\"} 3\n# EOF\n"
        );
    }

    #[test]
    fn accept_header_selects_the_format() {
        let prometheus = "application/openmetrics-text;version=1.0.0;q=0.6,text/plain;q=0.3";
        assert_eq!(Format::negotiate(prometheus), Format::OpenMetrics);
        assert_eq!(Format::negotiate("*/*"), Format::Text);
        assert_eq!(Format::negotiate(""), Format::Text);
    }
}
