//! Parses `.proto` text of proto2 and proto3.

use super::{
    Constant, ExtensionRanges, FIELD_NUMBER_MAX, Field, File, Import, ImportKind, LABELS, Message,
    Method, Options, Reserved, Service, tokens::Tokens,
};
use crate::{
    error::{Result, refuse},
    limits::Budget,
    schema::is_identifier,
};

struct Parser<'a> {
    tokens: Tokens<'a>,
    budget: &'a Budget,
    /// See [`File::loss`].
    loss: Option<&'static str>,
}

pub(super) fn file(text: &str, budget: &Budget) -> Result<File> {
    let mut parser = Parser { tokens: Tokens::new(text), budget, loss: None };
    let mut file = File::default();
    while !parser.tokens.peek().is_empty() {
        budget.spend(1)?;
        if !parser.common(&mut file.body.options)? && !parser.definition(&mut file.body)? {
            parser.top_level(&mut file)?;
        }
    }
    Ok(File { loss: parser.loss.map(str::to_owned), ..file })
}

pub(super) fn refuse_edition<T>(edition: &str) -> Result<T> {
    refuse!(
        InvalidSchema,
        "the edition {edition} is not supported; use the syntax proto2 or proto3"
    )
}

impl Parser<'_> {
    fn lose_if(&mut self, condition: bool, part: &'static str) {
        self.loss = self.loss.or_else(|| condition.then_some(part));
    }

    /// Reads a statement that only a file can have.
    fn top_level(&mut self, file: &mut File) -> Result {
        match self.tokens.next() {
            "syntax" => {
                self.lose_if(file.syntax.is_some(), "one of its two syntax statements");
                self.tokens.expect("=")?;
                let syntax = file.syntax.insert(self.tokens.string()?);
                if !matches!(syntax.as_str(), "proto2" | "proto3") {
                    let problem = format!("the syntax {syntax:?} is not proto2 or proto3");
                    return Err(self.tokens.error(&problem));
                }
            }
            "edition" => {
                self.tokens.expect("=")?;
                return refuse_edition(&self.tokens.string()?);
            }
            "package" => {
                self.lose_if(!file.body.name.is_empty(), "one of its two packages");
                file.body.name = self.tokens.dotted_name()?;
            }
            "import" => {
                let kind = if self.tokens.accept("weak") {
                    ImportKind::Weak
                } else if self.tokens.accept("public") {
                    ImportKind::Public
                } else {
                    ImportKind::Plain
                };
                file.imports.push(Import { path: self.tokens.string()?, kind });
            }
            "service" => {
                file.services.push(self.service()?);
                return Ok(());
            }
            other => return Err(self.tokens.error(&format!("{other:?} starts no statement"))),
        }
        self.tokens.expect(";")
    }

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
        options.push(self.budget.nested(|| self.option())?);
        self.tokens.expect(";").map(|()| true)
    }

    /// Reads a message, an enum or an `extend`, if one follows.
    fn definition(&mut self, parent: &mut Message) -> Result<bool> {
        if self.tokens.accept("message") {
            let name = self.tokens.name()?;
            parent.messages.push(self.message(name)?);
        } else if self.tokens.accept("enum") {
            parent.enums.push(self.enumeration()?);
        } else if self.tokens.accept("extend") {
            let extend = self.extend(&mut parent.messages)?;
            parent.extends.push(extend);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn message(&mut self, name: String) -> Result<Message> {
        let mut message = Message { name, ..Message::default() };
        message.options = self.block(|parser| parser.member(&mut message))?;
        Ok(message)
    }

    fn enumeration(&mut self) -> Result<Message> {
        let mut enumeration = Message { name: self.tokens.name()?, ..Message::default() };
        enumeration.options = self.block(|parser| {
            if parser.tokens.accept("reserved") {
                enumeration.reserved.push(parser.reserved(i32::MAX)?);
            } else {
                enumeration.fields.push(parser.name_and_number()?);
            }
            Ok(())
        })?;
        Ok(enumeration)
    }

    /// `messages` are those of the enclosing scope, and get the types of groups.
    fn extend(&mut self, messages: &mut Vec<Message>) -> Result<Message> {
        let mut extend = Message { name: self.tokens.dotted_name()?, ..Message::default() };
        let options =
            self.block(|parser| parser.field(messages).map(|field| extend.fields.push(field)))?;
        self.lose_if(!options.is_empty(), "the options of an extend block");
        Ok(extend)
    }

    fn member(&mut self, parent: &mut Message) -> Result {
        if self.tokens.accept("reserved") {
            parent.reserved.push(self.reserved(FIELD_NUMBER_MAX)?);
        } else if self.tokens.accept("extensions") {
            let ranges = self.ranges(FIELD_NUMBER_MAX)?;
            parent.extensions.push(ExtensionRanges { ranges, options: self.end_of_statement()? });
        } else if self.tokens.accept("oneof") {
            self.oneof(parent)?;
        } else if !self.definition(parent)? {
            let field = self.field(&mut parent.messages)?;
            parent.fields.push(field);
        }
        Ok(())
    }

    fn oneof(&mut self, parent: &mut Message) -> Result {
        let name = self.tokens.name()?;
        let options = self.block(|parser| {
            let field = parser.field(&mut parent.messages)?;
            parent.fields.push(Field { oneof: Some(name.clone()), ..field });
            Ok(())
        })?;
        parent.oneofs.push((name, options));
        Ok(())
    }

    /// `messages` gets the type of a group.
    fn field(&mut self, messages: &mut Vec<Message>) -> Result<Field> {
        let tokens = &mut self.tokens;
        let label = *LABELS[1..].iter().find(|label| tokens.accept(label)).unwrap_or(&"");
        let (mut key, mut type_name) = (None, tokens.dotted_name()?);
        if type_name == "group" {
            return self.group(label, messages);
        }

        if type_name == "map" && tokens.accept("<") {
            key = Some(tokens.name()?);
            tokens.expect(",")?;
            type_name = tokens.dotted_name()?;
            tokens.expect(">")?;
        }
        Ok(Field { label, key, type_name, ..self.name_and_number()? })
    }

    fn group(&mut self, label: &'static str, messages: &mut Vec<Message>) -> Result<Field> {
        let type_name = self.tokens.name()?;
        self.tokens.expect("=")?;
        let (number, options) = (self.tokens.number()?, self.bracketed_options()?);
        messages.push(self.message(type_name.clone())?);

        let name = type_name.to_ascii_lowercase();
        Ok(Field { label, type_name, name, number, is_group: true, options, ..Field::default() })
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

    fn bracketed_options(&mut self) -> Result<Options> {
        if self.tokens.accept("[") { self.list("]", Self::option) } else { Ok(Options::new()) }
    }

    fn end_of_statement(&mut self) -> Result<Options> {
        let options = self.bracketed_options()?;
        self.tokens.expect(";").map(|()| options)
    }

    fn reserved(&mut self, max: i32) -> Result<Vec<Reserved>> {
        let (ranges, options) = (self.ranges(max)?, self.end_of_statement()?);
        self.lose_if(!options.is_empty(), "the options of a reserved statement");
        Ok(ranges)
    }

    fn ranges(&mut self, max: i32) -> Result<Vec<Reserved>> {
        let (tokens, mut ranges) = (&mut self.tokens, Vec::new());
        while ranges.is_empty() || tokens.accept(",") {
            self.budget.spend(1)?;
            if tokens.is_at_string() {
                ranges.push(Reserved::Name(tokens.string()?));
                continue;
            }

            let first = tokens.number()?;
            let last = if !tokens.accept("to") {
                first
            } else if tokens.accept("max") {
                max
            } else {
                tokens.number()?
            };
            ranges.push(Reserved::Numbers(first, last));
        }
        Ok(ranges)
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
            // A token that ends with a dot is followed by an extension, as in `(a).b.(c)`.
            let is_path = |token: &str| token.split_terminator('.').skip(1).all(is_identifier);
            let parts = self.tokens.take("a name", |token| is_path(token).then_some(token))?;
            name += parts;
            if parts.ends_with('.') {
                name += &self.option_name("(", ")")?;
            }
        }
        self.tokens.expect("=")?;
        Ok((name, self.constant()?))
    }

    fn option_name(&mut self, open: &str, close: &str) -> Result<String> {
        if !self.tokens.accept(open) {
            return self.tokens.dotted_name();
        }
        let mut name = self.tokens.dotted_name()?;
        // The URL of an `Any`.
        if open == "[" && self.tokens.accept("/") {
            name = format!("{name}/{}", self.tokens.dotted_name()?);
        }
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
            "-" if self.tokens.peek().starts_with(|first: char| first.is_ascii_alphanumeric()) => {
                Constant::Word(format!("-{}", self.tokens.next()))
            }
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
