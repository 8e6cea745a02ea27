//! Compares messages by their names, and fields by their numbers.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Field, Message, Protobuf,
    symbols::{Symbols, Type},
};
use crate::{
    error::{Result, refuse, require},
    limits::Budget,
};

struct Comparison<'a> {
    reader: &'a Symbols<'a>,
    writer: &'a Symbols<'a>,
    /// The writer's messages to compare: those of its file, and the imported ones that they use.
    pending: Vec<(&'a str, &'a Message)>,
}

impl Protobuf {
    pub(crate) fn check_reads(&self, writer: &Self, budget: &Budget) -> Result {
        let (read, written) = (&self.root.body.name, &writer.root.body.name);
        require!(
            read == written,
            Incompatible,
            "the reader's package is {read:?}, and the writer's {written:?}"
        );
        let (own, mut seen) = (Symbols::new([&writer.root], budget)?, BTreeSet::new());
        let mut comparison = Comparison {
            reader: &self.symbols(budget)?,
            writer: &writer.symbols(budget)?,
            pending: own.messages().collect(),
        };
        let known: BTreeMap<_, _> = comparison.reader.messages().collect();
        while let Some((name, written)) = comparison.pending.pop() {
            if seen.insert(name) {
                let Some(read) = known.get(name) else {
                    refuse!(Incompatible, "the reader lacks the message {name}")
                };
                comparison.message(name, read, written).map_err(|it| it.within(name))?;
            }
        }
        Ok(())
    }
}

impl<'a> Comparison<'a> {
    fn message(&mut self, scope: &str, reader: &'a Message, writer: &'a Message) -> Result {
        let [read, written] = [reader, writer]
            .map(|it| BTreeMap::from_iter(it.fields.iter().map(|it| (it.number, it))));
        let [read_oneofs, written_oneofs] =
            [reader, writer].map(|it| BTreeSet::from_iter(it.oneofs.iter().map(|it| &it.0)));
        for Field { name, number, .. } in
            reader.fields.iter().chain(&writer.fields).filter(|it| it.label == "required")
        {
            require!(
                read.contains_key(number) && written.contains_key(number),
                Incompatible,
                "only one of them has the required field {name}"
            );
        }
        let mut joined = BTreeSet::new();
        for old @ Field { name, .. } in &writer.fields {
            let new = read.get(&old.number);
            match (&old.oneof, new.and_then(|it| it.oneof.as_ref())) {
                (Some(oneof), now) if now != Some(oneof) && read_oneofs.contains(oneof) => {
                    refuse!(Incompatible, "the reader's oneof {oneof} lacks the field {name}")
                }
                (None, Some(oneof)) if written_oneofs.contains(oneof) || !joined.insert(oneof) => {
                    refuse!(
                        Incompatible,
                        "the writer may set {name} beside another field of the reader's oneof {oneof}"
                    )
                }
                _ => {}
            }
            new.map_or(Ok(()), |new| self.field(scope, new, old).map_err(|it| it.within(name)))?;
        }
        Ok(())
    }

    fn field(&mut self, scope: &str, reader: &'a Field, writer: &'a Field) -> Result {
        let ((read_key, read), (written_key, written)) =
            (self.reader.field_type(scope, reader)?, self.writer.field_type(scope, writer)?);
        require!(
            read_key.map(scalar_group) == written_key.map(scalar_group),
            Incompatible,
            "only one of them is a map, or the types of the keys differ"
        );
        require!(
            group(read) == group(written),
            Incompatible,
            "{} cannot be read as {}",
            written.name(),
            read.name()
        );
        if let Type::Message(name, message) = written {
            self.pending.extend((!message.is_map_entry()).then_some((name, message)));
        } else if group(written) != "bytes" {
            let labels @ [read, written] = [reader.label, writer.label];
            require!(
                read == written || labels.contains(&""),
                Incompatible,
                "the field is {read} for the reader, and {written} for the writer"
            );
        }
        Ok(())
    }
}

/// Equal for the types that have one encoding.
fn group(of: Type<'_>) -> &str {
    match of {
        Type::Scalar(name) => scalar_group(name),
        Type::Enum(..) => "int64",
        Type::Message(name, _) => name,
    }
}

fn scalar_group(name: &str) -> &str {
    match name {
        "int32" | "uint32" | "uint64" | "bool" => "int64",
        "sint32" => "sint64",
        "sfixed32" => "fixed32",
        "sfixed64" => "fixed64",
        "string" => "bytes",
        other => other,
    }
}
