//! `kafka-acls`.

use std::collections::{BTreeMap, BTreeSet};

use clap::{ArgGroup, Args};
use client::Admin;
use protocol::acl::{Acl, AclFilter, CLUSTER_NAME, Operation, Permission, ResourceType};

use super::{
    connection::AdminConnection,
    text::{constant, join},
};
use crate::{
    Context, Error,
    acl::flags::{Operations, Pattern, Resources, or_any, principal},
    printable, prompt,
};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("action").required(true))]
pub struct Acls {
    #[command(flatten)]
    connection: AdminConnection,
    /// Add ACLs.
    #[arg(long, group = "action")]
    add: bool,
    /// Remove ACLs: without a principal, all ACLs of the resources.
    #[arg(long, group = "action")]
    remove: bool,
    /// List ACLs.
    #[arg(long, group = "action", conflicts_with_all = ["allow_principal", "deny_principal", "producer", "consumer"])]
    list: bool,
    /// Remove without asking.
    #[arg(long)]
    force: bool,
    /// A principal to allow, such as User:alice.
    #[arg(long, value_parser = principal)]
    allow_principal: Vec<String>,
    /// A principal to deny.
    #[arg(long, value_parser = principal, conflicts_with_all = ["producer", "consumer"])]
    deny_principal: Vec<String>,
    /// An address of the allowed principals.
    #[arg(long, default_value = "*", requires = "allow_principal")]
    allow_host: Vec<String>,
    /// An address of the denied principals.
    #[arg(long, default_value = "*", requires = "deny_principal")]
    deny_host: Vec<String>,
    /// List only the ACLs of this principal.
    #[arg(long, value_parser = principal, conflicts_with_all = ["add", "remove"])]
    principal: Vec<String>,
    /// How the names of the resources are matched.
    #[arg(long, default_value = "literal", ignore_case = true)]
    resource_pattern_type: Pattern,
    /// Older manuals write `--cluster kafka-cluster`.
    #[arg(hide = true, value_parser = [CLUSTER_NAME], requires = "cluster")]
    cluster_name: Option<String>,
    #[command(flatten)]
    resources: Resources,
    #[command(flatten)]
    operations: Operations,
}

impl Acls {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        let admin = Admin::new(self.connection.open(&context).await?);
        if self.list {
            return self.list(&admin, &mut context).await;
        }
        let acls = self.acls()?;
        if self.remove {
            return self.remove(&admin, &acls, &mut context).await;
        }
        if acls.is_empty() || matches!(self.resource_pattern_type, Pattern::Any | Pattern::Match) {
            return Err(Error::Usage(
                "--add needs --allow-principal or --deny-principal, and a literal or prefixed name"
                    .to_owned(),
            ));
        }
        // All in one request, so that no Allow exists without its Deny.
        admin.create_acls(&acls).await?.into_iter().collect::<Result<(), _>>()?;
        by_resource(&acls).try_for_each(|(resource, entries)| {
            context.line(format_args!("Adding ACLs for resource `{resource}`: \n {entries}\n"))
        })
    }

    fn acls(&self) -> Result<Vec<Acl>, Error> {
        let mut resources = self.resources.required()?;
        // As in Kafka, `--producer` skips a group.
        resources.retain(|(of, _)| !self.operations.is_role_without(*of));
        let operations = match self.operations.is_empty() {
            true => resources.into_iter().map(|it| (it, Operation::All)).collect(),
            false => self.operations.on(&resources)?,
        };
        let mut acls = Vec::new();
        for (permission, principals, hosts) in [
            (Permission::Allow, &self.allow_principal, &self.allow_host),
            (Permission::Deny, &self.deny_principal, &self.deny_host),
        ] {
            for (principal, host) in
                principals.iter().flat_map(|it| hosts.iter().map(move |host| (it, host)))
            {
                acls.extend(operations.iter().map(|((of, name), operation)| {
                    let acl = Acl::new(permission, principal.trim(), *operation, *of, name.trim())
                        .with_host(host.trim());
                    if self.pattern_of(*of) == Pattern::Prefixed { acl.prefixed() } else { acl }
                }));
            }
        }
        Ok(acls)
    }

    fn pattern_of(&self, of: ResourceType) -> Pattern {
        if of == ResourceType::Cluster { Pattern::Literal } else { self.resource_pattern_type }
    }

    fn filter(&self, of: ResourceType, name: &str) -> AclFilter {
        AclFilter::resource(of, name.trim(), self.pattern_of(of).into())
    }

    async fn list(&self, admin: &Admin, context: &mut Context) -> Result<(), Error> {
        let filters = or_any(&self.resources.all())
            .into_iter()
            .map(|it| it.map(|(of, name)| self.filter(of, &name)).unwrap_or_default());
        let acls = describe(admin, &Vec::from_iter(filters)).await?;
        for principal in or_any(&self.principal) {
            if let Some(principal) = &principal {
                context.line(format_args!("ACLs for principal `{principal}`"))?;
            }
            let own =
                acls.iter().filter(|acl| principal.as_ref().is_none_or(|it| *it == acl.principal));
            for (resource, entries) in by_resource(own) {
                context
                    .line(format_args!("Current ACLs for resource `{resource}`:\n{entries}\n"))?;
            }
        }
        Ok(())
    }

    async fn remove(
        &self,
        admin: &Admin,
        acls: &[Acl],
        context: &mut Context,
    ) -> Result<(), Error> {
        let exact = |acl: &Acl| {
            let mut filter =
                self.filter(acl.resource_type, &acl.resource_name).with_principal(&acl.principal);
            (filter.host, filter.operation, filter.permission) =
                (Some(acl.host.clone()), Some(acl.operation), Some(acl.permission));
            filter
        };
        let filters: Vec<_> = match acls {
            // Kafka would remove the ACLs of all other operations too.
            [] if !self.operations.is_empty() => {
                return Err(Error::Usage(
                    "an operation needs --allow-principal or --deny-principal".to_owned(),
                ));
            }
            [] => self.resources.all().iter().map(|(of, name)| self.filter(*of, name)).collect(),
            _ => acls.iter().map(exact).collect(),
        };
        if !self.force {
            for (resource, entries) in by_resource(&describe(admin, &filters).await?) {
                context.line(format_args!("{resource}:\n{entries}"))?;
            }
            let is_sure =
                prompt::confirm(context, "Are you sure you want to remove these ACLs?").await?;
            if !is_sure.ok_or_else(|| {
                Error::Usage("without a terminal, --remove needs --force".to_owned())
            })? {
                return Ok(());
            }
        }
        Ok(admin.delete_acls(&filters).await?.into_iter().try_for_each(|it| it.map(drop))?)
    }
}

async fn describe(admin: &Admin, filters: &[AclFilter]) -> Result<BTreeSet<Acl>, Error> {
    let mut acls = BTreeSet::new();
    for filter in filters {
        acls.extend(admin.describe_acls(filter).await?);
    }
    Ok(acls)
}

/// Each resource with the lines of its ACLs.
fn by_resource<'a>(
    acls: impl IntoIterator<Item = &'a Acl>,
) -> impl Iterator<Item = (String, String)> {
    let mut resources: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for acl in acls {
        let [name, principal, host] =
            [&acl.resource_name, &acl.principal, &acl.host].map(|it| printable(it));
        let [of, pattern, operation, permission] = [
            acl.resource_type.name(),
            acl.pattern_type.name(),
            acl.operation.name(),
            acl.permission.name(),
        ]
        .map(constant);
        let resource =
            format!("ResourcePattern(resourceType={of}, name={name}, patternType={pattern})");
        let entry = format!(
            "\t(principal={principal}, host={host}, operation={operation}, permissionType={permission})"
        );
        resources.entry(resource).or_default().push(entry);
    }
    resources.into_iter().map(|(resource, entries)| (resource, join(entries, "\n")))
}
