//! `ottla quota`.

use crate::{
    node::Node,
    session::{Session, assert_golden},
};

#[test]
fn quota_set_list_explain_delete() {
    let node = Node::start();
    let mut session = Session::with(&node);
    session
        .run("quota set --default-user producer_byte_rate=1MiB consumer_byte_rate=2000000")
        .run("quota set --user alice --default-client-id producer_byte_rate=5MB -o json")
        .run("quota set --client-id billing request_percentage=12.5")
        .run("quota set --ip 2001:db8:0::7 connection_creation_rate=20")
        .run("quota set --user bob producer_byte_rate=1 --validate-only")
        .run("quota list")
        .run("quota list --user alice -o json")
        .run("quota explain --user alice --client-id billing --ip 2001:db8::7")
        .run("quota explain --user bob -o json")
        .run("quota delete --default-user consumer_byte_rate")
        .run("quota delete --user alice --default-client-id")
        .run("quota list")
        .run("quota set producer_byte_rate=1")
        .run("quota set --user alice producer_bytes_rate=1")
        .run("quota set --user alice producer_byte_rate=fast")
        .run("quota set --user alice producer_byte_rate=0")
        .run("quota set --user alice connection_creation_rate=1")
        .run("quota delete --user alice");
    assert_golden!(session, "quota_set_list_explain_delete");
}
