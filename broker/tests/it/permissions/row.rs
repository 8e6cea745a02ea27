//! One row of the permission table: a request, the rights that it needs, and their refusals.

use std::{fmt, ops::RangeInclusive};

use bytes::{Bytes, BytesMut};
use protocol::{
    ApiKey, CorrelationId, ErrorCode, Message, Reader, Request, ResponseHeader, Sink,
    acl::{Operation, ResourceType},
};

use crate::client::encode;

/// An operation on the resources of one type that the rows name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Right(pub(super) Operation, pub(super) ResourceType);

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.0, self.1)
    }
}

/// The effect of a missing right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    Error(ErrorCode),
    /// The response has no error, and lacks this name.
    Omits(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listener {
    Broker,
    Controller,
}

/// The result of a request that has all of its rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Granted {
    Succeeds,
    /// The request is invalid on purpose, so that it changes nothing. Any error will do that is not
    /// about authorization.
    MayFail,
    /// The request is part of logging in.
    BeforeLogin,
}

pub(super) struct Row {
    pub(super) key: ApiKey,
    /// Distinguishes the rows of one API, for the manual.
    pub(super) case: &'static str,
    /// In the order in which they are checked.
    pub(super) needs: Vec<(Right, Refusal)>,
    pub(super) granted: Granted,
    pub(super) versions: RangeInclusive<i16>,
    /// `None` for every listener that advertises the API.
    pub(super) listener: Option<Listener>,
    /// Whether Apache Kafka behaves otherwise.
    pub(super) differs_from_kafka: bool,
    pub(super) encode: Box<dyn Fn(i16) -> BytesMut>,
    /// The distinct errors at any depth of a response.
    pub(super) errors: fn(Bytes, i16) -> Vec<ErrorCode>,
}

/// A row that needs no right, at all versions.
pub(super) fn row<R: Request + 'static>(case: &'static str, request: R) -> Row {
    Row {
        key: R::KEY,
        case,
        needs: Vec::new(),
        granted: Granted::Succeeds,
        versions: R::VERSIONS,
        listener: None,
        differs_from_kafka: false,
        encode: Box::new(move |version| encode(version, CorrelationId(1), &request)),
        errors: errors_in_frame::<R::Response>,
    }
}

impl Row {
    /// Adds a right whose absence gets the error of its resource type.
    pub(super) fn needs(self, operation: Operation, on: ResourceType) -> Self {
        let error = match on {
            ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
            ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
            ResourceType::Cluster => ErrorCode::ClusterAuthorizationFailed,
            ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            _ => ErrorCode::DelegationTokenAuthorizationFailed,
        };
        self.needs_or(operation, on, error)
    }

    pub(super) fn needs_or(
        mut self,
        operation: Operation,
        on: ResourceType,
        or: ErrorCode,
    ) -> Self {
        self.needs.push((Right(operation, on), Refusal::Error(or)));
        self
    }

    /// Adds a right without which the response silently lacks a name.
    pub(super) fn lists(mut self, name: &'static str, with: Operation, on: ResourceType) -> Self {
        self.needs.push((Right(with, on), Refusal::Omits(name)));
        self
    }

    pub(super) fn may_fail(self) -> Self {
        Self { granted: Granted::MayFail, ..self }
    }

    pub(super) fn before_login(self) -> Self {
        Self { granted: Granted::BeforeLogin, ..self }
    }

    pub(super) fn since(self, version: i16) -> Self {
        Self { versions: version..=*self.versions.end(), ..self }
    }

    pub(super) fn up_to(self, version: i16) -> Self {
        Self { versions: *self.versions.start()..=version, ..self }
    }

    pub(super) fn on(self, listener: Listener) -> Self {
        Self { listener: Some(listener), ..self }
    }

    pub(super) fn unlike_kafka(self) -> Self {
        Self { differs_from_kafka: true, ..self }
    }

    /// The rights of the row, sorted, without the one at `missing`.
    pub(super) fn rights_without(&self, missing: Option<usize>) -> Vec<Right> {
        let kept = self.needs.iter().enumerate().filter(|(index, _)| Some(*index) != missing);
        let mut rights: Vec<_> = kept.map(|(_, (right, _))| *right).collect();
        rights.sort_unstable();
        rights
    }
}

fn errors_in_frame<M: Message>(frame: Bytes, version: i16) -> Vec<ErrorCode> {
    let mut reader = Reader::new(frame);
    ResponseHeader::read::<M>(&mut reader, version).unwrap();
    errors_in(&M::read(&mut reader, version).unwrap(), version)
}

/// The distinct errors at any depth of a message.
pub(super) fn errors_in<M: Message>(message: &M, version: i16) -> Vec<ErrorCode> {
    struct Errors(Vec<ErrorCode>);

    impl Sink for Errors {
        fn put(&mut self, _: &[u8]) {}

        fn put_error_code(&mut self, error: ErrorCode) {
            if !error.is_none() && !self.0.contains(&error) {
                self.0.push(error);
            }
        }
    }

    let mut errors = Errors(Vec::new());
    message.write(version, &mut errors);
    errors.0
}
