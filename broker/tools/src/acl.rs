//! `ottla acl`: lists, adds and removes ACLs, and explains why an access is allowed or denied.

mod add;
pub(crate) mod flags;
mod list;
mod remove;
mod why;

use clap::{Args, Subcommand};
use protocol::{ErrorCode, acl};
use serde::Serialize;

use crate::{
    Context, Error,
    output::{Output, Table, ignore_broken_pipe},
    printable::printable,
};

#[derive(Debug, Args)]
pub struct Acl {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List all ACLs, or those of some principals or resources.
    List(list::List),
    /// Allow or deny principals some operations on resources.
    Add(add::Add),
    /// Remove the ACLs that match the flags.
    Remove(remove::Remove),
    /// Show whether a principal may perform an operation, and the rule that decides it.
    Why(why::Why),
}

impl Acl {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let connect = match &self.action {
            Action::List(list) => list.connect.clone(),
            Action::Add(add) => add.connect.clone(),
            Action::Remove(remove) => remove.connect.clone(),
            Action::Why(why) => why.connect.clone(),
        };
        if matches!(self.action, Action::Add(_) | Action::Remove(_)) {
            connect.announce(&mut context);
        }
        let command = async {
            match self.action {
                Action::List(list) => list.run(context).await,
                Action::Add(add) => add.run(context).await,
                Action::Remove(remove) => remove.run(context).await,
                Action::Why(why) => why.run(context).await,
            }
        };
        ignore_broken_pipe(connect.within(command).await)
    }
}

/// An ACL in a command's output.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    permission: &'static str,
    principal: String,
    host: String,
    operation: &'static str,
    resource_type: &'static str,
    pattern_type: &'static str,
    resource_name: String,
}

impl From<&acl::Acl> for Row {
    fn from(acl: &acl::Acl) -> Self {
        Self {
            permission: acl.permission.name(),
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.name(),
            resource_type: acl.resource_type.name(),
            pattern_type: acl.pattern_type.name(),
            resource_name: acl.resource_name.clone(),
        }
    }
}

fn print<'a>(
    context: &mut Context,
    output: &Output,
    acls: impl IntoIterator<Item = &'a acl::Acl>,
) -> Result<(), Error> {
    let rows: Vec<Row> = acls.into_iter().map(Row::from).collect();
    ignore_broken_pipe(output.print(&mut *context.output, &rows, |rows| table(rows)))
}

pub(crate) fn table(rows: &[Row]) -> Table {
    let mut table =
        Table::new(["RESOURCE", "PATTERN", "NAME", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"]);
    for row in rows {
        let Row { resource_name, principal, host, .. } = row;
        let cells: [&str; 7] = [
            row.resource_type,
            row.pattern_type,
            resource_name,
            principal,
            host,
            row.operation,
            row.permission,
        ];
        table.row(cells.map(printable));
    }
    table
}

/// Adds a tip to an error of the ACL APIs. `right` is the operation on the cluster that they need.
fn explain(error: client::Error, right: acl::Operation) -> Error {
    let tip = match error.code() {
        Some(ErrorCode::SecurityDisabled) => "start every node with \
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
            .to_owned(),
        Some(ErrorCode::ClusterAuthorizationFailed) => format!(
            "this needs a super user, or {right} on the cluster; `ottla acl why --cluster` shows \
             your principal and its rights"
        ),
        _ => return error.into(),
    };
    Error::from(error).with_tip(tip)
}

/// Reports the failures of a change. One that concerns the whole request is reported once.
fn report(context: &mut Context, mut failures: Vec<client::Error>) -> Result<(), Error> {
    failures.dedup_by(|next, first| {
        next.code() == first.code() && first.code() != Some(ErrorCode::InvalidRequest)
    });
    let failures = failures.into_iter().map(|error| explain(error, acl::Operation::Alter));
    context.report_failures(failures.collect())
}
