//! `ottla acl list`.

use std::collections::BTreeSet;

use clap::Args;
use client::Admin;
use protocol::acl::{AclFilter, Operation};

use super::{
    explain,
    flags::{Pattern, Resources, or_any, principal},
    print,
};
use crate::{Context, Error, connect::Connect, output::Output};

const EXAMPLES: &str = "\
Examples:
  ottla acl list
  ottla acl list --topic orders        every ACL that applies to the topic
  ottla acl list --principal alice -o json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct List {
    /// Only the ACLs that name this principal, such as User:alice or alice. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    principal: Vec<String>,
    /// How a resource's name selects ACLs.
    #[arg(long, alias = "resource-pattern-type", ignore_case = true, default_value = "match")]
    pattern: Pattern,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    resources: Resources,
}

impl List {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connect.cluster(false).await?);
        let mut acls = BTreeSet::new();
        for resource in or_any(&self.resources.all()) {
            for principal in or_any(&self.principal) {
                let mut filter = AclFilter::default();
                (filter.resource_type, filter.resource_name) = resource.clone().unzip();
                (filter.pattern, filter.principal) = (self.pattern.into(), principal);
                let described = admin.describe_acls(&filter).await;
                acls.extend(described.map_err(|error| explain(error, Operation::Describe))?);
            }
        }
        print(&mut context, &self.output, &acls)
    }
}
