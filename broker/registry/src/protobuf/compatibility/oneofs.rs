//! Compares which field numbers exclude each other. A record does not have the names of oneofs.

use std::collections::{BTreeMap, BTreeSet};

use super::steps;
use crate::{
    error::{Result, require},
    limits::Budget,
    protobuf::{Field, Message},
};

pub(super) fn check(reader: &Message, writer: &Message, budget: &Budget) -> Result {
    let fields = reader.fields.iter().chain(&writer.fields);
    budget.spend(fields.filter_map(|field| field.oneof.as_deref()).map(steps).sum())?;
    let read_oneofs: BTreeMap<i32, &str> = reader
        .fields
        .iter()
        .filter_map(|field| Some((field.number, field.oneof.as_deref()?)))
        .collect();

    // A reader keeps only one field of a oneof, so the writer must never set two of them.
    let mut first_members: BTreeMap<&str, &Field> = BTreeMap::new();
    let mut successors: BTreeMap<&str, &str> = BTreeMap::new();
    for field in &writer.fields {
        let Some(&oneof) = read_oneofs.get(&field.number) else { continue };
        let first = *first_members.entry(oneof).or_insert(field);
        require!(
            first.number == field.number || field.oneof.is_some() && field.oneof == first.oneof,
            Incompatible,
            "the writer may set {} beside {}, but the reader's oneof {oneof} keeps only one of them",
            field.name,
            first.name
        );
        successors.extend(field.oneof.as_deref().map(|written| (written, oneof)));
    }

    // A oneof that remains, by a member or by its name, would look unset for a member that it lost.
    let read_names: BTreeSet<&str> = read_oneofs.values().copied().collect();
    for field in &writer.fields {
        let Some(written) = field.oneof.as_deref() else { continue };
        let Some(&oneof) = successors.get(written).or_else(|| read_names.get(written)) else {
            continue;
        };
        require!(
            read_oneofs.get(&field.number) == Some(&oneof),
            Incompatible,
            "the reader's oneof {oneof} lacks the field {}",
            field.name
        );
    }
    Ok(())
}
