//! Compares the structure of two JSON Schemas. No standard defines that: the reader must be at least as loose as the
//! writer, keyword by keyword.

use std::{collections::BTreeSet, ptr};

use serde_json::Value;

use super::{JsonSchema, Place, keywords, one_or_many};
use crate::{
    error::{Result, is_compatible, refuse, require},
    limits::{BYTES_PER_STEP, Budget, Compared},
};

/// The conditions of a subschema.
enum Shape<'a> {
    Any,
    Nothing,
    /// A subschema that is not taken apart yet.
    Schema(Place<'a>),
    /// One type, with its keywords.
    Typed(&'a str, Place<'a>),
    Values(&'a [Value]),
    Not(Place<'a>),
    All(Vec<Self>),
    Choice {
        branches: Vec<Self>,
        is_exclusive: bool,
    },
}

pub(super) struct Comparison<'a> {
    pub(super) budget: &'a Budget,
    /// `compatibilityPolicy=LENIENT`.
    pub(super) is_lenient: bool,
    compared: Compared,
}

impl JsonSchema {
    pub(crate) fn check_reads(&self, writer: &Self, is_lenient: bool, budget: &Budget) -> Result {
        let names = [self.names(), writer.names()];
        let [reader, writer] = [(self, &names[0]), (writer, &names[1])].map(|(it, names)| Place {
            schema: &it.root,
            document: &it.root,
            names,
        });
        Comparison { budget, is_lenient, compared: Compared::default() }.check(reader, writer)
    }
}

impl Shape<'_> {
    fn label(&self) -> &str {
        match self {
            Self::Any => "any value",
            Self::Nothing => "no value",
            Self::Typed(name, _) => name,
            Self::Values(_) => "listed values",
            Self::Not(_) => "a negation",
            Self::Schema(_) | Self::All(_) => "a combination",
            Self::Choice { .. } => "a choice",
        }
    }
}

impl Comparison<'_> {
    pub(super) fn check(&self, reader: Place<'_>, writer: Place<'_>) -> Result {
        self.budget.spend(1)?;
        let pair = [reader, writer].map(|it| ptr::from_ref(it.schema).addr());
        self.compared.once(pair, || self.compare(&self.shape(reader)?, &self.shape(writer)?))
    }

    fn shape<'a>(&self, place: Place<'a>) -> Result<Shape<'a>> {
        let schema = place.schema;
        self.budget.spend(
            [&schema["$ref"], &place.document["$schema"]]
                .iter()
                .filter_map(|it| it.as_str())
                .map(|it| it.len() / BYTES_PER_STEP)
                .sum(),
        )?;
        let mut referred =
            place.target().map(|target| self.budget.nested(|| self.shape(target?))).transpose()?;
        // Before 2019-09, the keywords beside a reference have no effect.
        if let Some(alone) = referred.take_if(|_| {
            !place.document["$schema"].as_str().is_some_and(|it| it.contains("/draft/20"))
        }) {
            return Ok(alone);
        }
        if *schema == false {
            return Ok(Shape::Nothing);
        }
        self.budget.spend(
            ["type", "allOf", "anyOf", "oneOf"]
                .iter()
                .map(|key| 1 + one_or_many(&schema[key]).len())
                .sum(),
        )?;
        let children = |key| {
            Vec::from_iter(
                one_or_many(&schema[key]).iter().map(|it| Shape::Schema(place.child(it))),
            )
        };
        let choice = |mut branches: Vec<_>, is_exclusive| {
            if branches.len() > 1 {
                Some(Shape::Choice { branches, is_exclusive })
            } else {
                branches.pop()
            }
        };
        let types = one_or_many(&schema["type"]).iter().filter_map(Value::as_str);
        let mut parts =
            Vec::from_iter(choice(types.map(|it| Shape::Typed(it, place)).collect(), false));
        if parts.is_empty() {
            parts.extend(keywords::implied_types(schema).map(|it| Shape::Typed(it, place)));
        }
        parts.extend(schema["enum"].as_array().map(|it| Shape::Values(it)));
        parts.extend(schema.get("const").map(|it| Shape::Values(std::slice::from_ref(it))));
        parts.extend(schema.get("not").map(|it| Shape::Not(place.child(it))));
        parts.extend(
            choice(children("anyOf"), false)
                .into_iter()
                .chain(choice(children("oneOf"), true))
                .chain(children("allOf")),
        );
        parts.extend(referred);
        Ok(if parts.len() > 1 { Shape::All(parts) } else { parts.pop().unwrap_or(Shape::Any) })
    }

    fn compare(&self, reader: &Shape<'_>, writer: &Shape<'_>) -> Result {
        use Shape::{All, Any, Choice, Not, Nothing, Schema, Typed, Values};
        self.budget.nested(|| match (reader, writer) {
            (Any, _) | (_, Nothing) => Ok(()),
            (Schema(reader), Schema(writer)) => self.check(*reader, *writer),
            (Schema(reader), _) => self.compare(&self.shape(*reader)?, writer),
            (_, Schema(writer)) => self.compare(reader, &self.shape(*writer)?),
            (All(conditions), All(known)) => {
                conditions.iter().try_for_each(|it| self.any(known.iter().map(|known| (it, known))))
            }
            (
                Choice { branches, is_exclusive },
                Choice { branches: written, is_exclusive: was_exclusive },
            ) => {
                require!(
                    *was_exclusive || !is_exclusive,
                    Incompatible,
                    "the reader has oneOf, where the writer's branches may overlap"
                );
                let mut owners = vec![None; branches.len()];
                (0..written.len()).try_for_each(|index| {
                    if self.pair_up(
                        index,
                        (branches, written),
                        &mut owners,
                        &mut BTreeSet::new(),
                    )? {
                        return Ok(());
                    }
                    self.any(branches.iter().map(|it| (it, &written[index])))?;
                    refuse!(
                        Incompatible,
                        "the writer's branch {index} has no branch of its own in the reader"
                    )
                })
            }
            (Choice { branches, .. }, _) => self.any(branches.iter().map(|it| (it, writer))),
            (_, All(known)) => self.any(known.iter().map(|it| (reader, it))),
            (Not(reader), Not(writer)) => {
                self.check(*writer, *reader).map_err(|it| it.within("not"))
            }
            (Values(known), Values(written)) => {
                let [known, written] = [known, written]
                    .map(|all| BTreeSet::from_iter(all.iter().map(Value::to_string)));
                self.budget
                    .spend(known.iter().chain(&written).map(|it| 1 + it.len() / 16).sum())?;
                match written.difference(&known).next() {
                    Some(value) => refuse!(Incompatible, "the reader lacks the value {value}"),
                    None => Ok(()),
                }
            }
            (Typed(read, reader), Typed(written, writer))
                if read == written || (*read, *written) == ("number", "integer") =>
            {
                self.check_keywords(read, *reader, *writer)
            }
            _ => refuse!(
                Incompatible,
                "the writer allows {}, and the reader {}",
                writer.label(),
                reader.label()
            ),
        })
    }

    /// Requires one compatible pair. The error is that of the pair that got furthest.
    fn any<'a, 'b: 'a, 'c: 'a>(
        &self,
        pairs: impl Iterator<Item = (&'a Shape<'b>, &'a Shape<'c>)>,
    ) -> Result {
        let mut errors = Vec::new();
        for (reader, writer) in pairs {
            let result = self.compare(reader, writer);
            if is_compatible(result.clone())? {
                return Ok(());
            }
            errors.extend(result.err());
        }
        errors.into_iter().max_by_key(crate::Error::depth).map_or(Ok(()), Err)
    }

    /// Finds a reader's branch for the writer's branch `index`, by an augmenting path of a bipartite matching.
    fn pair_up(
        &self,
        index: usize,
        both @ (branches, written): (&[Shape<'_>], &[Shape<'_>]),
        owners: &mut [Option<usize>],
        tried: &mut BTreeSet<usize>,
    ) -> Result<bool> {
        // Most branches keep their position.
        for branch in (0..branches.len()).map(|step| (index + step) % branches.len()) {
            if !tried.contains(&branch)
                && is_compatible(self.compare(&branches[branch], &written[index]))?
            {
                tried.insert(branch);
                if owners[branch].map_or(Ok(true), |owner| {
                    self.budget.nested(|| self.pair_up(owner, both, owners, tried))
                })? {
                    owners[branch] = Some(index);
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
