//! Chooses the branch of a union for a JSON value.
//!
//! The choice depends only on the value's top level, so nothing is encoded twice. The decoder
//! follows the same rule, and writes `{"branch": value}` where a bare value would go astray.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use super::{
    scalar::{Origin, Scalar},
    type_table::{Kind, Record, Type, TypeId},
};
use crate::{
    excerpt::excerpt,
    failure::{Failure, Work, some_of},
    json::{Entry, Json},
};

#[derive(Debug, Default)]
pub(super) struct Union {
    pub(super) branches: Vec<Branch>,
    /// This and the following hold positions in `branches`.
    by_name: HashMap<Arc<str>, usize>,
    /// By rank.
    scalars: Vec<usize>,
    records: Vec<usize>,
    array: Option<usize>,
    map: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    pub(super) type_id: TypeId,
    pub(super) bare: Bare,
}

/// Whether the bare JSON of a branch's value selects that branch.
#[derive(Clone, Copy, Debug)]
pub(super) enum Bare {
    Always,
    Never,
    /// A map with one entry may look like the name of a branch around a value.
    UnlessOneEntry,
    Sometimes,
}

impl Union {
    /// The parser has checked that the branches have distinct names, and that none is a union.
    pub(super) fn new(branches: &[TypeId], types: &[Type]) -> Self {
        let mut union = Self::default();
        let mut ranked = Vec::new();
        for (position, &type_id) in branches.iter().enumerate() {
            let Type { name, kind } = &types[type_id];
            union.by_name.insert(Arc::clone(name), position);
            union.branches.push(Branch { type_id, bare: Bare::Always });
            match kind {
                Kind::Scalar(scalar) => ranked.push((scalar.rank(), position)),
                Kind::Record(_) => union.records.push(position),
                Kind::Array(_) => union.array = Some(position),
                Kind::Map(_) => union.map = Some(position),
                Kind::Union(_) => {}
            }
        }

        ranked.sort_unstable();
        union.scalars = ranked.iter().map(|(_, position)| *position).collect();
        // Null and booleans, of rank 0, take no other branch's values.
        for (_, position) in ranked.iter().filter(|(rank, _)| *rank > 0).skip(1) {
            union.branches[*position].bare = Bare::Sometimes;
        }

        let mut shapes = HashSet::new();
        for branch in &mut union.branches {
            let Kind::Record(record) = &types[branch.type_id].kind else { continue };
            let looks_wrapped =
                matches!(&record.fields[..], [field] if union.by_name.contains_key(&field.name));
            if !shapes.insert(record.shape) || looks_wrapped {
                branch.bare = Bare::Never;
            }
        }
        if let Some(map) = union.map {
            union.branches[map].bare =
                if union.records.is_empty() { Bare::UnlessOneEntry } else { Bare::Sometimes };
        }
        union
    }

    /// The branch and the value's text, if the JSON is `{"branch": value}`.
    pub(super) fn unwrapped<'a>(&self, json: &Json<'a>) -> Option<(usize, &'a str)> {
        let Json::Object(entries) = json else { return None };
        let [(name, value)] = &entries[..] else { return None };
        Some((*self.by_name.get(name.as_str())?, value))
    }

    /// The branch for a bare value.
    pub(super) fn select(
        &self,
        json: &Json<'_>,
        origin: Origin,
        types: &[Type],
        work: &mut Work,
    ) -> Result<Option<usize>, Failure> {
        let size = match json {
            Json::Array(_) => return Ok(self.array),
            Json::Object(entries) => return self.select_object(entries, origin, types, work),
            Json::Null | Json::Boolean(_) => 0,
            Json::Number(text) => text.len(),
            Json::String(text) => text.len(),
        };
        // A default belongs to the first branch that accepts it, in the schema's order.
        let mut scratch = Vec::new();
        let first = (origin == Origin::Default).then_some(0..self.branches.len());
        let positions = first.into_iter().flatten().chain(self.scalars.iter().copied());
        // 2.0 is an integer only if no other branch takes it.
        let is_fraction = matches!(json, Json::Number(text) if text.contains(['.', 'e', 'E']));
        let is_last = |at: &usize| {
            is_fraction
                && matches!(
                    self.kind(*at, types),
                    Kind::Scalar(Scalar::Int | Scalar::Long | Scalar::Temporal(_))
                )
        };
        for position in positions.clone().filter(|at| !is_last(at)).chain(positions.filter(is_last))
        {
            work.spend(trial_cost(size))?;
            if let Kind::Scalar(scalar) = self.kind(position, types)
                && scalar.encode(json, origin, &mut scratch).is_some()
            {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    /// The first record with exactly these fields, or else the first whose defaults supply the
    /// rest, or else the map.
    fn select_object(
        &self,
        entries: &[Entry<'_>],
        origin: Origin,
        types: &[Type],
        work: &mut Work,
    ) -> Result<Option<usize>, Failure> {
        if let ([only], None) = (&self.records[..], self.map) {
            // The record's own error names the field that is wrong.
            return Ok(Some(*only));
        }
        if origin == Origin::Default && self.map == Some(0) {
            return Ok(self.map);
        }
        let mut partial = None;
        for &position in &self.records {
            let Kind::Record(record) = self.kind(position, types) else { continue };
            if fits(record, entries, work)? {
                if record.fields.len() == entries.len() || origin == Origin::Default {
                    return Ok(Some(position));
                }
                partial = partial.or(Some(position));
            }
        }
        Ok(partial.or(self.map))
    }

    /// The error for a value that selects no branch.
    pub(super) fn mismatch(&self, json: &Json<'_>, types: &[Type]) -> String {
        let branches = self.branches.iter().map(|branch| &types[branch.type_id]);
        if self.branches.is_empty() {
            "the union has no branches".to_owned()
        } else if self.records.len() > 1 && matches!(json, Json::Object(_)) {
            let names = some_of(branches.map(|branch| excerpt(&branch.name)), ", ");
            format!("its fields fit no branch; write {{\"NAME\": value}} to choose one of {names}")
        } else {
            format!("expected {}", some_of(branches.map(|it| it.kind.expected()), " or "))
        }
    }

    fn kind<'t>(&self, position: usize, types: &'t [Type]) -> &'t Kind {
        &types[self.branches[position].type_id].kind
    }
}

/// Whether the keys are fields of the record, and include all that have no default.
fn fits(record: &Record, entries: &[Entry<'_>], work: &mut Work) -> Result<bool, Failure> {
    work.spend(trial_cost(0))?;
    if !(record.required..=record.fields.len()).contains(&entries.len()) {
        return Ok(false);
    }
    let mut required = 0;
    for (key, _) in entries {
        work.spend(trial_cost(key.len()))?;
        let Some(&position) = record.positions.get(key.as_str()) else { return Ok(false) };
        required += usize::from(record.fields[position].default.is_none());
    }
    Ok(required == record.required)
}

/// The work of comparing text of this size with one branch. A union may have thousands.
fn trial_cost(size: usize) -> usize {
    2 + size / 16
}
