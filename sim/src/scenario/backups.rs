//! Backups amid a commit, amid purges and around a compaction, and a backup that dies during its cut.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use backup::{CreateOptions, Meter};
use futures_util::{
    FutureExt,
    future::{join, try_join},
};
use protocol::{
    ErrorCode, Offset, TransactionProtocol, Uuid,
    api::manage_cut::{HOLD, ManageCutRequest},
    records::BatchOptions,
};
use tokio::time::{Instant, sleep};

use super::{
    backup_checks::check_and_restore,
    checks::as_violation,
    group_fixture::require,
    raw_producer::{RawProducer, call, call_leader, produce_error, produce_request},
    three_brokers_and_controllers,
    transaction_fixture::{TransactionFixture, check_history},
};
use crate::{
    choices,
    entity::{Rng, task_rng},
    env::true_time,
    property::{BACKUP_IS_CONSISTENT, BACKUP_IS_WHOLE, TRANSACTIONS_COMPLETE},
    workload::{
        Flush, StopSignal,
        backups::Backups,
        create,
        purged_topic::PurgedTopic,
        small_topic,
        transactions::producer::{Protocols, RecordedProducer},
    },
    world::World,
};

/// The time that each step of a slow backup takes, and the longest pause between two purges.
const STEP_TIME: Duration = Duration::from_millis(20);

/// The time within which a commit completes once nothing holds it.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(1);

/// Longer than it takes to write a few segments and to back them up.
const COMPACTION_LAG: Duration = Duration::from_secs(10);

/// A backup begins when one partition has a transaction's commit marker, and that of the other is delayed. It must wait
/// for that marker, also beyond its first hold. Planted bug `BackupSkipsCut`.
pub(super) async fn backup_waits_for_a_delayed_marker(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world).await?;
    let TransactionFixture { world, cluster, partition, other_partition, state_partition, .. } =
        &fixture;
    let backups = Backups::new(world);

    let mut options = Protocols::Mixed.options("transfers");
    options.timeout = Duration::from_secs(60);
    let mut producer = RecordedProducer::init(&world.history, cluster.clone(), options).await?;
    let mut transaction = producer.begin()?;
    transaction.send(partition, None).await;
    transaction.send(other_partition, None).await;
    transaction.flush().await;

    let (coordinator, leader) =
        (world.leader(state_partition).await?, world.leader(partition).await?);
    let broken_link = world.isolate_from(&coordinator, [&leader]);
    let back_up = async {
        let has_marker =
            || world.observer.transactions(|all| all.is_committed(other_partition, Offset(0)));
        world.wait_for("the first marker", has_marker).await?;

        let repair = async move {
            sleep(Duration::from_millis(task_rng().gen_range(1_000..3_000))).await;
            drop(broken_link);
        };
        let (taken, ()) = join(Box::pin(backups.take_whole()), repair).await;
        as_violation(BACKUP_IS_WHOLE, taken)
    };
    let (has_committed, ()) = try_join(Box::pin(transaction.commit()), Box::pin(back_up)).await?;
    ensure!(has_committed, "the cut has aborted a transaction");

    fixture.wait_until_complete().await?;
    check_history(world, cluster, &[partition.clone(), other_partition.clone()]).await?;
    Box::pin(check_and_restore(&backups, three_brokers_and_controllers(1), None)).await
}

/// A consumer purges its topic faster than slow backups copy their tails. None of them may call itself consistent without
/// the records at its group's offset. Planted bug `BackupTrustsTails`.
pub(super) async fn backup_notices_a_purged_tail(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world).await?;
    let (backups, stop) = (Backups::new(&fixture.world), StopSignal::default());
    let topic = PurgedTopic::create(&fixture.world, Flush::Sometime).await?;

    let back_up = async {
        let (mut options, meter) = (CreateOptions::default(), Meter::default());
        options.cuts_max = 2;

        let mut result = Ok(());
        for _ in 0..4 {
            let taken = slowly(Box::pin(backups.take(&options, &meter))).await;
            if let (Ok(()), Err(error)) = (&result, taken) {
                result = Err(error);
            }
        }
        stop.stop();
        result
    };
    let (failed_commits, result) = join(topic.run(STEP_TIME, &stop), Box::pin(back_up)).await;
    *backups.failed_commits.lock() = failed_commits;

    as_violation(BACKUP_IS_WHOLE, result)?;
    as_violation(BACKUP_IS_WHOLE, backups.take_whole().await)?;
    let spec = three_brokers_and_controllers(1).with("offsets.topic.num.partitions=1");
    Box::pin(check_and_restore(&backups, spec, None)).await
}

/// Lets a future take one step in each [`STEP_TIME`].
async fn slowly<F: Future + Unpin>(mut future: F) -> F::Output {
    loop {
        if let Some(output) = (&mut future).now_or_never() {
            return output;
        }
        sleep(STEP_TIME).await;
    }
}

/// The cleaner removes most records of a partition that a backup has already copied. The next backup must not keep them.
pub(super) async fn backup_drops_the_superseded_records_of_a_compacted_partition(
    world: World,
) -> Result<()> {
    choices::minimize_limits_of("backup::create::partition");
    let TransactionFixture { world, cluster, .. } = &TransactionFixture::start(world).await?;
    let topic = small_topic("prices", 1, Flush::Sometime)
        .config("cleanup.policy", "compact")
        .config("min.compaction.lag.ms", COMPACTION_LAG.as_millis().to_string());
    let partition = create(cluster, topic).await?.remove(0);
    world.wait_for_metadata_propagation().await?;

    for number in 0..100 {
        let value = format!("{number:500}");
        let request = produce_request(
            &partition,
            true_time(),
            Some(b"key"),
            &value,
            &BatchOptions::default(),
        );
        let (code, _) =
            call_leader((world, cluster), &partition, &request, 11, produce_error).await?;
        ensure!(code == ErrorCode::None, "a record was refused with {code:?}");
    }

    let backups = Backups::new(world);
    let size_of_next_copy = async || -> Result<i64> {
        as_violation(BACKUP_IS_WHOLE, backups.take_whole().await)?;
        let taken = backups.taken.lock();
        let copy = taken.last().and_then(|taken| taken.partition(&partition));
        Ok(copy.context("the backup lacks the partition")?.batch_bytes)
    };
    let before = size_of_next_copy().await?;
    sleep(2 * COMPACTION_LAG).await;
    let after = size_of_next_copy().await?;
    ensure!(
        after < before / 2,
        "the copy had {before} bytes before compaction, and {after} after it"
    );

    // Any backup but the last may be restored.
    size_of_next_copy().await?;
    Box::pin(check_and_restore(&backups, three_brokers_and_controllers(1), None)).await
}

/// A hold that is never released delays a commit until it expires, and no longer.
pub(super) async fn dead_backup_holds_commits_only_briefly(world: World) -> Result<()> {
    let fixture = TransactionFixture::start(world).await?;
    let protocol = [TransactionProtocol::V1, TransactionProtocol::V2][task_rng().gen_range(0..2)];
    let mut producer = RawProducer::init(&fixture, protocol).await?;
    producer.write("held").await?;

    let request = ManageCutRequest { cut_id: Uuid([7; 16]), action: HOLD, ..Default::default() };
    let (code, response) =
        call(&fixture, &fixture.state_partition, &request, 0, |response| response.error_code)
            .await?;
    ensure!(
        code == ErrorCode::None && response.coordinators.len() == 1 && response.remaining_ms > 0,
        "the coordinator holds nothing: {response:?}"
    );

    let began = Instant::now();
    producer.end(true).await?;
    let (waited, hold) =
        (began.elapsed(), Duration::from_millis(response.remaining_ms.try_into()?));

    // A part of the hold has passed while its response was on its way.
    let details = format!("a commit takes {waited:?} during a hold of {hold:?}");
    require(waited >= hold / 2, BACKUP_IS_CONSISTENT, &details)?;
    require(waited <= hold + COMMIT_TIME_MAX, TRANSACTIONS_COMPLETE, &details)?;
    fixture.expect_values(TRANSACTIONS_COMPLETE, &["held"]).await
}
