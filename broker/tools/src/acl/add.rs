//! `ottla acl add`.

use std::{collections::BTreeSet, time::Duration};

use clap::{ArgGroup, Args, ValueEnum};
use client::{Admin, admin::ConfigResource};
use protocol::acl::{Acl, AclFilter, HostPattern, Operation, Permission, ResourceType, WILDCARD};
use tokio::time::timeout;

use super::{
    explain,
    flags::{Operations, Resources, principal},
    print, report,
};
use crate::{Context, Error, connect::Connect, output::Output};

const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The time that the lookups for a warning may take.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(2);

const EXAMPLES: &str = "\
Examples:
  ottla acl add --allow alice --producer --topic orders
  ottla acl add --allow bob --consumer --topic orders --group billing
  ottla acl add --allow team-a --operation all --topic team-a. --pattern prefixed
  ottla acl add --deny 'User:*' --host 10.9.0.0/16 --operation all --topic '*'";

#[derive(Debug, Args)]
#[command(
    after_help = EXAMPLES,
    group(ArgGroup::new("principals").args(["allow", "deny"]).required(true).multiple(true))
)]
pub(super) struct Add {
    /// Allow this principal, such as User:alice, alice or 'User:*'. May be repeated.
    #[arg(long, alias = "allow-principal", value_name = "PRINCIPAL", value_parser = principal)]
    allow: Vec<String>,
    /// Deny this principal, whatever other ACLs allow. May be repeated.
    #[arg(long, alias = "deny-principal", value_name = "PRINCIPAL", value_parser = principal)]
    deny: Vec<String>,
    /// Only from this IP address or CIDR range. May be repeated [default: any].
    #[arg(long, value_name = "ADDRESS", value_parser = host)]
    host: Vec<String>,
    #[arg(long, hide = true, value_parser = host, requires = "allow")]
    allow_host: Vec<String>,
    #[arg(long, hide = true, value_parser = host, requires = "deny")]
    deny_host: Vec<String>,
    /// Whether the resources' names are whole names or prefixes.
    #[arg(long, alias = "resource-pattern-type", ignore_case = true, default_value = "literal")]
    pattern: NewPattern,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    operations: Operations,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NewPattern {
    Literal,
    Prefixed,
}

/// A broker accepts a host name, but the ACL then applies to no client.
fn host(text: &str) -> Result<String, &'static str> {
    let expected = "expected an IP address, a CIDR range or '*'; ACLs match no host names";
    HostPattern::parse(text).map(|_| text.to_owned()).ok_or(expected)
}

impl Add {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let acls = self.acls()?;
        let admin = Admin::new(self.connect.cluster(false).await?);
        let closed =
            timeout(LOOKUP_TIME_MAX, Box::pin(open_resource(&admin, &acls))).await.ok().flatten();
        let results = admin.create_acls(&acls).await;
        let results = results.map_err(|error| explain(error, Operation::Alter))?;
        let (mut added, mut failures) = (Vec::new(), Vec::new());
        for (acl, result) in acls.iter().zip(results) {
            match result {
                Ok(()) => added.push(acl),
                Err(error) => failures.push(error),
            }
        }
        if !added.is_empty() {
            if let Some(Acl { resource_type, resource_name, .. }) = closed {
                context.warn(format!(
                    "the cluster sets {ALLOW_EVERYONE}, and this is the first ACL for {resource_type} \
                     {resource_name:?}: users without an Allow have now lost their access to it; \
                     `ottla acl remove` with the same flags undoes this"
 ));
            }
            print(&mut context, &self.output, added)?;
        }
        report(&mut context, failures)
    }

    fn acls(&self) -> Result<Vec<Acl>, Error> {
        let resources = self.resources.required()?;
        if self.operations.is_empty() {
            let message = "name the operations, with --operation, --producer or --consumer";
            return Err(Error::Usage(message.to_owned()));
        }
        let is_prefixed = self.pattern == NewPattern::Prefixed;
        if let Some((_, name)) = resources.iter().find(|(_, name)| {
            name.ends_with(WILDCARD) && (is_prefixed || name.as_str() != WILDCARD)
        }) {
            let error = Error::Usage(format!("the * in {name:?} would be part of the name"));
            return Err(error.with_tip("use '*' alone, or a name without * and --pattern prefixed"));
        }
        let mut acls = BTreeSet::new();
        for ((of, name), operation) in self.operations.on(&resources)? {
            for (permission, principal, host) in self.clients() {
                let acl = Acl::new(permission, principal, operation, of, &name).with_host(host);
                let has_prefix = is_prefixed && of != ResourceType::Cluster;
                acls.insert(if has_prefix { acl.prefixed() } else { acl });
            }
        }
        Ok(acls.into_iter().collect())
    }

    /// Each principal with its permission and each of its hosts.
    fn clients(&self) -> Vec<(Permission, &str, &str)> {
        let mut clients = Vec::new();
        for (permission, principals, own_hosts) in [
            (Permission::Allow, &self.allow, &self.allow_host),
            (Permission::Deny, &self.deny, &self.deny_host),
        ] {
            let mut hosts: Vec<_> = self.host.iter().chain(own_hosts).map(String::as_str).collect();
            if hosts.is_empty() {
                hosts.push(WILDCARD);
            }
            for principal in principals {
                clients.extend(hosts.iter().map(|host| (permission, principal.as_str(), *host)));
            }
        }
        clients
    }
}

/// One of `acls` whose resource has been open to everyone for lack of an ACL.
async fn open_resource<'a>(admin: &Admin, acls: &'a [Acl]) -> Option<&'a Acl> {
    let broker = admin.describe_cluster().await.ok()?.brokers.first()?.broker_id;
    let configs = admin.describe_configs(&ConfigResource::Broker(broker)).await.ok()?;
    // Kafka lists the key only if it is set, and hides its value.
    configs.iter().find(|it| it.name == ALLOW_EVERYONE && it.value.as_deref() != Some("false"))?;
    let existing = admin.describe_acls(&AclFilter::default()).await.ok()?;
    acls.iter().find(|new| {
        !existing.iter().any(|it| it.covers_resource(new.resource_type, &new.resource_name))
    })
}
