//! Parses `.proto` text of proto2 and proto3.

use super::{
    Constant, FIELD_NUMBER_MAX, Field, File, LABELS, Message, Method, Options, Reserved, Service,
    tokens::Tokens,
};
use crate::{error::Result, limits::Budget};

struct Parser<'a> {
    tokens: Tokens<'a>,
    budget: &'a Budget,
}

pub(super) fn file(text: &str, budget: &Budget) -> Result<File> {
    let (mut parser, mut file) = (Parser { tokens: Tokens::new(text), budget }, File::default());
    while !parser.tokens.peek().is_empty() {
        if parser.common(&mut file.body.options)? || parser.definition(&mut file.body)? {
            continue;
        }
        let tokens = &mut parser.tokens;
        match tokens.next() {
            "syntax" => {
                tokens.expect("=")?;
                if !matches!(file.syntax.insert(tokens.string()?).as_str(), "proto2" | "proto3") {
                    return Err(tokens.error("the syntax must be proto2 or proto3"));
                }
            }
            "edition" => return Err(tokens.error("editions are not supported")),
            "package" => file.body.name = tokens.dotted_name()?,
            "import" => {
                let is_public = !tokens.accept("weak") && tokens.accept("public");
                file.imports.push((tokens.string()?, is_public));
            }
            "service" => {
                file.services.push(parser.service()?);
                continue;
            }
            other => return Err(tokens.error(&format!("{other:?} starts no statement"))),
        }
        tokens.expect(";")?;
    }
    Ok(file)
}

impl Parser<'_> {
    /// Reads statements within braces, and returns the options among them.
    fn block(&mut self, mut statement: impl FnMut(&mut Self) -> Result) -> Result<Options> {
        let mut options = Options::new();
        self.tokens.expect("{")?;
        while !self.tokens.accept("}") {
            if !self.common(&mut options)? {
                self.budget.nested(|| statement(self))?;
            }
        }
        Ok(options)
    }

    /// Reads an option or an empty statement, if one follows.
    fn common(&mut self, options: &mut Options) -> Result<bool> {
        if !self.tokens.accept("option") {
            return Ok(self.tokens.accept(";"));
        }
        options.push(self.option()?);
        self.tokens.expect(";").map(|()| true)
    }

    /// Reads a message, an enum or an `extend`, if one follows.
    fn definition(&mut self, parent: &mut Message) -> Result<bool> {
        let list = match self.tokens.peek() {
            "message" => &mut parent.messages,
            "enum" => &mut parent.enums,
            "extend" => &mut parent.extends,
            _ => return Ok(false),
        };
        let keyword = self.tokens.next();
        let name =
            if keyword == "extend" { self.tokens.dotted_name()? } else { self.tokens.name()? };
        let mut new = Message { name, ..Message::default() };
        new.options = self.block(|parser| parser.member(keyword, &mut new))?;
        list.push(new);
        Ok(true)
    }

    fn member(&mut self, keyword: &str, parent: &mut Message) -> Result {
        if self.tokens.accept("reserved") {
            parent.reserved.push(self.ranges(if keyword == "enum" {
                i32::MAX
            } else {
                FIELD_NUMBER_MAX
            })?);
        } else if keyword == "enum" {
            parent.fields.push(self.name_and_number()?);
        } else if keyword == "extend" {
            parent.fields.push(self.field()?);
        } else if self.tokens.accept("extensions") {
            parent.extensions.push(self.ranges(FIELD_NUMBER_MAX)?);
        } else if self.tokens.accept("oneof") {
            let name = self.tokens.name()?;
            let options = self.block(|parser| {
                parser
                    .field()
                    .map(|field| parent.fields.push(Field { oneof: Some(name.clone()), ..field }))
            })?;
            parent.oneofs.push((name, options));
        } else if !self.definition(parent)? {
            parent.fields.push(self.field()?);
        }
        Ok(())
    }

    fn field(&mut self) -> Result<Field> {
        let tokens = &mut self.tokens;
        let label = LABELS[1..].iter().find(|it| tokens.accept(it)).unwrap_or(&"");
        let (mut key, mut type_name) = (None, tokens.dotted_name()?);
        if type_name == "group" {
            return Err(tokens.error("groups are not supported"));
        }
        if type_name == "map" && tokens.accept("<") {
            key = Some(tokens.name()?);
            tokens.expect(",")?;
            type_name = tokens.dotted_name()?;
            tokens.expect(">")?;
        }
        Ok(Field { label, key, type_name, ..self.name_and_number()? })
    }

    fn name_and_number(&mut self) -> Result<Field> {
        let name = self.tokens.name()?;
        self.tokens.expect("=")?;
        Ok(Field {
            name,
            number: self.tokens.number()?,
            options: self.end_of_statement()?,
            ..Field::default()
        })
    }

    fn end_of_statement(&mut self) -> Result<Options> {
        let options =
            if self.tokens.accept("[") { self.list("]", Self::option)? } else { Options::new() };
        self.tokens.expect(";").map(|()| options)
    }

    fn ranges(&mut self, max: i32) -> Result<Vec<Reserved>> {
        let (tokens, mut ranges) = (&mut self.tokens, Vec::new());
        while ranges.is_empty() || tokens.accept(",") {
            ranges.push(if tokens.is_at_string() {
                Reserved::Name(tokens.string()?)
            } else {
                let first = tokens.number()?;
                Reserved::Numbers(
                    first,
                    if !tokens.accept("to") {
                        first
                    } else if tokens.accept("max") {
                        max
                    } else {
                        tokens.number()?
                    },
                )
            });
        }
        self.end_of_statement().map(|_| ranges)
    }

    fn service(&mut self) -> Result<Service> {
        let (name, mut methods) = (self.tokens.name()?, Vec::new());
        let options = self.block(|parser| {
            parser.tokens.expect("rpc")?;
            let (name, request) = (parser.tokens.name()?, parser.parameter()?);
            parser.tokens.expect("returns")?;
            let types = [request, parser.parameter()?];
            let options = if parser.tokens.accept(";") {
                Options::new()
            } else {
                parser.block(|it| it.tokens.expect("option"))?
            };
            methods.push(Method { name, types, options });
            Ok(())
        })?;
        Ok(Service { name, options, methods })
    }

    fn parameter(&mut self) -> Result<(bool, String)> {
        self.tokens.expect("(")?;
        let parameter = (self.tokens.accept("stream"), self.tokens.dotted_name()?);
        self.tokens.expect(")").map(|()| parameter)
    }

    fn option(&mut self) -> Result<(String, Constant)> {
        let mut name = self.option_name("(", ")")?;
        while self.tokens.peek().starts_with('.') {
            name += if self.tokens.accept(".") { "." } else { "" };
            name += &self.option_name("(", ")")?;
        }
        self.tokens.expect("=")?;
        Ok((name, self.constant()?))
    }

    fn option_name(&mut self, open: &str, close: &str) -> Result<String> {
        if !self.tokens.accept(open) {
            return self.tokens.dotted_name();
        }
        let name = self.tokens.dotted_name()?;
        self.tokens.expect(close).map(|()| format!("{open}{name}{close}"))
    }

    fn constant(&mut self) -> Result<Constant> {
        if self.tokens.is_at_string() {
            return self.tokens.bytes().map(Constant::Bytes);
        }
        let entry = |parser: &mut Self| {
            let name = parser.option_name("[", "]")?;
            parser.tokens.accept(":");
            Ok((name, parser.constant()?))
        };
        Ok(match self.tokens.next() {
            "[" => Constant::List(self.list("]", Self::constant)?),
            "{" => Constant::Aggregate(self.list("}", entry)?),
            "<" => Constant::Aggregate(self.list(">", entry)?),
            word if word.contains(|it: char| it.is_ascii_alphanumeric()) => {
                Constant::Word(word.to_owned())
            }
            other => {
                return Err(self.tokens.error(&format!("expected a value, but found {other:?}")));
            }
        })
    }

    fn list<T>(&mut self, close: &str, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        while !self.tokens.accept(close) {
            items.push(self.budget.nested(|| item(self))?);
            let _has_separator = self.tokens.accept(",") || self.tokens.accept(";");
        }
        Ok(items)
    }
}
