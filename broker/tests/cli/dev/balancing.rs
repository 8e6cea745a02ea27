//! `ottla cluster rebalance` and `decommission` on a cluster of three.

use serde_json::{Value, json};
use testkit::Signal;

use super::Dev;

impl Dev {
    fn json_of(&self, line: &str) -> Value {
        self.cli.json(line).unwrap()
    }

    /// One field of each broker in `cluster status`.
    fn of_brokers(&self, field: &str) -> Value {
        let status = self.json_of("cluster status");
        status["brokers"].as_array().unwrap().iter().map(|broker| broker[field].clone()).collect()
    }

    fn assert_refused(&self, line: &str, code: i32, reason: &str) {
        let output = self.output(line);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains(reason), "{line}: {errors}");
        assert_eq!(output.status.code(), Some(code), "{line}: {errors}");
    }
}

#[test]
fn broker_is_filled_emptied_and_unregistered() {
    let directory = tempfile::tempdir().unwrap();
    let dev = Dev::start(directory.path(), &["--set", "ottla.balancer.enable=false"]);
    dev.json_of("topic create t --replica-assignment 1:2,1:2,1:2");
    dev.json_of("topic create wide --replica-assignment 1:2:3");
    dev.assert_refused("cluster decommission 3 --yes", 1, "too few brokers: wide-0");
    dev.json_of("topic delete wide");
    dev.assert_refused("cluster decommission 9 --yes", 3, "broker 9 is not registered");
    dev.assert_refused("cluster rebalance", 2, "needs a confirmation");
    dev.assert_refused("cluster rebalance --throttle fast", 2, "bytes per second");
    assert_eq!(dev.json_of("cluster rebalance --dry-run")["executed"], false);
    assert_eq!(dev.json_of("cluster status")["balancer"]["cordoned_brokers"], json!([]));
    assert_eq!(dev.of_brokers("replicas"), json!([3, 3, 0]));

    assert_eq!(dev.json_of("cluster rebalance --yes --throttle 10MB")["skipped"], 0);
    assert_eq!(dev.of_brokers("replicas"), json!([2, 2, 2]));
    assert_eq!(dev.of_brokers("leaders"), json!([1, 1, 1]));
    assert_eq!(dev.json_of("cluster rebalance --yes")["moves"], json!([]));

    assert_eq!(dev.json_of("cluster decommission 3 --yes")["outcome"], "empty");
    assert_eq!(dev.of_brokers("replicas"), json!([3, 3, 0]));
    assert_eq!(dev.json_of("cluster status")["balancer"]["cordoned_brokers"], json!([3]));
    assert_eq!(dev.json_of("cluster decommission 3 --undo")["outcome"], "undone");
    assert_eq!(dev.json_of("cluster status")["balancer"]["cordoned_brokers"], json!([]));

    dev.signal(2, Signal::TERM);
    dev.wait_for_log("node 2 | exited");
    assert_eq!(dev.json_of("cluster decommission 2 --yes")["outcome"], "unregistered");
    assert_eq!(dev.of_brokers("id"), json!([1, 3]));
    assert_eq!(dev.of_brokers("replicas"), json!([3, 3]));
}
