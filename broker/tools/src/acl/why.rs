//! `ottla acl why`: asks a broker why an access is allowed or denied. Apache Kafka cannot say, so
//! there the command applies the same rules to the ACLs that it lists.

use std::{fmt::Write as _, net::IpAddr};

use clap::Args;
use client::Admin;
use protocol::{
    ErrorCode,
    acl::{Access, Acl, AclFilter, Explanation, Operation, PatternFilter, Reason},
};
use serde::Serialize;

use super::{
    Row, explain,
    flags::{Operations, Resource, Resources, principal},
};
use crate::{Context, Error, connect::Connect, output::Output, printable::printable};

const EXAMPLES: &str = "\
Examples:
  ottla acl why alice --operation write --topic orders
  ottla acl why bob --consumer --topic orders --group billing --host 10.0.0.7
  ottla acl why --topic orders        your own rights, for each operation

Without Describe on the cluster, you can ask only about yourself, and get no reasons.";

const ACLS_ONLY: &str = "this broker does not explain its decisions, so these follow from its ACLs \
     alone; super.users and allow.everyone.if.no.acl.found may allow more";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Why {
    /// The principal, such as User:alice or alice [default: your own].
    #[arg(value_name = "PRINCIPAL", value_parser = principal)]
    principal: Option<String>,
    /// The principal, as a flag.
    #[arg(long = "principal", value_name = "PRINCIPAL", value_parser = principal)]
    #[arg(conflicts_with = "principal")]
    named: Option<String>,
    /// The IP address from which the principal connects [default: one that no ACL names].
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    operations: Operations,
}

/// An explanation in JSON.
#[derive(Debug, Serialize)]
struct Decision {
    principal: String,
    host: Option<IpAddr>,
    operation: &'static str,
    resource_type: &'static str,
    resource_name: String,
    allowed: bool,
    reason: &'static str,
    /// The ACLs that apply.
    acls: Vec<Row>,
    /// The principal's ACLs on the resource that are for another operation or host.
    other_acls: Vec<Row>,
}

impl Why {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let accesses = self.accesses()?;
        let admin = Admin::new(self.connect.cluster(false).await?);
        let (mut explanations, mut is_from_acls) = (Vec::new(), false);
        for access in accesses {
            explanations.push(match admin.explain_authorization(&access).await {
                Err(client::Error::UnsupportedVersion { .. }) => {
                    let explanation = from_listed_acls(&admin, access).await?;
                    is_from_acls |= explanation.reason != Reason::NoAuthorizer;
                    explanation
                }
                explained => explained.map_err(|error| explain(error, Operation::Describe))?,
            });
        }
        if is_from_acls {
            context.warn(ACLS_ONLY);
        }
        if explanations.iter().any(|it| it.reason == Reason::Withheld) {
            context.note("the reasons need Describe on the cluster");
        }
        let decisions: Vec<_> = explanations.iter().map(Decision::from).collect();
        let lists_others = !self.operations.is_empty();
        let text = |_: &Vec<Decision>| text(&explanations, lists_others);
        self.output.print_text(&mut *context.output, &decisions, text)
    }

    /// Without operations, or with `all`, each operation of a resource is one access.
    fn accesses(&self) -> Result<Vec<Access>, Error> {
        let resources = self.resources.required()?;
        let pairs: Vec<(Resource, Operation)> = match self.operations.is_empty() {
            true => resources.into_iter().map(|resource| (resource, Operation::All)).collect(),
            false => self.operations.on(&resources)?,
        };
        let principal = self.principal.as_deref().or(self.named.as_deref()).unwrap_or_default();
        let mut accesses = Vec::new();
        for ((of, name), operation) in pairs {
            let wanted =
                of.operations().iter().filter(|it| [Operation::All, **it].contains(&operation));
            accesses.extend(
                wanted.map(|it| Access::new(principal, *it, of, &name).with_host(self.host)),
            );
        }
        Ok(accesses)
    }
}

async fn from_listed_acls(admin: &Admin, access: Access) -> Result<Explanation, Error> {
    if access.principal.is_empty() {
        let message = "this broker cannot tell you your principal: name one, such as User:alice";
        return Err(Error::Usage(message.to_owned()));
    }
    let filter =
        AclFilter::resource(access.resource_type, &access.resource_name, PatternFilter::Match);
    match admin.describe_acls(&filter).await {
        Ok(acls) => Ok(Explanation::from_acls(access, &acls, false)),
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => {
            Ok(Explanation::new(access, true, Reason::NoAuthorizer))
        }
        Err(error) => Err(explain(error, Operation::Describe)),
    }
}

impl From<&Explanation> for Decision {
    fn from(explanation: &Explanation) -> Self {
        let access = &explanation.access;
        let rows = |applies: bool| {
            let acls = explanation.acls.iter().filter(|acl| acl.applies_to(access) == applies);
            acls.map(Row::from).collect()
        };
        Self {
            principal: access.principal.clone(),
            host: access.host,
            operation: access.operation.name(),
            resource_type: access.resource_type.name(),
            resource_name: access.resource_name.clone(),
            allowed: explanation.is_allowed,
            reason: explanation.reason.name(),
            acls: rows(true),
            other_acls: rows(false),
        }
    }
}

/// `lists_others` is whether a denial also lists the ACLs for other operations.
fn text(explanations: &[Explanation], lists_others: bool) -> String {
    let mut text = String::new();
    let mut line = |line: String| _ = writeln!(text, "{}", printable(&line));
    if let Some(Access { principal, host, .. }) = explanations.first().map(|it| &it.access) {
        let host =
            host.map_or_else(|| "an address that no ACL names".to_owned(), |it| it.to_string());
        line(format!("{principal}, from {host}"));
    }
    for explanation in explanations {
        let access = &explanation.access;
        let Access { operation, resource_type, resource_name, .. } = access;
        let result = if explanation.is_allowed { "allowed" } else { "denied" };
        let reason = reason(explanation).map(|reason| format!(": {reason}")).unwrap_or_default();
        line(format!("{result:<7}  {operation} on {resource_type} {resource_name:?}{reason}"));
        for acl in &explanation.acls {
            let relation = relation(acl, access);
            let is_near_miss = lists_others && !explanation.is_allowed;
            if acl.covers_operation(*operation) || is_near_miss {
                line(format!("         {relation}: {acl}"));
            }
        }
    }
    text
}

fn reason(explanation: &Explanation) -> Option<&'static str> {
    Some(match explanation.reason {
        Reason::NoAuthorizer => "the broker has no authorizer",
        Reason::SuperUser => "the principal is in super.users",
        Reason::DenyAcl => "an ACL denies it, which overrides any Allow",
        Reason::AllowAcl => "an ACL allows it",
        Reason::NoMatchingAcl => "the resource has ACLs, but none allows it",
        Reason::NoAclOnResource if explanation.is_allowed => {
            "the resource has no ACL, and allow.everyone.if.no.acl.found is true"
        }
        Reason::NoAclOnResource => "the resource has no ACL",
        _ => return None,
    })
}

fn relation(acl: &Acl, access: &Access) -> &'static str {
    if acl.applies_to(access) {
        "applies"
    } else if acl.covers_operation(access.operation) {
        "other host"
    } else {
        "other operation"
    }
}
