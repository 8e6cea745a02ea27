//! The flags that select how records are printed.

use std::io::{self, Write};

use clap::Args;
use serdes::Part;

use super::{
    columns::Columns,
    format_string::{Field, Nulls, Template},
    json,
    shown::Shown,
};
use crate::{
    Error,
    escape::{SyntaxError, unescape},
    output::{Format, Output},
};

#[derive(Debug, Args)]
#[command(next_help_heading = "Record output")]
pub(super) struct Layout {
    /// Print each record with this format string. The syntax is described below.
    #[arg(
        id = "format_string",
        long = "format",
        short = 'f',
        value_name = "FORMAT",
        allow_hyphen_values = true,
        conflicts_with_all = ["delimiter", "key_separator", "columns", "json"]
    )]
    format: Option<Template>,
    /// Print keys, with this separator between key and value.
    #[arg(long, short = 'K', value_name = "SEPARATOR", value_parser = unescape_text)]
    key_separator: Option<Bytes>,
    /// Print this after each record, instead of a newline.
    #[arg(long, short = 'D', value_name = "DELIMITER", value_parser = unescape_text)]
    delimiter: Option<Bytes>,
    /// Print NULL for a null key or value, instead of nothing.
    #[arg(short = 'Z', long)]
    show_nulls: bool,
    /// Print this text for a null key or value.
    #[arg(long, value_name = "TEXT", conflicts_with = "show_nulls", value_parser = unescape_text)]
    null_marker: Option<Bytes>,
    #[command(flatten)]
    columns: ColumnOptions,
    /// Print JSON, as -o json does.
    #[arg(short = 'J')]
    json: bool,
}

/// The columns of Kafka's console consumer.
#[derive(Debug, Args)]
#[group(id = "columns", multiple = true)]
struct ColumnOptions {
    /// Print timestamps, as Kafka's console consumer does.
    #[arg(long)]
    print_timestamp: bool,
    /// Print partitions.
    #[arg(long)]
    print_partition: bool,
    /// Print offsets.
    #[arg(long)]
    print_offset: bool,
    /// Print headers.
    #[arg(long)]
    print_headers: bool,
    /// Print keys.
    #[arg(long)]
    print_key: bool,
    /// A property of Kafka's console consumer, such as print.key=true.
    #[arg(long, visible_alias = "formatter-property", value_name = "NAME=VALUE")]
    #[arg(value_parser = property)]
    property: Vec<String>,
}

/// A byte string as one flag value. Clap would treat a `Vec` as several values.
type Bytes = Box<[u8]>;

/// The text that `-Z` prints for null.
const NULL: &[u8; 4] = b"NULL";

/// Prints records as JSON or with a template.
#[derive(Debug)]
pub(super) enum Printer {
    Json,
    Text {
        template: Template,
        /// The text for null keys and values; `null_header` is the text for null header values.
        null: Bytes,
        null_header: Bytes,
    },
}

impl Layout {
    pub(super) fn printer(&self, output: &Output) -> Result<Printer, Error> {
        let is_json = self.json || output.format == Format::Json;
        if is_json && self.format.is_some() {
            return Err(Error::Usage("--format cannot be combined with -o json".to_owned()));
        }
        if is_json {
            return Ok(Printer::Json);
        }
        let requested = self.columns.columns();
        let (null, null_header): (Bytes, Bytes) = match (self.null_text(), &requested) {
            (Some(text), _) => (text.into(), text.into()),
            (None, Some(columns)) => (columns.null.clone().into(), columns.null.clone().into()),
            // The same defaults as kcat.
            (None, None) => (Bytes::default(), (*NULL).into()),
        };
        let mut columns = requested.unwrap_or_default();
        if let Some(separator) = &self.key_separator {
            columns.key = true;
            columns.separator = separator.to_vec();
        }
        if let Some(delimiter) = &self.delimiter {
            columns.line_end = delimiter.to_vec();
        }
        let template = self.format.clone().unwrap_or_else(|| columns.template());
        Ok(Printer::Text { template, null, null_header })
    }

    /// The text for null that the flags select. Unlike kcat, it is not printed for empty keys and
    /// values.
    fn null_text(&self) -> Option<&[u8]> {
        if self.show_nulls { Some(NULL.as_slice()) } else { self.null_marker.as_deref() }
    }
}

impl ColumnOptions {
    /// `None` if no column flag or property was given.
    fn columns(&self) -> Option<Columns> {
        let mut columns = Columns {
            timestamp: self.print_timestamp,
            partition: self.print_partition,
            offset: self.print_offset,
            headers: self.print_headers,
            key: self.print_key,
            ..Columns::default()
        };
        for property in &self.property {
            columns.set(property).expect("clap has validated the property");
        }
        (!self.property.is_empty() || columns != Columns::default()).then_some(columns)
    }
}

impl Printer {
    pub(super) fn needs_delivery_count(&self) -> bool {
        matches!(self, Self::Text { template, .. } if template.has(Field::DeliveryCount))
    }

    /// Whether the output depends on the content of a part, which must then be decoded.
    pub(super) fn shows(&self, part: Part) -> bool {
        let fields: &[Field] = match part {
            Part::Key => &[Field::Key, Field::KeyLength],
            Part::Value => &[Field::Value, Field::ValueLength, Field::ValueLengthInBinary],
        };
        match self {
            Self::Json => true,
            Self::Text { template, .. } => fields.iter().any(|field| template.has(*field)),
        }
    }

    /// Prints one record.
    pub(super) fn print(&self, shown: &Shown<'_>, out: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Json => json::print(shown, out),
            Self::Text { template, null, null_header } => {
                let nulls = Nulls { text: null, header_text: null_header };
                template.print(shown, nulls, out)
            }
        }
    }
}

fn property(text: &str) -> Result<String, String> {
    Columns::default().set(text).map(|()| text.to_owned())
}

fn unescape_text(text: &str) -> Result<Bytes, SyntaxError> {
    unescape(text).map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use clap::Parser;
    use client::ConsumerRecord;
    use protocol::{
        LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicPartition, records::TimestampType,
    };

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        layout: Layout,
        #[command(flatten)]
        output: Output,
    }

    fn printed(arguments: &[&str]) -> Result<String, String> {
        let line = Line::try_parse_from([&["consume"], arguments].concat());
        let line = line.map_err(|error| error.to_string())?;
        let printer = line.layout.printer(&line.output).map_err(|error| error.to_string())?;
        let record = ConsumerRecord {
            partition: TopicPartition { topic: "orders".into(), partition: PartitionIndex(3) },
            offset: Offset(42),
            leader_epoch: LeaderEpoch(7),
            timestamp: Timestamp(1000),
            timestamp_type: TimestampType::LogAppendTime,
            key: None,
            value: Some(Bytes::from_static(b"value")),
            headers: vec![("a".to_owned(), None)],
        };
        let mut out = Vec::new();
        printer.print(&Shown::stored(&record), &mut out).unwrap();
        Ok(String::from_utf8(out).unwrap())
    }

    #[test]
    fn default_is_one_value_per_line() {
        assert_eq!(printed(&[]).unwrap(), "value\n");
        assert_eq!(printed(&["-D", r"\0"]).unwrap(), "value\0");
        assert_eq!(printed(&["-D", ""]).unwrap(), "value");
    }

    #[test]
    fn null_prints_empty_by_default() {
        assert_eq!(printed(&["-K", r"\t"]).unwrap(), "\tvalue\n");
        assert_eq!(printed(&["-K", ":", "-Z"]).unwrap(), "NULL:value\n");
        assert_eq!(printed(&["-f", "%k %h", "--null-marker", "-"]).unwrap(), "- a=-");
        assert_eq!(printed(&["-f", "%k %h"]).unwrap(), " a=NULL");
    }

    #[test]
    fn columns_match_the_console_consumer() {
        let native = ["--print-timestamp", "--print-headers", "--print-key"];
        let kafka_style = ["print.timestamp=true", "print.headers=true", "print.key=true"];
        let kafka_style = kafka_style.map(|property| format!("--property={property}"));
        let kafka_style = kafka_style.each_ref().map(String::as_str);
        for arguments in [native, kafka_style] {
            let line = printed(&arguments).unwrap();
            assert_eq!(line, "LogAppendTime:1000\ta:null\tnull\tvalue\n");
        }
        let offset = ["--print-offset", "-K", "|", "-Z"];
        assert_eq!(printed(&offset).unwrap(), "Offset:42|NULL|value\n");
    }

    #[test]
    fn both_json_flags_are_equivalent() {
        let json = printed(&["-J"]).unwrap();
        assert!(json.starts_with(r#"{"topic":"orders","partition":3,"#), "{json}");
        assert_eq!(printed(&["-o", "json"]).unwrap(), json);
    }

    #[test]
    fn format_conflicts_with_other_layout_flags() {
        let others: [&[&str]; 5] =
            [&["-K", ":"], &["-D", ";"], &["--print-key"], &["-J"], &["-o", "json"]];
        for other in others {
            let error_message = printed(&[&["-f", "%s"], other].concat()).unwrap_err();
            assert!(error_message.contains("--format"), "{error_message}");
        }
    }
}
