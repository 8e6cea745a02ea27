//! `ottla user delete`.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, builder::NonEmptyStringValueParser};
use client::{Admin, Cluster};
use futures_util::future::join_all;
use protocol::{
    ErrorCode, ScramMechanism,
    api::describe_user_scram_credentials::{
        DescribeUserScramCredentialsRequest, OtherLogin, UserName,
    },
};

use super::{explain, mechanism, mechanism_names, not_found};
use crate::{
    Context, Error, best_effort::BestEffort, connect::Connect, outcomes::Outcomes, output::Output,
    printable,
};

const EXAMPLES: &str = "\
A deleted user's connections close, and its delegation tokens are deleted. Its ACLs and quotas remain.

Examples:
  ottla user delete alice bob
  ottla user delete billing --mechanism SCRAM-SHA-256";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Delete {
    /// The users.
    #[arg(value_name = "USER", required = true, value_parser = NonEmptyStringValueParser::new())]
    users: Vec<String>,
    /// Delete only the credential of SCRAM-SHA-256 or of SCRAM-SHA-512 [default: both].
    #[arg(long, short, value_parser = mechanism)]
    mechanism: Option<ScramMechanism>,
    #[command(flatten)]
    pub(super) connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The ways to log in with a user's name before its deletion, over all brokers that responded.
#[derive(Debug, Default)]
struct Logins {
    scram: Vec<ScramMechanism>,
    /// The warning for each login other than SCRAM, to follow the user's name.
    others: BTreeSet<String>,
}

impl Delete {
    pub(super) async fn run(self, mut context: Context) -> Result<(), Error> {
        self.connect.announce(&mut context);
        let cluster = self.connect.cluster(false).await?;
        // Read first: the command's own user may be among those that it deletes.
        let logins = self.read_logins(&cluster).await;

        let admin = Admin::new(cluster);
        let mut outcomes = Outcomes::new("user");
        for user in &self.users {
            let before = logins.get(user);
            match self.delete(&admin, user, before).await {
                Ok(deleted) => {
                    let (name, mechanisms) = (printable(user), mechanism_names(&deleted));
                    for login in before.iter().flat_map(|before| before.remaining(&deleted)) {
                        context.warn(format_args!("user {name} {login}"));
                    }
                    let line = format!("Deleted user {name} for {mechanisms}.");
                    outcomes.success(user, line, "deleted");
                }
                Err(error) => outcomes.failure(user, error),
            }
        }
        outcomes.finish(context, &self.output)
    }

    /// Queries every broker, because each has its own listeners and PLAIN users.
    async fn read_logins(&self, cluster: &Cluster) -> BTreeMap<String, Logins> {
        let names: BTreeSet<_> = self.users.iter().cloned().collect();
        let request = DescribeUserScramCredentialsRequest {
            users: Some(names.into_iter().map(|name| UserName { name }).collect()),
            lists_other_logins: true,
        };
        let requests = BestEffort::new(cluster.clone(), self.connect.timeout.limit());
        let brokers = cluster.brokers();
        let calls = brokers.iter().map(|broker| requests.call_briefly(broker.id, &request));
        let responses = join_all(calls).await;

        let mut users = BTreeMap::<String, Logins>::new();
        let results = responses.into_iter().flatten().flat_map(|response| response.results);
        for result in results.filter(|result| result.error_code.is_none()) {
            let logins = users.entry(result.user).or_default();
            let infos = result.credential_infos.iter();
            logins.scram.extend(infos.filter_map(|info| ScramMechanism::from_code(info.mechanism)));
            logins.others.extend(result.other_logins.iter().map(describe));
        }
        users
    }

    /// Returns the mechanisms that the user had. If they are unknown, each is tried.
    async fn delete(
        &self,
        admin: &Admin,
        user: &str,
        before: Option<&Logins>,
    ) -> Result<Vec<ScramMechanism>, Error> {
        let mut deleted = Vec::new();
        for &mechanism in ScramMechanism::ALL {
            let is_absent = before.is_some_and(|before| !before.scram.contains(&mechanism));
            if is_absent || self.mechanism.is_some_and(|only| only != mechanism) {
                continue;
            }
            match admin.delete_scram_credential(user, mechanism).await {
                Ok(()) => deleted.push(mechanism),
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
                Err(error) => return Err(explain(error, "Alter")),
            }
        }
        match self.mechanism {
            _ if !deleted.is_empty() => Ok(deleted),
            Some(only) => {
                Err(Error::NotFound(format!("user {} has no {only} credential", printable(user))))
            }
            None => Err(not_found(user)),
        }
    }
}

impl Logins {
    /// One warning for each login that remains without the `deleted` credentials.
    fn remaining(&self, deleted: &[ScramMechanism]) -> Vec<String> {
        let remains = |mechanism: &&ScramMechanism| {
            self.scram.contains(mechanism) && !deleted.contains(mechanism)
        };
        let scram = ScramMechanism::ALL.iter().filter(remains).map(|mechanism| {
            format!("can still log in with {mechanism}, and keeps those sessions and its tokens")
        });
        scram.chain(self.others.iter().cloned()).collect()
    }
}

fn describe(login: &OtherLogin) -> String {
    let (listener, mechanism) = (printable(&login.listener), printable(&login.mechanism));
    if login.is_certain {
        return format!(
            "can still log in with {mechanism} on listener {listener}; remove it from that JAAS \
             entry, and restart the nodes"
        );
    }

    let means = match login.mechanism.is_empty() {
        true => "a client certificate".to_owned(),
        false => mechanism,
    };
    format!(
        "can still log in with {means} on listener {listener}, if one is issued for that name; \
         revoke it at its issuer, or remove the name's ACLs"
    )
}
