//! The files that Confluent's clients import without registering them.

use std::{collections::BTreeMap, sync::LazyLock};

use prost_reflect::{DescriptorPool, prost::Message as _};

use super::{File, Message, deserialize, parse, symbols::Symbols};
use crate::{error::Result, limits::Budget};

/// The files that define options. A schema may set those without importing them, as in Confluent's registry.
pub(super) const IMPLICIT: [&str; 2] = [DESCRIPTOR, "confluent/meta.proto"];

const DESCRIPTOR: &str = "google/protobuf/descriptor.proto";

/// Each directory, with the names of its files.
const DIRECTORIES: [(&str, &str); 6] = [
    (
        "google/protobuf",
        "any api descriptor duration empty field_mask source_context struct timestamp type wrappers",
    ),
    ("google/protobuf/compiler", "plugin"),
    (
        "google/type",
        "calendar_period color date datetime dayofweek decimal expr fraction interval latlng
         localized_text money month phone_number postal_address quaternion timeofday",
    ),
    ("confluent", "meta"),
    ("confluent/type", "decimal variant"),
    ("confluent/types", "decimal"),
];

/// Enough to read the files of `google/protobuf`, which define the options themselves. Their other options are only
/// annotations, and are left out.
const RECORD_OPTIONS: &str = "package google.protobuf;
    message FileOptions {}
    message MessageOptions { optional bool map_entry = 7; }
    message FieldOptions { optional bool packed = 2; }
    message OneofOptions {} message EnumOptions {} message EnumValueOptions {}
    message ExtensionRangeOptions {}";

/// The parts of `descriptor.proto` that are newer than the library's copy, and that a proto2 or proto3 file may use.
const DESCRIPTOR_ADDITIONS: &str = "
    message FieldOptions {
      optional FeatureSupport feature_support = 22;
      message FeatureSupport { optional Edition edition_introduced = 1;
        optional Edition edition_deprecated = 2; optional string deprecation_warning = 3;
        optional Edition edition_removed = 4; optional string removal_error = 5; } }
    message EnumValueOptions { optional FieldOptions.FeatureSupport feature_support = 4; }
    message FeatureSet { extensions 1002 to 9994, 10000; }
    enum Edition { EDITION_LEGACY = 900; EDITION_2024 = 1001; EDITION_2026 = 1002;
      EDITION_MAX = 2147483647; }";

/// By the path that imports them.
pub(super) static FILES: LazyLock<BTreeMap<String, File>> = LazyLock::new(|| {
    let mut files = BTreeMap::new();
    for (directory, names) in DIRECTORIES {
        for name in names.split_whitespace() {
            let (path, budget) = (format!("{directory}/{name}.proto"), Budget::default());
            let file = match text(directory, name) {
                Some(text) => parse::file(&text, &budget),
                None => from_library(&path, &budget),
            };
            files.insert(path, file.expect("a built-in file is valid"));
        }
    }
    files
});

/// prost-reflect has the descriptors of `google/protobuf`.
fn from_library(path: &str, budget: &Budget) -> Result<File> {
    let file = DescriptorPool::global().get_file_by_name(path).expect("the library has the file");
    let bytes = file.file_descriptor_proto().encode_to_vec();

    let options = parse::file(RECORD_OPTIONS, budget)?;
    let symbols = Symbols::new([&options], budget)?;
    let mut file = deserialize::file(&bytes, &symbols)?;

    if path == DESCRIPTOR {
        merge(&mut file.body, parse::file(DESCRIPTOR_ADDITIONS, budget)?.body);
    }
    Ok(file)
}

/// Adds fields, ranges and types. A type that `parent` already has gains the members of the added one.
fn merge(parent: &mut Message, added: Message) {
    parent.fields.extend(added.fields);
    parent.extensions.extend(added.extensions);

    for (types, added_types) in
        [(&mut parent.messages, added.messages), (&mut parent.enums, added.enums)]
    {
        for added_type in added_types {
            match types.iter().position(|known| known.name == added_type.name) {
                Some(position) => merge(&mut types[position], added_type),
                None => types.push(added_type),
            }
        }
    }
}

/// The declarations of a file that the library lacks.
fn text(directory: &str, name: &str) -> Option<String> {
    let body = match (directory, name) {
        ("google/type", name) => google_type(name)?,
        ("confluent", "meta") => {
            "message Meta { string doc = 1; map<string, string> params = 2;
               repeated string tags = 3; repeated Rule rules = 4; }
             message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
            extend google.protobuf.FileOptions { Meta file_meta = 1088; }
            extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
            extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
            extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
            extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"
        }
        ("confluent/type", "decimal") => {
            "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }"
        }
        ("confluent/type", "variant") => "message Variant { bytes metadata = 1; bytes value = 2; }",
        // The path in older Python clients.
        ("confluent/types", "decimal") => "import public 'confluent/type/decimal.proto';",
        _ => return None,
    };
    Some(format!("syntax = 'proto3'; package {}; {body}", directory.replace('/', ".")))
}

fn google_type(file: &str) -> Option<&'static str> {
    Some(match file {
        "calendar_period" => {
            "enum CalendarPeriod { CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2;
               FORTNIGHT = 3; MONTH = 4; QUARTER = 5; HALF = 6; YEAR = 7; }"
        }
        "color" => {
            "import 'google/protobuf/wrappers.proto';
             message Color { float red = 1; float green = 2; float blue = 3;
               google.protobuf.FloatValue alpha = 4; }"
        }
        "date" => "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }",
        "datetime" => {
            "import 'google/protobuf/duration.proto';
             message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4;
               int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
               oneof time_offset { google.protobuf.Duration utc_offset = 8;
                 TimeZone time_zone = 9; } }
             message TimeZone { string id = 1; string version = 2; }"
        }
        "dayofweek" => {
            "enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3;
               THURSDAY = 4; FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }"
        }
        "decimal" => "message Decimal { string value = 1; }",
        "expr" => {
            "message Expr { string expression = 1; string title = 2; string description = 3;
               string location = 4; }"
        }
        "fraction" => "message Fraction { int64 numerator = 1; int64 denominator = 2; }",
        "interval" => {
            "import 'google/protobuf/timestamp.proto';
             message Interval { google.protobuf.Timestamp start_time = 1;
               google.protobuf.Timestamp end_time = 2; }"
        }
        "latlng" => "message LatLng { double latitude = 1; double longitude = 2; }",
        "localized_text" => "message LocalizedText { string text = 1; string language_code = 2; }",
        "money" => "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
        "month" => {
            "enum Month { MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4;
               MAY = 5; JUNE = 6; JULY = 7; AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10;
               NOVEMBER = 11; DECEMBER = 12; }"
        }
        "phone_number" => {
            "message PhoneNumber { message ShortCode { string region_code = 1; string number = 2; }
               oneof kind { string e164_number = 1; ShortCode short_code = 2; }
               string extension = 3; }"
        }
        "postal_address" => {
            "message PostalAddress { int32 revision = 1; string region_code = 2;
               string language_code = 3; string postal_code = 4; string sorting_code = 5;
               string administrative_area = 6; string locality = 7; string sublocality = 8;
               repeated string address_lines = 9; repeated string recipients = 10;
               string organization = 11; }"
        }
        "quaternion" => {
            "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }"
        }
        "timeofday" => {
            "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3;
               int32 nanos = 4; }"
        }
        _ => return None,
    })
}
