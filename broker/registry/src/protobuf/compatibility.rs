//! Compares messages by their names, and fields by their numbers. A change is compatible if the
//! reader gets the written value of each field that it has.

mod oneofs;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use self::values::{Values, check_values, default_of};
use super::{
    Field, File, Message, Protobuf,
    symbols::{Symbols, Type, join, parent_scope},
};
use crate::{
    error::{Result, refuse, require},
    limits::{BYTES_PER_STEP, Budget},
};

/// The reader's or the writer's schema.
struct Side<'a> {
    symbols: &'a Symbols<'a>,
    /// The full names of the messages and enums in proto3 files.
    proto3: BTreeSet<String>,
    /// By the full name of the message that they extend.
    extensions: BTreeMap<&'a str, Vec<Member<'a>>>,
}

/// A field or an extension of a message.
#[derive(Clone, Copy)]
struct Member<'a> {
    field: &'a Field,
    /// Where the name of its type is looked up.
    scope: &'a str,
    is_proto3: bool,
}

/// A message that both schemas have.
struct Pair<'a> {
    name: &'a str,
    reader: &'a Message,
    writer: &'a Message,
}

struct Comparison<'a> {
    reader: Side<'a>,
    writer: Side<'a>,
    budget: &'a Budget,
    /// The messages to compare: those of the writer's file, and the imported ones that they use.
    pending: Vec<Pair<'a>>,
    /// Many fields may have one large enum. Each name comes with whether the field is closed.
    compared_enums: BTreeSet<[(&'a str, bool); 2]>,
}

impl Protobuf {
    pub(crate) fn check_reads(&self, writer: &Self, budget: &Budget) -> Result {
        let (read, written) = (&self.root.body.name, &writer.root.body.name);
        require!(
            read == written,
            Incompatible,
            "the reader's package is {read:?}, and the writer's {written:?}"
        );

        let (read, written) = (self.symbols(budget)?, writer.symbols(budget)?);
        let own = Symbols::new([&writer.root], budget)?;
        let known: BTreeMap<_, _> = read.messages().collect();
        let mut pending = Vec::new();
        for (name, writer) in own.messages() {
            let Some(&reader) = known.get(name) else {
                refuse!(Incompatible, "the reader lacks the message {name}")
            };
            pending.push(Pair { name, reader, writer });
        }

        let mut comparison = Comparison {
            reader: Side::new(self, &read, budget)?,
            writer: Side::new(writer, &written, budget)?,
            budget,
            pending,
            compared_enums: BTreeSet::new(),
        };
        let mut seen = BTreeSet::new();
        while let Some(pair) = comparison.pending.pop() {
            if seen.insert(pair.name) {
                comparison.message(&pair).map_err(|error| error.within(pair.name))?;
            }
        }
        Ok(())
    }
}

impl<'a> Side<'a> {
    fn new(schema: &Protobuf, symbols: &'a Symbols<'a>, budget: &Budget) -> Result<Self> {
        let mut side = Self { symbols, proto3: BTreeSet::new(), extensions: BTreeMap::new() };
        side.add_if_proto3(&schema.root, budget)?;
        for file in schema.imported.values() {
            side.add_if_proto3(file, budget)?;
        }

        for (name, extension) in &symbols.extensions {
            budget.spend(steps(name))?;
            let member =
                Member { field: extension.field, scope: parent_scope(name), is_proto3: false };
            side.extensions.entry(extension.extendee.as_str()).or_default().push(member);
        }
        Ok(side)
    }

    fn add_if_proto3(&mut self, file: &File, budget: &Budget) -> Result {
        if !file.is_proto3() {
            return Ok(());
        }

        let mut pending = vec![(file.body.name.clone(), &file.body)];
        while let Some((scope, parent)) = pending.pop() {
            for child in parent.messages.iter().chain(&parent.enums) {
                let name = join(&scope, &child.name);
                budget.spend(steps(&name))?;
                self.proto3.insert(name.clone());
                pending.push((name, child));
            }
        }
        Ok(())
    }

    /// A message's fields and extensions, by their numbers.
    fn members(
        &self,
        name: &'a str,
        message: &'a Message,
        budget: &Budget,
    ) -> Result<BTreeMap<i32, Member<'a>>> {
        let is_proto3 = self.proto3.contains(name);
        let fields = message.fields.iter().map(|field| Member { field, scope: name, is_proto3 });
        let extensions = self.extensions.get(name).into_iter().flatten().copied();

        extensions
            .chain(fields)
            .map(|member| {
                budget.spend(steps(&member.field.name)).map(|()| (member.field.number, member))
            })
            .collect()
    }

    /// A field's key type if it is a map, and the type of its values.
    fn field_type(&self, member: Member<'a>) -> Result<(Option<&'a str>, Type<'a>)> {
        let symbols: &'a Symbols<'a> = self.symbols;
        symbols.field_type(member.scope, member.field)
    }

    /// Whether the field drops a number that its enum does not declare. Java and C++ do so in any
    /// proto2 file, even if the enum is from a proto3 one.
    fn is_closed(&self, member: Member<'_>, enum_name: &str) -> bool {
        !(member.is_proto3 && self.proto3.contains(enum_name))
    }

    fn values(&self, member: Member<'_>, of: Type<'a>) -> Values<'a> {
        match of {
            Type::Enum(name, declared) if self.is_closed(member, name) => {
                Values::Declared(declared)
            }
            Type::Enum(..) => Values::of_scalar("int32"),
            Type::Scalar(name) => Values::of_scalar(name),
            Type::Message(name, _) => Values::Message(name),
        }
    }
}

impl<'a> Comparison<'a> {
    fn message(&mut self, pair: &Pair<'a>) -> Result {
        let read = self.reader.members(pair.name, pair.reader, self.budget)?;
        let written = self.writer.members(pair.name, pair.writer, self.budget)?;

        for (number, member) in read.iter().chain(&written) {
            require!(
                member.field.label != "required"
                    || read.contains_key(number) && written.contains_key(number),
                Incompatible,
                "only one of them has the required field {}",
                member.field.name
            );
        }
        check_numbers(pair.reader, pair.writer, self.budget)?;
        oneofs::check(pair.reader, pair.writer, self.budget)?;

        for (number, &writer) in &written {
            if let Some(&reader) = read.get(number) {
                self.field(reader, writer).map_err(|error| error.within(&writer.field.name))?;
            }
        }
        Ok(())
    }

    fn field(&mut self, reader: Member<'a>, writer: Member<'a>) -> Result {
        let (read_key, read) = self.reader.field_type(reader)?;
        let (written_key, written) = self.writer.field_type(writer)?;
        require!(
            reader.field.is_group == writer.field.is_group,
            Incompatible,
            "only one of them is a group"
        );
        self.types(reader, read, writer, written)?;

        match (read_key, written_key) {
            (Some(read), Some(written)) => check_values(
                (read, Values::of_scalar(read)),
                (written, Values::of_scalar(written)),
                self.budget,
            )
            .map_err(|error| error.within("key")),
            (None, None) => {
                check_labels(reader.field, writer.field, written)?;
                require!(
                    [reader, writer].iter().any(|member| member.field.label == "repeated")
                        || writer.field.label == "required"
                        || default_of(reader.field, read, self.budget)?
                            == default_of(writer.field, written, self.budget)?,
                    Incompatible,
                    "the defaults differ, so a record without the field changes its value"
                );
                Ok(())
            }
            _ => refuse!(Incompatible, "only one of them is a map"),
        }
    }

    fn types(
        &mut self,
        reader: Member<'a>,
        read: Type<'a>,
        writer: Member<'a>,
        written: Type<'a>,
    ) -> Result {
        match (read, written) {
            (Type::Message(name, reader), Type::Message(other, writer)) if name == other => {
                self.pending.push(Pair { name, reader, writer });
            }
            (Type::Enum(read_name, read), Type::Enum(written_name, written)) => {
                let enums = [
                    (read_name, self.reader.is_closed(reader, read_name)),
                    (written_name, self.writer.is_closed(writer, written_name)),
                ];
                if !self.compared_enums.insert(enums) {
                    return Ok(());
                }
                check_numbers(read, written, self.budget)?;
            }
            _ => {}
        }

        check_values(
            (read.name(), self.reader.values(reader, read)),
            (written.name(), self.writer.values(writer, written)),
            self.budget,
        )
    }
}

/// A field or an enum value may get another name, or another number. But if its name moves and its
/// number stays, the reader finds the old values under a wrong name.
fn check_numbers(reader: &Message, writer: &Message, budget: &Budget) -> Result {
    budget
        .spend(reader.fields.iter().chain(&writer.fields).map(|field| steps(&field.name)).sum())?;
    let numbers: BTreeMap<_, _> =
        reader.fields.iter().map(|field| (&field.name, field.number)).collect();
    let names: BTreeMap<_, _> =
        reader.fields.iter().map(|field| (field.number, &field.name)).collect();

    for Field { name, number, .. } in &writer.fields {
        if let (Some(moved), Some(other)) = (numbers.get(name), names.get(number)) {
            require!(
                moved == number,
                Incompatible,
                "the writer's {name} = {number} is read as {other}, since the reader has {name} = {moved}"
            );
        }
    }
    Ok(())
}

/// No label means a single value that may be absent.
fn check_labels(reader: &Field, writer: &Field, written: Type<'_>) -> Result {
    let is_number = !matches!(written, Type::Message(..) | Type::Scalar("string" | "bytes"));
    let is_readable = match (reader.label, writer.label) {
        (read, written) if read == written => true,
        // A single field keeps one item of a list, or none if the list is packed.
        (_, "repeated") | ("required", _) => false,
        ("", _) | (_, "") => true,
        // This loses nothing, but Confluent refuses it too.
        _ => !is_number,
    };

    let [read, written] =
        [reader, writer].map(|field| if field.label.is_empty() { "singular" } else { field.label });
    require!(
        is_readable,
        Incompatible,
        "the field is {read} for the reader, and {written} for the writer"
    );
    Ok(())
}

/// The steps of comparing or copying a name.
fn steps(name: &str) -> usize {
    1 + name.len() / BYTES_PER_STEP
}
