//! Where `ottla produce` sends its records: a plain producer, or transactions.

use std::{num::NonZeroU64, time::Duration};

use clap::Args;
use client::{
    Acks, Admin, Cluster, Producer, ProducerOptions, ProducerRecord, TransactionError,
    TransactionOptions, TransactionalProducer, producer::DeliveryFuture,
};
use protocol::{ErrorCode, TransactionalId};
use tokio::time::{sleep, timeout};

use crate::{Error, time};

/// The wait between the end of the input and the commit. Ctrl-C also stops the command that writes
/// the input, and the signal must be noticed before that end is taken for a clean one.
const SIGNAL_WAIT: Duration = Duration::from_millis(20);

/// How long the command waits for the markers of its last transaction, and how often it asks.
const MARKER_WAIT_MAX: Duration = Duration::from_secs(5);
const MARKER_POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug, Args)]
#[command(next_help_heading = "Transactions")]
pub(super) struct TransactionFlags {
    /// Send all input in one transaction: committed at its end, aborted on an error or Ctrl-C.
    /// Fences any other producer with this id.
    #[arg(long, value_name = "ID")]
    transactional_id: Option<String>,
    /// Commit after every N records instead.
    #[arg(long, value_name = "N", requires = "transactional_id")]
    transaction_records: Option<NonZeroU64>,
    /// How long a transaction may stay open before the cluster aborts it.
    #[arg(long, value_name = "DURATION", requires = "transactional_id")]
    #[arg(value_parser = time::duration, default_value = "60s")]
    transaction_timeout: Duration,
}

impl TransactionFlags {
    /// Checks that the producer's options allow transactions, if they are requested.
    pub(super) fn check(&self, options: &ProducerOptions) -> Result<(), Error> {
        let is_idempotent = options.acks == Acks::All && options.idempotence;
        if self.transactional_id.is_some() && !is_idempotent {
            return Err(Error::Usage(
                "--transactional-id needs acks=all and idempotence".to_owned(),
            ));
        }
        Ok(())
    }

    pub(super) async fn open(
        &self,
        cluster: Cluster,
        producer: ProducerOptions,
    ) -> Result<Sink, Error> {
        let Some(id) = &self.transactional_id else {
            return Ok(Sink::Plain(Producer::new(cluster, producer)));
        };
        let mut options = TransactionOptions::new(id.as_str());
        (options.producer, options.timeout) = (producer, self.transaction_timeout);
        let admin = Admin::new(cluster.clone());
        let producer = TransactionalProducer::init(cluster, options).await.map_err(explain_init)?;
        Ok(Sink::Transactional(Transactions {
            producer,
            admin,
            id: id.as_str().into(),
            records_max: self.transaction_records,
            state: State::Idle,
            pending: 0,
            committed: 0,
        }))
    }
}

fn explain_init(error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::InvalidTransactionTimeout) => Error::Usage(error.to_string()).with_tip(
            "--transaction-timeout must be from 1ms to the brokers' transaction.max.timeout.ms",
        ),
        // The id is valid, so the cluster does not offer transactions.
        Some(ErrorCode::InvalidRequest | ErrorCode::UnsupportedVersion) => {
            Error::Cluster(error.to_string()).with_tip(
                "once every node supports transactions, `ottla cluster upgrade --feature \
                 transaction.version=2` enables them",
            )
        }
        _ => error.into(),
    }
}

pub(super) enum Sink {
    Plain(Producer),
    Transactional(Transactions),
}

impl Sink {
    pub(super) async fn queue(&mut self, record: ProducerRecord) -> Result<DeliveryFuture, Error> {
        match self {
            Self::Plain(producer) => Ok(producer.queue(record).await?),
            Self::Transactional(transactions) => transactions.queue(record).await,
        }
    }

    /// Called at the end of the input, while a signal can still stop the command.
    pub(super) async fn end_of_input(&self) {
        if let Self::Transactional(Transactions { producer, .. }) = self {
            producer.flush().await;
            sleep(SIGNAL_WAIT).await;
        }
    }
}

/// A producer that groups its records into transactions.
pub(super) struct Transactions {
    producer: TransactionalProducer,
    admin: Admin,
    id: TransactionalId,
    records_max: Option<NonZeroU64>,
    state: State,
    /// The number of records in the current transaction, and in the committed ones.
    pending: u64,
    committed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Open,
    /// The commit was interrupted, or its outcome is unknown.
    Committing,
}

impl Transactions {
    async fn queue(&mut self, record: ProducerRecord) -> Result<DeliveryFuture, Error> {
        if self.state == State::Idle {
            self.producer.begin().map_err(explain)?;
            self.state = State::Open;
        }
        let delivery = self.producer.queue(record).await.map_err(explain)?;
        self.pending += 1;
        if self.records_max.is_some_and(|max| self.pending >= max.get()) {
            self.commit().await?;
        }
        Ok(delivery)
    }

    async fn commit(&mut self) -> Result<(), Error> {
        self.state = State::Committing;
        let result = self.producer.commit().await;
        match &result {
            Ok(()) => {
                self.committed += std::mem::take(&mut self.pending);
                self.state = State::Idle;
            }
            Err(error) if error.leaves_in_doubt() => {}
            Err(_) => self.state = State::Open,
        }
        result.map_err(explain)
    }

    /// Commits the last transaction if `sent` is a success, and otherwise aborts it.
    ///
    /// # Errors
    /// The first failure, and a note on what is committed.
    pub(super) async fn finish(mut self, sent: Result<(), Error>) -> Result<(), (Error, String)> {
        let mut result = sent.map_err(|error| match (error, self.producer.failure()) {
            // A record was discarded because of another's failure.
            (Error::Client(client::Error::TransactionAborted), Some(cause)) => explain(cause),
            (error, _) => error,
        });
        if self.state == State::Committing || self.state == State::Open && result.is_ok() {
            result = result.and(self.commit().await);
        }
        // Any other failure to abort only delays the abort until the transaction's timeout.
        if self.state == State::Open
            && let Err(failure) = self.producer.abort().await
            && failure.is_fenced()
        {
            result = Err(explain(failure));
        }
        // The outcome is final either way.
        let _elapsed = timeout(MARKER_WAIT_MAX, self.wait_for_markers()).await;
        let Err(error) = result else { return Ok(()) };
        let Self { id, pending, committed, .. } = self;
        let note = match (self.state, committed) {
            (State::Committing, _) => format!(
                "{committed} records are committed, and perhaps {pending} more: `ottla txn describe \
                 {id}` shows the last transaction's outcome"
            ),
            (_, 0) => "no record is committed".to_owned(),
            _ => format!("only the first {committed} records are committed"),
        };
        Err((error, note))
    }

    /// Waits until the last transaction is complete in its partitions, so that the next command in a
    /// script can read it. The coordinator confirms the outcome before it writes the markers.
    async fn wait_for_markers(&self) {
        loop {
            let described = self.admin.describe_transactions(std::slice::from_ref(&self.id)).await;
            if !described.values().flatten().any(|id| id.state.starts_with("Prepare")) {
                return;
            }
            sleep(MARKER_POLL_INTERVAL).await;
        }
    }
}

fn explain(error: TransactionError) -> Error {
    const TIP: &str = "another producer has started with this transactional id, or the transaction \
                       has outlasted --transaction-timeout";
    let Some(cause) = error.cause() else { return Error::Cluster(error.to_string()) };
    match cause.code() {
        Some(
            ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidTxnState,
        ) => Error::from(cause.clone()).with_tip(TIP),
        _ => cause.clone().into(),
    }
}
