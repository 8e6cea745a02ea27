//! Reads a `FileDescriptorProto`. The numbers are the fields of `descriptor.proto`.

use std::collections::BTreeSet;

use super::{
    Constant, Field, File, LABELS, Message, Method, Options, Reserved, SCALARS, Service,
    camel_case, symbols::Symbols, tokens::unescape, wire::Fields,
};
use crate::{
    error::{Result, require},
    limits::NAME_BYTES_MAX,
};

const TYPE_GROUP: i32 = 10;

struct Reader<'a> {
    symbols: &'a Symbols<'a>,
    is_proto3: bool,
}

pub(super) fn file(bytes: &[u8], symbols: &Symbols<'_>) -> Result<File> {
    let file = &Fields::read(bytes)?;
    let (syntax, public) =
        (file.texts(12).find(|it| !it.is_empty()), BTreeSet::from_iter(file.numbers(10)));
    let reader = Reader { symbols, is_proto3: file.text(12) == "proto3" };
    Ok(File {
        syntax,
        imports: file
            .texts(3)
            .zip(0..)
            .map(|(name, index)| (name, public.contains(&index)))
            .collect(),
        body: Message {
            name: name(file, 2)?,
            options: reader.options("File", file, 8)?,
            ..reader.definitions(file, [4, 5, 7])?
        },
        services: file.messages(6, |it| reader.service(it))?,
    })
}

impl Reader<'_> {
    fn options(&self, kind: &str, of: &Fields<'_>, number: i32) -> Result<Options> {
        self.symbols.budget.nested(|| self.symbols.decode_options(kind, of.all(number).last()))
    }

    fn definitions(
        &self,
        parent: &Fields<'_>,
        [messages, enums, extensions]: [i32; 3],
    ) -> Result<Message> {
        let extensions =
            parent.messages(extensions, |it| Ok((name(it, 2)?, self.field(it, &[])?)))?;
        let extend = |run: &[(String, Field)]| Message {
            name: run[0].0.clone(),
            fields: run.iter().map(|it| it.1.clone()).collect(),
            ..Message::default()
        };
        Ok(Message {
            messages: parent
                .messages(messages, |it| self.symbols.budget.nested(|| self.message(it)))?,
            enums: parent.messages(enums, |it| self.enumeration(it))?,
            extends: extensions.chunk_by(|a, b| a.0 == b.0).map(extend).collect(),
            ..Message::default()
        })
    }

    fn message(&self, message: &Fields<'_>) -> Result<Message> {
        let mut oneofs =
            message.messages(8, |it| Ok((name(it, 1)?, self.options("Oneof", it, 2)?)))?;
        let fields = message.messages(2, |it| self.field(it, &oneofs))?;
        // Each optional field of proto3 has a oneof that the text lacks.
        let used = BTreeSet::from_iter(fields.iter().filter_map(|it| it.oneof.as_ref()));
        oneofs.retain(|it| used.contains(&it.0));
        Ok(Message {
            name: name(message, 1)?,
            options: self.options("Message", message, 7)?,
            reserved: self.ranges(message, 9, message.texts(10), 1)?,
            extensions: self.ranges(message, 5, [], 1)?,
            fields,
            oneofs,
            ..self.definitions(message, [3, 4, 6])?
        })
    }

    fn field(&self, field: &Fields<'_>, oneofs: &[(String, Options)]) -> Result<Field> {
        require!(field.number(5) != TYPE_GROUP, InvalidSchema, "groups are not supported");
        let index = |number| usize::try_from(field.numbers(number).last()?).ok();
        let is_optional = field.number(17) != 0;
        let oneof =
            index(9).filter(|_| !is_optional).and_then(|it| Some(oneofs.get(it)?.0.clone()));
        let label = match index(4) {
            Some(label @ (2 | 3)) => LABELS[label],
            _ if is_optional || !self.is_proto3 && oneof.is_none() => "optional",
            _ => "",
        };
        let type_name = match index(5).and_then(|it| SCALARS.get(it)) {
            None | Some(&"") => name(field, 6)?,
            Some(scalar) => (*scalar).to_owned(),
        };
        let (own, mut options) = (name(field, 1)?, self.options("Field", field, 8)?);
        if let Some(text) = field.texts(7).last() {
            let value = match type_name.as_str() {
                "string" => Constant::Bytes(text.into()),
                "bytes" => Constant::Bytes(unescape(&text).unwrap_or_default()),
                _ => Constant::Word(name(field, 7)?),
            };
            options.push(("default".to_owned(), value));
        }
        let json_name = field.texts(10).last().filter(|it| *it != camel_case(&own));
        options.extend(json_name.map(|it| ("json_name".to_owned(), Constant::Bytes(it.into()))));
        Ok(Field {
            label,
            key: None,
            type_name,
            name: own,
            number: field.number(3),
            oneof,
            is_group: false,
            options,
        })
    }

    fn enumeration(&self, of: &Fields<'_>) -> Result<Message> {
        let value = |it: &Fields<'_>| {
            Ok(Field {
                name: name(it, 1)?,
                number: it.number(2),
                options: self.options("EnumValue", it, 3)?,
                ..Field::default()
            })
        };
        Ok(Message {
            name: name(of, 1)?,
            options: self.options("Enum", of, 3)?,
            reserved: self.ranges(of, 4, of.texts(5), 0)?,
            fields: of.messages(2, value)?,
            ..Message::default()
        })
    }

    fn service(&self, of: &Fields<'_>) -> Result<Service> {
        let method = |it: &Fields<'_>| {
            let types = [(it.number(5) != 0, name(it, 2)?), (it.number(6) != 0, name(it, 3)?)];
            Ok(Method { name: name(it, 1)?, types, options: self.options("Method", it, 4)? })
        };
        Ok(Service {
            name: name(of, 1)?,
            options: self.options("Service", of, 3)?,
            methods: of.messages(2, method)?,
        })
    }

    fn ranges(
        &self,
        of: &Fields<'_>,
        number: i32,
        names: impl IntoIterator<Item = String>,
        past_last: i32,
    ) -> Result<Vec<Vec<Reserved>>> {
        let numbers = of.messages(number, |it| {
            Ok(Reserved::Numbers(it.number(1), it.number(2).saturating_sub(past_last)))
        })?;
        numbers
            .into_iter()
            .chain(names.into_iter().map(Reserved::Name))
            .map(|it| self.symbols.budget.nested(|| Ok(vec![it])))
            .collect()
    }
}

/// A text that is printed without quotes, and so must be one token.
fn name(of: &Fields<'_>, number: i32) -> Result<String> {
    let text = of.text(number);
    require!(
        text.len() <= NAME_BYTES_MAX
            && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"_.+-".contains(&it)),
        InvalidSchema,
        "{text:?} is not a valid name"
    );
    Ok(text)
}
