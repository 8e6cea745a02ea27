//! The client settings of `ottla dev --secure`: their files, and their part of the welcome message.

use std::path::Path;

use testkit::Properties;

use super::{
    super::Error,
    credentials::{AUTHORITY_FILE, Credentials, PASSWORD_FILE, USER},
};

/// For Ottla's commands, Java clients and Kafka's tools.
pub(super) const JAVA_FILE: &str = "client.properties";

/// For kcat, confluent-kafka and other clients that are built on librdkafka.
pub(super) const LIBRDKAFKA_FILE: &str = "librdkafka.properties";

/// Writes both files. They are replaced at every start, because the ports or the directory may
/// have changed.
pub(super) fn write(credentials: &Credentials, bootstrap: &str) -> Result<(), Error> {
    let (authority, password) = (credentials.path(AUTHORITY_FILE), credentials.password.expose());
    credentials.write(JAVA_FILE, &java(bootstrap, &authority, password))?;
    credentials.write(LIBRDKAFKA_FILE, &librdkafka(bootstrap, &authority, password))
}

/// The settings, and commands that use them. Output that is not a terminal may be collected as a
/// log, so it goes without the password.
pub(super) fn welcome(
    credentials: &Credentials,
    bootstrap: &str,
    program: &str,
    is_terminal: bool,
) -> String {
    let password = if is_terminal { credentials.password.expose().as_str() } else { "PASSWORD" };
    let authority = credentials.path(AUTHORITY_FILE);
    let [java_file, librdkafka_file, password_file] =
        [JAVA_FILE, LIBRDKAFKA_FILE, PASSWORD_FILE].map(|file| shell_word(&credentials.path(file)));
    let indented =
        |text: String| -> String { text.lines().flat_map(|line| ["  ", line, "\n"]).collect() };
    let java = indented(java(bootstrap, &authority, password));
    let librdkafka = indented(librdkafka(bootstrap, &authority, password));
    format!(
        "All ports use TLS, and ACLs are on. The user {USER} may do everything, also in the \
         console.\n\
         Its password is in {password_file}\n\
         \n\
         Settings for ottla, Java and Kafka's tools, in {java_file}\n\
         \n\
         {java}\
         \n\
         Settings for librdkafka, in {librdkafka_file}\n\
         \n\
         {librdkafka}\
         \n\
         A first record, in another terminal:\n\
         \n  \
           export OTTLA_BOOTSTRAP={bootstrap} OTTLA_COMMAND_CONFIG={java_file}\n  \
           echo hello | {program} produce greetings\n  \
           {program} consume greetings --from-beginning\n\
         \n\
         `{program} user` adds users, and `{program} acl` gives them access.\n"
    )
}

fn java(bootstrap: &str, authority: &Path, password: &str) -> String {
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    let properties = Properties::of([
        &format!("bootstrap.servers={bootstrap}"),
        "security.protocol=SASL_SSL",
        "ssl.truststore.type=PEM",
        &format!("ssl.truststore.location={}", authority.display()),
        "sasl.mechanism=SCRAM-SHA-512",
        &format!("sasl.jaas.config={module} required username=\"{USER}\" password=\"{password}\";"),
    ]);
    properties.to_string()
}

/// Uses PLAIN, because the SCRAM of librdkafka before 2.6.1, as in many builds of kcat, is refused.
fn librdkafka(bootstrap: &str, authority: &Path, password: &str) -> String {
    let authority = authority.display();
    format!(
        "bootstrap.servers={bootstrap}\n\
         security.protocol=SASL_SSL\n\
         ssl.ca.location={authority}\n\
         sasl.mechanism=PLAIN\n\
         sasl.username={USER}\n\
         sasl.password={password}\n"
    )
}

fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    match text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c)) {
        true => text.into_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_escaped_for_java_and_for_the_shell() {
        let path = Path::new("/é's a\\b");
        assert!(java("", path, "").contains("\nssl.truststore.location=/\\u00e9's a\\u005cb\n"));
        assert_eq!(shell_word(path), r"'/é'\''s a\b'");
        assert_eq!(shell_word(Path::new("/tmp/ottla-dev/ca.crt")), "/tmp/ottla-dev/ca.crt");
    }

    #[test]
    fn password_is_shown_only_in_a_terminal() {
        let dir = tempfile::tempdir().unwrap();
        let credentials = Credentials::open(dir.path()).unwrap();
        for (is_terminal, count) in [(true, 2), (false, 0)] {
            let text = welcome(&credentials, "127.0.0.1:9092", "ottla", is_terminal);
            assert_eq!(text.matches(credentials.password.expose().as_str()).count(), count);
        }
    }
}
