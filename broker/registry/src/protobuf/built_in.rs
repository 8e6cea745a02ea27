//! The files that Confluent's clients import without registering them.

/// The text of the file that this import names. Those of `google/protobuf` have only the names of their types.
pub fn text(name: &str) -> Option<String> {
    let (directory, file) = name.strip_suffix(".proto")?.rsplit_once('/')?;
    let body = match (directory, file) {
        ("google/type", file) => google_type(file)?,
        ("google/protobuf", file) => &google_protobuf(file)?,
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

/// The standard options, which every file may use.
pub(super) const OPTIONS: &str = "package google.protobuf;
    message FileOptions {
        string java_package = 1; string java_outer_classname = 8; OptimizeMode optimize_for = 9;
        bool java_multiple_files = 10; string go_package = 11; bool cc_generic_services = 16;
        bool java_generic_services = 17; bool py_generic_services = 18; bool deprecated = 23;
        bool java_generate_equals_and_hash = 20; bool java_string_check_utf8 = 27;
        bool cc_enable_arenas = 31; string objc_class_prefix = 36; string csharp_namespace = 37;
        string swift_prefix = 39; string php_class_prefix = 40; string php_namespace = 41;
        string php_metadata_namespace = 44; string ruby_package = 45;
        enum OptimizeMode { SPEED = 1; CODE_SIZE = 2; LITE_RUNTIME = 3; }
    }
    message MessageOptions { bool no_standard_descriptor_accessor = 2; bool deprecated = 3; bool map_entry = 7; }
    message FieldOptions {
        CType ctype = 1; bool packed = 2; bool deprecated = 3; bool lazy = 5; JSType jstype = 6; bool debug_redact = 16;
        enum CType { STRING = 0; CORD = 1; STRING_PIECE = 2; }
        enum JSType { JS_NORMAL = 0; JS_STRING = 1; JS_NUMBER = 2; }
    }
    message OneofOptions {}
    message EnumOptions { bool allow_alias = 2; bool deprecated = 3; }
    message EnumValueOptions { bool deprecated = 1; bool debug_redact = 3; }
    message ServiceOptions { bool deprecated = 33; }
    message MethodOptions {
        bool deprecated = 33; IdempotencyLevel idempotency_level = 34;
        enum IdempotencyLevel { IDEMPOTENCY_UNKNOWN = 0; NO_SIDE_EFFECTS = 1; IDEMPOTENT = 2; }
    }";

fn google_protobuf(file: &str) -> Option<String> {
    let (messages, others) = match file {
        "any" => ("Any", ""),
        "api" => ("Api Method Mixin", ""),
        "descriptor" => (
            "FileDescriptorSet FileDescriptorProto DescriptorProto EnumDescriptorProto ExtensionRangeOptions",
            "message FieldDescriptorProto { enum Type {} enum Label {} }",
        ),
        "duration" => ("", "message Duration { int64 seconds = 1; int32 nanos = 2; }"),
        "empty" => ("Empty", ""),
        "field_mask" => ("FieldMask", ""),
        "source_context" => ("SourceContext", ""),
        "struct" => ("Struct Value ListValue", "enum NullValue { NULL_VALUE = 0; }"),
        "timestamp" => ("", "message Timestamp { int64 seconds = 1; int32 nanos = 2; }"),
        "type" => ("Type Field Enum EnumValue Option", "enum Syntax {}"),
        "wrappers" => (
            "DoubleValue FloatValue Int64Value UInt64Value Int32Value UInt32Value BoolValue StringValue BytesValue",
            "",
        ),
        _ => return None,
    };
    Some(
        messages
            .split_whitespace()
            .flat_map(|name| ["message ", name, " {} "])
            .chain([others])
            .collect(),
    )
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
