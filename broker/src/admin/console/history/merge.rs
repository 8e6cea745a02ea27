//! Merges the brokers' samples, interval by interval.

use protocol::{
    TopicId,
    api::describe_history::{BROKERS, DescribeHistoryResponse, HistorySeries, LAG},
};

/// The sum of one measure of traffic over the brokers that sampled the interval, if any did.
pub(super) fn sum(responses: &[DescribeHistoryResponse], measure: i8, index: usize) -> Option<i64> {
    known(responses, measure, index).reduce(i64::saturating_add)
}

/// Whether there is a sum, and it lacks a broker that was serving in the interval.
pub(super) fn is_partial(responses: &[DescribeHistoryResponse], measure: i8, index: usize) -> bool {
    let serving = known(responses, BROKERS, index).max().unwrap_or(0);
    let sampled = known(responses, measure, index).count();
    (1..usize::try_from(serving).unwrap_or(usize::MAX)).contains(&sampled)
}

/// A group's lag over the topics that are shown, from a broker that knew the lag in all of them. If
/// the coordinator changed within the interval, it is the higher of the two.
pub(super) fn lag(responses: &[DescribeHistoryResponse], index: usize) -> Option<i64> {
    let total = |response: &DescribeHistoryResponse| {
        let lags = response.series.iter().filter(|it| it.measure == LAG).map(|it| value(it, index));
        lags.reduce(|sum, lag| Some(sum?.saturating_add(lag?)))?
    };
    responses.iter().filter_map(total).max()
}

/// Removes the lag in the topics that are not shown.
pub(super) fn retain_topics(
    responses: &mut [DescribeHistoryResponse],
    is_shown: impl Fn(TopicId) -> bool,
) {
    for response in responses {
        response.series.retain(|it| it.topic_id == TopicId::ZERO || is_shown(it.topic_id));
    }
}

fn known(
    responses: &[DescribeHistoryResponse],
    measure: i8,
    index: usize,
) -> impl Iterator<Item = i64> {
    responses.iter().filter_map(move |response| {
        value(response.series.iter().find(|it| it.measure == measure)?, index)
    })
}

fn value(series: &HistorySeries, index: usize) -> Option<i64> {
    series.values.get(index).copied().filter(|value| *value >= 0)
}

#[cfg(test)]
mod tests {
    use protocol::{Uuid, api::describe_history::BYTES_IN};

    use super::*;

    /// Each series has its measure, the byte of its topic id, and its values.
    fn response(series: &[(i8, u8, [i64; 4])]) -> DescribeHistoryResponse {
        let series = series.iter().map(|(measure, topic, values)| HistorySeries {
            measure: *measure,
            topic_id: Uuid([*topic; 16]),
            values: values.to_vec(),
        });
        DescribeHistoryResponse { series: series.collect(), ..Default::default() }
    }

    #[test]
    fn sum_is_partial_while_a_serving_broker_has_no_sample() {
        // The second broker was serving, was then fenced, and has come back without its samples.
        let responses = [
            response(&[(BYTES_IN, 0, [-1, 5, 9, 5]), (BROKERS, 0, [2, 2, 1, 2])]),
            response(&[(BYTES_IN, 0, [-1, -1, -1, 4]), (BROKERS, 0, [-1, -1, -1, 2])]),
            response(&[]),
        ];
        let point = |it| (sum(&responses, BYTES_IN, it), is_partial(&responses, BYTES_IN, it));
        assert_eq!(
            [0, 1, 2, 3, 4].map(point),
            [(None, false), (Some(5), true), (Some(9), false), (Some(9), false), (None, false)]
        );
    }

    #[test]
    fn lag_follows_the_coordinator_and_omits_hidden_topics() {
        let mut responses = [
            response(&[
                (LAG, 0, [0, 0, -1, -1]),
                (LAG, 1, [3, 4, -1, -1]),
                (LAG, 2, [9, -1, -1, -1]),
            ]),
            response(&[(LAG, 0, [-1, -1, -1, 0]), (LAG, 2, [-1, -1, -1, 7])]),
            response(&[]),
        ];
        assert_eq!([0, 1, 2, 3].map(|it| lag(&responses, it)), [Some(12), None, None, Some(7)]);
        retain_topics(&mut responses, |topic| topic == Uuid([1; 16]));
        assert_eq!([0, 1, 2, 3].map(|it| lag(&responses, it)), [Some(3), Some(4), None, Some(0)]);
    }
}
