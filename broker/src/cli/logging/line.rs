//! One line of the log, as text or as a JSON object.
//!
//! Clients choose client ids, group ids and other text that is logged. Both formats escape it, so
//! that it can neither start a line nor control a terminal.

use std::fmt::{self, Write as _};

use base::runtime::log_levels::logger_of;
use serde_json::Value;
use tracing::{
    Event, Level,
    field::{Field, Visit},
};

/// A longer message or value is truncated. Log collectors split a long line, and its second part
/// would start with a client's text.
const VALUE_BYTES_MAX: usize = 4096;

/// A log line without its time.
#[derive(Clone, Debug)]
pub(super) struct LogLine {
    pub(super) level: Level,
    /// The module of the log statement.
    pub(super) target: &'static str,
    /// The enclosing spans, outermost first, as `name{fields}:name{fields}`.
    pub(super) spans: String,
    pub(super) fields: Fields,
    /// For the summary of a burst: the number of lines that it replaces.
    pub(super) suppressed: Option<usize>,
}

/// The values of an event or a span.
#[derive(Clone, Debug, Default)]
pub(super) struct Fields {
    pub(super) message: String,
    values: Vec<(&'static str, FieldValue)>,
}

#[derive(Clone, Debug)]
enum FieldValue {
    /// A number, a boolean or a string. The text format quotes a string.
    Typed(Value),
    /// The output of `Display` or `Debug`. It is a string in JSON even if it looks like a number,
    /// since a field whose type changes breaks the index of a log store.
    Formatted(String),
}

impl LogLine {
    pub(super) fn new(level: Level, target: &'static str, message: impl fmt::Display) -> Self {
        let fields = Fields { message: message.to_string(), values: Vec::new() };
        Self { level, target, spans: String::new(), fields, suppressed: None }
    }

    pub(super) fn of(event: &Event<'_>) -> Self {
        let mut line = Self::new(*event.metadata().level(), event.metadata().target(), "");
        event.record(&mut line.fields);
        line
    }

    /// Adds a field.
    pub(super) fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.fields.values.push((name, FieldValue::Typed(value.into())));
        self
    }

    /// The line for people, without a line break.
    pub(super) fn text(&self, time: &str, has_colours: bool) -> String {
        let colour = match self.level {
            Level::ERROR => "\x1b[31m",
            Level::WARN => "\x1b[33m",
            Level::INFO => "\x1b[32m",
            _ => "\x1b[34m",
        };
        let [colour, dim, reset] =
            if has_colours { [colour, "\x1b[2m", "\x1b[0m"] } else { [""; 3] };
        let Self { level, target, spans, fields, .. } = self;
        let spans = if spans.is_empty() { String::new() } else { escape(spans) + ": " };
        let fields = escape(&fields.to_string());
        format!(
            "{dim}{time}{reset} {colour}{level:>5}{reset} {spans}{dim}{target}:{reset} {fields}"
        )
    }

    /// The line as a JSON object, without a line break.
    pub(super) fn json(&self, time: &str) -> String {
        let member = |name: &str, value: Value| format!("{}:{value}", Value::from(name));
        let mut members = vec![
            member("timestamp", time.into()),
            member("level", self.level.as_str().into()),
            member("logger", logger_of(self.target).into()),
            member("message", self.fields.message.as_str().into()),
        ];
        // Nested, because statements have fields named `level` and `timestamp`.
        let fields = self.fields.values.iter().map(|(name, value)| member(name, value.json()));
        members.push(format!("\"fields\":{{{}}}", fields.collect::<Vec<_>>().join(",")));
        if !self.spans.is_empty() {
            members.push(member("spans", self.spans.as_str().into()));
        }
        members.extend(self.suppressed.map(|count| member("suppressed", count.into())));
        // JSON allows most of these characters in a string, but people read JSON in terminals too.
        replace_controls(&format!("{{{}}}", members.join(",")), |c| {
            format!("\\u{:04x}", u32::from(c))
        })
    }
}

impl Fields {
    /// A field's value, without quotes.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        let (_, value) = self.values.iter().find(|(own, _)| *own == name)?;
        Some(match value {
            FieldValue::Typed(Value::String(text)) | FieldValue::Formatted(text) => text.clone(),
            FieldValue::Typed(value) => value.to_string(),
        })
    }

    fn add(&mut self, field: &Field, value: FieldValue) {
        match (field.name(), value) {
            ("message", FieldValue::Typed(Value::String(text)) | FieldValue::Formatted(text)) => {
                self.message = text;
            }
            (name, value) => self.values.push((name.trim_start_matches("r#"), value)),
        }
    }
}

/// The message, followed by `name=value` for each field. Not escaped.
impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        for (index, (name, value)) in self.values.iter().enumerate() {
            if index > 0 || !self.message.is_empty() {
                f.write_char(' ')?;
            }
            match value {
                FieldValue::Typed(Value::String(text)) => write!(f, "{name}={text:?}")?,
                FieldValue::Typed(value) => write!(f, "{name}={value}")?,
                FieldValue::Formatted(text) => write!(f, "{name}={text}")?,
            }
        }
        Ok(())
    }
}

impl FieldValue {
    fn json(&self) -> Value {
        match self {
            Self::Typed(value) => value.clone(),
            Self::Formatted(text) => text.as_str().into(),
        }
    }
}

impl Visit for Fields {
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, FieldValue::Typed(value.into()));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, FieldValue::Typed(value.into()));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, FieldValue::Typed(value.into()));
    }

    fn record_u128(&mut self, field: &Field, value: u128) {
        // `Duration::as_millis` has this type.
        match u64::try_from(value) {
            Ok(value) => self.record_u64(field, value),
            Err(_) => self.record_debug(field, &value),
        }
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, FieldValue::Typed(value.into()));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, FieldValue::Typed(truncate(value.to_owned()).into()));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, FieldValue::Formatted(truncate(format!("{value:?}"))));
    }
}

fn truncate(mut text: String) -> String {
    let length = text.len();
    if length > VALUE_BYTES_MAX {
        text.truncate(text.floor_char_boundary(VALUE_BYTES_MAX));
        let _infallible = write!(text, ".. ({length} bytes)");
    }
    text
}

/// Writes line breaks, terminal controls and text direction overrides as `\n` or `\u{1b}`.
pub(crate) fn escape(text: &str) -> String {
    replace_controls(text, |c| c.escape_default().to_string())
}

fn replace_controls(text: &str, replacement: impl Fn(char) -> String) -> String {
    let mut replaced = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            replaced += &replacement(c);
        } else {
            replaced.push(c);
        }
    }
    replaced
}

#[cfg(test)]
mod tests {
    use protocol::sync::Mutex;
    use std::sync::Arc;

    use serde_json::json;
    use tracing::{Subscriber, warn};
    use tracing_subscriber::{
        Layer,
        layer::{Context, SubscriberExt as _},
    };

    use super::*;

    /// A layer that keeps the lines.
    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<LogLine>>>);

    impl<S: Subscriber> Layer<S> for Lines {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            self.0.lock().push(LogLine::of(event));
        }
    }

    fn line_of(log: impl FnOnce()) -> LogLine {
        let lines = Lines::default();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines.clone()), log);
        let line = lines.0.lock().remove(0);
        LogLine { target: "a::b", ..line }
    }

    #[test]
    fn both_formats_have_the_message_and_the_fields() {
        let line = line_of(|| warn!(group = "g", topic = %7, level = 3, ok = true, "it failed"));
        let text = r#"T  WARN a::b: it failed group="g" topic=7 level=3 ok=true"#;
        assert_eq!(line.text("T", false), text);
        let expected = json!({
            "timestamp": "T", "level": "WARN", "logger": "a.b", "message": "it failed",
            "fields": { "group": "g", "topic": "7", "level": 3, "ok": true },
        });
        assert_eq!(serde_json::from_str::<Value>(&line.json("T")).unwrap(), expected);
    }

    #[test]
    fn client_text_starts_no_line_and_controls_no_terminal() {
        let name = "a\n\r\x1b[2J\x7f\u{9b}\u{2028}\u{202e}\"b";
        let line = line_of(|| warn!(plain = name, displayed = %name, "from {name}"));
        for written in [line.text("T", false), line.json("T")] {
            assert!(written.chars().all(|c| matches!(c, ' '..='~')), "{written:?}");
        }
        let parsed: Value = serde_json::from_str(&line.json("T")).unwrap();
        assert_eq!(parsed["fields"], json!({ "plain": name, "displayed": name }));
    }

    #[test]
    fn long_value_is_truncated_at_a_character() {
        let line = line_of(|| warn!(group = %"€".repeat(10_000)));
        let expected = format!("{}.. (30000 bytes)", "€".repeat(VALUE_BYTES_MAX / 3));
        assert_eq!(line.fields.get("group").unwrap(), expected);
    }
}
