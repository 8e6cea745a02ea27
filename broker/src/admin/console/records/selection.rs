//! The parameters of `/api/records`, and the range of offsets that they select in a partition.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    str::FromStr,
    sync::Arc,
};

use serdes::{Conditions, Decoder, Filter, Registry};

use super::{
    super::{error::ApiError, query::Query},
    payload::Limits,
    reader::Direction,
    scan::Wanted,
};

/// The limit on the partitions of one request.
const PARTITIONS_MAX: usize = 64;

const RECORDS_DEFAULT: usize = 100;
const RECORDS_MAX: usize = 500;

/// The limit on the conditions on headers, and on those on fields, each of which reads the record.
const CONDITIONS_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Oldest,
    /// The only start that reads backwards.
    Newest,
    /// Nothing: the response only reports where a live tail begins.
    End,
    Offset(i64),
    /// Milliseconds since 1970.
    Time(i64),
}

#[derive(Debug)]
pub(super) struct Selection {
    pub(super) partitions: BTreeSet<i32>,
    pub(super) start: Start,
    /// The lowest offset to read, by partition.
    pub(super) after: BTreeMap<i32, i64>,
    /// The offset to stop at, by partition.
    before: BTreeMap<i32, i64>,
    pub(super) wanted: Wanted,
}

impl Selection {
    pub(super) fn parse(
        query: &Query,
        topic: &str,
        partition_count: usize,
        registry: Option<Arc<Registry>>,
    ) -> Result<Self, ApiError> {
        let non_negative = |name: &str| match query.number::<i64>(name)? {
            Some(number @ 0..) => Ok(number),
            _ => Err(ApiError::bad_request(format!("from={name} needs {name}=N, at least 0"))),
        };
        let start = match query.choice("from", &["newest", "oldest", "end", "offset", "time"])? {
            "newest" => Start::Newest,
            "oldest" => Start::Oldest,
            "end" => Start::End,
            "offset" => Start::Offset(non_negative("offset")?),
            _ => Start::Time(non_negative("time")?),
        };
        let (limit, limits) = match query.choice("values", &["preview", "full", "whole"])? {
            "preview" => (query.limit(RECORDS_DEFAULT, RECORDS_MAX)?, Limits::PREVIEW),
            "full" => (query.limit(1, 1)?, Limits::FULL),
            _ => (query.limit(1, 1)?, Limits::WHOLE),
        };
        let format = |name| parsed(name, query.text(name).unwrap_or("auto"));
        let isolation = query.choice("isolation", &["read_committed", "read_uncommitted"])?;
        Ok(Self {
            partitions: partitions(query.text("partitions"), partition_count)?,
            start,
            after: positions(query, "after")?,
            before: positions(query, "before")?,
            wanted: Wanted {
                direction: match start {
                    Start::Newest => Direction::Backwards,
                    _ => Direction::Forwards,
                },
                limit,
                filter: filter(query)?,
                decoder: Decoder::new(
                    topic,
                    format("key_format")?,
                    format("value_format")?,
                    registry,
                ),
                is_committed_only: isolation == "read_committed",
                limits,
            },
        })
    }

    /// The time before which no record is wanted.
    pub(super) fn start_time(&self) -> Option<i64> {
        let since = self.wanted.filter.time.as_ref().map(|it| it.start).filter(|it| *it > 0);
        match self.start {
            Start::Time(time) => since.max(Some(time)),
            _ => since,
        }
    }

    /// The offsets to read, within `log`. `at_time` is the first offset at or after the start time.
    /// An end time bounds no offset, because a late record may have an early timestamp.
    pub(super) fn range(
        &self,
        partition: i32,
        log: &Range<i64>,
        at_time: Option<i64>,
    ) -> Range<i64> {
        let end = self.before.get(&partition).map_or(log.end, |before| log.end.min(*before));
        let wanted = match self.start {
            Start::Oldest | Start::Newest | Start::Time(_) => log.start,
            Start::End => end,
            Start::Offset(offset) => offset,
        };
        let wanted = self.start_time().map_or(wanted, |_| wanted.max(at_time.unwrap_or(end)));
        let lowest = self.after.get(&partition).map_or(log.start, |after| log.start.max(*after));
        wanted.max(lowest).min(end)..end
    }
}

/// Parses a list such as `0-3,7`. The default is the topic's first partitions.
fn partitions(text: Option<&str>, count: usize) -> Result<BTreeSet<i32>, ApiError> {
    let Some(text) = text else { return Ok((0..).take(count.min(PARTITIONS_MAX)).collect()) };
    let refuse = |reason: String| ApiError::bad_request(format!("partitions={text}: {reason}"));
    let mut selected = BTreeSet::new();
    for part in text.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let range = first.trim().parse::<i32>().ok().zip(last.trim().parse::<i32>().ok());
        let Some((first, last)) = range.filter(|(first, last)| first <= last) else {
            return Err(refuse("expected numbers and ranges, such as 0-3,7".to_owned()));
        };
        if !usize::try_from(last).is_ok_and(|last| last < count) {
            return Err(refuse(format!("the last partition is {}", count.saturating_sub(1))));
        }
        selected.extend((first..=last).take(PARTITIONS_MAX + 1));
        if selected.len() > PARTITIONS_MAX {
            return Err(refuse(format!("at most {PARTITIONS_MAX} partitions are read at once")));
        }
    }
    Ok(selected)
}

/// Parses a list such as `0:15,1:20`.
fn positions(query: &Query, name: &str) -> Result<BTreeMap<i32, i64>, ApiError> {
    let Some(text) = query.text(name) else { return Ok(BTreeMap::new()) };
    let position = |part: &str| {
        let (partition, offset) = part.split_once(':')?;
        Some((partition.parse().ok()?, offset.parse().ok().filter(|offset: &i64| *offset >= 0)?))
    };
    text.split(',').map(position).collect::<Option<_>>().ok_or_else(|| {
        ApiError::bad_request(format!(
            "{name}={text}: expected PARTITION:OFFSET, such as 0:15,1:20"
        ))
    })
}

fn filter(query: &Query) -> Result<Filter, ApiError> {
    let mut filter = Filter::default();
    if let Some(text) = query.text("q") {
        filter.search(text).map_err(|reason| ApiError::bad_request(format!("q: {reason}")))?;
    }
    filter.key = query.text("key").map(Vec::from);
    filter.headers = conditions(query, "header")?;
    filter.fields = conditions(query, "field")?;
    filter.time = match (query.number("since")?, query.number("until")?) {
        (None, None) => None,
        (Some(since), Some(until)) if since >= until => {
            return Err(ApiError::bad_request("the start time is not before the end time"));
        }
        (since, until) => Some(since.unwrap_or(i64::MIN)..until.unwrap_or(i64::MAX)),
    };
    Ok(filter)
}

/// Parses conditions that are joined by ` && `.
fn conditions<T: FromStr<Err = String>>(query: &Query, name: &str) -> Result<Vec<T>, ApiError> {
    let conditions = query
        .text(name)
        .map(|text| parsed::<Conditions<T>>(name, text))
        .transpose()?
        .map_or_else(Vec::new, |it| it.0);
    if conditions.len() > CONDITIONS_MAX {
        return Err(ApiError::bad_request(format!("{name} has over {CONDITIONS_MAX} conditions")));
    }
    Ok(conditions)
}

fn parsed<T: FromStr<Err = String>>(name: &str, text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|reason| ApiError::bad_request(format!("{name} {text}: {reason}")))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prop_assert, proptest};

    use super::*;

    fn parse(query: &str) -> Result<Selection, ApiError> {
        Selection::parse(&Query::parse(query), "orders", 100, None)
    }

    #[test]
    fn range_stays_within_the_log_and_the_positions() {
        let range = |query, at_time| parse(query).unwrap().range(0, &(10..20), at_time);
        assert_eq!(range("from=oldest", None), 10..20);
        assert_eq!(range("from=end", None), 20..20);
        assert_eq!(range("from=offset&offset=3", None), 10..20);
        assert_eq!(range("from=offset&offset=9223372036854775807", None), 20..20);
        assert_eq!(range("from=time&time=5&after=0:14,1:19", Some(12)), 14..20);
        assert_eq!(range("from=time&time=5", None), 20..20);
        assert_eq!(range("since=5&until=6", Some(12)), 12..20);
        assert_eq!(range("until=6", None), 10..20);
        assert_eq!(range("after=0:12&before=0:15", None), 12..15);
        // Retention has passed the position, or the topic was created again.
        assert!(range("before=0:5", None).is_empty());
        assert_eq!(range("after=0:500", None), 20..20);
    }

    #[test]
    fn partitions_are_bounded() {
        assert_eq!(parse("").unwrap().partitions.len(), PARTITIONS_MAX);
        assert_eq!(parse("partitions=7, 0-2").unwrap().partitions, [0, 1, 2, 7].into());
        for text in ["100", "0-64", "0-2147483647", "3-1", "-1", "a", "1,"] {
            assert!(parse(&format!("partitions={text}")).is_err(), "{text}");
        }
    }

    #[test]
    fn malformed_parameters_are_refused() {
        for query in [
            "from=offset",
            "from=time&time=-2",
            "after=0",
            "before=0:-1",
            "values=full&limit=2",
            "values=whole&limit=2",
            "key_format=int7",
            "header==a",
            "field=a..b",
            &format!("field=a{}", "+%26%26+a".repeat(CONDITIONS_MAX)),
            "since=5&until=5",
        ] {
            assert!(parse(query).is_err(), "{query}");
        }
    }

    const ANY_PARAMETER: &str = "from=(oldest|end|offset&offset=[0-9]{1,19}|time&time=[0-9])|\
        (after|before)=0:[0-9]{1,2}|\
        (partitions|after|since|until|limit|q|header|field)=([-0-9,:.=é+]|%ff|2147483647){0,4}";

    proptest! {
        #[test]
        fn any_query_is_refused_or_stays_within_the_limits(parameters in vec(ANY_PARAMETER, 0..4)) {
            let Ok(selection) = parse(&parameters.join("&")) else { return Ok(()) };
            prop_assert!(selection.partitions.len() <= PARTITIONS_MAX);
            prop_assert!(selection.partitions.iter().all(|it| (0..100).contains(it)));
            prop_assert!(selection.wanted.limit <= RECORDS_MAX);
            let range = selection.range(0, &(10..20), Some(12));
            prop_assert!(range.is_empty() || (10 <= range.start && range.end <= 20), "{range:?}");
        }
    }
}
