//! Topic name validation.

/// The maximum length of a topic name. With a partition index and a suffix, it must fit in a
/// directory name.
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// Why a topic name is invalid. The messages are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopicName {
    /// The name is empty.
    #[error("Topic name is invalid: the empty string is not allowed")]
    Empty,
    /// The name is `.` or `..`, which are special in file systems.
    #[error("Topic name is invalid: '{0}' is not allowed")]
    Dots(String),
    /// The name is too long for a directory name.
    #[error(
        "Topic name is invalid: the length of '{0}' is longer than the max allowed length \
         {TOPIC_NAME_LENGTH_MAX}"
    )]
    TooLong(String),
    /// The name has a character that is not safe in a directory name.
    #[error(
        "Topic name is invalid: '{0}' contains one or more characters other than ASCII \
         alphanumerics, '.', '_' and '-'"
    )]
    Character(String),
}

/// Checks a topic's name.
///
/// # Errors
/// The first rule that the name violates.
pub fn validate_topic_name(name: &str) -> Result<(), InvalidTopicName> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    match name {
        "" => Err(InvalidTopicName::Empty),
        "." | ".." => Err(InvalidTopicName::Dots(name.to_owned())),
        _ if name.len() > TOPIC_NAME_LENGTH_MAX => Err(InvalidTopicName::TooLong(name.to_owned())),
        _ if !name.bytes().all(is_legal) => Err(InvalidTopicName::Character(name.to_owned())),
        _ => Ok(()),
    }
}

/// The name with dots replaced by underscores, as in metric names. Two topics with the same key
/// collide. `None` if the name has neither character.
pub(crate) fn collision_key(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_letters_digits_dots_underscores_and_dashes_are_valid() {
        for name in ["a", "Orders-2.eu_west", "...", "-", "__consumer_offsets", &"x".repeat(249)] {
            assert_eq!(validate_topic_name(name), Ok(()), "{name}");
        }
    }

    #[test]
    fn invalid_names_are_rejected_with_kafka_messages() {
        let long = "x".repeat(250);
        let cases = [
            ("", "the empty string is not allowed".to_owned()),
            (".", "'.' is not allowed".to_owned()),
            ("..", "'..' is not allowed".to_owned()),
            (&long, format!("the length of '{long}' is longer than the max allowed length 249")),
            (
                "a/b",
                "'a/b' contains one or more characters other than ASCII alphanumerics, '.', '_' \
                 and '-'"
                    .to_owned(),
            ),
        ];
        for (name, reason) in cases {
            let error = validate_topic_name(name).unwrap_err();
            assert_eq!(error.to_string(), format!("Topic name is invalid: {reason}"));
        }
        assert!(validate_topic_name("straße").is_err());
    }

    #[test]
    fn names_that_differ_only_in_dots_and_underscores_collide() {
        assert_eq!(collision_key("a.b_c"), collision_key("a_b.c"));
        assert_ne!(collision_key("a.b"), collision_key("a.c"));
        assert_eq!(collision_key("plain-1"), None);
    }
}
