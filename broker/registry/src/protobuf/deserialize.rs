//! Reads a `FileDescriptorProto`. The numbers are the fields of `descriptor.proto`.

use std::{cell::OnceCell, collections::BTreeSet};

use super::{
    Constant, ExtensionRanges, Field, File, Import, ImportKind, LABELS, Message, Method, Options,
    Reserved, SCALARS, Service, TYPE_GROUP, camel_case,
    options::Codec,
    parse::refuse_edition,
    symbols::{Symbols, join, short_name},
    tokens::unescape,
    wire::Fields,
};
use crate::{
    error::{Result, require},
    limits::{Budget, NAME_BYTES_MAX},
};

struct Reader<'a> {
    budget: &'a Budget,
    options: Codec<'a>,
    is_proto3: bool,
    /// See [`File::loss`].
    loss: OnceCell<String>,
}

pub(super) fn file(bytes: &[u8], symbols: &Symbols<'_>) -> Result<File> {
    let file = &Fields::read(bytes)?;
    let syntax = file.text(12);
    if syntax == "editions" {
        return refuse_edition(&edition_name(file.number(14)));
    }

    let reader = Reader {
        budget: symbols.budget,
        options: Codec::new(symbols),
        is_proto3: syntax == "proto3",
        loss: OnceCell::new(),
    };
    // The file's name (1), its comments (9) and the edition that stands for its syntax (14) are no part of a schema.
    reader.expect(file, "FileDescriptorProto", &[1, 2, 3, 4, 5, 6, 7, 8, 9, 12], &[10, 11, 14])?;
    let package = name(file, 2)?;
    let services = file.messages(6, |service| reader.service(service, &package))?;
    let mut body = reader.definitions(file, &package, [4, 5, 7])?;
    check_groups(&body)?;
    body.options = reader.options("File", file, 8, &package)?;
    body.name = package;

    let option = reader.options.into_losses().into_iter().next();
    let option = option.map(|loss| format!("{}, which {}", loss.option, loss.reason));
    Ok(File {
        syntax: Some(syntax).filter(|syntax| !syntax.is_empty()),
        imports: imports(file),
        body,
        services,
        loss: reader.loss.into_inner().or(option),
    })
}

fn edition_name(number: i32) -> String {
    match number {
        1000 => "2023".to_owned(),
        1001 => "2024".to_owned(),
        1002 => "2026".to_owned(),
        _ => format!("with the number {number}"),
    }
}

fn imports(file: &Fields<'_>) -> Vec<Import> {
    let [public, weak] = [10, 11].map(|number| BTreeSet::from_iter(file.numbers(number)));
    let import = |(path, index): (String, i32)| {
        let kind = match (public.contains(&index), weak.contains(&index)) {
            (true, _) => ImportKind::Public,
            (false, true) => ImportKind::Weak,
            (false, false) => ImportKind::Plain,
        };
        Import { path, kind }
    };
    file.texts(3).zip(0..).map(import).collect()
}

impl Reader<'_> {
    /// Charges for a message of the descriptor, and notes a field that is not among those that are read.
    fn expect(&self, of: &Fields<'_>, kind: &str, delimited: &[i32], varints: &[i32]) -> Result {
        if let Some(number) = of.unexpected(delimited, varints) {
            self.loss.get_or_init(|| format!("the unknown field {number} of its {kind}"));
        }
        // Each is printed on a line of its own, at this depth.
        self.budget.nested(|| self.budget.spend(of.0.len() / 16))
    }

    fn options(&self, kind: &str, of: &Fields<'_>, number: i32, scope: &str) -> Result<Options> {
        self.options.decode(kind, &Vec::from_iter(of.all(number)).concat(), scope)
    }

    fn definitions(
        &self,
        parent: &Fields<'_>,
        scope: &str,
        [messages, enums, extensions]: [i32; 3],
    ) -> Result<Message> {
        let extensions = parent
            .messages(extensions, |field| Ok((name(field, 2)?, self.field(field, &[], scope)?)))?;
        let extend = |run: &[(String, Field)]| Message {
            name: run[0].0.clone(),
            fields: run.iter().map(|(_, field)| field.clone()).collect(),
            ..Message::default()
        };
        // A group is printed at the place of its type, and takes its block there.
        let share_block = |(first_of, first): &(String, Field),
                           (next_of, next): &(String, Field)| {
            first_of == next_of && !first.is_group && !next.is_group
        };
        Ok(Message {
            messages: parent
                .messages(messages, |nested| self.budget.nested(|| self.message(nested, scope)))?,
            enums: parent.messages(enums, |enumeration| self.enumeration(enumeration, scope))?,
            extends: extensions.chunk_by(share_block).map(extend).collect(),
            ..Message::default()
        })
    }

    fn message(&self, of: &Fields<'_>, outer: &str) -> Result<Message> {
        self.expect(of, "DescriptorProto", &[1, 2, 3, 4, 5, 6, 7, 8, 9, 10], &[])?;
        let own = name(of, 1)?;
        let scope = &join(outer, &own);
        self.budget.spend(scope.len() / 16)?;

        let mut oneofs = of.messages(8, |oneof| {
            self.expect(oneof, "OneofDescriptorProto", &[1, 2], &[])?;
            Ok((name(oneof, 1)?, self.options("Oneof", oneof, 2, scope)?))
        })?;
        let fields = of.messages(2, |field| self.field(field, &oneofs, scope))?;
        // Each optional field of proto3 has a oneof that the text lacks.
        let used = BTreeSet::from_iter(fields.iter().filter_map(|field| field.oneof.as_ref()));
        oneofs.retain(|(name, _)| used.contains(name));

        let extensions = of.messages(5, |range| {
            self.expect(range, "ExtensionRange", &[3], &[1, 2])?;
            let options = self.options("ExtensionRange", range, 3, scope)?;
            Ok(ExtensionRanges { ranges: vec![numbers(range, 1)], options })
        })?;
        let message = Message {
            name: own,
            options: self.options("Message", of, 7, scope)?,
            reserved: self.reserved(of, [9, 10], 1)?,
            extensions,
            fields,
            oneofs,
            ..self.definitions(of, scope, [3, 4, 6])?
        };
        check_groups(&message)?;
        Ok(message)
    }

    fn field(&self, of: &Fields<'_>, oneofs: &[(String, Options)], scope: &str) -> Result<Field> {
        self.expect(of, "FieldDescriptorProto", &[1, 2, 6, 7, 8, 10], &[3, 4, 5, 9, 17])?;
        let own = name(of, 1)?;
        let index = |number| usize::try_from(of.numbers(number).last()?).ok();
        let lose = |part: &str| {
            self.loss.get_or_init(|| format!("the {part} of the field {own}"));
        };

        let is_optional = of.number(17) != 0;
        let oneof_index = index(9).filter(|_| !is_optional);
        let oneof = oneof_index.and_then(|index| oneofs.get(index)).map(|(name, _)| name.clone());
        if oneof_index.is_some() && oneof.is_none() {
            lose("oneof");
        }
        let label = match index(4) {
            Some(label @ (2 | 3)) => LABELS[label],
            _ if is_optional || !self.is_proto3 && oneof.is_none() => "optional",
            _ => "",
        };

        let scalar =
            index(5).and_then(|number| SCALARS.get(number)).filter(|name| !name.is_empty());
        let type_name = scalar.map_or_else(|| name(of, 6), |scalar| Ok((*scalar).to_owned()))?;
        if scalar.is_none() && SCALARS.contains(&type_name.as_str()) {
            lose("type");
        }

        let mut options = self.options("Field", of, 8, scope)?;
        if let Some(bytes) = of.all(7).last() {
            let value = match type_name.as_str() {
                "string" => Some(Constant::Bytes(bytes.to_vec())),
                "bytes" => str::from_utf8(bytes).ok().and_then(unescape).map(Constant::Bytes),
                _ => Some(Constant::Word(name(of, 7)?)),
            };
            if value.is_none() {
                lose("default");
            }
            options.push(("default".to_owned(), value.unwrap_or(Constant::Bytes(Vec::new()))));
        }
        if let Some(json_name) = of.texts(10).last().filter(|given| *given != camel_case(&own)) {
            options.push(("json_name".to_owned(), Constant::Bytes(json_name.into())));
        }

        let (number, is_group) = (of.number(3), index(5) == Some(TYPE_GROUP));
        Ok(Field { label, key: None, type_name, name: own, number, oneof, is_group, options })
    }

    fn enumeration(&self, of: &Fields<'_>, scope: &str) -> Result<Message> {
        self.expect(of, "EnumDescriptorProto", &[1, 2, 3, 4, 5], &[])?;
        let values = of.messages(2, |value| {
            self.expect(value, "EnumValueDescriptorProto", &[1, 3], &[2])?;
            Ok(Field {
                name: name(value, 1)?,
                number: value.number(2),
                options: self.options("EnumValue", value, 3, scope)?,
                ..Field::default()
            })
        })?;
        Ok(Message {
            name: name(of, 1)?,
            options: self.options("Enum", of, 3, scope)?,
            reserved: self.reserved(of, [4, 5], 0)?,
            fields: values,
            ..Message::default()
        })
    }

    fn service(&self, of: &Fields<'_>, scope: &str) -> Result<Service> {
        self.expect(of, "ServiceDescriptorProto", &[1, 2, 3], &[])?;
        let methods = of.messages(2, |method| {
            self.expect(method, "MethodDescriptorProto", &[1, 2, 3, 4], &[5, 6])?;
            let request = (method.number(5) != 0, name(method, 2)?);
            let response = (method.number(6) != 0, name(method, 3)?);
            let options = self.options("Method", method, 4, scope)?;
            Ok(Method { name: name(method, 1)?, types: [request, response], options })
        })?;
        Ok(Service { name: name(of, 1)?, options: self.options("Service", of, 3, scope)?, methods })
    }

    /// A statement for each range and name.
    fn reserved(
        &self,
        of: &Fields<'_>,
        [ranges, names]: [i32; 2],
        past_last: i32,
    ) -> Result<Vec<Vec<Reserved>>> {
        let mut statements = of.messages(ranges, |range| {
            self.expect(range, "ReservedRange", &[], &[1, 2])?;
            Ok(vec![numbers(range, past_last)])
        })?;
        for name in of.texts(names) {
            statements.push(self.budget.nested(|| Ok(vec![Reserved::Name(name)]))?);
        }
        Ok(statements)
    }
}

/// A message's range ends `past_last` = 1 after its last number, and an enum's at it.
fn numbers(range: &Fields<'_>, past_last: i32) -> Reserved {
    Reserved::Numbers(range.number(1), range.number(2).saturating_sub(past_last))
}

/// Text declares a group's field and its type in one statement, so each needs a message of its name beside it.
fn check_groups(parent: &Message) -> Result {
    let mut unused =
        BTreeSet::from_iter(parent.messages.iter().map(|message| message.name.as_str()));

    let fields = parent.extends.iter().chain([parent]).flat_map(|block| &block.fields);
    for group in fields.filter(|field| field.is_group) {
        let type_name = short_name(&group.type_name);
        require!(
            unused.remove(type_name) && type_name.to_ascii_lowercase() == group.name,
            InvalidSchema,
            "the type of the group {} must be a message of that name in the same scope",
            group.name
        );
    }
    Ok(())
}

/// A text that is printed without quotes, and so must be one token.
fn name(of: &Fields<'_>, number: i32) -> Result<String> {
    let text = of.text(number);
    require!(
        text.len() <= NAME_BYTES_MAX
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.+-".contains(&byte)),
        InvalidSchema,
        "{text:?} is not a valid name"
    );
    Ok(text)
}
