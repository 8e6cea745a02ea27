//! Whether two subschemas have the same rules at every depth. Annotations and the names of definitions do not count.

use std::{collections::BTreeMap, mem::discriminant};

use super::{
    graph::Graph,
    rules::{Id, Rule},
};
use crate::{error::Result, limits::Budget};

type Pair = [Id; 2];

pub(super) struct Equality<'a> {
    graph: &'a Graph<'a>,
    budget: &'a Budget,
    known: BTreeMap<Pair, bool>,
}

impl<'a> Equality<'a> {
    pub(super) fn new(graph: &'a Graph<'a>, budget: &'a Budget) -> Self {
        Self { graph, budget, known: BTreeMap::new() }
    }

    pub(super) fn of_subschemas(&mut self, first: Id, second: Id) -> Result<bool> {
        self.budget.spend(1)?;
        if self.verdict([first, second]).is_none() {
            self.decide([first, second])?;
        }
        Ok(self.verdict([first, second]) == Some(true))
    }

    pub(super) fn of_rules(&mut self, first: &Rule<'a>, second: &Rule<'a>) -> Result<bool> {
        if !self.have_same_outline(first, second)? {
            return Ok(false);
        }
        for (first, second) in first.children().into_iter().zip(second.children()) {
            if !self.of_subschemas(first, second)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn verdict(&self, pair: Pair) -> Option<bool> {
        if pair[0] == pair[1] { Some(true) } else { self.known.get(&pair).copied() }
    }

    /// Decides every pair below `start` once, without recursion. A pair is equal unless it reaches one that differs.
    fn decide(&mut self, start: Pair) -> Result {
        let mut parents: BTreeMap<Pair, Vec<Pair>> = BTreeMap::from([(start, Vec::new())]);
        let (mut pending, mut unequal) = (vec![start], Vec::new());
        while let Some(pair) = pending.pop() {
            let Some(children) = self.children(pair)? else {
                unequal.push(pair);
                continue;
            };
            self.budget.spend(1 + children.len())?;

            for child in children {
                match self.verdict(child) {
                    Some(true) => {}
                    Some(false) => unequal.push(pair),
                    None => {
                        if !parents.contains_key(&child) {
                            pending.push(child);
                        }
                        parents.entry(child).or_default().push(pair);
                    }
                }
            }
        }

        while let Some(pair) = unequal.pop() {
            self.known.insert(pair, false);
            unequal.extend(parents.remove(&pair).unwrap_or_default());
        }
        self.known.extend(parents.into_keys().map(|pair| (pair, true)));
        Ok(())
    }

    /// The corresponding subschemas of a pair. `None` if the pair itself differs.
    fn children(&self, pair: Pair) -> Result<Option<Vec<Pair>>> {
        let [first, second] = pair.map(|id| self.graph.rules(id));
        if first.len() != second.len() {
            return Ok(None);
        }
        self.budget.spend(first.len() / 4)?;

        let mut children = Vec::new();
        for (first, second) in first.iter().zip(second) {
            if !self.have_same_outline(first, second)? {
                return Ok(None);
            }
            children.extend(first.children().into_iter().zip(second.children()).map(Pair::from));
        }
        Ok(Some(children))
    }

    fn have_same_outline(&self, first: &Rule<'a>, second: &Rule<'a>) -> Result<bool> {
        if discriminant(first) != discriminant(second) || first.width() != second.width() {
            return Ok(false);
        }
        self.budget.spend(first.steps())?;
        Ok(first.has_outline_of(second))
    }
}
