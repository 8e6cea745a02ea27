//! The normal form: full type names, maps as `map<>`, and everything sorted except the messages, which records name by
//! their position.

use super::{
    Constant, Field, File, Message, Options,
    symbols::{Symbols, Type, join},
};
use crate::error::Result;

pub(super) fn file(file: &File, symbols: &Symbols<'_>) -> Result<File> {
    let (package, mut file) = (&file.body.name, file.clone());
    file.syntax.take_if(|it| it == "proto2");
    file.imports.sort();
    file.imports.dedup();
    message(&mut file.body, package, symbols)?;
    for service in &mut file.services {
        sort(&mut service.options);
        for method in &mut service.methods {
            sort(&mut method.options);
            for (_, name) in &mut method.types {
                *name = full_name(symbols.resolve(package, name)?);
            }
        }
    }
    Ok(file)
}

fn message(own: &mut Message, scope: &str, symbols: &Symbols<'_>) -> Result {
    sort(&mut own.options);
    for statements in [&mut own.reserved, &mut own.extensions] {
        *statements = statements.iter().flatten().map(|it| vec![it.clone()]).collect();
        statements.sort();
    }
    own.fields.iter_mut().try_for_each(|it| field(it, scope, symbols))?;
    // An enum's first value is its default.
    let fixed = usize::from(own.fields.first().is_some_and(|it| it.type_name.is_empty()));
    own.fields[fixed..].sort_by_key(|it| it.number);
    symbols.budget.spend(own.oneofs.len() * own.fields.len() / 16)?;
    own.oneofs.sort_by_cached_key(|(name, _)| {
        own.fields.iter().position(|it| it.oneof.as_ref() == Some(name))
    });
    own.oneofs.iter_mut().for_each(|it| sort(&mut it.1));
    own.messages.retain(|it| !it.is_map_entry());
    for child in own.messages.iter_mut().chain(&mut own.enums) {
        message(child, &join(scope, &child.name), symbols)?;
    }
    for extend in &mut own.extends {
        extend.name = full_name(symbols.resolve(scope, &extend.name)?);
        message(extend, scope, symbols)?;
    }
    Ok(())
}

fn field(field: &mut Field, scope: &str, symbols: &Symbols<'_>) -> Result {
    let (key, values) =
        symbols.field_type(scope, field).map_err(|it| it.within(&field.name).within(scope))?;
    (field.key, field.type_name) = (key.map(str::to_owned), full_name(values));
    symbols.budget.spend(field.type_name.len() / 16)?;
    if field.key.is_some() {
        field.label = "";
    }
    sort(&mut field.options);
    Ok(())
}

fn full_name(resolved: Type<'_>) -> String {
    if let Type::Scalar(name) = resolved {
        name.to_owned()
    } else {
        format!(".{}", resolved.name())
    }
}

fn sort(options: &mut Options) {
    options.sort_by(|a, b| a.0.trim_start_matches('(').cmp(b.0.trim_start_matches('(')));
    options.iter_mut().for_each(|it| constant(&mut it.1));
}

fn constant(value: &mut Constant) {
    match value {
        Constant::Aggregate(entries) => sort(entries),
        Constant::List(items) => {
            items.iter_mut().for_each(constant);
            if items.len() == 1 {
                *value = items.remove(0);
            }
        }
        Constant::Word(_) | Constant::Bytes(_) => {}
    }
}
