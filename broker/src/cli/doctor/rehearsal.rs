//! Checks that the cluster of a running broker would survive the loss of that node, and of its zone.
//! The findings are those of `ottla cluster rehearse`.

use controller::{blocking, rehearsal::gather_metadata};
use metadata::rehearsal::{Inputs, Plan, Target, rehearse};
use protocol::BrokerId;

use super::{cluster::OwnBroker, finding::Finding};

const CHECK: &str = "rehearsal";

pub(super) async fn check(id: BrokerId, broker: Option<&OwnBroker>) -> Vec<Finding> {
    let Some(broker) = broker else { return Vec::new() };

    match broker.read(gather_metadata).await {
        Ok(inputs) => blocking::run(move || judge(&inputs, id)).await,
        Err(reason) => {
            let remedy = "run `ottla cluster rehearse` as an operator";
            vec![Finding::of(CHECK, "").warning(reason, remedy)]
        }
    }
}

fn judge(inputs: &Inputs, id: BrokerId) -> Vec<Finding> {
    let zone = inputs.image().brokers().get(id).and_then(|broker| broker.rack.clone());
    let targets = [Target::Node(id)].into_iter().chain(zone.map(Target::Zone));
    targets.map(|target| judge_loss(inputs, target)).collect()
}

fn judge_loss(inputs: &Inputs, target: Target) -> Finding {
    let about = Finding::of(CHECK, format_args!("losing {target}"));
    let report = match rehearse(inputs, &Plan::Lose(vec![target])) {
        Ok(report) => report,
        Err(error) => return about.warning(error, "wait until the broker has registered"),
    };

    let findings = report.losses.iter().flat_map(|outcome| &outcome.findings);
    let labels: Vec<&str> = findings.map(|finding| finding.kind.label()).collect();
    if labels.is_empty() {
        return about.ok("stops nothing, and loses no record");
    }
    let remedy = "`ottla cluster rehearse` shows the details, and the commands that fix them";
    about.warning(format_args!("findings: {}", labels.join(", ")), remedy)
}
