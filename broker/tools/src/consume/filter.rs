//! The flags that select records by their content.

use clap::Args;
use serdes::{Conditions, FieldFilter, Filter, HeaderFilter, Part};

use crate::Error;

#[derive(Debug, Args)]
#[command(next_help_heading = "Filters (a record must pass all of them)")]
pub(super) struct FilterFlags {
    /// Print only records with this text in the key, the value or a header, ignoring ASCII case.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    search: Option<String>,
    /// Print only records with exactly this key.
    #[arg(long, value_name = "KEY", allow_negative_numbers = true)]
    match_key: Option<String>,
    /// Print only records with this header. May be repeated, or joined by &&.
    #[arg(long, value_name = "NAME[=VALUE]")]
    match_header: Vec<Conditions<HeaderFilter>>,
    /// Print only records whose JSON meets a condition: a path, alone or with one of = != < <= > >=
    /// ~ (contains) and a value, such as customer.id=7 or 'items[0].price>10'. May be repeated,
    /// or joined by &&.
    #[arg(long, value_name = "CONDITION")]
    match_field: Vec<Conditions<FieldFilter>>,
}

impl FilterFlags {
    pub(super) fn filter(&self) -> Result<Filter, Error> {
        let mut filter = Filter::default();
        if let Some(text) = &self.search {
            filter.search(text).map_err(|reason| Error::Usage(format!("--search: {reason}")))?;
        }
        filter.key = self.match_key.clone().map(String::into_bytes);
        filter.headers.extend(self.match_header.iter().flat_map(|it| it.0.clone()));
        filter.fields.extend(self.match_field.iter().flat_map(|it| it.0.clone()));
        Ok(filter)
    }

    /// Whether a match may depend on the decoding of this part.
    pub(super) fn may_read(&self, part: Part) -> bool {
        self.search.is_some()
            || !self.match_field.is_empty()
            || part == Part::Key && self.match_key.is_some()
    }
}
