//! Proves a reader's rules for one type: those of numbers, strings, arrays and objects.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    compatibility::{Comparison, incompatibility},
    decimal::Decimal,
    facts::{ENTRIES_PER_STEP, Facts},
    rules::{ANY, Bound, Contains, Id, Items, Members, Rule, Types},
};
use crate::{
    Code, Error,
    error::{Result, is_compatible, refuse, require},
    limits::BYTES_PER_STEP,
};

/// An error names only the innermost levels of its place, and the start of each name.
const PLACE_DEPTH_MAX: usize = 32;
const PLACE_CHARS_MAX: usize = 64;

impl<'a> Comparison<'a> {
    /// Requires that a value with these facts passes a rule that the writer does not have in the same form.
    pub(super) fn prove_assertion(&mut self, rule: &'a Rule<'a>, facts: &Facts<'a>) -> Result {
        if let Some(values) = &facts.values {
            let mut is_decided = true;
            for value in values {
                let passes = self.analysis.passes(value, rule)?;
                require!(
                    passes != Some(false),
                    Incompatible,
                    "the reader refuses the value {value}"
                );
                is_decided &= passes.is_some();
            }
            if is_decided {
                return Ok(());
            }
        }

        // Listed values are only looked up.
        if !matches!(rule, Rule::Values(_)) {
            self.budget.spend(rule.steps())?;
        }
        match rule {
            Rule::Types(types) if types.contains(facts.types) => Ok(()),
            Rule::Types(types) => {
                refuse!(Incompatible, "the writer allows {}, and the reader {types}", facts.types)
            }
            Rule::Values(_) => refuse!(
                Incompatible,
                "the writer allows {}, and the reader only listed values",
                facts.types
            ),
            Rule::Bound(bound) => self.prove_bound(bound, facts),
            Rule::MultipleOf(factor) => self.prove_multiple(factor, facts),
            Rule::Pattern(pattern) => {
                let written = facts.all(|rule| match rule {
                    Rule::Pattern(written) => Some(*written),
                    _ => None,
                });
                self.refuse_keyword("pattern", pattern, written.first())
            }
            Rule::UniqueItems => refuse!(Incompatible, "only the reader has uniqueItems"),
            Rule::Items(items) => self.prove_items(items, facts).map_err(|error| at(error, "[]")),
            Rule::Contains(contains) => self.prove_contains(contains, facts),
            Rule::Members(members) => self.prove_members(members, facts),
            Rule::Required(names) => self.prove_required(names, facts),
            Rule::PropertyNames(schema) => {
                let written = facts.all(|rule| match rule {
                    Rule::PropertyNames(written) => Some(*written),
                    _ => None,
                });
                self.reads(*schema, written).map_err(|error| at(error, "propertyNames"))
            }
            Rule::Dependency { keyword, name, schema } => {
                self.prove_dependency(keyword, name, *schema, facts)
            }
            Rule::Metaschema(url) => refuse!(Incompatible, "only the reader refers to {url}"),
            Rule::Unresolved(reason) => refuse!(Incompatible, "the reader's {reason}"),
            Rule::Also(_)
            | Rule::AnyOf(_)
            | Rule::OneOf(_)
            | Rule::Not(_)
            | Rule::Condition(_)
            | Rule::Unevaluated { .. } => unreachable!("these rules are not assertions"),
        }
    }

    fn refuse_keyword(
        &self,
        keyword: &str,
        read: &dyn std::fmt::Display,
        written: Option<&impl std::fmt::Display>,
    ) -> Result {
        let written = match written {
            Some(written) => format!("the writer's is {written}"),
            None => "the writer has none".to_owned(),
        };
        self.budget.spend(written.len() / BYTES_PER_STEP)?;
        refuse!(Incompatible, "the reader's {keyword} is {read}, and {written}")
    }

    fn prove_bound(&self, read: &Bound<'a>, facts: &Facts<'a>) -> Result {
        let bounds = facts.bounds();
        self.budget.spend(bounds.len() * read.limit.bytes() / BYTES_PER_STEP)?;
        if bounds.iter().any(|written| written.implies(read)) {
            return Ok(());
        }

        let written = bounds.iter().find(|written| written.is_comparable(read));
        self.refuse_keyword(read.keyword, &read.limit, written.map(|written| &written.limit))
    }

    fn prove_multiple(&self, factor: &Decimal, facts: &Facts<'a>) -> Result {
        let written = facts.all(|rule| match rule {
            Rule::MultipleOf(written) if !written.is_zero() => Some(written),
            _ => None,
        });
        let one = Decimal::from(1);
        let of_integers = (!facts.types.contains(Types::FRACTION)).then_some(&one);

        for known in written.iter().copied().chain(of_integers) {
            self.budget.spend(1 + known.bytes() / 8)?;
            if known.is_multiple_of(factor) == Some(true) {
                return Ok(());
            }
        }
        self.refuse_keyword("multipleOf", factor, written.first())
    }

    fn prove_items(&mut self, read: &Items, facts: &Facts<'a>) -> Result {
        let written =
            facts.all(|rule| if let Rule::Items(items) = rule { Some(items) } else { None });
        let longest =
            written.iter().map(|items| items.first.len()).fold(read.first.len(), usize::max);

        // The last index stands for all later ones.
        (0..=longest).try_for_each(|index| {
            self.reads(read.at(index), written.iter().map(|items| items.at(index)).collect())
        })
    }

    fn prove_contains(&mut self, read: &Contains, facts: &Facts<'a>) -> Result {
        let (mut has_enough, mut has_few_enough) = (read.min.is_zero(), read.max.is_none());
        for rule in &facts.rules {
            let Rule::Contains(written) = rule else { continue };
            self.budget.spend(rule.steps())?;

            if !has_enough && written.min >= read.min {
                has_enough = is_compatible(self.reads(read.schema, vec![written.schema]))?;
            }
            if !has_few_enough && written.max.is_some() && written.max <= read.max {
                has_few_enough = is_compatible(self.reads(written.schema, vec![read.schema]))?;
            }
        }

        require!(
            has_enough,
            Incompatible,
            "an array may have too few items for the reader's contains"
        );
        require!(
            has_few_enough,
            Incompatible,
            "an array may have too many items for the reader's maxContains"
        );
        Ok(())
    }

    fn prove_members(&mut self, read: &'a Members<'a>, facts: &Facts<'a>) -> Result {
        let written = facts.members();
        let rest = read.rest.unwrap_or(ANY);

        let mut names = BTreeSet::from_iter(read.named.keys().copied());
        if rest != ANY || !read.patterns.is_empty() {
            for name in written.iter().flat_map(|members| members.named.keys()) {
                self.budget.spend(1 + name.len() / BYTES_PER_STEP)?;
                names.insert(*name);
            }
        }
        for name in names {
            self.prove_property(name, read, &written).map_err(|error| at(error, name))?;
        }

        // The remaining properties are those that nobody names.
        for (pattern, schema) in &read.patterns {
            self.prove_unnamed(Some(*pattern), *schema, read, &written)
                .map_err(|error| at(at(error, pattern), "patternProperties"))?;
        }
        self.prove_unnamed(None, rest, read, &written)
            .map_err(|error| at(error, "additionalProperties"))
    }

    fn prove_property(
        &mut self,
        name: &str,
        read: &'a Members<'a>,
        written: &[&'a Members<'a>],
    ) -> Result {
        let known = self.analysis.property(written, name)?;
        let named = read.named.get(name).copied();
        let is_written = written.iter().any(|members| members.named.contains_key(name));
        if self.is_lenient && named.is_some() != is_written {
            return Ok(());
        }

        // Each subschema that may apply, with the writer's subschemas that then apply.
        let mut pairs = Vec::from_iter(named.map(|schema| (schema, known.clone())));
        let mut may_be_additional = named.is_none();
        for (pattern, schema) in &read.patterns {
            let is_match = self.analysis.is_match(pattern, name)?;
            may_be_additional &= is_match != Some(true);
            if is_match != Some(false) {
                self.budget.spend((known.len() + written.len()) / 4)?;
                let same = written.iter().filter_map(|members| members.patterns.get(pattern));
                pairs.push((*schema, known.iter().chain(same).copied().collect()));
            }
        }
        pairs.extend(read.rest.filter(|_| may_be_additional).map(|rest| (rest, known)));

        let proved = pairs.into_iter().try_for_each(|(schema, known)| self.reads(schema, known));
        let Some(failure) = incompatibility(proved)? else { return Ok(()) };
        Err(match (named, is_written) {
            (None, _) => failure.explained(
                "only the writer names the property, and the reader's object is not open",
            ),
            (_, false) => failure
                .explained("only the reader names the property, and the writer's object is open"),
            _ => failure,
        })
    }

    /// Requires that `schema` accepts the unnamed properties that match a `pattern` of the reader, or with `None`, that
    /// match none of its patterns. One rule of the writer must show that.
    fn prove_unnamed(
        &mut self,
        pattern: Option<&'a str>,
        schema: Id,
        read: &'a Members<'a>,
        written: &[&'a Members<'a>],
    ) -> Result {
        let Some(mut failure) = incompatibility(self.reads(schema, Vec::new()))? else {
            return Ok(());
        };

        for members in written.iter().copied() {
            let possible = self.possible_subschemas(pattern, read, members)?;
            let proved = possible.into_iter().try_for_each(|known| self.reads(schema, vec![known]));
            let Some(next) = incompatibility(proved)? else { return Ok(()) };
            failure = next;
        }
        Err(failure)
    }

    /// The writer's subschemas of which at least one applies to such an unnamed property.
    fn possible_subschemas(
        &mut self,
        pattern: Option<&'a str>,
        read: &'a Members<'a>,
        written: &'a Members<'a>,
    ) -> Result<Vec<Id>> {
        self.budget.spend(pattern.map_or(0, str::len) / BYTES_PER_STEP)?;
        if let Some(same) = pattern.and_then(|pattern| written.patterns.get(pattern)) {
            return Ok(vec![*same]);
        }

        let mut possible = vec![written.rest.unwrap_or(ANY)];
        for (other, schema) in &written.patterns {
            self.budget.spend(1 + other.len() / BYTES_PER_STEP)?;
            let is_excluded = match pattern {
                Some(pattern) => self.analysis.are_exclusive(pattern, other)?,
                None => read.patterns.contains_key(other),
            };
            possible.extend((!is_excluded).then_some(*schema));
        }
        Ok(possible)
    }

    /// A default does not help, because most validators do not fill it in.
    fn prove_required(&self, names: &BTreeMap<&'a str, bool>, facts: &Facts<'a>) -> Result {
        let written = facts.required();
        for (name, has_default) in names {
            self.budget.spend(written.len() * (1 + name.len() / 8) / ENTRIES_PER_STEP)?;
            let is_known = written.iter().any(|names| names.contains_key(name));
            require!(
                is_known || (self.is_lenient && *has_default),
                Incompatible,
                "only the reader requires {name}"
            );
        }
        Ok(())
    }

    fn prove_dependency(
        &mut self,
        keyword: &str,
        name: &str,
        schema: Id,
        facts: &Facts<'a>,
    ) -> Result {
        let written = facts.all(|rule| match rule {
            Rule::Dependency { keyword: written_keyword, name: written_name, schema }
                if *written_keyword == keyword && *written_name == name =>
            {
                Some(*schema)
            }
            _ => None,
        });
        let mut present = self.analysis.with(facts, &written)?;
        present.restrict(Types::OBJECT);
        let Some(failure) = incompatibility(self.prove(schema, &present))? else { return Ok(()) };

        // A property that the writer forbids triggers nothing.
        let known = self.analysis.property(&facts.members(), name)?;
        if self.analysis.facts(&known)?.types == Types::NONE {
            return Ok(());
        }
        Err(failure.explained(&format!("under the reader's {keyword} for {name}")))
    }
}

/// Adds a level to the place of an incompatibility.
fn at(error: Error, name: &str) -> Error {
    if error.code != Code::Incompatible || error.depth() >= PLACE_DEPTH_MAX {
        return error;
    }
    error.within(&name.chars().take(PLACE_CHARS_MAX).collect::<String>())
}
