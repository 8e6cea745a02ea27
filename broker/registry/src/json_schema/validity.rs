//! The checks of a new JSON Schema. A stored one need not pass them.

use std::{collections::BTreeSet, ptr};

use serde_json::Value;

use super::{
    JsonSchema,
    decimal::Decimal,
    graph::{Graph, Reading},
    keywords::{self, Draft, one_or_many},
    pattern,
    references::{Reason, References, Unresolved},
    rules::{Id, Rule, Types},
};
use crate::{
    error::{Result, refuse, require},
    limits::{BYTES_PER_STEP, Budget},
};

/// The bytes of a pattern whose syntax is checked in one step.
const PATTERN_BYTES_PER_STEP: usize = 4;

impl JsonSchema {
    pub(crate) fn validate(&self, budget: &Budget) -> Result {
        let references = References::with_budget(&self.documents, budget)?;
        let (mut pending, mut seen) = (vec![references.first()], BTreeSet::new());
        while let Some(place) = pending.pop() {
            // The other documents are stored schemas.
            if !references.is_in_first_document(place) || !seen.insert(ptr::from_ref(place.schema))
            {
                continue;
            }
            budget.spend(1 + references.target_steps(place))?;
            self.check_keywords(place.schema, budget)?;
            check_draft(place.schema, references.draft(place))?;
            check_annotations(place.schema, references.draft(place))?;

            let children = keywords::children(place.schema).into_iter();
            pending.extend(children.map(|child| references.enter(place, child)));
            match references.target(place) {
                Ok(target) => pending.extend(target),
                Err(Unresolved {
                    keyword,
                    text,
                    reason: reason @ (Reason::UnknownName | Reason::UnknownFragment),
                }) => refuse!(InvalidSchema, "the {keyword} {text:.200} {reason}"),
                Err(_) => {}
            }
        }

        let mut graph = Graph::new(Reading::OwnDraft);
        graph.add(self, budget)?;
        check_cycles(&graph, budget)
    }

    fn check_keywords(&self, schema: &Value, budget: &Budget) -> Result {
        require!(
            schema.is_object() || schema.is_boolean(),
            InvalidSchema,
            "a schema must be an object or a boolean, not {schema}"
        );

        for (keyword, value) in schema.as_object().into_iter().flatten() {
            budget.spend(value.as_array().map_or(0, Vec::len) / BYTES_PER_STEP)?;
            if let Some(expected) = self.unmet_form(keyword, value) {
                refuse!(InvalidSchema, "{keyword} must be {expected}, not {value}");
            }

            match (keyword.as_str(), value) {
                ("pattern", Value::String(pattern)) => check_pattern(pattern, budget)?,
                ("patternProperties", Value::Object(members)) => {
                    members.keys().try_for_each(|pattern| check_pattern(pattern, budget))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The form that a keyword's value must have, if it lacks that form. The form of any draft passes.
    fn unmet_form(&self, keyword: &str, value: &Value) -> Option<&'static str> {
        let is_number = |test: fn(&Decimal) -> bool| self.number(value).as_ref().is_some_and(test);
        let is_names =
            |value: &Value| value.as_array().is_some_and(|names| are_distinct_strings(names));
        let has_members = |test: &dyn Fn(&Value) -> bool| {
            value.as_object().is_some_and(|members| members.values().all(test))
        };

        let (is_met, form) = match keyword {
            "type" => {
                let names = one_or_many(value);
                let are_known = names.iter().all(|name| Types::named(name).is_some());
                (
                    are_known && !names.is_empty() && are_distinct_strings(names),
                    "null, boolean, integer, number, string, array or object, or an array of different ones",
                )
            }
            "enum" | "prefixItems" => (value.is_array(), "an array"),
            "allOf" | "anyOf" | "oneOf" => {
                (value.as_array().is_some_and(|all| !all.is_empty()), "an array of schemas")
            }
            "required" => (is_names(value), "an array of different strings"),
            "dependentRequired" => {
                (has_members(&is_names), "an object of arrays of different strings")
            }
            "dependencies" => (
                has_members(&|member| !member.is_array() || is_names(member)),
                "an object of schemas or of arrays of different strings",
            ),
            "properties" | "patternProperties" | "dependentSchemas" | "definitions" | "$defs" => {
                (has_members(&|member| !member.is_array()), "an object of schemas")
            }
            "not"
            | "if"
            | "then"
            | "else"
            | "contains"
            | "propertyNames"
            | "additionalItems"
            | "additionalProperties"
            | "unevaluatedItems"
            | "unevaluatedProperties" => (!value.is_array(), "one schema"),
            "pattern" | "$ref" | "$dynamicRef" | "$recursiveRef" => (value.is_string(), "a string"),
            "uniqueItems" => (value.is_boolean(), "a boolean"),
            "minimum" | "maximum" => (value.is_number(), "a number"),
            "exclusiveMinimum" | "exclusiveMaximum" => {
                (value.is_number() || value.is_boolean(), "a number, or in draft 4 a boolean")
            }
            "multipleOf" => (
                is_number(|factor| !factor.is_negative() && !factor.is_zero()),
                "a positive number",
            ),
            "minLength" | "maxLength" | "minItems" | "maxItems" | "minContains" | "maxContains"
            | "minProperties" | "maxProperties" => {
                (is_number(|count| count.is_integer() && !count.is_negative()), "a count")
            }
            _ => return None,
        };
        (!is_met).then_some(form)
    }
}

fn are_distinct_strings(values: &[Value]) -> bool {
    let distinct: BTreeSet<_> = values.iter().filter_map(Value::as_str).collect();
    distinct.len() == values.len()
}

/// Refuses a keyword in the form of another draft, for which a validator refuses the whole schema.
fn check_draft(schema: &Value, draft: Draft) -> Result {
    require!(
        draft < Draft::V2020 || !schema["items"].is_array(),
        InvalidSchema,
        "in {}, items must be one schema; use prefixItems for a tuple",
        draft.path()
    );

    for (keyword, bound) in [("exclusiveMinimum", "minimum"), ("exclusiveMaximum", "maximum")] {
        let Some(value) = schema.get(keyword) else { continue };
        if draft == Draft::V4 {
            require!(
                value.is_boolean() && schema.get(bound).is_some(),
                InvalidSchema,
                "in draft-04, {keyword} must be a boolean beside {bound}"
            );
        } else {
            require!(
                value.is_number(),
                InvalidSchema,
                "{keyword} must be a number, unless $schema names draft-04"
            );
        }
    }
    Ok(())
}

/// Refuses an annotation or an identifier of the wrong type. In a draft that lacks the keyword, any value is valid.
fn check_annotations(schema: &Value, draft: Draft) -> Result {
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        let string = (value.is_string(), "a string");
        let boolean = (value.is_boolean(), "a boolean");

        let (is_in_draft, (is_met, form)) = match keyword.as_str() {
            "$schema" | "title" | "description" | "format" => (true, string),
            "id" => (draft == Draft::V4, string),
            "$id" => (draft >= Draft::V6, string),
            "examples" => (draft >= Draft::V6, (value.is_array(), "an array")),
            "$comment" | "contentEncoding" | "contentMediaType" => (draft >= Draft::V7, string),
            "readOnly" | "writeOnly" => (draft >= Draft::V7, boolean),
            "$anchor" => (draft >= Draft::V2019, string),
            "deprecated" => (draft >= Draft::V2019, boolean),
            "$dynamicAnchor" => (draft >= Draft::V2020, string),
            _ => continue,
        };
        require!(is_met || !is_in_draft, InvalidSchema, "{keyword} must be {form}, not {value}");
    }
    Ok(())
}

fn check_pattern(text: &str, budget: &Budget) -> Result {
    budget.spend(1 + text.len() / PATTERN_BYTES_PER_STEP)?;
    if let Some(flaw) = pattern::flaw(text) {
        refuse!(InvalidSchema, "the pattern {text:.200} is not a regular expression: {flaw}");
    }
    Ok(())
}

/// Refuses a subschema that applies itself to the same value. It removes each subschema that no remaining one applies
/// in place, which leaves only cycles and what they reach.
fn check_cycles(graph: &Graph<'_>, budget: &Budget) -> Result {
    let applied = |id: Id| graph.rules(id).iter().flat_map(Rule::in_place).collect::<Vec<_>>();
    let mut users = vec![0_usize; graph.len()];
    for id in 0..graph.len() {
        budget.spend(1)?;
        for target in applied(id) {
            users[target] += 1;
        }
    }

    let mut unused: Vec<_> = (0..graph.len()).filter(|id| users[*id] == 0).collect();
    while let Some(id) = unused.pop() {
        budget.spend(1)?;
        for target in applied(id) {
            users[target] -= 1;
            unused.extend((users[target] == 0).then_some(target));
        }
    }

    require!(
        users.iter().all(|count| *count == 0),
        TooLarge,
        "it is nested without end: a cycle of $ref passes through no property or item"
    );
    Ok(())
}
