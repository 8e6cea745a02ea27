//! The specification's schema resolution, without the changes that libraries fail on or misread.

use std::collections::{BTreeMap, BTreeSet};

use super::{Avro, Field, Kind, Type, split_name, steps};
use crate::{
    error::{Error, Result, refuse, require},
    limits::Budget,
};

struct Comparison<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// `compatibilityPolicy=LENIENT`, which allows every promotion of the specification.
    is_lenient: bool,
    budget: &'a Budget,
    /// Named types may refer to each other in long chains and rings, so they wait here instead of
    /// on the stack. The other types nest only as deep as their text.
    queue: Vec<NamedPair<'a>>,
    queued: BTreeSet<[usize; 2]>,
}

/// A reader's and a writer's named type, by their indexes.
#[derive(Clone, Copy)]
struct NamedPair<'a> {
    reader: usize,
    writer: usize,
    /// `None` outside any record.
    place: Option<Place<'a>>,
}

/// A reader's field, for the path in an error.
#[derive(Clone, Copy)]
struct Place<'a> {
    /// The position of its record in the queue.
    record: usize,
    field: &'a str,
}

impl Avro {
    pub(crate) fn check_reads(&self, writer: &Self, is_lenient: bool, budget: &Budget) -> Result {
        let mut comparison = Comparison {
            reader: self,
            writer,
            is_lenient,
            budget,
            queue: Vec::new(),
            queued: BTreeSet::new(),
        };
        comparison.types(self.root, writer.root, None)?;

        let mut position = 0;
        while let Some(&pair) = comparison.queue.get(position) {
            comparison.named(position).map_err(|error| comparison.located(error, pair.place))?;
            position += 1;
        }
        Ok(())
    }
}

impl<'a> Comparison<'a> {
    fn located(&self, mut error: Error, mut place: Option<Place<'a>>) -> Error {
        while let Some(Place { record, field }) = place {
            error = error.within(field);
            place = self.queue[record].place;
        }
        error
    }

    fn pair(&self, reader: usize, writer: usize) -> (&'a Type, &'a Type) {
        (&self.reader.types[reader], &self.writer.types[writer])
    }

    fn types(&mut self, reader: usize, writer: usize, place: Option<Place<'a>>) -> Result {
        let (read, written) = self.pair(reader, writer);
        self.budget.spend(1 + read.notes.aliases.len())?;

        match (&read.kind, &written.kind) {
            (_, Kind::Union(branches)) => {
                branches.iter().try_for_each(|branch| self.types(reader, *branch, place))
            }
            (Kind::Union(branches), _) => self.union(branches, writer, place),
            _ if !matches(read, written) => {
                refuse!(Incompatible, "{} cannot be read as {}", written.label(), read.label())
            }
            (Kind::Array(reader), Kind::Array(writer)) | (Kind::Map(reader), Kind::Map(writer)) => {
                self.types(*reader, *writer, place)
            }
            (Kind::Primitive, _) => {
                if !self.is_lenient {
                    check_promotion(read, written)?;
                }
                check_meaning(read, written)
            }
            _ => {
                if self.queued.insert([reader, writer]) {
                    self.queue.push(NamedPair { reader, writer, place });
                }
                Ok(())
            }
        }
    }

    /// A library chooses the reader's branch by its name alone, and tries no other if that fails.
    fn union(&mut self, branches: &[usize], writer: usize, place: Option<Place<'a>>) -> Result {
        let schema: &'a Avro = self.reader;
        let written: &'a Type = &self.writer.types[writer];
        self.budget.spend(branches.len() / 8)?;

        let exact =
            branches.iter().find(|branch| schema.types[**branch].label() == written.label());
        if let Some(exact) = exact {
            return self.types(*exact, writer, place);
        }

        // Libraries differ in which of several promotions, aliases and short names they prefer.
        let mut has_match = false;
        for &branch in branches {
            let read = &schema.types[branch];
            self.budget.spend(1 + read.notes.aliases.len())?;
            if matches(read, written) {
                has_match = true;
                self.types(branch, writer, place)?;
            }
        }

        require!(
            has_match,
            Incompatible,
            "the reader's union has no branch for {}",
            written.label()
        );
        Ok(())
    }

    fn named(&mut self, position: usize) -> Result {
        let NamedPair { reader, writer, .. } = self.queue[position];
        let (read, written) = self.pair(reader, writer);

        match (&read.kind, &written.kind) {
            (Kind::Record(read), Kind::Record(written)) => self.record(position, read, written),
            (Kind::Enum { symbols, default }, Kind::Enum { symbols: used, .. }) => {
                self.budget.spend(symbols.iter().chain(used).map(|name| steps(name)).sum())?;
                let known = BTreeSet::from_iter(symbols);
                let has_default = default.as_ref().is_some_and(|symbol| known.contains(symbol));

                for symbol in used {
                    require!(
                        has_default || known.contains(symbol),
                        Incompatible,
                        "the reader's {} has neither the symbol {symbol} nor a valid default",
                        read.label()
                    );
                }
                Ok(())
            }
            (Kind::Fixed(size), Kind::Fixed(written_size)) if size != written_size => refuse!(
                Incompatible,
                "the size of {} is {size} for the reader, and {written_size} for the writer",
                read.label()
            ),
            _ => check_meaning(read, written),
        }
    }

    fn record(&mut self, position: usize, read: &'a [Field], written: &'a [Field]) -> Result {
        self.budget.spend(written.iter().map(|field| steps(&field.name)).sum())?;
        let positions: BTreeMap<&str, usize> =
            written.iter().map(|field| field.name.as_str()).zip(0..).collect();
        let mut is_taken = vec![false; written.len()];

        for field in read {
            let place = Some(Place { record: position, field: &field.name });
            let checked = match self.source(field, &positions, &mut is_taken) {
                Ok(Some(source)) => self.types(field.type_index, written[source].type_index, place),
                Ok(None) => self.check_default(field),
                Err(error) => Err(error),
            };
            checked.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    /// The position of the writer's field that the reader's `field` reads. Java applies aliases
    /// before names, and Python after them, so the two must not compete.
    fn source(
        &self,
        field: &Field,
        positions: &BTreeMap<&str, usize>,
        is_taken: &mut [bool],
    ) -> Result<Option<usize>> {
        let mut source = None;
        for name in std::iter::once(&field.name).chain(&field.notes.aliases) {
            self.budget.spend(steps(name))?;
            let found = positions.get(name.as_str()).copied();
            let Some(position) = found.filter(|_| found != source) else { continue };

            require!(
                source.is_none(),
                Incompatible,
                "the field's name and aliases match several fields of the writer"
            );
            require!(
                !is_taken[position],
                Incompatible,
                "the writer's field {name} also matches another field, by its name or an alias"
            );
            is_taken[position] = true;
            source = found;
        }
        Ok(source)
    }

    /// A stored schema may have a default that no library can use.
    fn check_default(&self, field: &Field) -> Result {
        require!(
            field.default.is_some(),
            Incompatible,
            "the writer lacks the field, and the reader has no default for it"
        );
        require!(
            self.reader.has_usable_default(field, self.budget)?,
            Incompatible,
            "the writer lacks the field, and the reader's default does not fit its type"
        );
        Ok(())
    }
}

/// Whether the specification resolves the one to the other, judged by their kinds and names.
fn matches(reader: &Type, writer: &Type) -> bool {
    if let (Some(read), Some(written)) = (&reader.name, &writer.name) {
        return std::mem::discriminant(&reader.kind) == std::mem::discriminant(&writer.kind)
            && (split_name(read).1 == split_name(written).1
                || reader.notes.aliases.contains(written));
    }

    reader.keyword == writer.keyword
        || matches!(
            (writer.keyword.as_str(), reader.keyword.as_str()),
            ("int", "long" | "float" | "double")
                | ("long", "float" | "double")
                | ("float", "double")
                | ("string", "bytes")
                | ("bytes", "string")
        )
}

/// Refuses the specification's promotions that do not keep every value.
fn check_promotion(reader: &Type, writer: &Type) -> Result {
    let (read, written) = (reader.keyword.as_str(), writer.keyword.as_str());
    let reason = match (written, read) {
        ("int", "float") | ("long", "float" | "double") => "large numbers are rounded",
        ("bytes", "string") => "they may not be UTF-8",
        _ => return Ok(()),
    };
    refuse!(
        Incompatible,
        "{written} cannot be read as {read}, since {reason} (the config compatibilityPolicy=LENIENT allows it)"
    )
}

/// Checks the logical types of two primitive or fixed types that match.
fn check_meaning(reader: &Type, writer: &Type) -> Result {
    if let Some(logical) = reader.logical
        && !logical.reads(&reader.keyword, writer.logical)
    {
        let written =
            writer.logical.map_or_else(|| writer.label().to_owned(), |own| own.to_string());
        refuse!(Incompatible, "not every {written} keeps its value when it is read as {logical}");
    }
    Ok(())
}
