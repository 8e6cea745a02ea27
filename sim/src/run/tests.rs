use futures_util::future::LocalBoxFuture;

use super::*;
use crate::cluster_spec::ClusterSpec;

type ScenarioFn = fn(World) -> LocalBoxFuture<'static, Result<()>>;

fn run_scenario(play: ScenarioFn) -> Result<Outcome> {
    let scenario = Box::leak(Box::new(Scenario::new("a_test", ClusterSpec::single, play)));
    run(Plan::new(scenario, 1)).map_err(|failure| failure.error)
}

#[test]
fn scenario_error_fails_the_run() {
    let failed = run_scenario(|_| Box::pin(async { anyhow::bail!("check failed") })).unwrap_err();
    assert_eq!(failed.to_string(), "check failed");
}

#[test]
fn a_panic_of_any_task_fails_the_run() {
    let failed = run_scenario(|_| {
        Box::pin(async {
            let task = tokio::spawn(async { panic!("task failed") });
            task.await?
        })
    });
    assert_eq!(failed.unwrap_err().to_string(), "panic: task failed");
}

#[test]
fn a_run_that_hangs_fails() {
    let failed = run_scenario(|_| Box::pin(std::future::pending())).unwrap_err();
    assert!(failed.to_string().starts_with("panic: "), "{failed}");
}
