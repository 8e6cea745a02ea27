//! The operations on registers, and their meaning as calls on a compare-and-set register.

use std::fmt;

use crate::check::Workload;
use crate::edn::{Edn, Name};
use crate::history::{DecodeError, History};
use crate::op::{Action, Key, Kind, Op};

/// An operation on a register. Its `:value` is `[key value]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RegisterOp {
    /// Writes the committed offset of a group and partition.
    CommitOffset,
    /// Reads a committed offset.
    FetchOffset,
    /// Writes a config.
    AlterConfig,
    /// Reads a config from a broker's own metadata, which may lag behind the controller.
    DescribeConfig,
    /// Reads a config that must be current.
    ReadConfig,
    /// Creates a topic. Its result is whether it did.
    CreateTopic,
    /// Deletes a topic. Its result is whether it did.
    DeleteTopic,
    /// Jepsen's `:read`.
    Read,
    /// Jepsen's `:write`.
    Write,
}

impl RegisterOp {
    /// Jepsen's `:f`, without the colon.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::CommitOffset => "commit-offset",
            Self::FetchOffset => "fetch-offset",
            Self::AlterConfig => "alter-config",
            Self::DescribeConfig => "describe-config",
            Self::ReadConfig => "read-config",
            Self::CreateTopic => "create-topic",
            Self::DeleteTopic => "delete-topic",
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

impl Action {
    /// An operation on a register. `value` is the value to write, and otherwise `None`.
    #[must_use]
    pub fn register(op: RegisterOp, key: Key, value: Option<i64>) -> Self {
        let f = Name::new(op.name()).expect("a constant name is valid");
        let value = Edn::Vector(vec![Edn::Int(key.0), value.map_or(Edn::Nil, Edn::Int)]);
        Self::Other { f, value }
    }
}

/// The part that a function plays in its workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Read,
    CachedRead,
    Write,
    Swap,
    Create,
    Delete,
}

/// The workload and role of an operation on a register.
pub(crate) fn role_of(action: &Action) -> Option<(Workload, Role)> {
    Some(match action.name() {
        "commit-offset" => (Workload::Offsets, Role::Write),
        "fetch-offset" => (Workload::Offsets, Role::Read),
        "alter-config" => (Workload::Configs, Role::Write),
        "describe-config" => (Workload::Configs, Role::CachedRead),
        "read-config" => (Workload::Configs, Role::Read),
        "create-topic" => (Workload::Topics, Role::Create),
        "delete-topic" => (Workload::Topics, Role::Delete),
        "read" => (Workload::Registers, Role::Read),
        "write" => (Workload::Registers, Role::Write),
        "cas" => (Workload::Registers, Role::Swap),
        _ => return None,
    })
}

/// The value of a register; `None` if it is unset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State(pub Option<i64>);

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => value.fmt(f),
            None => f.write_str("nil"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    Read(State),
    /// A read of any state that the register has had.
    CachedRead(State),
    Write(State),
    Swap {
        from: State,
        to: State,
    },
}

impl Effect {
    /// The state after the call, if it writes.
    pub(super) fn written(self) -> Option<State> {
        match self {
            Self::Write(to) | Self::Swap { to, .. } => Some(to),
            Self::Read(_) | Self::CachedRead(_) => None,
        }
    }

    /// The state in which alone the call can take effect.
    pub(super) fn required(self) -> Option<State> {
        match self {
            Self::Read(from) | Self::Swap { from, .. } => Some(from),
            Self::Write(_) | Self::CachedRead(_) => None,
        }
    }
}

/// An operation with its interval, in indexes of the history.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call<'h> {
    pub op: &'h Op,
    pub effect: Effect,
    pub began: usize,
    /// `None` if the call may take effect at any later time, or never.
    pub ended: Option<usize>,
}

impl Call<'_> {
    pub(super) fn failed(&self) -> bool {
        self.op.kind == Kind::Fail
    }
}

/// The index of a faulty entry, and its fault.
type Malformed = (usize, DecodeError);

/// A register and a call on it; `None` for a read without a result.
type Decoded<'h> = Result<Option<((Workload, Option<Key>), Call<'h>)>, Malformed>;

/// Decodes the outcome of an operation. `None` if it is not an operation on a register.
pub(crate) fn decode<'h>(history: &History, op: &'h Op) -> Option<Decoded<'h>> {
    let (workload, role) = role_of(&op.action)?;
    let invocation = history.invocation_of(op);
    let call = |(key, effect)| {
        let ended = op.is_ok().then_some(op.index);
        ((workload, key), Call { op, effect, began: invocation.index, ended })
    };
    Some(effect(workload, role, invocation, op).map(|effect| effect.map(call)))
}

fn effect(
    workload: Workload,
    role: Role,
    invocation: &Op,
    outcome: &Op,
) -> Result<Option<(Option<Key>, Effect)>, Malformed> {
    let invalid = |op: &Op, expected| (op.index, DecodeError { field: ":value", expected });
    let shape = match role {
        Role::Swap => "[old new] or [key [old new]], with integers or nil",
        Role::Create | Role::Delete => "[key result], with a boolean result if it is :ok",
        _ => "[key value], with an integer or nil as the value",
    };
    let requested = arguments(workload, role, invocation);
    let (key, argument) = requested.ok_or_else(|| invalid(invocation, shape))?;
    let mut result = None;
    if outcome.is_ok() {
        let returned = arguments(workload, role, outcome);
        let (returned_key, returned) = returned.ok_or_else(|| invalid(outcome, shape))?;
        let is_read = matches!(role, Role::Read | Role::CachedRead);
        let is_write = matches!(role, Role::Write | Role::Swap);
        let has_other_key = returned_key != key && !(is_read && key.is_none());
        if has_other_key || (is_write && returned != argument) {
            return Err(invalid(outcome, "consistent with its invocation"));
        }
        result = Some((returned_key, returned));
    }
    let state = |op, edn| state(edn).ok_or_else(|| invalid(op, shape));
    let (absent, present) = (State(None), State(Some(1)));
    let (from, to) = if role == Role::Create { (absent, present) } else { (present, absent) };
    Ok(match (role, result) {
        (Role::Read | Role::CachedRead, None) => None,
        (Role::Read, Some((key, value))) => Some((key, Effect::Read(state(outcome, value)?))),
        (Role::CachedRead, Some((key, value))) => {
            Some((key, Effect::CachedRead(state(outcome, value)?)))
        }
        (Role::Write, _) => Some((key, Effect::Write(state(invocation, argument)?))),
        (Role::Swap, _) => {
            let Some([from, to]) = argument.as_elements() else {
                return Err(invalid(invocation, shape));
            };
            Some((key, Effect::Swap { from: state(invocation, from)?, to: state(invocation, to)? }))
        }
        (_, None | Some((_, Edn::Bool(true)))) => Some((key, Effect::Swap { from, to })),
        (_, Some((_, Edn::Bool(false)))) => Some((key, Effect::Read(to))),
        (_, Some(_)) => return Err(invalid(outcome, shape)),
    })
}

/// The key and the rest of `:value`. Only Jepsen's own registers may omit the key.
fn arguments(workload: Workload, role: Role, op: &Op) -> Option<(Option<Key>, &Edn)> {
    let Action::Other { value, .. } = &op.action else { return None };
    match value.as_elements() {
        Some([key, rest]) if role != Role::Swap || rest.as_elements().is_some() => {
            Some((Some(Key(key.as_int()?)), rest))
        }
        _ => (workload == Workload::Registers).then_some((None, value)),
    }
}

fn state(edn: &Edn) -> Option<State> {
    match edn {
        Edn::Nil => Some(State(None)),
        value => value.as_int().map(|value| State(Some(value))),
    }
}
