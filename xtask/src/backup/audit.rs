//! Checks that the bank's topics agree with each other, as they do between any two transactions.

use super::bank::{CHANGELOG, KEY_PREFIX, POSTINGS, STATEMENTS};
use crate::mirroring::views;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use testkit::Cli;

/// The topics that an audit reads.
pub(super) const TOPICS: [&str; 3] = [POSTINGS, STATEMENTS, CHANGELOG];

/// A record's key and value.
type Record = (String, String);

/// The amounts of each transfer, by its number and then by account.
type Transfers = BTreeMap<i64, BTreeMap<i64, i64>>;

/// The committed records of the bank, in the formats that `Bank.java` lists.
#[derive(Debug)]
pub(super) struct Books {
    postings: Vec<Record>,
    statements: Vec<Record>,
    changelog: Vec<Record>,
}

/// The result of an audit that has found no error.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Audit {
    pub(super) transfers: usize,
    /// The postings without a statement. If there are none, each balance is the sum of its postings.
    pub(super) unbooked: usize,
}

impl Books {
    /// Reads the topics whose names are those of [`TOPICS`] after `prefix`.
    pub(super) fn read(cli: &Cli, prefix: &str) -> Result<Self> {
        let read = |topic: &str| -> Result<Vec<Record>> {
            let records = views::committed(cli, &format!("{prefix}{topic}"))?;
            Ok(records.into_iter().map(|record| (record.key, record.value)).collect())
        };
        Ok(Self {
            postings: read(POSTINGS)?,
            statements: read(STATEMENTS)?,
            changelog: read(CHANGELOG)?,
        })
    }

    /// Fails unless each transfer is whole, each statement books one posting that no other has
    /// booked, and the state store has the balances of the last statements.
    pub(super) fn audit(&self) -> Result<Audit> {
        let mut unbooked = self.whole_transfers()?;
        let transfers = unbooked.len();

        let mut balances = BTreeMap::<i64, i64>::new();
        for (key, value) in &self.statements {
            let account = integer(key)?;
            let (number, stated) = two_integers(value)?;
            let amount = unbooked.get_mut(&number).and_then(|amounts| amounts.remove(&account));
            let amount = amount.with_context(|| {
                format!("account {account} books transfer {number} twice, or without a posting")
            })?;

            let balance = balances.entry(account).or_default();
            *balance += amount;
            ensure!(
                stated == *balance,
                "after transfer {number}, account {account} has {stated} in place of {balance}"
            );
        }

        let mut stored = BTreeMap::new();
        for (key, value) in &self.changelog {
            stored.insert(integer(key)?, integer(value)?);
        }
        ensure!(stored == balances, "the changelog has {stored:?}, the statements {balances:?}");

        Ok(Audit { transfers, unbooked: unbooked.values().map(BTreeMap::len).sum() })
    }

    fn whole_transfers(&self) -> Result<Transfers> {
        let mut transfers = Transfers::new();
        for (key, value) in &self.postings {
            let number = integer(key.trim_start_matches(KEY_PREFIX))?;
            let (account, amount) = two_integers(value)?;
            let earlier = transfers.entry(number).or_default().insert(account, amount);
            ensure!(earlier.is_none(), "transfer {number} posts to account {account} twice");
        }

        for (number, amounts) in &transfers {
            ensure!(
                amounts.len() == 2 && amounts.values().sum::<i64>() == 0,
                "transfer {number} is partial, or was aborted: its postings are {amounts:?}"
            );
        }
        Ok(transfers)
    }
}

fn integer(text: &str) -> Result<i64> {
    text.parse().with_context(|| format!("{text:?} is no integer"))
}

fn two_integers(text: &str) -> Result<(i64, i64)> {
    let (first, second) =
        text.split_once(' ').with_context(|| format!("{text:?} has one field"))?;
    Ok((integer(first)?, integer(second)?))
}

#[cfg(test)]
mod tests {
    use super::{Audit, Books, Record};

    fn record(key: &str, value: &str) -> Record {
        (key.to_owned(), value.to_owned())
    }

    /// Account 0 pays 5 and then 2 to account 1. The second credit is not booked yet.
    fn books() -> Books {
        Books {
            postings: vec![
                record("transfer-1", "0 -5"),
                record("transfer-1", "1 5"),
                record("transfer-2", "0 -2"),
                record("transfer-2", "1 2"),
            ],
            statements: vec![record("0", "1 -5"), record("1", "1 5"), record("0", "2 -7")],
            changelog: vec![record("0", "-5"), record("1", "5"), record("0", "-7")],
        }
    }

    fn assert_refused(change: impl FnOnce(&mut Books), reason: &str) {
        let mut changed = books();
        change(&mut changed);

        let error = changed.audit().unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }

    #[test]
    fn ledger_may_be_behind_the_postings() {
        assert_eq!(books().audit().unwrap(), Audit { transfers: 2, unbooked: 1 });
    }

    #[test]
    fn partial_aborted_and_repeated_transfers_are_refused() {
        assert_refused(|books| books.postings.truncate(3), "transfer 2 is partial");
        assert_refused(|books| books.postings[2] = record("transfer-2", "0 2"), "aborted");
        assert_refused(|books| books.postings.push(record("transfer-2", "1 2")), "twice");
    }

    #[test]
    fn wrong_statements_and_a_stale_store_are_refused() {
        assert_refused(|books| books.statements.push(record("0", "2 -9")), "transfer 2 twice");
        assert_refused(|books| books.postings.truncate(2), "without a posting");
        assert_refused(|books| books.statements.push(record("1", "2 2")), "2 in place of 7");
        assert_refused(|books| books.changelog.truncate(2), "the changelog has");
    }
}
