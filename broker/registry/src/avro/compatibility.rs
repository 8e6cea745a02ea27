//! The specification's schema resolution. Logical types are ignored.

use std::collections::{BTreeMap, BTreeSet};

use super::{Avro, Field, Kind, Type, split_name};
use crate::{
    error::{Result, is_compatible, refuse, require},
    limits::{Budget, Compared},
};

struct Comparison<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    budget: &'a Budget,
    compared: Compared,
}

impl Avro {
    pub(crate) fn check_reads(&self, writer: &Self, budget: &Budget) -> Result {
        Comparison { reader: self, writer, budget, compared: Compared::default() }
            .check(self.root, writer.root)
    }
}

impl Comparison<'_> {
    fn check(&self, reader: usize, writer: usize) -> Result {
        self.budget.nested(|| self.compared.once([reader, writer], || self.compare(reader, writer)))
    }

    fn compare(&self, reader_index: usize, writer_index: usize) -> Result {
        let (reader, writer) = (&self.reader.types[reader_index], &self.writer.types[writer_index]);
        let (read, written) = (reader.label(), writer.label());
        self.budget.spend(reader.notes.aliases.len())?;
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                branches.iter().try_for_each(|it| self.check(reader_index, *it))?
            }
            (Kind::Union(branches), _) => {
                self.budget.spend(
                    branches
                        .iter()
                        .map(|it| 1 + self.reader.types[*it].notes.aliases.len())
                        .sum::<usize>()
                        / 8,
                )?;
                let mut closest = None;
                for branch in
                    branches.iter().filter(|it| may_read(&self.reader.types[**it], writer))
                {
                    if is_compatible(closest.insert(self.check(*branch, writer_index)).clone())? {
                        break;
                    }
                }
                let Some(result) = closest else {
                    refuse!(Incompatible, "the reader's union has no branch for {written}")
                };
                result?;
            }
            _ if !may_read(reader, writer) => {
                refuse!(Incompatible, "{written} cannot be read as {read}")
            }
            (Kind::Array(reader), Kind::Array(writer)) | (Kind::Map(reader), Kind::Map(writer)) => {
                self.check(*reader, *writer)?
            }
            (Kind::Fixed(size), Kind::Fixed(other)) => require!(
                size == other,
                Incompatible,
                "the size of {read} is {size} for the reader, and {other} for the writer"
            ),
            (Kind::Enum { symbols, default: None }, Kind::Enum { symbols: used, .. }) => {
                self.budget.spend(symbols.len() + used.len())?;
                let known = BTreeSet::from_iter(symbols);
                for symbol in used {
                    require!(
                        known.contains(symbol),
                        Incompatible,
                        "the reader's {read} has neither the symbol {symbol} nor a default"
                    );
                }
            }
            (Kind::Record(fields), Kind::Record(written)) => {
                self.budget.spend(written.len())?;
                let written = written.iter().map(|it| (&it.name, it.type_index)).collect();
                fields.iter().try_for_each(|it| {
                    self.field(it, &written).map_err(|error| error.within(&it.name))
                })?;
            }
            _ => {}
        }
        Ok(())
    }

    fn field(&self, field: &Field, written: &BTreeMap<&String, usize>) -> Result {
        self.budget.spend(1 + field.notes.aliases.len())?;
        match std::iter::once(&field.name)
            .chain(&field.notes.aliases)
            .find_map(|name| written.get(name))
        {
            Some(writer) => self.check(field.type_index, *writer),
            None if field.default.is_some() => Ok(()),
            None => refuse!(
                Incompatible,
                "the writer lacks the field, and the reader has no default for it"
            ),
        }
    }
}

/// Whether the kinds and the names match.
fn may_read(reader: &Type, writer: &Type) -> bool {
    if let (Some(read), Some(written)) = (&reader.name, &writer.name) {
        return std::mem::discriminant(&reader.kind) == std::mem::discriminant(&writer.kind)
            && (split_name(read).1 == split_name(written).1
                || reader.notes.aliases.contains(written));
    }
    let width =
        |it: &Type| ["int", "long", "float", "double"].iter().position(|name| *name == it.keyword);
    reader.keyword == writer.keyword
        || width(writer).is_some() && width(writer) <= width(reader)
        || [reader, writer].iter().all(|it| matches!(it.keyword.as_str(), "string" | "bytes"))
}
