//! The metrics of authorization and of the audit log.

use base::metrics::count;

use super::{super::exposition::Exposition, catalog};
use crate::api::Broker;

pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    page.family(&catalog::AUTHORIZATION_DENIALS).value(broker.audit.denials.get());
    page.family(&catalog::FAILED_LOGINS).value(broker.audit.failed_logins.get());
    let authorizer = &broker.authorizer;
    let acls = authorizer.is_enabled().then(|| authorizer.with_acls(|acls| acls.len())).flatten();
    page.family(&catalog::ACLS).value(count(acls.unwrap_or(0)));
}
