//! Reads the gauges and the cumulative sums of an OpenTelemetry `MetricsData` message. Kafka's
//! clients send no other kinds.

use std::borrow::Cow;

use super::protobuf::{Malformed, Value, for_each_field, for_each_nested};

// The field numbers in OpenTelemetry's `metrics.proto` and `common.proto`.
const DATA_RESOURCE_METRICS: u64 = 1;
const RESOURCE_METRICS_RESOURCE: u64 = 1;
const RESOURCE_METRICS_SCOPES: u64 = 2;
const RESOURCE_ATTRIBUTES: u64 = 1;
const SCOPE_METRICS: u64 = 2;
const METRIC_NAME: u64 = 1;
const METRIC_GAUGE: u64 = 5;
const METRIC_SUM: u64 = 7;
const POINTS: u64 = 1;
const SUM_TEMPORALITY: u64 = 2;
const SUM_IS_MONOTONIC: u64 = 3;
const POINT_DOUBLE: u64 = 4;
const POINT_INTEGER: u64 = 6;
const POINT_ATTRIBUTES: u64 = 7;
const ATTRIBUTE_KEY: u64 = 1;
const ATTRIBUTE_VALUE: u64 = 2;
const ANY_STRING: u64 = 1;
const ANY_BOOLEAN: u64 = 2;
const ANY_INTEGER: u64 = 3;
const ANY_DOUBLE: u64 = 4;

const TEMPORALITY_DELTA: u64 = 1;

/// The receiver of a message's contents.
pub(super) trait Visitor {
    /// An attribute of the client, such as its group id.
    fn resource_attribute(&mut self, key: &str, value: &str);

    /// Starts a metric. Its points are skipped unless this returns true.
    fn metric(&mut self, name: &str, is_counter: bool) -> bool;

    /// An attribute of the next point, such as its topic.
    fn point_attribute(&mut self, key: &str, value: &str);

    /// Ends a point of the current metric. It may have no value.
    fn point(&mut self, value: Option<f64>);
}

pub(super) fn read(data: &[u8], visitor: &mut impl Visitor) -> Result<(), Malformed> {
    for_each_nested(data, DATA_RESOURCE_METRICS, |of_resource| {
        for_each_nested(of_resource, RESOURCE_METRICS_RESOURCE, |resource| {
            for_each_nested(resource, RESOURCE_ATTRIBUTES, |attribute| {
                read_attribute(attribute)
                    .map(|(key, value)| visitor.resource_attribute(key, &value))
            })
        })?;
        for_each_nested(of_resource, RESOURCE_METRICS_SCOPES, |scope| {
            for_each_nested(scope, SCOPE_METRICS, |metric| read_metric(metric, visitor))
        })
    })
}

fn read_metric(metric: &[u8], visitor: &mut impl Visitor) -> Result<(), Malformed> {
    let (mut name, mut points) = ("", None);
    for_each_field(metric, |number, value| {
        match (number, value) {
            (METRIC_NAME, Value::Bytes(bytes)) => name = text(bytes)?,
            (METRIC_GAUGE | METRIC_SUM, Value::Bytes(bytes)) => points = Some(bytes),
            _ => {}
        }
        Ok(())
    })?;
    let Some(points) = points else { return Ok(()) };
    // A gauge has neither of these fields.
    let (mut is_delta, mut is_counter) = (false, false);
    for_each_field(points, |number, value| {
        match (number, value) {
            (SUM_TEMPORALITY, Value::Varint(kind)) => is_delta = kind == TEMPORALITY_DELTA,
            (SUM_IS_MONOTONIC, Value::Varint(flag)) => is_counter = flag != 0,
            _ => {}
        }
        Ok(())
    })?;
    if is_delta || !visitor.metric(name, is_counter) {
        return Ok(());
    }
    for_each_nested(points, POINTS, |point| read_point(point, visitor))
}

fn read_point(point: &[u8], visitor: &mut impl Visitor) -> Result<(), Malformed> {
    let mut measured = None;
    for_each_field(point, |number, value| {
        match (number, value) {
            (POINT_DOUBLE, Value::Fixed64(bits)) => measured = Some(f64::from_bits(bits)),
            (POINT_INTEGER, Value::Fixed64(bits)) => measured = Some(bits.cast_signed() as f64),
            (POINT_ATTRIBUTES, Value::Bytes(attribute)) => {
                let (key, value) = read_attribute(attribute)?;
                visitor.point_attribute(key, &value);
            }
            _ => {}
        }
        Ok(())
    })?;
    visitor.point(measured);
    Ok(())
}

/// A key and its value as text. The value is empty unless it is a scalar.
fn read_attribute(attribute: &[u8]) -> Result<(&str, Cow<'_, str>), Malformed> {
    let (mut key, mut any, mut scalar) = ("", &[][..], Cow::Borrowed(""));
    for_each_field(attribute, |number, value| {
        match (number, value) {
            (ATTRIBUTE_KEY, Value::Bytes(bytes)) => key = text(bytes)?,
            (ATTRIBUTE_VALUE, Value::Bytes(bytes)) => any = bytes,
            _ => {}
        }
        Ok(())
    })?;
    for_each_field(any, |number, value| {
        scalar = match (number, value) {
            (ANY_STRING, Value::Bytes(bytes)) => text(bytes)?.into(),
            (ANY_BOOLEAN, Value::Varint(flag)) => (flag != 0).to_string().into(),
            (ANY_INTEGER, Value::Varint(bits)) => bits.cast_signed().to_string().into(),
            (ANY_DOUBLE, Value::Fixed64(bits)) => format!("{:?}", f64::from_bits(bits)).into(),
            _ => return Ok(()),
        };
        Ok(())
    })?;
    Ok((key, scalar))
}

fn text(bytes: &[u8]) -> Result<&str, Malformed> {
    str::from_utf8(bytes).map_err(|_| Malformed)
}
