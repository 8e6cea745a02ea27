//! Turns JSON Schemas into a graph of subschemas, each a list of rules. References are resolved, and annotations
//! dropped. So is a malformed keyword, which only a stored schema can have.

use std::{
    collections::{BTreeMap, BTreeSet},
    ptr,
};

use serde_json::Value;

use super::{
    JsonSchema,
    decimal::Decimal,
    keywords::{Draft, Keyword, one_or_many},
    references::{Place, Reason, References, Unresolved},
    rules::{ANY, Bound, Condition, Contains, Id, Items, Literal, Members, NOTHING, Rule, Types},
};
use crate::{error::Result, limits::Budget};

/// The keywords that take effect. Validators disagree, above all on a schema without `$schema`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reading {
    /// Those of the schema's draft. Before 2019-09, none beside a `$ref`.
    OwnDraft,
    AllDrafts,
}

pub(super) struct Graph<'a> {
    reading: Reading,
    subschemas: Vec<Vec<Rule<'a>>>,
    /// Whether [`Reading::AllDrafts`] would give other rules.
    pub(super) has_skipped_keywords: bool,
}

impl<'a> Graph<'a> {
    pub(super) fn new(reading: Reading) -> Self {
        let subschemas = vec![Vec::new(), vec![Rule::Types(Types::NONE)]];
        Self { reading, subschemas, has_skipped_keywords: false }
    }

    pub(super) fn len(&self) -> usize {
        self.subschemas.len()
    }

    pub(super) fn rules(&self, id: Id) -> &[Rule<'a>] {
        &self.subschemas[id]
    }

    /// Whether a subschema allows integers, and no other numbers.
    pub(super) fn demands_an_integer(&self) -> bool {
        self.subschemas.iter().flatten().any(
            |rule| matches!(rule, Rule::Types(types) if types.and(Types::NUMBER) == Types::INTEGER),
        )
    }

    /// Adds the subschemas that the root of `schema` reaches, and returns the root.
    pub(super) fn add(&mut self, schema: &'a JsonSchema, budget: &Budget) -> Result<Id> {
        let first_id = self.len();
        let references = References::with_budget(&schema.documents, budget)?;
        let root = references.first();
        let mut builder =
            Builder { graph: self, schema, references, ids: BTreeMap::new(), pending: Vec::new() };

        let root = builder.id(root);
        while let Some((id, place)) = builder.pending.pop() {
            budget.spend(1 + builder.references.target_steps(place))?;
            let rules = builder.rules(place);
            budget.spend(rules.len() / 2 + rules.iter().map(Rule::steps).sum::<usize>())?;
            builder.graph.subschemas[id] = rules;
        }

        (first_id..self.len())
            .try_for_each(|id| self.rewrite_unevaluated_properties(id, budget))?;
        Ok(root)
    }

    /// The subschema, and those that `allOf` and references add to it. It leaves out those in `seen`, and adds the
    /// others to it.
    pub(super) fn conjuncts(
        &self,
        id: Id,
        seen: &mut BTreeSet<Id>,
        budget: &Budget,
    ) -> Result<Vec<Id>> {
        let (mut conjuncts, mut pending) = (Vec::new(), vec![id]);
        while let Some(id) = pending.pop() {
            if id == ANY || !seen.insert(id) {
                continue;
            }
            budget.spend(1 + self.rules(id).len() / 4)?;
            conjuncts.push(id);
            for rule in self.rules(id).iter().rev() {
                if let Rule::Also(other) = rule {
                    pending.push(*other);
                }
            }
        }
        Ok(conjuncts)
    }

    /// Where the evaluated properties do not depend on the value, `unevaluatedProperties` is `additionalProperties`
    /// beside all their names. In that form it can be compared.
    fn rewrite_unevaluated_properties(&mut self, id: Id, budget: &Budget) -> Result {
        let found = self.rules(id).iter().enumerate().find_map(|(index, rule)| match rule {
            Rule::Unevaluated { types: Types::OBJECT, schema } => Some((index, *schema)),
            _ => None,
        });
        let Some((index, schema)) = found else { return Ok(()) };

        let mut evaluated = Members { rest: Some(schema), ..Members::default() };
        for conjunct in self.conjuncts(id, &mut BTreeSet::new(), budget)? {
            for rule in self.rules(conjunct) {
                match rule {
                    Rule::Members(members) => {
                        budget.spend(rule.width() + rule.steps())?;
                        evaluated.named.extend(members.named.keys().map(|name| (*name, ANY)));
                        evaluated.patterns.extend(members.patterns.keys().map(|text| (*text, ANY)));
                        if members.rest.is_some() {
                            evaluated.rest = Some(ANY);
                        }
                    }
                    Rule::Unevaluated { types: Types::OBJECT, .. } if conjunct != id => {
                        evaluated.rest = Some(ANY);
                    }
                    Rule::Dependency { keyword: "dependentRequired", .. } => {}
                    Rule::AnyOf(_)
                    | Rule::OneOf(_)
                    | Rule::Condition(_)
                    | Rule::Dependency { .. }
                    | Rule::Metaschema(_)
                    | Rule::Unresolved(_) => return Ok(()),
                    _ => {}
                }
            }
        }
        self.subschemas[id][index] = Rule::Members(evaluated);
        Ok(())
    }
}

/// The keywords of a subschema that take effect.
type Keywords<'a> = BTreeMap<&'a str, &'a Value>;

struct Builder<'a, 'g> {
    graph: &'g mut Graph<'a>,
    schema: &'a JsonSchema,
    references: References<'a>,
    ids: BTreeMap<*const Value, Id>,
    /// The subschemas that have an id and no rules yet. A chain of references causes no recursion.
    pending: Vec<(Id, Place<'a>)>,
}

impl<'a> Builder<'a, '_> {
    fn id(&mut self, place: Place<'a>) -> Id {
        match place.schema {
            Value::Bool(false) => NOTHING,
            Value::Object(keywords) if !keywords.is_empty() => {
                *self.ids.entry(ptr::from_ref(place.schema)).or_insert_with(|| {
                    self.pending.push((self.graph.len(), place));
                    self.graph.subschemas.push(Vec::new());
                    self.graph.len() - 1
                })
            }
            _ => ANY,
        }
    }

    fn child(&mut self, parent: Place<'a>, schema: &'a Value) -> Id {
        let place = self.references.enter(parent, schema);
        self.id(place)
    }

    fn children(&mut self, parent: Place<'a>, schemas: &'a [Value]) -> Vec<Id> {
        schemas.iter().map(|schema| self.child(parent, schema)).collect()
    }

    fn optional(&mut self, parent: Place<'a>, keywords: &Keywords<'a>, name: &str) -> Option<Id> {
        keywords.get(name).copied().map(|schema| self.child(parent, schema))
    }

    /// The order of the rules depends only on their keywords.
    fn rules(&mut self, place: Place<'a>) -> Vec<Rule<'a>> {
        let reference = self.reference(place);
        let keywords = self.keywords(place, reference.is_some());

        // The type comes first, because another type is the best explanation of a difference.
        let mut rules = Vec::from_iter(keywords.get("type").copied().and_then(types));
        rules.extend(reference);
        for (name, value) in &keywords {
            self.add_keyword(place, name, value, &mut rules);
        }

        self.add_items(place, &keywords, &mut rules);
        rules.extend(self.contains(place, &keywords));
        rules.extend(self.members(place, &keywords));
        rules.extend(self.condition(place, &keywords));
        rules.shrink_to_fit();
        rules
    }

    fn reference(&mut self, place: Place<'a>) -> Option<Rule<'a>> {
        Some(match self.references.target(place).transpose()? {
            Ok(target) => Rule::Also(self.id(target)),
            Err(Unresolved { text, reason: Reason::Metaschema, .. }) => Rule::Metaschema(text),
            Err(Unresolved { keyword, text, reason }) => {
                Rule::Unresolved(format!("{keyword} {text:.200} {reason}"))
            }
        })
    }

    fn keywords(&mut self, place: Place<'a>, has_reference: bool) -> Keywords<'a> {
        let draft = self.references.draft(place);
        let is_overridden = has_reference && draft < Draft::V2019;

        let mut keywords = Keywords::new();
        for (name, value) in place.schema.as_object().into_iter().flatten() {
            if matches!(Keyword::named(name), None | Some(Keyword::Definitions)) || name == "format"
            {
                continue;
            }
            if self.graph.reading == Reading::AllDrafts || (draft.has(name) && !is_overridden) {
                keywords.insert(name.as_str(), value);
            } else {
                self.graph.has_skipped_keywords = true;
            }
        }
        keywords
    }

    /// Adds the rules of a keyword that acts alone.
    fn add_keyword(
        &mut self,
        place: Place<'a>,
        name: &'a str,
        value: &'a Value,
        rules: &mut Vec<Rule<'a>>,
    ) {
        let schema = self.schema;
        let rule = match (name, value) {
            ("enum", Value::Array(values)) => {
                Rule::Values(values.iter().map(|value| literal(schema, value)).collect())
            }
            ("const", _) => Rule::Values(BTreeSet::from([literal(schema, value)])),
            ("pattern", Value::String(pattern)) => Rule::Pattern(pattern),
            ("uniqueItems", Value::Bool(true)) => Rule::UniqueItems,
            ("required", Value::Array(names)) => required(names, &place.schema["properties"]),
            ("propertyNames", _) => Rule::PropertyNames(self.child(place, value)),
            ("anyOf", Value::Array(branches)) => Rule::AnyOf(self.children(place, branches)),
            ("oneOf", Value::Array(branches)) => Rule::OneOf(self.children(place, branches)),
            ("not", _) => Rule::Not(self.child(place, value)),
            ("unevaluatedItems", _) => {
                Rule::Unevaluated { types: Types::ARRAY, schema: self.child(place, value) }
            }
            ("unevaluatedProperties", _) => {
                Rule::Unevaluated { types: Types::OBJECT, schema: self.child(place, value) }
            }
            ("allOf", Value::Array(members)) => {
                rules.extend(self.children(place, members).into_iter().map(Rule::Also));
                return;
            }
            ("dependencies" | "dependentRequired" | "dependentSchemas", Value::Object(members)) => {
                for (property, member) in members {
                    let schema = self.dependent(place, member);
                    rules.push(Rule::Dependency { keyword: name, name: property, schema });
                }
                return;
            }
            _ => {
                rules.extend(schema.number(value).and_then(|number| numeric(place, name, number)));
                return;
            }
        };
        rules.push(rule);
    }

    /// The subschema of a dependency. A list of names becomes one.
    fn dependent(&mut self, place: Place<'a>, value: &'a Value) -> Id {
        let Value::Array(names) = value else { return self.child(place, value) };
        self.graph.subschemas.push(vec![required(names, &Value::Null)]);
        self.graph.len() - 1
    }

    fn add_items(&mut self, place: Place<'a>, keywords: &Keywords<'a>, rules: &mut Vec<Rule<'a>>) {
        let tuple = |name: &str| keywords.get(name).copied().and_then(Value::as_array);
        let rest = if let Some(first) = tuple("items") {
            let first = self.children(place, first);
            let rest = self.optional(place, keywords, "additionalItems");
            rules.push(Rule::Items(Items { first, rest }));
            None
        } else {
            self.optional(place, keywords, "items")
        };

        let first = tuple("prefixItems").map(|first| self.children(place, first));
        if first.is_some() || rest.is_some() {
            rules.push(Rule::Items(Items { first: first.unwrap_or_default(), rest }));
        }
    }

    fn contains(&mut self, place: Place<'a>, keywords: &Keywords<'a>) -> Option<Rule<'a>> {
        let schema = self.optional(place, keywords, "contains")?;
        let count = |name: &str| self.schema.number(keywords.get(name)?);
        let min = count("minContains").unwrap_or_else(|| Decimal::from(1));
        Some(Rule::Contains(Box::new(Contains { schema, min, max: count("maxContains") })))
    }

    fn members(&mut self, place: Place<'a>, keywords: &Keywords<'a>) -> Option<Rule<'a>> {
        let [named, patterns] = ["properties", "patternProperties"].map(|keyword| {
            let members = keywords.get(keyword).copied().and_then(Value::as_object);
            let members = members.into_iter().flatten();
            members
                .map(|(name, schema)| (name.as_str(), self.child(place, schema)))
                .collect::<BTreeMap<_, _>>()
        });
        let rest = self.optional(place, keywords, "additionalProperties");

        let is_absent = named.is_empty() && patterns.is_empty() && rest.is_none();
        (!is_absent).then_some(Rule::Members(Members { named, patterns, rest }))
    }

    fn condition(&mut self, place: Place<'a>, keywords: &Keywords<'a>) -> Option<Rule<'a>> {
        let test = self.optional(place, keywords, "if")?;
        let [then, otherwise] =
            ["then", "else"].map(|name| self.optional(place, keywords, name).unwrap_or(ANY));
        Some(Rule::Condition(Condition { test, then, otherwise }))
    }
}

/// A name that is not a type, such as draft 3's `any`, allows every value.
fn types<'a>(names: &Value) -> Option<Rule<'a>> {
    let mut names = one_or_many(names).iter();
    names.try_fold(Types::NONE, |all, name| Some(all.or(Types::named(name)?))).map(Rule::Types)
}

fn required<'a>(names: &'a [Value], properties: &Value) -> Rule<'a> {
    let names = names.iter().filter_map(Value::as_str);
    Rule::Required(names.map(|name| (name, properties[name].get("default").is_some())).collect())
}

fn numeric<'a>(place: Place<'a>, keyword: &'a str, number: Decimal) -> Option<Rule<'a>> {
    // In draft 4, a flag makes a bound exclusive.
    let keyword = match keyword {
        "multipleOf" => return Some(Rule::MultipleOf(number)),
        "minimum" if place.schema["exclusiveMinimum"] == true => "exclusiveMinimum",
        "maximum" if place.schema["exclusiveMaximum"] == true => "exclusiveMaximum",
        other => other,
    };
    Bound::new(keyword, number).filter(|bound| !bound.is_vacuous()).map(Rule::Bound)
}

fn literal<'a>(schema: &JsonSchema, value: &'a Value) -> Literal<'a> {
    match value {
        Value::Null => Literal::Null,
        Value::Bool(value) => Literal::Boolean(*value),
        Value::Number(_) => Literal::Number(schema.number(value).unwrap_or_default()),
        Value::String(text) => Literal::String(text),
        Value::Array(items) => {
            Literal::Array(items.iter().map(|item| literal(schema, item)).collect())
        }
        Value::Object(members) => Literal::Object(
            members.iter().map(|(key, member)| (key.as_str(), literal(schema, member))).collect(),
        ),
    }
}
