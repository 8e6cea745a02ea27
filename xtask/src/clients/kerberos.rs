//! Kerberos logins against MIT's KDC on loopback. The checks are in `clients/kerberos`.

use super::{CLIENT_TIMEOUT, checks_step, clients_python, ottla};
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use crate::{programs, python};
use anyhow::Result;

const PACKAGES: [&str; 6] = [
    "krb5-kdc",
    "krb5-admin-server",
    "krb5-user",
    "kcat",
    "libsasl2-modules-gssapi-mit",
    "python3-gssapi",
];

pub(crate) fn kerberos(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| {
        programs::install_debian_packages(context, &PACKAGES)?;
        let (interpreter, clients) = (clients_python(context.project)?, context.project.clients());
        let mut checks = python::program(&interpreter, &clients, "kerberos/logins.py");
        checks.env("PYTHONPATH", clients.join("containers")).env("OTTLA", ottla(context)?);
        checks.env("CLASSPATH", Kafka::prepare(context)?.class_path());
        context.log.run(&mut checks, CLIENT_TIMEOUT)
    })
}
