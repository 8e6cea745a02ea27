//! Runs both versions of the service against three nodes under faults.
#![cfg(madsim)]

use std::time::Duration;

use anyhow::{Result, ensure};
use billing::{Payments, charge_then_commit, commit_then_charge};
use client::{Cluster, Error, Producer, ProducerOptions, ProducerRecord};
use sim::{
    cluster_spec::ClusterSpec,
    harness::{FailedSeed, Simulation},
};

fn charges_every_order<F>(service: fn(Cluster, Payments) -> F) -> Result<()>
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    Simulation::new(ClusterSpec::combined(3)).seeds(1..=5).run(async |cluster| {
        cluster.create_topic("orders", 3).await?;
        let producer = Producer::new(cluster.client().await?, ProducerOptions::default());
        for order in 0..300 {
            producer.send(ProducerRecord::new("orders", format!("order {order}"))).await?;
        }
        let payments = Payments::default();
        let provider = payments.clone();
        cluster.start_application("billing", move |client| service(client, provider.clone()));
        cluster.inject_faults(Duration::from_secs(20)).await?;
        let all_are_charged = || {
            ensure!(payments.charged() == 300, "{} of 300 orders are charged", payments.charged());
            Ok(())
        };
        cluster.eventually(Duration::from_secs(30), all_are_charged).await
    })
}

#[test]
fn charging_first_loses_no_order() -> Result<()> {
    charges_every_order(charge_then_commit)
}

#[test]
fn committing_first_loses_orders_and_the_seed_reproduces_it() {
    let failure = || charges_every_order(commit_then_charge).unwrap_err().downcast::<FailedSeed>();
    let (first, again) = (failure().unwrap(), failure().unwrap());
    assert!(first.message.ends_with("of 300 orders are charged"), "{first}");
    assert_eq!((first.seed, &first.message), (again.seed, &again.message));

    // Without the flags, the command would compile this test out.
    let printed = first.to_string();
    assert!(printed.contains("RUSTFLAGS='") && printed.contains("--cfg madsim"), "{printed}");
    assert!(printed.contains(" cargo test --profile sim --package ottla-billing committing_first"));
    assert!(first.timeline.unwrap().is_file());
}
