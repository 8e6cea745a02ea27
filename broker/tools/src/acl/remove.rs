//! `ottla acl remove`.

use std::collections::BTreeSet;

use clap::Args;
use client::Admin;
use protocol::acl::{AclFilter, Operation, PatternFilter, Permission, ResourceType};

use super::{
    explain,
    flags::{Operations, Pattern, Resource, Resources, or_any, principal},
    print, report,
};
use crate::{Context, Error, connect::Connect, output::Output};

const EXAMPLES: &str = "\
Examples:
  ottla acl remove --allow alice --producer --topic orders
  ottla acl remove --principal alice --dry-run        all ACLs that name alice
  ottla acl remove --topic orders --force             all ACLs for exactly this name

A flag that is left out selects any value.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Remove {
    /// The Allow ACLs of this principal, such as User:alice or alice. May be repeated.
    #[arg(long, alias = "allow-principal", value_name = "PRINCIPAL", value_parser = principal)]
    allow: Vec<String>,
    /// The Deny ACLs of this principal. May be repeated.
    #[arg(long, alias = "deny-principal", value_name = "PRINCIPAL", value_parser = principal)]
    deny: Vec<String>,
    /// Both kinds of ACL of this principal. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    principal: Vec<String>,
    /// Only ACLs whose host is written exactly like this. May be repeated.
    #[arg(long, value_name = "ADDRESS")]
    host: Vec<String>,
    #[arg(long, hide = true, requires = "allow")]
    allow_host: Vec<String>,
    #[arg(long, hide = true, requires = "deny")]
    deny_host: Vec<String>,
    /// How a resource's name selects ACLs [default: literal].
    #[arg(long, alias = "resource-pattern-type", ignore_case = true)]
    pattern: Option<Pattern>,
    /// Only list the ACLs that would be removed.
    #[arg(long)]
    dry_run: bool,
    /// Remove the ACLs of every principal, if no flag names one.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    operations: Operations,
}

/// A resource and an operation on it. `None` selects any.
type Target = (Option<Resource>, Option<Operation>);

impl Remove {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let filters = self.filters()?;
        let admin = Admin::new(self.connect.cluster(false).await?);
        let (mut acls, mut failures) = (BTreeSet::new(), Vec::new());
        if self.dry_run {
            for filter in &filters {
                let described = admin.describe_acls(filter).await;
                acls.extend(described.map_err(|error| explain(error, Operation::Describe))?);
            }
            context.note("this is a dry run; nothing is removed");
        } else {
            let results = admin.delete_acls(&filters).await;
            for result in results.map_err(|error| explain(error, Operation::Alter))? {
                match result {
                    Ok(deleted) => acls.extend(deleted),
                    Err(error) => failures.push(error),
                }
            }
        }
        if acls.is_empty() && failures.is_empty() {
            context.warn(
                "no ACL matches; `ottla acl list` shows those that apply through a prefix or '*'",
            );
        }
        if !acls.is_empty() || failures.is_empty() {
            print(&mut context, &self.output, &acls)?;
        }
        report(&mut context, failures)
    }

    fn filters(&self) -> Result<Vec<AclFilter>, Error> {
        let mut filters = Vec::new();
        for (resource, operation) in self.targets()? {
            let pattern = match &resource {
                Some((ResourceType::Cluster, _)) => PatternFilter::Any,
                Some(_) => self.pattern.unwrap_or(Pattern::Literal).into(),
                None => self.pattern.unwrap_or(Pattern::Any).into(),
            };
            for mut filter in self.clients()? {
                (filter.resource_type, filter.resource_name) = resource.clone().unzip();
                (filter.pattern, filter.operation) = (pattern, operation);
                filters.push(filter);
            }
        }
        Ok(filters)
    }

    fn targets(&self) -> Result<Vec<Target>, Error> {
        if self.operations.is_empty() {
            return Ok(or_any(&self.resources.all()).into_iter().map(|it| (it, None)).collect());
        }
        let pairs = self.operations.on(&self.resources.required()?)?;
        Ok(pairs
            .into_iter()
            .map(|(resource, operation)| (Some(resource), Some(operation)))
            .collect())
    }

    /// A filter for each principal, permission and host.
    fn clients(&self) -> Result<Vec<AclFilter>, Error> {
        let named = |principals: &[String]| principals.iter().cloned().map(Some).collect();
        let mut kinds: Vec<(_, Vec<Option<String>>, &[String])> = vec![
            (Some(Permission::Allow), named(&self.allow), &self.allow_host),
            (Some(Permission::Deny), named(&self.deny), &self.deny_host),
            (None, named(&self.principal), &[]),
        ];
        if kinds.iter().all(|(_, principals, _)| principals.is_empty()) {
            if !self.force && !self.dry_run {
                let error =
                    Error::Usage("this would remove the ACLs of every principal".to_owned());
                return Err(
                    error.with_tip("name a principal, or check with --dry-run and add --force")
                );
            }
            kinds = vec![(None, vec![None], &[])];
        }
        let mut filters = Vec::new();
        for (permission, principals, own_hosts) in kinds {
            for host in or_any(&[self.host.as_slice(), own_hosts].concat()) {
                for principal in &principals {
                    let mut filter = AclFilter::default();
                    (filter.permission, filter.host) = (permission, host.clone());
                    filter.principal.clone_from(principal);
                    filters.push(filter);
                }
            }
        }
        Ok(filters)
    }
}
