//! Generates values of any message type for a given version. Nulls appear only where the version
//! allows them, and absent fields keep their defaults, so every value must round-trip.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    BrokerEpoch, BrokerId, CorrelationId, ErrorCode, GenerationId, GroupEpoch, GroupId,
    GroupInstanceId, LeaderEpoch, MemberEpoch, MemberId, Offset, PartitionEpoch, PartitionIndex,
    ProducerEpoch, ProducerId, Secret, Sequence, Timestamp, TopicName, TransactionalId, Uuid,
};

/// A value that can be generated.
pub(crate) trait Generate {
    fn generate(choices: &mut Choices, version: i16) -> Self;
}

/// The source of the generator's decisions.
#[derive(Debug)]
pub(crate) struct Choices {
    mode: Mode,
    /// The number of decisions so far.
    decisions: usize,
    /// The array nesting depth of the current value.
    depth: usize,
}

#[derive(Debug)]
enum Mode {
    Minimal,
    Full,
    Wide { depth: usize, length: usize },
    Random(Vec<u8>),
}

impl Choices {
    /// Nulls, empty arrays and strings, zeros.
    pub(crate) fn minimal() -> Self {
        Self::new(Mode::Minimal)
    }

    /// No nulls, two elements in every array, and field values that differ from their neighbours
    /// and their defaults.
    pub(crate) fn full() -> Self {
        Self::new(Mode::Full)
    }

    /// Minimal values, with `length` elements in the arrays at nesting level `depth`.
    pub(crate) fn wide(depth: usize, length: usize) -> Self {
        Self::new(Mode::Wide { depth, length })
    }

    /// Decisions taken from random bytes, and minimal once those run out. Shrinking the bytes
    /// shrinks the value.
    pub(crate) fn random(bytes: Vec<u8>) -> Self {
        Self::new(Mode::Random(bytes))
    }

    fn new(mode: Mode) -> Self {
        Self { mode, decisions: 0, depth: 0 }
    }

    fn byte(&mut self) -> u8 {
        self.decisions += 1;
        match &self.mode {
            Mode::Random(bytes) => bytes.get(self.decisions - 1).copied().unwrap_or(0),
            Mode::Full => u8::MAX,
            Mode::Minimal | Mode::Wide { .. } => 0,
        }
    }

    /// Picks one of `count` alternatives; 0 is the simplest.
    fn pick(&mut self, count: u8) -> u8 {
        match self.byte() {
            u8::MAX => count - 1,
            byte => byte % count,
        }
    }

    fn length(&mut self) -> usize {
        match self.mode {
            Mode::Wide { depth, length } => match self.depth.cmp(&depth) {
                std::cmp::Ordering::Less => 1,
                std::cmp::Ordering::Equal => length,
                std::cmp::Ordering::Greater => 0,
            },
            _ => usize::from(self.pick(3)),
        }
    }

    /// A signed number that fits in `bits` bits.
    fn number(&mut self, bits: u32) -> i64 {
        let unused = 64 - bits;
        if let Mode::Full = self.mode {
            self.decisions += 1;
            return i64::try_from(self.decisions % 100 + 1).unwrap();
        }
        match self.pick(6) {
            0 => 0,
            1 => -1,
            2 => i64::MAX >> unused,
            3 => i64::MIN >> unused,
            4 => i64::from(self.byte() >> 1),
            _ => i64::from_be_bytes(std::array::from_fn(|_| self.byte())) >> unused,
        }
    }

    fn text(&mut self) -> String {
        match self.pick(5) {
            0 => String::new(),
            1 => "x".to_owned(),
            2 => "größer € 🦀\n\0".to_owned(),
            3 => "long".repeat(100),
            _ => format!("text {}", self.decisions),
        }
    }
}

/// Generates an option that can be `None` only if `nullable`.
pub(crate) fn option<T: Generate>(
    choices: &mut Choices,
    nullable: bool,
    version: i16,
) -> Option<T> {
    if nullable {
        Generate::generate(choices, version)
    } else {
        Some(Generate::generate(choices, version))
    }
}

/// Implements `Generate`. `wire_struct!` calls it with each field's name, type, versions and
/// nullability.
#[macro_export]
macro_rules! generate_struct {
    ($name:ident {$(
        $field:ident: $type:ty { $from:literal $(to $to:literal)? $(null $null:literal)? }
    )*}) => {
        impl $crate::tests::generate::Generate for $name {
            #[allow(unused_mut, unused_variables)]
            #[allow(clippy::manual_range_contains, clippy::double_comparisons)]
            fn generate(choices: &mut $crate::tests::generate::Choices, version: i16) -> Self {
                let mut value = Self::default();
                $(
                    if version >= $from $(&& version <= $to)? {
                        value.$field = $crate::generate_struct!(@ choices, version, $($null)?);
                    }
                )*
                value
            }
        }
    };
    (@ $choices:ident, $version:ident,) => {
        $crate::tests::generate::Generate::generate($choices, $version)
    };
    (@ $choices:ident, $version:ident, $null:literal) => {
        $crate::tests::generate::option($choices, $version >= $null, $version)
    };
}

impl<T: Generate> Generate for Option<T> {
    fn generate(choices: &mut Choices, version: i16) -> Self {
        (choices.pick(3) > 0).then(|| T::generate(choices, version))
    }
}

impl<T: Generate> Generate for Vec<T> {
    fn generate(choices: &mut Choices, version: i16) -> Self {
        let length = choices.length();
        choices.depth += 1;
        let elements = (0..length).map(|_| T::generate(choices, version)).collect();
        choices.depth -= 1;
        elements
    }
}

impl Generate for bool {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        choices.pick(2) == 1
    }
}

impl Generate for i8 {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        Self::try_from(choices.number(8)).unwrap()
    }
}

impl Generate for i16 {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        Self::try_from(choices.number(16)).unwrap()
    }
}

impl Generate for u16 {
    fn generate(choices: &mut Choices, version: i16) -> Self {
        i16::generate(choices, version).cast_unsigned()
    }
}

impl Generate for i32 {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        Self::try_from(choices.number(32)).unwrap()
    }
}

impl Generate for i64 {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        choices.number(64)
    }
}

impl Generate for f64 {
    /// Never NaN, which would not equal itself.
    fn generate(choices: &mut Choices, version: i16) -> Self {
        Self::from(i32::generate(choices, version)) / 8.0
    }
}

impl Generate for String {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        choices.text()
    }
}

impl Generate for Arc<str> {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        choices.text().into()
    }
}

impl Generate for Bytes {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        choices.text().into()
    }
}

impl<T: Generate> Generate for Secret<T> {
    fn generate(choices: &mut Choices, version: i16) -> Self {
        Self::new(T::generate(choices, version))
    }
}

impl Generate for Uuid {
    fn generate(choices: &mut Choices, _: i16) -> Self {
        match choices.pick(2) {
            0 => Self::ZERO,
            _ => Self(std::array::from_fn(|_| choices.byte())),
        }
    }
}

macro_rules! generate_wrapped {
    ($($name:ident($inner:ty)),* $(,)?) => {$(
        impl Generate for $name {
            fn generate(choices: &mut Choices, version: i16) -> Self {
                Self::from(<$inner>::generate(choices, version))
            }
        }
    )*};
}

generate_wrapped! {
    BrokerEpoch(i64),
    BrokerId(i32),
    CorrelationId(i32),
    ErrorCode(i16),
    GenerationId(i32),
    GroupEpoch(i32),
    GroupId(String),
    GroupInstanceId(String),
    TransactionalId(String),
    LeaderEpoch(i32),
    MemberEpoch(i32),
    MemberId(String),
    Offset(i64),
    PartitionEpoch(i32),
    PartitionIndex(i32),
    ProducerEpoch(i16),
    ProducerId(i64),
    Sequence(i32),
    Timestamp(i64),
    TopicName(String),
}
