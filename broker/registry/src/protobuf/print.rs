//! Prints a file in the layout of Confluent's registry, so that both give it the same GUID.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use super::{
    Constant, ExtensionRanges, FIELD_NUMBER_MAX, Field, File, ImportKind, Message, Method, Options,
    Reserved, symbols::short_name, tokens::escape,
};

/// The block that holds a field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Block {
    /// The message itself.
    Parent,
    /// By its position among the message's oneofs.
    Oneof(usize),
    Extend(usize),
}

/// The printed sections of a message or a file.
struct Members {
    fields: String,
    oneofs: String,
    types: String,
    extends: String,
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { syntax, imports, body, services, .. } = self;
        let syntax = each(syntax, |it| format!("syntax = {};\n", quoted(it.as_bytes())));
        let package =
            each(Some(&body.name).filter(|it| !it.is_empty()), |it| format!("package {it};\n"));
        let kinds =
            [(ImportKind::Plain, ""), (ImportKind::Public, "public "), (ImportKind::Weak, "weak ")];
        let imports = each(kinds, |(kind, word)| {
            each(imports.iter().filter(|import| import.kind == kind), |import| {
                format!("import {word}{};\n", quoted(import.path.as_bytes()))
            })
        });
        let services = each(services, |it| {
            block("service", &it.name, [options(&it.options), each(&it.methods, method)])
        });
        f.write_str(&(syntax + &package))?;
        let Members { types, extends, .. } = members(body);
        let sections = [imports, options(&body.options), types, extends, services];
        sections.iter().filter(|it| !it.is_empty()).try_for_each(|it| write!(f, "\n{it}"))
    }
}

fn each<T>(items: impl IntoIterator<Item = T>, print: impl FnMut(T) -> String) -> String {
    items.into_iter().map(print).collect()
}

fn indented(text: &str) -> String {
    each(text.lines(), |line| format!("  {line}\n"))
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", escape(bytes))
}

/// An empty line separates the sections.
fn block<const N: usize>(keyword: &str, name: &str, sections: [String; N]) -> String {
    let body =
        each(sections.iter().filter(|it| !it.is_empty()), |it| format!("\n{}", indented(it)));
    format!("{keyword} {name} {{{body}}}\n")
}

/// A group declares a field and a message at once. Records name a message by its position, so a group is printed among
/// the messages, and so is the oneof or `extend` around it.
fn members(parent: &Message) -> Members {
    let oneofs: BTreeMap<&String, usize> =
        parent.oneofs.iter().map(|(name, _)| name).zip(0..).collect();
    let own = parent.fields.iter().map(|field| {
        let oneof = field.oneof.as_ref().and_then(|name| oneofs.get(name));
        (oneof.map_or(Block::Parent, |position| Block::Oneof(*position)), field)
    });
    let extensions = parent.extends.iter().enumerate().flat_map(|(position, extend)| {
        extend.fields.iter().map(move |field| (Block::Extend(position), field))
    });

    let (mut bodies, mut groups) = (BTreeMap::<Block, String>::new(), BTreeMap::new());
    for (holder, member) in own.chain(extensions) {
        if member.is_group {
            groups.insert(short_name(&member.type_name), (holder, member));
        } else {
            bodies.entry(holder).or_default().push_str(&field(member));
        }
    }

    // A text, or else the block to print at that place.
    let mut places = Vec::new();
    for nested in &parent.messages {
        places.push(match groups.remove(nested.name.as_str()) {
            None => (message("message", &nested.name, nested), Block::Parent),
            Some((Block::Parent, member)) => (group(member, nested), Block::Parent),
            Some((holder, member)) => {
                bodies.entry(holder).or_default().push_str(&group(member, nested));
                (String::new(), holder)
            }
        });
    }

    let fields = bodies.remove(&Block::Parent).unwrap_or_default();
    let mut printed = BTreeSet::new();
    let mut once = |holder: Block| {
        let body = bodies.remove(&holder).unwrap_or_default();
        match (printed.insert(holder), holder) {
            (true, Block::Oneof(position)) => {
                let (name, own) = &parent.oneofs[position];
                block("oneof", name, [options(own), body])
            }
            (true, Block::Extend(position)) => {
                block("extend", &parent.extends[position].name, [body])
            }
            _ => String::new(),
        }
    };
    let types = each(places, |(text, holder)| text + &once(holder));
    Members {
        fields,
        oneofs: each((0..parent.oneofs.len()).map(Block::Oneof), &mut once),
        types: types + &each(&parent.enums, enumeration),
        extends: each((0..parent.extends.len()).map(Block::Extend), &mut once),
    }
}

fn enumeration(enumeration: &Message) -> String {
    let values = options(&enumeration.options) + &each(&enumeration.fields, field);
    block("enum", &enumeration.name, [reserved(&enumeration.reserved, i32::MAX), values])
}

fn message(keyword: &str, heading: &str, message: &Message) -> String {
    let Members { fields, oneofs, types, extends } = members(message);
    let extensions = each(&message.extensions, |ExtensionRanges { ranges: own, options }| {
        format!("extensions {}{};\n", ranges(own, FIELD_NUMBER_MAX), bracketed(options))
    });
    let sections = [
        reserved(&message.reserved, FIELD_NUMBER_MAX),
        options(&message.options),
        fields,
        oneofs,
        extensions,
        types,
        extends,
    ];
    block(keyword, heading, sections)
}

fn group(Field { label, number, options, .. }: &Field, of: &Message) -> String {
    let heading = format!("{} = {number}{}", of.name, bracketed(options));
    message(format!("{label} group").trim_start(), &heading, of)
}

fn field(Field { label, key, type_name, name, number, options, .. }: &Field) -> String {
    let type_name =
        key.as_ref().map_or_else(|| type_name.clone(), |key| format!("map<{key}, {type_name}>"));
    let options = bracketed(options);
    format!("{label} {type_name} {name} = {number}{options};\n").trim_start().to_owned()
}

fn bracketed(options: &Options) -> String {
    match &options[..] {
        [] => String::new(),
        [only] => format!(" [{}]", option(only)),
        all => format!(" [{}]", lines(all.iter().map(option))),
    }
}

fn reserved(statements: &[Vec<Reserved>], max: i32) -> String {
    each(statements, |statement| format!("reserved {};\n", ranges(statement, max)))
}

fn ranges(statement: &[Reserved], max: i32) -> String {
    let range = |range: &Reserved| match range {
        Reserved::Name(name) => quoted(name.as_bytes()),
        Reserved::Numbers(first, last) if first == last => first.to_string(),
        Reserved::Numbers(first, last) if *last == max => format!("{first} to max"),
        Reserved::Numbers(first, last) => format!("{first} to {last}"),
    };
    Vec::from_iter(statement.iter().map(range)).join(", ")
}

fn method(method: &Method) -> String {
    let [request, response] = method
        .types
        .each_ref()
        .map(|(is_stream, name)| format!("({}{name})", if *is_stream { "stream " } else { "" }));
    let body = if method.options.is_empty() {
        String::new()
    } else {
        format!(" {{\n{}}}", indented(&options(&method.options)))
    };
    format!("rpc {} {request} returns {response}{body};\n", method.name)
}

fn options(options: &Options) -> String {
    each(options, |it| format!("option {};\n", option(it)))
}

fn option((name, value): &(String, Constant)) -> String {
    format!("{name} = {}", constant(value))
}

fn constant(value: &Constant) -> String {
    match value {
        Constant::Word(word) => word.clone(),
        Constant::Bytes(bytes) => quoted(bytes),
        Constant::List(items) => format!("[{}]", lines(items.iter().map(constant))),
        Constant::Aggregate(entries) => format!(
            "{{{}}}",
            lines(entries.iter().map(|(name, it)| format!("{name}: {}", constant(it))))
        ),
    }
}

fn lines(items: impl Iterator<Item = String>) -> String {
    format!("\n{}", indented(&Vec::from_iter(items).join(",\n")))
}
