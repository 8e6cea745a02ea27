//! Decodes an operation from its EDN or JSON map.
//!
//! Fields that no checker needs are ignored: `:end-process?`, `:unseen`, and everything in a
//! rebalance event but its keys.

use std::collections::BTreeMap;

use crate::edn::{Edn, Name};
use crate::op::{Action, Key, Kind, Mop, Offset, Op, Polled, Process, Record, Value};

/// An invalid field of an operation, and what was expected there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{field} is not {expected}")]
pub struct DecodeError {
    pub field: &'static str,
    pub expected: &'static str,
}

fn invalid_field(field: &'static str, expected: &'static str) -> DecodeError {
    DecodeError { field, expected }
}

impl Op {
    /// Decodes an operation from its map. A missing index defaults to `index`, and a missing time
    /// to -1.
    ///
    /// # Errors
    ///
    /// If the map is not a valid operation.
    pub fn from_edn(edn: &Edn, index: usize) -> Result<Self, DecodeError> {
        let edn = if let Edn::Tagged(_, inner) = edn { inner } else { edn };
        let get = |name| edn.get(name).filter(|value| **value != Edn::Nil);
        let index = match get("index") {
            Some(index) => index
                .as_int()
                .and_then(|index| usize::try_from(index).ok())
                .ok_or_else(|| invalid_field(":index", "a non-negative integer"))?,
            None => index,
        };
        let int = |name, field| match get(name) {
            Some(value) => {
                value.as_int().map(Some).ok_or_else(|| invalid_field(field, "an integer"))
            }
            None => Ok(None),
        };
        let process = get("process")
            .and_then(process)
            .ok_or_else(|| invalid_field(":process", "a process"))?;
        let action = match process {
            Process::Client(_) => action(edn)?,
            Process::Nemesis => other(edn)?,
        };
        Ok(Self {
            index,
            time: int("time", ":time")?.unwrap_or(-1),
            kind: get("type")
                .and_then(kind)
                .ok_or_else(|| invalid_field(":type", "one of :invoke, :ok, :fail or :info"))?,
            process,
            action,
            poll_ms: int("poll-ms", ":poll-ms")?,
            rebalance_log: get("rebalance-log").map_or(Ok(Vec::new()), rebalance_log)?,
            error: get("error").cloned(),
        })
    }
}

fn kind(edn: &Edn) -> Option<Kind> {
    let name = edn.as_name()?;
    [Kind::Invoke, Kind::Ok, Kind::Fail, Kind::Info].into_iter().find(|kind| kind.name() == name)
}

fn process(edn: &Edn) -> Option<Process> {
    match edn {
        Edn::Int(id) => u64::try_from(*id).ok().map(Process::Client),
        other => (other.as_name() == Some("nemesis")).then_some(Process::Nemesis),
    }
}

fn action(op: &Edn) -> Result<Action, DecodeError> {
    let f = op.get("f").and_then(Edn::as_name).ok_or_else(|| invalid_field(":f", "a keyword"))?;
    let value = op.get("value").unwrap_or(&Edn::Nil);
    let seek_to_beginning = op.get("seek-to-beginning?") == Some(&Edn::Bool(true));
    Ok(match f {
        "subscribe" => Action::Subscribe(keys(value, ":value")?),
        "assign" => Action::Assign { keys: keys(value, ":value")?, seek_to_beginning },
        "send" => Action::Send(mops(value, |mop| matches!(mop, Mop::Send { .. }))?),
        "poll" => Action::Poll(mops(value, |mop| matches!(mop, Mop::Poll(_)))?),
        "txn" => Action::Txn(mops(value, |_| true)?),
        "crash" => Action::Crash,
        "debug-topic-partitions" => Action::DebugTopicPartitions(value.clone()),
        "latest-offsets" => Action::LatestOffsets(latest_offsets(value)?),
        _ => other(op)?,
    })
}

fn other(op: &Edn) -> Result<Action, DecodeError> {
    let f = op.get("f").and_then(Edn::as_name).and_then(Name::new);
    let f = f.ok_or_else(|| invalid_field(":f", "a keyword"))?;
    Ok(Action::Other { f, value: op.get("value").cloned().unwrap_or(Edn::Nil) })
}

fn keys(edn: &Edn, field: &'static str) -> Result<Vec<Key>, DecodeError> {
    let key = |edn: &Edn| edn.as_int().map(Key);
    let keys = edn.as_elements().and_then(|keys| each(keys, key));
    keys.ok_or_else(|| invalid_field(field, "a vector of keys"))
}

fn mops(edn: &Edn, is_allowed: impl Fn(&Mop) -> bool) -> Result<Vec<Mop>, DecodeError> {
    let one = |edn: &Edn| mop(edn).filter(&is_allowed);
    let mops = edn.as_elements().and_then(|mops| each(mops, one));
    mops.ok_or_else(|| invalid_field(":value", "a vector of valid micro-operations for this :f"))
}

fn mop(edn: &Edn) -> Option<Mop> {
    let (head, rest) = edn.as_elements()?.split_first()?;
    match (head.as_name()?, rest) {
        ("send", [key, sent]) => {
            let key = Key(key.as_int()?);
            let Some(pair) = sent.as_elements() else {
                return Some(Mop::send(key, Value(sent.as_int()?)));
            };
            let [offset, value] = pair else { return None };
            let offset = match offset {
                Edn::Nil => None,
                known => Some(Offset(known.as_int()?)),
            };
            Some(Mop::Send { key, value: Value(value.as_int()?), offset })
        }
        ("poll", []) => Some(Mop::Poll(None)),
        ("poll", [records]) => Some(Mop::Poll(Some(polled(records)?))),
        _ => None,
    }
}

fn polled(edn: &Edn) -> Option<Polled> {
    let record = |pair: &Edn| {
        let [offset, value] = pair.as_elements()? else { return None };
        Some(Record { offset: Offset(offset.as_int()?), value: Value(value.as_int()?) })
    };
    by_key(edn, |records| each(records.as_elements()?, record))
}

fn latest_offsets(edn: &Edn) -> Result<BTreeMap<Key, Option<Offset>>, DecodeError> {
    let offset = |edn: &Edn| match edn {
        Edn::Nil => Some(None),
        known => known.as_int().map(|offset| Some(Offset(offset))),
    };
    by_key(edn, offset).ok_or_else(|| invalid_field(":value", "a map of keys to offsets"))
}

/// Decodes every element. Unlike `collect`, it leaves no spare capacity in a history's many lists.
fn each<T>(elements: &[Edn], decode: impl Fn(&Edn) -> Option<T>) -> Option<Vec<T>> {
    let mut decoded = Vec::with_capacity(elements.len());
    for element in elements {
        decoded.push(decode(element)?);
    }
    Some(decoded)
}

/// Decodes a map indexed by key. `None` if a key is repeated.
fn by_key<T>(edn: &Edn, value: impl Fn(&Edn) -> Option<T>) -> Option<BTreeMap<Key, T>> {
    let Edn::Map(entries) = edn else { return None };
    let mut map = BTreeMap::new();
    for (key, edn) in entries {
        if map.insert(Key(key.as_int()?), value(edn)?).is_some() {
            return None;
        }
    }
    Some(map)
}

fn rebalance_log(edn: &Edn) -> Result<Vec<Vec<Key>>, DecodeError> {
    let log = edn.as_elements().ok_or_else(|| invalid_field(":rebalance-log", "a vector"))?;
    log.iter().map(|event| keys(event.get("keys").unwrap_or(&Edn::Nil), ":keys")).collect()
}
