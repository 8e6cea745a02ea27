//! Matches a schema's regular expressions, and reports the work while it does.
//!
//! `regex-syntax` parses a pattern. The automaton is Thompson's, over characters, and all repetitions of a class share
//! its ranges. The `regex` crate's automaton is over bytes and copies each class, and its matches cannot be interrupted.

mod syntax;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, mem, ptr};

use regex_syntax::{
    ParserBuilder,
    hir::{Class, ClassUnicode, Hir, HirKind, Look, Repetition},
};

pub(super) use self::syntax::flaw;
pub use self::syntax::{Translated, Unsupported};

/// The states of an automaton, and the parts of its pattern with each repetition written out. `.{1,65535}` fits.
const SIZE_MAX: usize = 1 << 18;

/// The nesting of groups and repetitions. It bounds the stack.
const NESTING_MAX: u32 = 100;

/// The visits of states in one step of work, and the states that are prepared in one.
const VISITS_PER_STEP: usize = 32;
const STATES_PER_STEP: usize = 512;

/// The characters by which the beginnings of two patterns are compared.
const PREFIX_CHARS_MAX: usize = 64;

#[derive(Clone, Copy, Debug)]
enum State {
    Character { expected: char, next: usize },
    Class { class: usize, next: usize },
    Look { look: Look, next: usize },
    Split(usize, usize),
    Match,
}

#[derive(Debug, Default)]
pub struct Pattern {
    states: Vec<State>,
    classes: Vec<ClassUnicode>,
    start: usize,
    /// The size that counts towards [`SIZE_MAX`].
    size: usize,
}

impl Pattern {
    /// The most that [`Self::bytes`] returns, and the cost of finding that a pattern is too large.
    pub(super) const BYTES_MAX: usize = SIZE_MAX * size_of::<State>();

    pub fn compile(pattern: &Translated) -> Result<Self, Unsupported> {
        let mut parser = ParserBuilder::new().nest_limit(NESTING_MAX).build();
        let hir = parser.parse(pattern.text()).map_err(|error| Unsupported::syntax(&error))?;

        let mut compiler = Compiler::default();
        let accepting = compiler.push(State::Match)?;
        compiler.pattern.start = compiler.add(&hir, accepting)?;
        Ok(compiler.pattern)
    }

    /// Its memory, beyond [`Translated::parsing_bytes`].
    pub fn bytes(&self) -> usize {
        self.size * size_of::<State>()
    }

    /// Whether the pattern matches anywhere in the text. `spend` gets the steps of work, and ends the match by failing.
    pub fn is_match<E>(
        &self,
        text: &str,
        mut spend: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<bool, E> {
        spend(1 + self.states.len() / STATES_PER_STEP)?;
        let mut visited_at = vec![usize::MAX; self.states.len()];
        let (mut active, mut following) = (Vec::new(), Vec::new());
        let (mut before, mut visits) = (None, 0_usize);

        for (position, after) in text.chars().map(Some).chain([None]).enumerate() {
            active.push(self.start);
            while let Some(index) = active.pop() {
                visits += 1;
                if visits.is_multiple_of(VISITS_PER_STEP) {
                    spend(1)?;
                }
                if mem::replace(&mut visited_at[index], position) == position {
                    continue;
                }

                match self.states[index] {
                    State::Character { expected, next } if after == Some(expected) => {
                        following.push(next);
                    }
                    State::Class { class, next } if self.is_in_class(class, after) => {
                        following.push(next);
                    }
                    State::Look { look, next } if sees(look, before, after) == Some(true) => {
                        active.push(next);
                    }
                    State::Split(first, second) => active.extend([first, second]),
                    State::Match => return Ok(true),
                    _ => {}
                }
            }
            mem::swap(&mut active, &mut following);
            before = after;
        }
        Ok(false)
    }

    /// Whether no text can match both patterns, as far as their literal beginnings show.
    pub(super) fn excludes(&self, other: &Self) -> bool {
        self.prefix().zip(other.prefix()).take(PREFIX_CHARS_MAX).any(|(own, other)| own != other)
    }

    /// The first characters of every text that matches.
    fn prefix(&self) -> impl Iterator<Item = char> {
        let mut state = match self.states[self.start] {
            State::Look { look: Look::Start, next } => self.states[next],
            _ => State::Match,
        };
        std::iter::from_fn(move || {
            let State::Character { expected, next } = state else { return None };
            state = self.states[next];
            Some(expected)
        })
    }

    fn is_in_class(&self, class: usize, character: Option<char>) -> bool {
        let Some(character) = character else { return false };
        let ranges = self.classes[class].ranges();
        let candidate = ranges.partition_point(|range| range.end() < character);
        ranges.get(candidate).is_some_and(|range| range.start() <= character)
    }
}

/// Whether an assertion holds between two characters. `None` if it is not supported.
fn sees(look: Look, before: Option<char>, after: Option<char>) -> Option<bool> {
    // In ECMA 262, the characters of a word are ASCII.
    let is_word = |side: Option<char>| side.is_some_and(|c| c.is_ascii_alphanumeric() || c == '_');
    Some(match look {
        Look::Start => before.is_none(),
        Look::End => after.is_none(),
        Look::StartLF => before.is_none_or(|c| c == '\n'),
        Look::EndLF => after.is_none_or(|c| c == '\n'),
        Look::WordAscii | Look::WordUnicode => is_word(before) != is_word(after),
        Look::WordAsciiNegate | Look::WordUnicodeNegate => is_word(before) == is_word(after),
        _ => return None,
    })
}

/// Builds an automaton from its end, so that each state's successor exists.
#[derive(Default)]
struct Compiler {
    pattern: Pattern,
    /// The index of each class of the parsed pattern.
    classes: BTreeMap<*const Class, usize>,
}

impl Compiler {
    fn grow(&mut self) -> Result<(), Unsupported> {
        self.pattern.size += 1;
        if self.pattern.size > SIZE_MAX { Err(Unsupported::TooLarge) } else { Ok(()) }
    }

    fn push(&mut self, state: State) -> Result<usize, Unsupported> {
        self.grow()?;
        self.pattern.states.push(state);
        Ok(self.pattern.states.len() - 1)
    }

    /// Returns the state that matches `hir` and continues at `next`.
    fn add(&mut self, hir: &Hir, next: usize) -> Result<usize, Unsupported> {
        self.grow()?;
        match hir.kind() {
            HirKind::Empty => Ok(next),
            HirKind::Literal(literal) => String::from_utf8_lossy(&literal.0)
                .chars()
                .rev()
                .try_fold(next, |next, expected| self.push(State::Character { expected, next })),
            HirKind::Class(class) => {
                let class = self.class(class)?;
                self.push(State::Class { class, next })
            }
            HirKind::Look(look) if sees(*look, None, None).is_some() => {
                self.push(State::Look { look: *look, next })
            }
            HirKind::Look(look) => Err(Unsupported::Syntax(format!("the assertion {look:?}"))),
            HirKind::Repetition(repetition) => self.repeat(repetition, next),
            HirKind::Capture(capture) => self.add(&capture.sub, next),
            HirKind::Concat(parts) => {
                parts.iter().rev().try_fold(next, |next, part| self.add(part, next))
            }
            HirKind::Alternation(branches) => {
                let mut entry = None;
                for branch in branches {
                    let start = self.add(branch, next)?;
                    entry = Some(match entry {
                        Some(earlier) => self.push(State::Split(earlier, start))?,
                        None => start,
                    });
                }
                Ok(entry.unwrap_or(next))
            }
        }
    }

    fn repeat(&mut self, repetition: &Repetition, next: usize) -> Result<usize, Unsupported> {
        let mut entry = next;
        if let Some(max) = repetition.max {
            for _ in repetition.min..max {
                let body = self.add(&repetition.sub, entry)?;
                entry = self.push(State::Split(body, next))?;
            }
        } else {
            entry = self.push(State::Split(next, next))?;
            let body = self.add(&repetition.sub, entry)?;
            self.pattern.states[entry] = State::Split(body, next);
        }

        (0..repetition.min).try_fold(entry, |entry, _| self.add(&repetition.sub, entry))
    }

    fn class(&mut self, class: &Class) -> Result<usize, Unsupported> {
        if let Some(index) = self.classes.get(&ptr::from_ref(class)) {
            return Ok(*index);
        }

        let ranges = match class {
            Class::Unicode(ranges) => Some(ranges.clone()),
            Class::Bytes(ranges) => ranges.to_unicode_class(),
        };
        let ranges = ranges.ok_or_else(|| Unsupported::Syntax("a class of bytes".to_owned()))?;
        let index = self.pattern.classes.len();
        self.pattern.classes.push(ranges);
        self.classes.insert(ptr::from_ref(class), index);
        Ok(index)
    }
}
