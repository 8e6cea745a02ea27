//! Proves that a reader's JSON Schema accepts every value that a writer's accepts. What cannot be proved is
//! incompatible.
//!
//! Each rule of the reader must follow from the writer's [`Facts`], if need be case by case. A rule for properties or
//! items needs further pairs of subschemas to be compatible. Such a goal counts as true until its own proof fails,
//! which ends a recursion; the goals that relied on it are then proved again.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    mem,
};

use super::{
    JsonSchema,
    equality::Equality,
    facts::{Analysis, Choice, Constants, Facts, constant_steps},
    graph::{Graph, Reading},
    keywords::Draft,
    rules::{ANY, Condition, Id, NOTHING, Rule, Types},
};
use crate::{
    Code, Error,
    error::{Result, is_compatible, refuse, require},
    limits::{BYTES_PER_STEP, Budget},
};

/// A goal below this many others is proved later, so a long chain of references needs no stack.
const GOAL_DEPTH_MAX: usize = 8;

/// The choices that are split into cases within each other.
const CASE_DEPTH_MAX: usize = 16;

/// Up to this many pairs of branches, one branch of the reader may cover all cases of the writer.
const BRANCH_PAIRS_MAX: usize = 256;

/// The branches whose constants are compared with a value's in one step.
const BRANCHES_PER_STEP: usize = 8;

/// The claim that `reader` accepts each value that all `writers` accept.
struct Goal {
    reader: Id,
    writers: Vec<Id>,
    failure: Option<Error>,
    /// The goals whose proofs rely on this one.
    dependents: BTreeSet<usize>,
}

pub(super) struct Comparison<'a> {
    graph: &'a Graph<'a>,
    pub(super) budget: &'a Budget,
    pub(super) analysis: Analysis<'a>,
    pub(super) equality: Equality<'a>,
    /// `compatibilityPolicy=LENIENT`.
    pub(super) is_lenient: bool,
    goals: Vec<Goal>,
    goal_indexes: BTreeMap<(Id, Vec<Id>), usize>,
    /// The goals that are being proved, outermost first, and those that wait for their proof.
    active: Vec<usize>,
    pending: BTreeSet<usize>,
    /// For the owners of a reader's and a writer's `oneOf`: the index of the writer's branch that equals each of the
    /// reader's.
    equal_branches: BTreeMap<[Id; 2], Vec<Option<usize>>>,
}

impl JsonSchema {
    pub(crate) fn check_reads(&self, writer: &Self, is_lenient: bool, budget: &Budget) -> Result {
        if self.has_texts_of(writer) {
            return Ok(());
        }

        for reading in [Reading::OwnDraft, Reading::AllDrafts] {
            let mut graph = Graph::new(reading);
            let reader_root = graph.add(self, budget)?;
            require!(
                is_lenient || !(graph.demands_an_integer() && self.returns_to_draft_4(writer)),
                Incompatible,
                "the reader's $schema is draft-04, in which 1.0 is no integer"
            );

            let writer_root = graph.add(writer, budget)?;
            Comparison::new(&graph, is_lenient, budget).run(reader_root, writer_root)?;
            if !graph.has_skipped_keywords {
                break;
            }
        }
        Ok(())
    }

    /// Whether a document has draft 4 here, and a later draft in `writer`.
    fn returns_to_draft_4(&self, writer: &Self) -> bool {
        let is_draft_4 = |document: &serde_json::Value| Draft::of(document) == Draft::V4;
        let was_later = |name: &String| {
            writer.documents.iter().any(|(known, document)| known == name && !is_draft_4(document))
        };
        self.documents.iter().any(|(name, document)| is_draft_4(document) && was_later(name))
    }
}

impl<'a> Comparison<'a> {
    fn new(graph: &'a Graph<'a>, is_lenient: bool, budget: &'a Budget) -> Self {
        Self {
            graph,
            budget,
            analysis: Analysis::new(graph, budget),
            equality: Equality::new(graph, budget),
            is_lenient,
            goals: Vec::new(),
            goal_indexes: BTreeMap::new(),
            active: Vec::new(),
            pending: BTreeSet::new(),
            equal_branches: BTreeMap::new(),
        }
    }

    fn run(mut self, reader: Id, writer: Id) -> Result {
        self.reads(reader, vec![writer])?;

        // The first goal is that of the roots.
        while let Some(index) = self.pending.pop_last() {
            self.prove_goal(index)?;
            if let Some(failure) = self.goals[0].failure.take() {
                return Err(failure);
            }
        }
        Ok(())
    }

    /// Requires that `reader` accepts each value that all `writers` accept. A success is provisional.
    pub(super) fn reads(&mut self, reader: Id, mut writers: Vec<Id>) -> Result {
        self.budget.spend(1 + writers.len() / 4)?;
        if reader == ANY || writers.contains(&NOTHING) {
            return Ok(());
        }
        writers.retain(|writer| *writer != ANY);
        writers.sort_unstable();
        writers.dedup();
        for writer in &writers {
            if self.equality.of_subschemas(reader, *writer)? {
                return Ok(());
            }
        }

        let next_index = self.goals.len();
        let index = *self.goal_indexes.entry((reader, writers.clone())).or_insert(next_index);
        if index == next_index {
            self.goals.push(Goal { reader, writers, failure: None, dependents: BTreeSet::new() });
            if self.active.len() < GOAL_DEPTH_MAX {
                self.prove_goal(index)?;
            } else {
                self.pending.insert(index);
            }
        }

        let goal = &mut self.goals[index];
        let Some(failure) = &goal.failure else {
            goal.dependents.extend(self.active.last());
            return Ok(());
        };
        self.budget.spend(2 * failure.depth() + failure.message.len() / BYTES_PER_STEP)?;
        Err(failure.clone())
    }

    /// Records an incompatibility in the goal, and returns only other errors.
    fn prove_goal(&mut self, index: usize) -> Result {
        let goal = &self.goals[index];
        if goal.failure.is_some() {
            return Ok(());
        }
        let (reader, facts) = (goal.reader, self.analysis.facts(&goal.writers)?);

        self.active.push(index);
        let proved = self.prove(reader, &facts);
        self.active.pop();

        if let Some(failure) = incompatibility(proved)? {
            let goal = &mut self.goals[index];
            goal.failure = Some(failure);
            self.pending.extend(mem::take(&mut goal.dependents));
        }
        Ok(())
    }

    /// Requires that a value with these facts passes `reader`.
    pub(super) fn prove(&mut self, reader: Id, facts: &Facts<'a>) -> Result {
        let (graph, budget) = (self.graph, self.budget);
        for owner in graph.conjuncts(reader, &mut BTreeSet::new(), budget)? {
            if !facts.subschemas.contains(&owner) {
                for rule in graph.rules(owner) {
                    self.prove_rule(owner, rule, facts)?;
                }
            }
        }
        Ok(())
    }

    fn prove_rule(&mut self, owner: Id, rule: &'a Rule<'a>, facts: &Facts<'a>) -> Result {
        if matches!(rule, Rule::Also(_)) || !facts.types.overlaps(rule.subject()) {
            return Ok(());
        }

        let budget = self.budget;
        budget.nested(|| {
            budget.spend(facts.steps() - 1)?;
            match incompatibility(self.prove_directly(owner, rule, facts))? {
                Some(failure) => self.prove_by_cases(owner, rule, facts, failure),
                None => Ok(()),
            }
        })
    }

    /// `failure` is that of the proof without cases.
    fn prove_by_cases(
        &mut self,
        owner: Id,
        rule: &'a Rule<'a>,
        facts: &Facts<'a>,
        mut failure: Error,
    ) -> Result {
        if !facts.open.is_empty() && facts.chosen.len() < CASE_DEPTH_MAX {
            for choice in &facts.open {
                let proved = (0..choice.branches.len()).try_for_each(|branch| {
                    let case = self.analysis.case(facts, *choice, branch)?;
                    self.prove_rule(owner, rule, &case)
                });
                let Some(in_case) = incompatibility(proved)? else { return Ok(()) };
                failure = in_case;
            }
            return Err(failure);
        }

        // Each listed value, or each type, may take another branch of the reader.
        if !matches!(rule, Rule::AnyOf(_) | Rule::OneOf(_) | Rule::Condition(_)) {
            return Err(failure);
        }
        match &facts.values {
            Some(values) if values.len() > 1 => {
                let mut case = facts.clone();
                values.iter().try_for_each(|value| {
                    (case.values, case.types) = (Some(vec![*value]), value.types());
                    self.prove_rule(owner, rule, &case)
                })
            }
            None if facts.types.each().count() > 1 => facts.types.each().try_for_each(|one| {
                let mut case = facts.clone();
                case.restrict(one);
                self.prove_rule(owner, rule, &case)
            }),
            _ => Err(failure),
        }
    }

    fn prove_directly(&mut self, owner: Id, rule: &'a Rule<'a>, facts: &Facts<'a>) -> Result {
        if let Rule::Unevaluated { types, .. } = rule {
            return self.prove_unevaluated(owner, *types, facts);
        }
        for known in &facts.rules {
            // Comparing a whole choice in each of its cases would take quadratic time.
            if !facts.has_chosen_in(known) && self.equality.of_rules(rule, known)? {
                return Ok(());
            }
        }

        // So would trying each branch of the reader on each of the writer's. The caller splits the cases only once.
        let written_branches: usize = facts.open.iter().map(|choice| choice.branches.len()).sum();
        if matches!(rule, Rule::AnyOf(_) | Rule::OneOf(_))
            && rule.width().saturating_mul(written_branches) > BRANCH_PAIRS_MAX
        {
            return self.prove_directly(owner, rule, &Facts { open: Vec::new(), ..facts.clone() });
        }

        match rule {
            Rule::AnyOf(branches) => {
                // Most branches keep their position.
                let position = facts.chosen.last().map_or(0, |(_, branch)| *branch);
                let (earlier, later) = branches.split_at(position.min(branches.len()));
                self.find_branch(later.iter().chain(earlier).copied(), facts).map(drop)
            }
            Rule::OneOf(branches) => self.prove_one_of(owner, branches, facts),
            Rule::Condition(condition) => self.prove_condition(*condition, facts),
            Rule::Not(negated) => self.prove_not(*negated, facts),
            _ => self.prove_assertion(rule, facts),
        }
    }

    /// The position of the first branch that the value passes. The error is that of the branch that got furthest.
    fn find_branch(
        &mut self,
        branches: impl Iterator<Item = Id>,
        facts: &Facts<'a>,
    ) -> Result<usize> {
        let mut furthest: Option<Error> = None;
        for (position, branch) in branches.enumerate() {
            let Some(failure) = incompatibility(self.prove(branch, facts))? else {
                return Ok(position);
            };
            if furthest.as_ref().is_none_or(|furthest| failure.depth() > furthest.depth()) {
                furthest = Some(failure);
            }
        }

        Err(furthest.unwrap_or_else(|| {
            Code::Incompatible.error("a branch of the writer has no branch in the reader")
        }))
    }

    /// The value must pass one branch, and fail all others.
    fn prove_one_of(&mut self, owner: Id, branches: &'a [Id], facts: &Facts<'a>) -> Result {
        // A value that takes one branch of the writer's `oneOf` fails its other branches, and those that equal them.
        let mut candidates = Vec::from_iter(0..branches.len());
        let mut was_exclusive = false;
        self.budget.spend((1 + facts.chosen.len()) * branches.len() / 64)?;
        for (choice, taken) in facts.chosen.iter().filter(|(choice, _)| choice.is_exclusive) {
            let equal = self.equal_branches(owner, branches, *choice)?;
            candidates.retain(|branch| equal[*branch].is_none_or(|written| written == *taken));
            was_exclusive = true;
        }

        let mut candidates = self.with_fitting_constants(candidates, branches, facts)?;
        let position = self.find_branch(candidates.iter().map(|index| branches[*index]), facts)?;
        let passed = candidates.remove(position);
        if self.is_lenient && was_exclusive {
            return Ok(());
        }

        for other in candidates {
            let both = self.analysis.with(facts, &[branches[other]])?;
            require!(
                self.analysis.is_impossible(&both)?,
                Incompatible,
                "a value of the writer may pass both branch {passed} and branch {other} of the \
                 reader's oneOf; give the branches different types, or a required property with \
                 different constants"
            );
        }
        Ok(())
    }

    /// Drops the branches that require another constant than the value has. Proofs for each pair of branches would
    /// exhaust the budget at about 100 kinds of events.
    fn with_fitting_constants(
        &mut self,
        candidates: Vec<usize>,
        branches: &[Id],
        facts: &Facts<'a>,
    ) -> Result<Vec<usize>> {
        if facts.types != Types::OBJECT || candidates.len() < 2 {
            return Ok(candidates);
        }
        let known = self.analysis.constants(facts)?;
        self.budget.spend(candidates.len() * constant_steps(&known) / BRANCHES_PER_STEP)?;

        let mut fitting = Vec::new();
        for index in candidates {
            let required = self.analysis.constants_of(branches[index])?;
            let fits = known
                .iter()
                .all(|(name, value)| required.get(name).is_none_or(|other| other == value));
            fitting.extend(fits.then_some(index));
        }
        Ok(fitting)
    }

    fn equal_branches(
        &mut self,
        owner: Id,
        branches: &[Id],
        written: Choice<'a>,
    ) -> Result<&[Option<usize>]> {
        let key = [owner, written.owner];
        if let Entry::Vacant(entry) = self.equal_branches.entry(key) {
            // Only branches with the same constants can be equal.
            let mut by_constants: BTreeMap<Constants<'a>, Vec<usize>> = BTreeMap::new();
            for (index, branch) in written.branches.iter().enumerate() {
                let constants = self.analysis.constants_of(*branch)?;
                self.budget.spend(constant_steps(constants))?;
                by_constants.entry(constants.clone()).or_default().push(index);
            }

            // Most branches keep their order.
            let (mut equal, mut expected) = (vec![None; branches.len()], 0);
            for (branch, found) in branches.iter().zip(&mut equal) {
                let constants = self.analysis.constants_of(*branch)?;
                self.budget.spend(constant_steps(constants))?;
                let Some(alike) = by_constants.get(constants) else { continue };

                let (earlier, later) =
                    alike.split_at(alike.partition_point(|index| *index < expected));
                for &index in later.iter().chain(earlier) {
                    if self.equality.of_subschemas(*branch, written.branches[index])? {
                        (*found, expected) = (Some(index), index + 1);
                        break;
                    }
                }
            }
            entry.insert(equal);
        }
        Ok(&self.equal_branches[&key])
    }

    fn prove_condition(&mut self, read: Condition, facts: &Facts<'a>) -> Result {
        // The writer's rules under the same test are known in each case.
        let (mut if_passed, mut if_failed) = (vec![read.test], Vec::new());
        for rule in &facts.rules {
            if let Rule::Condition(written) = rule
                && self.equality.of_subschemas(read.test, written.test)?
            {
                if_passed.push(written.then);
                if_failed.push(written.otherwise);
            }
        }

        let passed = self.analysis.with(facts, &if_passed)?;
        if let Some(failure) = incompatibility(self.prove(read.then, &passed))?
            && !self.analysis.is_impossible(&passed)?
        {
            return Err(failure.explained("under the reader's then"));
        }

        let failed = self.analysis.with(facts, &if_failed)?;
        if let Some(failure) = incompatibility(self.prove(read.otherwise, &failed))?
            && !is_compatible(self.prove(read.test, facts))?
        {
            return Err(failure.explained("under the reader's else"));
        }
        Ok(())
    }

    /// The writer must exclude at least what the reader excludes.
    fn prove_not(&mut self, negated: Id, facts: &Facts<'a>) -> Result {
        for rule in &facts.rules {
            if let Rule::Not(written) = rule
                && is_compatible(self.reads(*written, vec![negated]))?
            {
                return Ok(());
            }
        }
        refuse!(Incompatible, "the reader's not may exclude values that the writer allows")
    }

    /// The keyword depends on every other rule of its subschema, so the writer needs an equal subschema.
    fn prove_unevaluated(&mut self, owner: Id, types: Types, facts: &Facts<'a>) -> Result {
        for written in &facts.subschemas {
            if self.equality.of_subschemas(owner, *written)? {
                return Ok(());
            }
        }

        let keyword =
            if types == Types::ARRAY { "unevaluatedItems" } else { "unevaluatedProperties" };
        refuse!(
            Incompatible,
            "the reader's subschema with {keyword} differs from the writer's, and the effect of \
             that cannot be checked"
        )
    }
}

/// The incompatibility that a proof found, if any. Its other errors stay errors.
pub(super) fn incompatibility(proved: Result) -> Result<Option<Error>> {
    match proved {
        Err(failure) if failure.code == Code::Incompatible => Ok(Some(failure)),
        other => other.map(|()| None),
    }
}
