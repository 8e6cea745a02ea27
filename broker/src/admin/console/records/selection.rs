//! The parameters of `/api/records`, and the range of offsets that they select in a partition.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use regex::bytes::{Regex, RegexBuilder};

use super::{
    super::{error::ApiError, query::Query},
    payload::Limits,
    scan::Filter,
};

/// The limit on the partitions of one request.
const PARTITIONS_MAX: usize = 64;

const RECORDS_DEFAULT: usize = 100;
const RECORDS_MAX: usize = 500;
const SEARCH_BYTES_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Oldest,
    /// The last `limit` offsets, shared between the partitions.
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
    after: BTreeMap<i32, i64>,
    /// The offset to stop at, by partition.
    before: BTreeMap<i32, i64>,
    pub(super) filter: Filter,
}

impl Selection {
    pub(super) fn parse(query: &Query, partition_count: usize) -> Result<Self, ApiError> {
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
        let is_full = query.choice("values", &["preview", "full"])? == "full";
        let isolation = query.choice("isolation", &["read_uncommitted", "read_committed"])?;
        Ok(Self {
            partitions: partitions(query.text("partitions"), partition_count)?,
            start,
            after: positions(query, "after")?,
            before: positions(query, "before")?,
            filter: Filter {
                limit: if is_full {
                    query.limit(1, 1)?
                } else {
                    query.limit(RECORDS_DEFAULT, RECORDS_MAX)?
                },
                search: query.text("q").map(search).transpose()?,
                is_committed_only: isolation == "read_committed",
                limits: if is_full { Limits::FULL } else { Limits::PREVIEW },
            },
        })
    }

    /// The offsets to read, within `log`. `at_time` is the first offset at or after the start time.
    pub(super) fn range(
        &self,
        partition: i32,
        log: &Range<i64>,
        at_time: Option<i64>,
    ) -> Range<i64> {
        let end = self.before.get(&partition).map_or(log.end, |before| log.end.min(*before));
        let wanted = match self.start {
            Start::Oldest | Start::Newest => log.start,
            Start::End => end,
            Start::Offset(offset) => offset,
            Start::Time(_) => at_time.unwrap_or(end),
        };
        let lowest = self.after.get(&partition).map_or(log.start, |after| log.start.max(*after));
        wanted.max(lowest).min(end)..end
    }
}

/// Divides `limit` evenly between ranges of these lengths. Longer ranges get the part that shorter
/// ones cannot use, and every range that is not empty gets at least one offset.
pub(super) fn share(limit: usize, lengths: &[i64]) -> Vec<i64> {
    let mut shortest_first: Vec<_> = (0..lengths.len()).collect();
    shortest_first.sort_by_key(|index| lengths[*index]);
    let mut shares = vec![0; lengths.len()];
    let mut left = limit;
    for (done, index) in shortest_first.into_iter().enumerate() {
        let even = (left / (lengths.len() - done)).max(1);
        let taken = usize::try_from(lengths[index]).map_or(even, |length| length.min(even));
        shares[index] = i64::try_from(taken).unwrap_or(0);
        left = left.saturating_sub(taken);
    }
    shares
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

/// Matches the text's bytes, ignoring ASCII case. It is a literal, so the time is linear.
fn search(text: &str) -> Result<Regex, ApiError> {
    if text.len() > SEARCH_BYTES_MAX {
        return Err(ApiError::bad_request(format!("q is longer than {SEARCH_BYTES_MAX} bytes")));
    }
    let pattern: Vec<_> = text.bytes().map(|byte| format!("\\x{byte:02x}")).collect();
    let built = RegexBuilder::new(&pattern.concat()).unicode(false).case_insensitive(true).build();
    built.map_err(|error| ApiError::bad_request(format!("q: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str) -> Result<Selection, ApiError> {
        Selection::parse(&Query::parse(query), 100)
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
        assert_eq!(range("after=0:12&before=0:15", None), 12..15);
        // Retention has passed the position, or the topic was created again.
        assert!(range("before=0:5", None).is_empty());
        assert_eq!(range("after=0:500", None), 20..20);
    }

    #[test]
    fn newest_offsets_are_shared_between_partitions() {
        assert_eq!(share(50, &[i64::MAX, 0, 5, 1000]), [23, 0, 5, 22]);
        assert_eq!(share(2, &[9, 9, 9]), [1, 1, 1]);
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
        for query in
            ["from=offset", "from=time&time=-2", "after=0", "before=0:-1", "values=full&limit=2"]
        {
            assert!(parse(query).is_err(), "{query}");
        }
    }

    #[test]
    fn search_is_literal_and_ignores_ascii_case() {
        let pattern = search("a.*é").unwrap();
        assert!(pattern.is_match(&[b"\xff", "A.*é".as_bytes()].concat()));
        assert!(!pattern.is_match("abé".as_bytes()));
    }
}
