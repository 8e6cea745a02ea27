//! The facts about a value that passes some subschemas, and whether such a value can exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    ptr,
};

use super::{
    graph::Graph,
    pattern::{Pattern, Translated, Unsupported},
    rules::{ANY, Bound, Id, Literal, Members, NOTHING, Rule, Types},
};
use crate::{
    error::Result,
    limits::{BYTES_PER_STEP, Budget},
};

/// The levels of properties and branches that are searched for a contradiction.
const CONTRADICTION_DEPTH_MAX: usize = 4;

/// The entries of a list that are copied or scanned in one step.
pub(super) const ENTRIES_PER_STEP: usize = 16;

/// The memory of patterns that counts as one step.
const PATTERN_BYTES_PER_STEP: usize = 64;

/// The values of the types that have only a few.
static FEW_VALUES: [Literal<'static>; 3] =
    [Literal::Null, Literal::Boolean(false), Literal::Boolean(true)];

/// An `anyOf` or a `oneOf`.
#[derive(Clone, Copy)]
pub(super) struct Choice<'a> {
    pub(super) owner: Id,
    pub(super) branches: &'a [Id],
    pub(super) is_exclusive: bool,
}

/// All of it is true of the value.
#[derive(Clone)]
pub(super) struct Facts<'a> {
    /// The subschemas that the value passes, and their rules.
    pub(super) subschemas: BTreeSet<Id>,
    pub(super) rules: Vec<&'a Rule<'a>>,
    pub(super) types: Types,
    /// The value is one of these.
    pub(super) values: Option<Vec<&'a Literal<'a>>>,
    /// The choices whose branch is not known.
    pub(super) open: Vec<Choice<'a>>,
    /// The other choices, each with the index of a branch that the value passes.
    pub(super) chosen: Vec<(Choice<'a>, usize)>,
}

impl<'a> Facts<'a> {
    pub(super) fn restrict(&mut self, types: Types) {
        self.types = self.types.and(types);
        let types = self.types;
        if self.values.is_none() && Types::NULL.or(Types::BOOLEAN).contains(types) {
            self.values = Some(FEW_VALUES.iter().collect());
        }

        if let Some(values) = &mut self.values {
            values.retain(|value| types.contains(value.types()));
            self.types = values.iter().fold(Types::NONE, |all, value| all.or(value.types()));
        }
    }

    /// Whether the rule is a choice whose branch is known.
    pub(super) fn has_chosen_in(&self, rule: &Rule<'a>) -> bool {
        let (Rule::AnyOf(branches) | Rule::OneOf(branches)) = rule else { return false };
        self.chosen.iter().any(|(choice, _)| ptr::eq(choice.branches, branches.as_slice()))
    }

    /// The work of copying them.
    pub(super) fn steps(&self) -> usize {
        let values = self.values.as_ref().map_or(0, Vec::len);
        1 + (self.subschemas.len() + self.rules.len() + values) / ENTRIES_PER_STEP
    }

    /// The rules that `select` picks.
    pub(super) fn all<T>(&self, select: impl FnMut(&'a Rule<'a>) -> Option<T>) -> Vec<T> {
        self.rules.iter().copied().filter_map(select).collect()
    }

    pub(super) fn bounds(&self) -> Vec<&'a Bound<'a>> {
        self.all(|rule| if let Rule::Bound(bound) = rule { Some(bound) } else { None })
    }

    pub(super) fn members(&self) -> Vec<&'a Members<'a>> {
        self.all(|rule| if let Rule::Members(members) = rule { Some(members) } else { None })
    }

    pub(super) fn required(&self) -> Vec<&'a BTreeMap<&'a str, bool>> {
        self.all(|rule| if let Rule::Required(names) = rule { Some(names) } else { None })
    }
}

/// The required properties that can have only one value, such as the `kind` of an event.
pub(super) type Constants<'a> = BTreeMap<&'a str, &'a Literal<'a>>;

/// The work of comparing or copying them.
pub(super) fn constant_steps(constants: &Constants<'_>) -> usize {
    let each = constants.iter().map(|(name, value)| name.len() / BYTES_PER_STEP + value.steps());
    1 + each.sum::<usize>()
}

/// Derives facts from the subschemas of a graph.
pub(super) struct Analysis<'a> {
    graph: &'a Graph<'a>,
    budget: &'a Budget,
    /// The patterns that were needed so far. One that is not supported is `None`.
    patterns: BTreeMap<&'a str, Option<Pattern>>,
    /// Those of the subschemas that were needed so far.
    known_constants: BTreeMap<Id, Constants<'a>>,
}

impl<'a> Analysis<'a> {
    pub(super) fn new(graph: &'a Graph<'a>, budget: &'a Budget) -> Self {
        Self { graph, budget, patterns: BTreeMap::new(), known_constants: BTreeMap::new() }
    }

    /// The facts of a value that passes all of `ids`.
    pub(super) fn facts(&self, ids: &[Id]) -> Result<Facts<'a>> {
        let none = Facts {
            subschemas: BTreeSet::new(),
            rules: Vec::new(),
            types: Types::ALL,
            values: None,
            open: Vec::new(),
            chosen: Vec::new(),
        };
        self.with(&none, ids)
    }

    /// The facts of a value that also passes all of `ids`.
    pub(super) fn with(&self, facts: &Facts<'a>, ids: &[Id]) -> Result<Facts<'a>> {
        self.budget.spend(facts.steps())?;
        let (graph, mut facts) = (self.graph, facts.clone());
        for id in ids {
            for owner in graph.conjuncts(*id, &mut facts.subschemas, self.budget)? {
                for rule in graph.rules(owner) {
                    self.learn(&mut facts, owner, rule)?;
                }
            }
        }
        facts.restrict(Types::ALL);
        Ok(facts)
    }

    /// The facts of a value that takes one branch of a choice. Only the choices within that branch are open, so the
    /// cases of independent choices are not multiplied.
    pub(super) fn case(
        &self,
        facts: &Facts<'a>,
        choice: Choice<'a>,
        branch: usize,
    ) -> Result<Facts<'a>> {
        let mut case = self.with(facts, &[choice.branches[branch]])?;
        case.open.drain(..facts.open.len());
        case.chosen.push((choice, branch));
        Ok(case)
    }

    fn learn(&self, facts: &mut Facts<'a>, owner: Id, rule: &'a Rule<'a>) -> Result {
        match rule {
            Rule::Also(_) => return Ok(()),
            Rule::Types(types) => facts.types = facts.types.and(*types),
            Rule::Values(listed) => match &mut facts.values {
                Some(values) => {
                    self.budget.spend(values.iter().map(|value| value.steps()).sum())?;
                    values.retain(|value| listed.contains(*value));
                }
                None => {
                    self.budget.spend(listed.len() / ENTRIES_PER_STEP)?;
                    facts.values = Some(listed.iter().collect());
                }
            },
            Rule::AnyOf(branches) | Rule::OneOf(branches) => {
                let is_exclusive = matches!(rule, Rule::OneOf(_));
                facts.open.push(Choice { owner, branches, is_exclusive });
            }
            _ => {}
        }
        facts.rules.push(rule);
        Ok(())
    }

    /// Whether a value passes a rule. `None` if that is unknown, as for most rules with subschemas.
    pub(super) fn passes(&mut self, value: &Literal<'a>, rule: &Rule<'a>) -> Result<Option<bool>> {
        self.budget.spend(value.steps())?;
        if !rule.subject().contains(value.types()) {
            return Ok(Some(true));
        }

        Ok(match (rule, value) {
            (Rule::Types(types), _) => Some(types.contains(value.types())),
            (Rule::Values(listed), _) => Some(listed.contains(value)),
            (Rule::Bound(bound), _) => Some(bound.admits(&value.measure())),
            (Rule::MultipleOf(factor), Literal::Number(number)) => number.is_multiple_of(factor),
            (Rule::Pattern(pattern), Literal::String(text)) => self.is_match(pattern, text)?,
            (Rule::UniqueItems, Literal::Array(items)) => {
                Some(BTreeSet::from_iter(items).len() == items.len())
            }
            (Rule::Required(names), Literal::Object(members)) => {
                Some(names.keys().all(|name| members.contains_key(name)))
            }
            _ => None,
        })
    }

    /// Whether it is certain that no value has these facts.
    pub(super) fn is_impossible(&mut self, facts: &Facts<'a>) -> Result<bool> {
        self.has_contradiction(facts, 0)
    }

    fn has_contradiction(&mut self, facts: &Facts<'a>, depth: usize) -> Result<bool> {
        if self.all_values_fail(facts)? {
            return Ok(true);
        }

        let bounds = facts.bounds();
        let bound_steps: usize = bounds.iter().map(|bound| 1 + bound.limit.bytes()).sum();
        self.budget.spend(bounds.len() * bound_steps / BYTES_PER_STEP)?;
        let is_bounded_out = |one: Types| {
            let mut limiting = bounds.iter().filter(|bound| bound.types.contains(one));
            limiting.any(|bound| bounds.iter().any(|other| bound.contradicts(other)))
        };
        let possible: Vec<_> = facts.types.each().filter(|one| !is_bounded_out(*one)).collect();
        if possible.is_empty() || depth == CONTRADICTION_DEPTH_MAX {
            return Ok(possible.is_empty());
        }

        if possible == [Types::OBJECT] && self.has_impossible_property(facts, depth)? {
            return Ok(true);
        }
        'choices: for choice in &facts.open {
            for branch in 0..choice.branches.len() {
                let case = self.case(facts, *choice, branch)?;
                if !self.has_contradiction(&case, depth + 1)? {
                    continue 'choices;
                }
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Whether the values are listed, and each fails one of the rules.
    fn all_values_fail(&mut self, facts: &Facts<'a>) -> Result<bool> {
        let Some(values) = &facts.values else { return Ok(false) };
        'values: for value in values {
            for rule in &facts.rules {
                if self.passes(value, rule)? == Some(false) {
                    continue 'values;
                }
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// Whether a required property can have no value, as a discriminator with two constants.
    fn has_impossible_property(&mut self, facts: &Facts<'a>, depth: usize) -> Result<bool> {
        let members = facts.members();
        for name in facts.required().into_iter().flat_map(BTreeMap::keys) {
            self.budget.spend(1)?;
            let ids = self.property(&members, name)?;
            if ids.contains(&NOTHING) {
                return Ok(true);
            }

            // A single subschema rarely contradicts itself.
            if ids.len() > 1 {
                let property = self.facts(&ids)?;
                if self.has_contradiction(&property, depth + 1)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The constants of an object with these facts.
    pub(super) fn constants(&mut self, facts: &Facts<'a>) -> Result<Constants<'a>> {
        let (members, mut constants) = (facts.members(), Constants::new());
        for name in facts.required().into_iter().flat_map(BTreeMap::keys) {
            let ids = self.property(&members, name)?;
            let property = self.facts(&ids)?;
            if let Some(&[value]) = property.values.as_deref() {
                constants.insert(*name, value);
            }
        }
        Ok(constants)
    }

    /// The constants of an object that passes a subschema.
    pub(super) fn constants_of(&mut self, id: Id) -> Result<&Constants<'a>> {
        if self.known_constants.contains_key(&id) {
            return Ok(&self.known_constants[&id]);
        }

        let facts = self.facts(&[id])?;
        let constants = self.constants(&facts)?;
        Ok(self.known_constants.entry(id).or_insert(constants))
    }

    /// The subschemas that certainly apply to the property `name`.
    pub(super) fn property(&mut self, all: &[&'a Members<'a>], name: &str) -> Result<Vec<Id>> {
        self.budget.spend(all.len() * (8 + name.len()) / BYTES_PER_STEP)?;
        let mut ids = Vec::new();
        for members in all {
            let named = members.named.get(name).copied();
            ids.extend(named);

            let mut is_additional = named.is_none();
            for (pattern, id) in &members.patterns {
                let is_match = self.is_match(pattern, name)?;
                is_additional &= is_match == Some(false);
                ids.extend((is_match == Some(true)).then_some(*id));
            }
            ids.extend(members.rest.filter(|_| is_additional));
        }
        ids.retain(|id| *id != ANY);
        Ok(ids)
    }

    /// `None` if the pattern is not supported.
    pub(super) fn is_match(&mut self, pattern: &'a str, text: &str) -> Result<Option<bool>> {
        self.compile(pattern)?;
        let compiled = self.patterns[pattern].as_ref();
        compiled
            .map(|compiled| compiled.is_match(text, |steps| self.budget.spend(steps)))
            .transpose()
    }

    /// Whether it is certain that no text matches both patterns.
    pub(super) fn are_exclusive(&mut self, first: &'a str, second: &'a str) -> Result<bool> {
        self.compile(first)?;
        self.compile(second)?;
        let both = self.patterns[first].as_ref().zip(self.patterns[second].as_ref());
        Ok(both.is_some_and(|(first, second)| first.excludes(second)))
    }

    fn compile(&mut self, pattern: &'a str) -> Result {
        self.budget.spend(1 + pattern.len() / BYTES_PER_STEP)?;
        if self.patterns.contains_key(pattern) {
            return Ok(());
        }

        let compiled = match Translated::new(pattern) {
            Ok(translated) => {
                self.budget.spend(translated.parsing_bytes() / PATTERN_BYTES_PER_STEP)?;
                Pattern::compile(&translated)
            }
            Err(reason) => Err(reason),
        };
        let bytes = match &compiled {
            Ok(compiled) => compiled.bytes(),
            Err(Unsupported::TooLarge) => Pattern::BYTES_MAX,
            Err(_) => 0,
        };
        self.patterns.insert(pattern, compiled.ok());
        self.budget.spend(bytes / PATTERN_BYTES_PER_STEP)
    }
}
