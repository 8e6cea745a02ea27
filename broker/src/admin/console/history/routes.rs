//! `/api/traffic` and `/api/lag`: the samples of all brokers, for the cluster, a topic or a group.

use base::{
    metrics::history::Resolution,
    security::{Operation, Resource},
};
use controller::join::join_all;
use protocol::{
    ErrorCode,
    api::describe_history::{
        BYTES_IN, BYTES_OUT, DescribeHistoryRequest, DescribeHistoryResponse, RECORDS_IN,
    },
};
use serde_json::{Value, json};

use super::merge;
use crate::admin::console::{error::ApiError, query::Query, source::Source};

/// How long after its end an incomplete interval is left out, because a broker may yet sample it.
const SETTLE_MS: i64 = 4000;

/// The responses of the brokers for the intervals of one range.
struct Samples {
    request: DescribeHistoryRequest,
    /// The time of the request.
    now: i64,
    responses: Vec<DescribeHistoryResponse>,
    /// The unfenced brokers that did not respond, are too old, or take no samples.
    missing_brokers: Vec<i32>,
}

pub(in crate::admin::console) async fn traffic(
    source: &Source<'_>,
    query: &Query,
) -> Result<Value, ApiError> {
    let mut selection = DescribeHistoryRequest::default();
    match query.text("topic") {
        Some(name) => selection.topic_id = source.topic(name, Operation::Describe)?.id,
        None => source.require(Operation::Describe, Resource::Cluster)?,
    }
    let samples = Samples::collect(source, query, selection).await?;
    let responses = &samples.responses;
    let is_partial = |index| merge::is_partial(responses, BYTES_IN, index);
    let count =
        samples.settled(|it| merge::sum(responses, BYTES_IN, it).is_some() && !is_partial(it));
    let seconds = f64::from(samples.request.interval_ms) / 1000.0;
    let rates = |measure| {
        // Three decimals keep the response short.
        let rate = |sum: i64| (sum as f64 / seconds * 1000.0).round() / 1000.0;
        Vec::from_iter((0..count).map(|index| merge::sum(responses, measure, index).map(rate)))
    };
    let mut body = samples.to_json(responses.iter().any(|it| it.is_limited));
    body["bytes_in"] = json!(rates(BYTES_IN));
    body["bytes_out"] = json!(rates(BYTES_OUT));
    body["records_in"] = json!(rates(RECORDS_IN));
    body["is_partial"] = (0..count).map(is_partial).collect();
    Ok(body)
}

pub(in crate::admin::console) async fn group_lag(
    source: &Source<'_>,
    query: &Query,
) -> Result<Value, ApiError> {
    let group = query.required("group")?;
    source.require(Operation::Describe, Resource::Group(group))?;
    if i16::try_from(group.len()).is_err() {
        return Err(ApiError::bad_request("the group id is too long"));
    }
    let selection = DescribeHistoryRequest { group_id: Some(group.into()), ..Default::default() };
    let mut samples = Samples::collect(source, query, selection).await?;
    merge::retain_topics(&mut samples.responses, |id| {
        source.image.topics().by_id(id).is_some_and(|it| source.viewer.sees_topic(&it.name))
    });
    let lag = |index| merge::lag(&samples.responses, index);
    let lags: Vec<_> = (0..samples.settled(|it| lag(it).is_some())).map(lag).collect();
    // A broker at its limit cannot tell whether it coordinated the group.
    let is_limited = lags.last() == Some(&None) && samples.responses.iter().any(|it| it.is_limited);
    let mut body = samples.to_json(is_limited);
    body["lag"] = json!(lags);
    Ok(body)
}

impl Samples {
    async fn collect(
        source: &Source<'_>,
        query: &Query,
        selection: DescribeHistoryRequest,
    ) -> Result<Self, ApiError> {
        let (resolution, count) = match query.choice("range", &["5m", "1h"])? {
            "5m" => (Resolution::Fine, 150),
            _ => (Resolution::Coarse, 120),
        };
        let (now, interval_ms) = (source.broker.env.clock.now().0, resolution.interval_ms());
        let request = DescribeHistoryRequest {
            interval_ms: i32::try_from(interval_ms).expect("an interval is short"),
            first_timestamp: (now.div_euclid(interval_ms) - i64::from(count) + 1) * interval_ms,
            count,
            ..selection
        };
        let brokers: Vec<_> = source.image.brokers().unfenced().map(|it| it.id).collect();
        let mut calls = Vec::new();
        for id in &brokers {
            calls.push(source.call(*id, &request));
        }
        let results = join_all(calls).await;
        let (mut responses, mut missing_brokers) = (Vec::new(), Vec::new());
        for (id, result) in brokers.into_iter().zip(results) {
            match result {
                // The broker has yet to learn of a new topic.
                Ok(it) if it.error_code == ErrorCode::UnknownTopicId => {}
                Ok(it) if !source.is_ok(id, "DescribeHistory", it.error_code) => {}
                Ok(it) if request.group_id.is_some() || !it.series.is_empty() => responses.push(it),
                _ => missing_brokers.push(id.0),
            }
        }
        Ok(Self { request, now, responses, missing_brokers })
    }

    /// The number of intervals, without the newest ones that may yet become complete.
    fn settled(&self, is_complete: impl Fn(usize) -> bool) -> usize {
        let DescribeHistoryRequest { first_timestamp, interval_ms, count, .. } = self.request;
        let ends = (0..count).map(|it| first_timestamp + i64::from(it) * i64::from(interval_ms));
        let mut intervals = ends.enumerate();
        let last = intervals.rfind(|(it, end)| self.now - end >= SETTLE_MS || is_complete(*it));
        last.map_or(0, |(index, _)| index + 1)
    }

    fn to_json(&self, is_limited: bool) -> Value {
        json!({
            "interval_ms": self.request.interval_ms,
            "first_timestamp": self.request.first_timestamp,
            "is_limited": is_limited,
            "missing_brokers": self.missing_brokers,
        })
    }
}
