//! `--pattern`: selects topics with a regular expression. A plain name is never a pattern.

use std::sync::Arc;

use clap::{Arg, Args};
use client::{Admin, metadata_cache::Topic};
use metadata::config::NamePattern;
use protocol::TopicName;

use crate::{Error, connect::TopicArguments, printable};

#[derive(Debug, Args)]
pub(crate) struct TopicPattern {
    /// Select the topics whose whole name matches, such as 'orders-.*'.
    #[arg(long, value_name = "REGEX", value_parser = Regex::parse)]
    pattern: Option<Regex>,
    /// Let --pattern also match internal topics, whose names start with two underscores.
    #[arg(long, requires = "pattern")]
    include_internal: bool,
}

#[derive(Clone, Debug)]
struct Regex {
    text: String,
    compiled: NamePattern,
}

impl Regex {
    fn parse(text: &str) -> Result<Self, String> {
        Ok(Self { compiled: NamePattern::new(text)?, text: text.to_owned() })
    }
}

/// For `mut_arg`: lets `--pattern` take the place of a required argument that names topics.
pub(crate) fn or_pattern(names: Arg) -> Arg {
    names.required_unless_present("pattern").conflicts_with("pattern")
}

/// For `mut_arg`: excludes `--pattern` from an optional argument that names topics.
pub(crate) fn not_with_pattern(names: Arg) -> Arg {
    names.conflicts_with("pattern")
}

impl TopicPattern {
    pub(crate) fn is_given(&self) -> bool {
        self.pattern.is_some()
    }

    /// The matching topics, in the order of their names. `None` without a pattern.
    ///
    /// # Errors
    /// [`Error::NotFound`] with a tip, if no topic matches.
    pub(crate) async fn topics(&self, admin: &Admin) -> Result<Option<Vec<Arc<Topic>>>, Error> {
        if !self.is_given() {
            return Ok(None);
        }
        self.select(admin.list_topics().await?).map(Some)
    }

    /// Like [`Self::topics`], for their names.
    pub(crate) async fn names(&self, admin: &Admin) -> Result<Option<Vec<TopicName>>, Error> {
        let topics = self.topics(admin).await?;
        Ok(topics.map(|topics| topics.iter().map(|topic| topic.name.clone()).collect()))
    }

    /// The matches among `topics`, or all of them without a pattern. The only error is that none matches.
    pub(crate) fn select(&self, mut topics: Vec<Arc<Topic>>) -> Result<Vec<Arc<Topic>>, Error> {
        let Some(Regex { text, compiled }) = &self.pattern else { return Ok(topics) };
        topics.retain(|topic| compiled.matches(topic.name.as_str()));
        let tip = match topics.is_empty() {
            true => "a regular expression must match the whole name: 'orders.*', not 'orders*'",
            false => "only internal topics match; --include-internal selects them",
        };
        let is_internal = |it: &Topic| it.is_internal || it.name.as_str().starts_with("__");
        topics.retain(|topic| self.include_internal || !is_internal(topic));
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        if topics.is_empty() {
            let message = format!("no topic matches '{}'", printable(text));
            return Err(Error::NotFound(message).with_tip(tip));
        }
        Ok(topics)
    }
}

/// Topics by name, or by a pattern.
#[derive(Debug, Args)]
#[command(mut_arg("topics", or_pattern), mut_arg("named", not_with_pattern))]
pub(crate) struct TopicSelection {
    #[command(flatten)]
    pub(crate) named: TopicArguments,
    #[command(flatten)]
    pub(crate) pattern: TopicPattern,
}

impl TopicSelection {
    /// The given names, whose topics may not exist, or those that match the pattern.
    pub(crate) async fn names(&self, admin: &Admin) -> Result<Vec<TopicName>, Error> {
        Ok(self.pattern.names(admin).await?.unwrap_or_else(|| self.named.names()))
    }
}
