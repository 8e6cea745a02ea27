//! The entries of a share group in a history, and their `:value`.

use crate::edn::{Edn, Name};
use crate::history::{DecodeError, History};
use crate::op::{Action, Key, Offset, Op, Process, Record, Value};

pub(crate) const POLL: &str = "share-poll";
pub(crate) const ACKNOWLEDGE: &str = "share-acknowledge";

/// The `:f` of the nemesis entry that declares a [`Group`].
pub(crate) const DECLARATION: &str = "share-group";

/// A record that a member's poll returned: `[key offset value count fetched]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    pub key: Key,
    pub record: Record,
    /// The broker's delivery count, from 1.
    pub count: u16,
    /// A time of the history at which the record's fetch had not been sent yet. It may precede the
    /// poll. `None` if the client fetches only within the poll that returns the record.
    pub fetched: Option<i64>,
}

impl Delivery {
    #[must_use]
    pub fn new(key: Key, record: Record, count: u16, fetched: Option<i64>) -> Self {
        Self { key, record, count, fetched }
    }
}

/// A member's decision on a record: `[key offset value :accept]`, or `:release`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Acknowledgement {
    pub key: Key,
    pub record: Record,
    pub is_accept: bool,
}

impl Acknowledgement {
    #[must_use]
    pub fn accept(key: Key, record: Record) -> Self {
        Self { key, record, is_accept: true }
    }

    #[must_use]
    pub fn release(key: Key, record: Record) -> Self {
        Self { key, record, is_accept: false }
    }
}

impl Action {
    /// A poll by a member of a share group. [`Pending::delivered`](crate::Pending::delivered)
    /// records its result.
    #[must_use]
    pub fn share_poll() -> Self {
        other(POLL, Edn::Nil)
    }

    /// Acknowledgements that succeed or fail together, as those of one partition in a request do.
    #[must_use]
    pub fn share_acknowledge(acknowledgements: &[Acknowledgement]) -> Self {
        let encode = |it: &Acknowledgement| {
            let decision = Edn::keyword(if it.is_accept { "accept" } else { "release" });
            entry(it.key, it.record, [decision])
        };
        other(ACKNOWLEDGE, Edn::Vector(acknowledgements.iter().map(encode).collect()))
    }
}

fn other(f: &str, value: Edn) -> Action {
    Action::Other { f: Name::new(f).expect("a constant name is valid"), value }
}

pub(crate) fn deliveries_to_edn(deliveries: &[Delivery]) -> Edn {
    let encode = |it: &Delivery| {
        entry(it.key, it.record, [Edn::Int(it.count.into()), it.fetched.map_or(Edn::Nil, Edn::Int)])
    };
    Edn::Vector(deliveries.iter().map(encode).collect())
}

fn entry<const N: usize>(key: Key, record: Record, rest: [Edn; N]) -> Edn {
    let start = [key.0, record.offset.0, record.value.0].map(Edn::Int);
    Edn::Vector(start.into_iter().chain(rest).collect())
}

/// The key and record with which an entry begins, and its other elements.
fn split(entry: &Edn) -> Option<(Key, Record, &[Edn])> {
    let [key, offset, value, rest @ ..] = entry.as_elements()? else { return None };
    let record = Record { offset: Offset(offset.as_int()?), value: Value(value.as_int()?) };
    Some((Key(key.as_int()?), record, rest))
}

/// The entry for one offset in a poll or an acknowledgement of several records.
pub(crate) fn entry_at(op: &Op, key: Key, offset: Offset) -> Option<&Edn> {
    let Action::Other { f, value } = &op.action else { return None };
    let is_share = matches!(f.as_str(), POLL | ACKNOWLEDGE);
    let entries = value.as_elements().filter(|entries| is_share && entries.len() > 1)?;
    entries.iter().find(|entry| split(entry).is_some_and(|it| (it.0, it.1.offset) == (key, offset)))
}

/// The outcome of a member's operation.
pub(crate) enum Operation {
    /// `None` for a poll without a result.
    Poll(Option<Vec<Delivery>>),
    Acknowledge(Vec<Acknowledgement>),
}

/// Decodes an outcome. `None` if it is not a member's. An error has the faulty entry's index.
pub(crate) fn decode(
    history: &History,
    op: &Op,
) -> Option<Result<Operation, (usize, DecodeError)>> {
    // An acknowledgement may have taken effect whatever its completion says about its records.
    let source = if op.action.name() == ACKNOWLEDGE { history.invocation_of(op) } else { op };
    let Action::Other { f, value } = &source.action else { return None };
    let (decoded, expected) = match f.as_str() {
        POLL if *value == Edn::Nil && !op.is_ok() => return Some(Ok(Operation::Poll(None))),
        POLL => (
            each(value, delivery).map(|all| Operation::Poll(Some(all))),
            "a vector of [key offset value count fetched], with a count from 1",
        ),
        ACKNOWLEDGE => (
            each(value, acknowledgement).map(Operation::Acknowledge),
            "a vector of [key offset value :accept] or [key offset value :release]",
        ),
        _ => return None,
    };
    Some(decoded.ok_or((source.index, DecodeError { field: ":value", expected })))
}

fn each<T>(value: &Edn, decode: impl Fn(&Edn) -> Option<T>) -> Option<Vec<T>> {
    value.as_elements()?.iter().map(decode).collect()
}

fn delivery(entry: &Edn) -> Option<Delivery> {
    let (key, record, [count, fetched]) = split(entry)? else { return None };
    let fetched = if *fetched == Edn::Nil { None } else { Some(fetched.as_int()?) };
    Some(Delivery { key, record, count: positive(count)?, fetched })
}

fn acknowledgement(entry: &Edn) -> Option<Acknowledgement> {
    let (key, record, [decision]) = split(entry)? else { return None };
    match decision.as_name()? {
        "accept" => Some(Acknowledgement::accept(key, record)),
        "release" => Some(Acknowledgement::release(key, record)),
        _ => None,
    }
}

fn positive(count: &Edn) -> Option<u16> {
    u16::try_from(count.as_int()?).ok().filter(|count| *count > 0)
}

/// The one share group of some keys. It starts at the earliest offset.
pub(crate) struct Group {
    pub keys: Vec<Key>,
    pub delivery_limit: u16,
}

impl Group {
    pub(crate) fn to_edn(&self) -> Edn {
        let keys = Edn::Vector(self.keys.iter().map(|key| Edn::Int(key.0)).collect());
        let limit = Edn::Int(self.delivery_limit.into());
        Edn::Map(vec![(Edn::keyword("keys"), keys), (Edn::keyword("delivery-limit"), limit)])
    }

    fn from_edn(value: &Edn) -> Option<Self> {
        let keys = each(value.get("keys")?, |key| key.as_int().map(Key))?;
        Some(Self { keys, delivery_limit: positive(value.get("delivery-limit")?)? })
    }
}

/// The group that a nemesis entry declares, if any.
pub(crate) fn declared(op: &Op) -> Option<Result<Group, DecodeError>> {
    let Action::Other { f, value } = &op.action else { return None };
    let expected = "a map with a vector of :keys and a :delivery-limit from 1";
    (op.process == Process::Nemesis && f.as_str() == DECLARATION)
        .then(|| Group::from_edn(value).ok_or(DecodeError { field: ":value", expected }))
}
