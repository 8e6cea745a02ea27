//! The parameters of an API request.

use std::{collections::BTreeMap, str::FromStr};

use super::error::ApiError;

/// A decoded query string. Names are parameters rather than path segments, because a group id may be
/// empty, or be `..`, which a browser removes from a path.
#[derive(Debug)]
pub(super) struct Query(BTreeMap<String, String>);

impl Query {
    pub(super) fn parse(text: &str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    /// An optional parameter. An empty value counts as absent.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// A parameter that must be present, and may be empty.
    pub(super) fn required(&self, name: &str) -> Result<&str, ApiError> {
        let missing = || ApiError::bad_request(format!("the parameter {name} is missing"));
        self.0.get(name).map(String::as_str).ok_or_else(missing)
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let invalid = |text| ApiError::bad_request(format!("{name}={text} is not a valid number"));
        self.text(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    /// The number of rows or records to return, from 1 to `max`.
    pub(super) fn limit(&self, default: usize, max: usize) -> Result<usize, ApiError> {
        let limit = self.number("limit")?.unwrap_or(default);
        match (1..=max).contains(&limit) {
            true => Ok(limit),
            false => Err(ApiError::bad_request(format!("limit={limit} is not from 1 to {max}"))),
        }
    }

    /// One of `words`, of which the first is the default.
    pub(super) fn choice(
        &self,
        name: &str,
        words: &[&'static str],
    ) -> Result<&'static str, ApiError> {
        let text = self.text(name);
        let found = words.iter().copied().find(|word| text.is_none_or(|text| text == *word));
        found.ok_or_else(|| {
            let (text, words) = (text.unwrap_or_default(), words.join(", "));
            ApiError::bad_request(format!("{name}={text} is not one of {words}"))
        })
    }
}
