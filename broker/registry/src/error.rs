//! The errors of Confluent's API.

use serde_json::json;

/// A message may quote a schema or a subject.
const MESSAGE_CHARS_MAX: usize = 1000;

/// An `error_code`. Its first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    BadRequest = 400,
    Unauthorized = 401,
    NoRoute = 404,
    UnsupportedMediaType = 415,
    TooManyRequests = 429,
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    ConfigNotFound = 40408,
    ModeNotFound = 40409,
    Incompatible = 40901,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidConfig = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    TooLarge = 42209,
    StoreFailed = 50001,
    Timeout = 50002,
    NoLeader = 50004,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub message: String,
    /// The place of an incompatibility in the schema, innermost first.
    path: Vec<String>,
}

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

impl Code {
    pub fn error(self, message: impl AsRef<str>) -> Error {
        Error {
            code: self,
            message: message.as_ref().chars().take(MESSAGE_CHARS_MAX).collect(),
            path: Vec::new(),
        }
    }
}

impl Error {
    pub fn status(&self) -> u16 {
        match self.code as u16 {
            status @ ..1000 => status,
            code => code / 100,
        }
    }

    pub fn to_json(&self) -> String {
        json!({ "error_code": self.code as u16, "message": self.message }).to_string()
    }

    pub(crate) fn within(mut self, name: &str) -> Self {
        self.path.push(name.chars().take(MESSAGE_CHARS_MAX).collect());
        self
    }

    pub(crate) fn depth(&self) -> usize {
        self.path.len()
    }

    /// Puts `context` and the place before the message.
    pub(crate) fn explained(mut self, context: &str) -> Self {
        self.path.reverse();
        let place = if self.path.is_empty() {
            String::new()
        } else {
            format!("at {}, ", self.path.join("."))
        };
        self.code.error(format!("{context}: {place}{}", self.message))
    }
}

/// Whether a comparison found no incompatibility. Its other errors stay errors.
pub(crate) fn is_compatible(result: Result) -> Result<bool> {
    match result {
        Err(error) if error.code == Code::Incompatible => Ok(false),
        other => other.map(|()| true),
    }
}

/// Returns an error with this code and message.
macro_rules! refuse {
    ($code:ident, $($message:tt)+) => {
        return Err($crate::Code::$code.error(format!($($message)+)))
    };
}

/// Returns such an error unless the condition holds.
macro_rules! require {
    ($condition:expr, $($error:tt)+) => {
        if !$condition {
            $crate::error::refuse!($($error)+);
        }
    };
}

pub(crate) use {refuse, require};
