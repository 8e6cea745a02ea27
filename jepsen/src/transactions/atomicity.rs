//! Checks that the final reads have all values of each committed transaction, and every
//! acknowledged plain send.

use super::facts::Facts;
use super::transaction::Transaction;
use super::verdict::{Anomaly, Report};

pub(super) fn check(facts: &Facts<'_>, report: &mut Report<'_>) {
    for transaction in facts.transactions.iter().filter(|transaction| transaction.committed()) {
        check_transaction(facts, transaction, report);
    }
    for write in facts.writes.iter().filter(|write| write.transaction.is_none()) {
        if let Some(proof) = write.acknowledged.or(write.first_read)
            && let Some(read) = facts.missing_from(write)
        {
            let description = format!("{} of key {} is lost", write.value, write.key);
            report.add(Anomaly::LostWrite, description, [write.event, proof, read]);
        }
    }
}

fn check_transaction(facts: &Facts<'_>, transaction: &Transaction<'_>, report: &mut Report<'_>) {
    let missing: Vec<_> = facts
        .writes_of(transaction)
        .filter_map(|write| Some((write, facts.missing_from(write)?)))
        .collect();
    // No EndTxn takes back a value that was read, so such a value is the better example.
    let withdrawn = missing.iter().find(|(write, _)| write.first_read.is_some());
    let Some(&(lost, read)) = withdrawn.or_else(|| missing.first()) else { return };
    let present = facts.writes_of(transaction).find(|write| write.final_offset.is_some());
    let anomaly = match present {
        Some(_) => Anomaly::TornTransaction,
        None => Anomaly::LostTransaction,
    };
    let description = format!(
        "{} committed, but lost {} of its {} values, such as {} of key {}",
        transaction.number,
        missing.len(),
        transaction.writes.len(),
        lost.value,
        lost.key
    );
    let events = transaction
        .lifecycle()
        .chain([lost.event, read])
        .chain(lost.first_read)
        .chain(present.map(|write| write.event))
        .chain(present.and_then(|write| write.first_read));
    let excuse = transaction.excuse_for_loss().filter(|_| withdrawn.is_none());
    report.add_excusable(anomaly, description, events, excuse);
}
