//! Writes Prometheus' text format 0.0.4 and OpenMetrics 1.0. The two differ only in the name of a
//! counter's family and in the final `# EOF` line.
//!
//! The available crates each write only one of the formats, and the shared part is small.

use std::{
    fmt::{Debug, Display, Write as _},
    time::Duration,
};

use base::metrics::{BUCKET_BOUNDS, HistogramSnapshot};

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
    Histogram,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Gauge => "gauge",
            Self::Counter => "counter",
            Self::Histogram => "histogram",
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
    /// The name that its samples carry. A histogram's add `_bucket`, `_sum` or `_count`.
    pub(super) fn sample_name(&self) -> String {
        match self.kind {
            Kind::Gauge | Kind::Histogram => self.name.to_owned(),
            Kind::Counter => format!("{}_total", self.name),
        }
    }
}

/// Decides which names a scrape may contain.
pub(super) trait LabelFilter: Debug + Send + Sync {
    /// Whether samples with this label value are written.
    fn shows(&self, label: &str, value: &str) -> bool;
}

/// Builds the body of a scrape response.
#[derive(Debug)]
pub(super) struct Exposition {
    format: Format,
    filter: Option<Box<dyn LabelFilter>>,
    text: String,
}

/// Writes the samples of one metric.
#[derive(Debug)]
pub(super) struct Family<'a> {
    text: &'a mut String,
    filter: Option<&'a dyn LabelFilter>,
    name: String,
    labels: &'static [&'static str],
    has_withheld: bool,
}

impl Exposition {
    pub(super) fn new(format: Format) -> Self {
        Self { format, filter: None, text: String::new() }
    }

    pub(super) fn filtered(self, filter: Option<Box<dyn LabelFilter>>) -> Self {
        Self { filter, ..self }
    }

    /// Starts a metric with its `HELP` and `TYPE` lines.
    pub(super) fn family(&mut self, metric: &Metric) -> Family<'_> {
        let name = metric.sample_name();
        let family = if self.format == Format::OpenMetrics { metric.name } else { &name };
        let (help, kind) = (metric.help, metric.kind.name());
        write!(self.text, "# HELP {family} {help}\n# TYPE {family} {kind}\n").expect(INFALLIBLE);

        let filter = self.filter.as_deref();
        Family { text: &mut self.text, filter, name, labels: metric.labels, has_withheld: false }
    }

    pub(super) fn finish(mut self) -> String {
        if self.format == Format::OpenMetrics {
            self.text.push_str("# EOF\n");
        }
        self.text
    }
}

impl Family<'_> {
    /// Whether the filter has left out a sample.
    pub(super) fn has_withheld(&self) -> bool {
        self.has_withheld
    }

    /// Writes a sample, with one value for each of the metric's labels, in their declared order.
    pub(super) fn sample(&mut self, label_values: &[&str], value: impl Into<i128>) {
        debug_assert_eq!(label_values.len(), self.labels.len(), "labels of {}", self.name);
        self.write_sample("", label_values, None, &value.into());
    }

    /// Like [`Self::sample`], but a total over the last label has no value for it.
    pub(super) fn sample_or_total(&mut self, label_values: &[&str], value: impl Into<i128>) {
        self.write_sample("", label_values, None, &value.into());
    }

    /// Writes a sample without labels: the metric's only value, or its total.
    pub(super) fn value(&mut self, value: impl Into<i128>) {
        self.write_sample("", &[], None, &value.into());
    }

    /// Writes a time as a sample without labels.
    pub(super) fn seconds(&mut self, value: Duration) {
        self.write_sample("", &[], None, &seconds(value));
    }

    /// Writes a time as a sample with labels.
    pub(super) fn sample_seconds(&mut self, label_values: &[&str], value: Duration) {
        self.write_sample("", label_values, None, &seconds(value));
    }

    /// Writes the cumulative buckets, the sum and the count of a histogram.
    pub(super) fn histogram(&mut self, label_values: &[&str], histogram: &HistogramSnapshot) {
        debug_assert_eq!(label_values.len(), self.labels.len(), "labels of {}", self.name);
        let bounds = BUCKET_BOUNDS.iter().copied().map(seconds).chain(["+Inf".to_owned()]);
        let mut total = 0;
        for (bound, count) in bounds.zip(&histogram.counts) {
            total += count;
            self.write_sample("_bucket", label_values, Some(&bound), &total);
        }
        self.write_sample("_sum", label_values, None, &seconds(histogram.sum));
        self.write_sample("_count", label_values, None, &total);
    }

    fn write_sample(
        &mut self,
        suffix: &str,
        label_values: &[&str],
        bound: Option<&str>,
        value: &dyn Display,
    ) {
        let labels = self.labels.iter().copied().zip(label_values.iter().copied());
        if self.filter.is_some_and(|it| !labels.clone().all(|(label, text)| it.shows(label, text)))
        {
            self.has_withheld = true;
            return;
        }
        self.text.extend([self.name.as_str(), suffix]);
        let mut before = '{';
        for (label, text) in labels.chain(bound.map(|bound| ("le", bound))) {
            write!(self.text, "{before}{label}=\"").expect(INFALLIBLE);
            self.push_escaped(text);
            self.text.push('"');
            before = ',';
        }
        let after = if before == ',' { "}" } else { "" };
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

/// Exact to the microsecond, and with at least one decimal, as OpenMetrics writes a bucket's bound.
fn seconds(duration: Duration) -> String {
    let fraction = format!("{:06}", duration.subsec_micros());
    format!("{}.{:0<1}", duration.as_secs(), fraction.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::metrics::Histogram;

    #[test]
    fn histogram_buckets_are_cumulative() {
        let histogram = Histogram::default();
        for micros in [10, 900_000, 60_000_000] {
            histogram.record(Duration::from_micros(micros));
        }
        let mut page = Exposition::new(Format::Text);
        let metric = Metric { name: "t", kind: Kind::Histogram, labels: &["a"], help: "How long." };
        page.family(&metric).histogram(&["b"], &histogram.snapshot());
        let page = page.finish();
        for line in [
            "# TYPE t histogram",
            r#"t_bucket{a="b",le="0.000025"} 1"#,
            r#"t_bucket{a="b",le="0.5"} 1"#,
            r#"t_bucket{a="b",le="1.0"} 2"#,
            r#"t_bucket{a="b",le="30.0"} 2"#,
            r#"t_bucket{a="b",le="+Inf"} 3"#,
            r#"t_sum{a="b"} 60.90001"#,
            r#"t_count{a="b"} 3"#,
        ] {
            assert!(page.lines().any(|written| written == line), "no {line} in {page}");
        }
    }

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
