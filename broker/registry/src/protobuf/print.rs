//! Prints a file in the layout of Confluent's registry, so that both give it the same GUID.

use std::{collections::BTreeMap, fmt};

use super::{
    Constant, FIELD_NUMBER_MAX, Field, File, Message, Method, Options, Reserved, tokens::escape,
};

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { syntax, imports, body, services } = self;
        let syntax = each(syntax, |it| format!("syntax = {};\n", quoted(it.as_bytes())));
        let package =
            each(Some(&body.name).filter(|it| !it.is_empty()), |it| format!("package {it};\n"));
        let imports = each([(false, ""), (true, "public ")], |(is_public, word)| {
            each(imports.iter().filter(|it| it.1 == is_public), |it| {
                format!("import {word}{};\n", quoted(it.0.as_bytes()))
            })
        });
        let services = each(services, |it| {
            block("service", &it.name, [options(&it.options), each(&it.methods, method)])
        });
        f.write_str(&(syntax + &package))?;
        let sections = [imports, options(&body.options), types(body), extends(body), services];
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

fn types(parent: &Message) -> String {
    let enumeration = |it: &Message| {
        block(
            "enum",
            &it.name,
            [
                ranges("reserved", &it.reserved, i32::MAX),
                options(&it.options) + &each(&it.fields, field),
            ],
        )
    };
    each(&parent.messages, message) + &each(&parent.enums, enumeration)
}

fn extends(parent: &Message) -> String {
    each(&parent.extends, |it| block("extend", &it.name, [each(&it.fields, field)]))
}

fn message(message: &Message) -> String {
    let mut by_oneof = BTreeMap::<_, String>::new();
    for it in &message.fields {
        by_oneof.entry(it.oneof.as_ref()).or_default().push_str(&field(it));
    }
    let mut fields = |oneof| by_oneof.remove(&oneof).unwrap_or_default();
    let sections = [
        ranges("reserved", &message.reserved, FIELD_NUMBER_MAX),
        options(&message.options),
        fields(None),
        each(&message.oneofs, |(name, own)| {
            block("oneof", name, [options(own), fields(Some(name))])
        }),
        ranges("extensions", &message.extensions, FIELD_NUMBER_MAX),
        types(message),
        extends(message),
    ];
    block("message", &message.name, sections)
}

fn field(Field { label, key, type_name, name, number, options, .. }: &Field) -> String {
    let type_name =
        key.as_ref().map_or_else(|| type_name.clone(), |key| format!("map<{key}, {type_name}>"));
    let options = match &options[..] {
        [] => String::new(),
        [only] => format!(" [{}]", option(only)),
        all => format!(" [{}]", lines(all.iter().map(option))),
    };
    format!("{label} {type_name} {name} = {number}{options};\n").trim_start().to_owned()
}

fn ranges(keyword: &str, statements: &[Vec<Reserved>], max: i32) -> String {
    let range = |range: &Reserved| match range {
        Reserved::Name(name) => quoted(name.as_bytes()),
        Reserved::Numbers(first, last) if first == last => first.to_string(),
        Reserved::Numbers(first, last) if *last == max => format!("{first} to max"),
        Reserved::Numbers(first, last) => format!("{first} to {last}"),
    };
    each(statements, |it| {
        format!("{keyword} {};\n", Vec::from_iter(it.iter().map(range)).join(", "))
    })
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
