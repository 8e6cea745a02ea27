//! The options that Kafka's scripts and images pass to the JVM. The JAAS file, `krb5.conf` and the
//! default trust store are honoured.
//! An option that would restrict access stops the start, and the rest warn.

use protocol::Secret;

use super::{ConfigError, endpoints::Endpoints};

/// The variables with options, in the order in which a later option replaces an earlier one.
const VARIABLES: [&str; 9] = [
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    "_JAVA_OPTIONS",
];

/// The variables whose options get a warning. The others tune the JVM, or are meant for every JVM of
/// the machine.
const REPORTED: [&str; 3] = ["KAFKA_JMX_OPTS", "KAFKA_OPTS", "EXTRA_ARGS"];

/// The prefixes of the properties that the JVM or Kafka would read. A JAAS file may use any other.
const RESERVED: [&str; 7] =
    ["java.", "javax.", "jdk.", "sun.", "com.sun.", "org.apache.kafka.", "zookeeper."];

/// The system property that names the JAAS file.
pub(super) const JAAS_FILE: &str = "java.security.auth.login.config";

const KERBEROS_FILE: &str = "java.security.krb5.conf";

/// The properties of the JVM's default trust store, with the keys that they stand in for.
const TRUST_STORE: [(&str, &str); 3] = [
    ("javax.net.ssl.trustStore", "ssl.truststore.location"),
    ("javax.net.ssl.trustStorePassword", "ssl.truststore.password"),
    ("javax.net.ssl.trustStoreType", "ssl.truststore.type"),
];

const REVOCATION: &str = "revocation is not checked; deny a withdrawn principal with an ACL";
const SUITES: &str = "set ssl.cipher.suites and ssl.enabled.protocols instead";
const FIXED: &str = "the signature schemes and the groups of the key exchange are fixed";

/// The properties that narrow the peers that Java's TLS accepts, each with the alternative.
const TLS_RESTRICTIONS: [(&str, &str); 13] = [
    ("com.sun.net.ssl.checkRevocation", REVOCATION),
    ("com.sun.security.enableCRLDP", REVOCATION),
    ("ocsp.enable", REVOCATION),
    ("java.security.properties", SUITES),
    ("jdk.tls.disabledAlgorithms", SUITES),
    ("jdk.tls.client.cipherSuites", SUITES),
    ("jdk.tls.server.cipherSuites", SUITES),
    ("com.redhat.fips", SUITES),
    ("jdk.certpath.disabledAlgorithms", "SHA-1, DSA and RSA below 2048 bits are always refused"),
    ("jdk.tls.namedGroups", FIXED),
    ("jdk.tls.client.SignatureSchemes", FIXED),
    ("jdk.tls.server.SignatureSchemes", FIXED),
    ("javax.net.ssl.trustStoreProvider", "set ssl.truststore.location instead"),
];

/// The `ssl.truststore.*` keys of the trust store that replaces the system's roots. Empty if none does.
pub(super) type DefaultTrust = Vec<(&'static str, Secret<String>)>;

/// The JVM options in an environment.
#[derive(Clone, Copy)]
pub(super) struct JvmOptions<'a>(pub(super) &'a [(String, String)]);

impl<'a> JvmOptions<'a> {
    fn variable(self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Each option, with its variable.
    fn all(self) -> impl DoubleEndedIterator<Item = (&'static str, &'a str)> {
        VARIABLES.into_iter().flat_map(move |variable| {
            let options = self.variable(variable).unwrap_or_default().split_whitespace();
            options.map(move |option| (variable, unquoted(option)))
        })
    }

    /// The value of the last `-Dname=value`, and its variable.
    pub(super) fn property(self, name: &str) -> Option<(&'a str, &'static str)> {
        self.all().rev().find_map(|(variable, option)| {
            let (own, value) = as_property(option)?;
            (own == name).then_some((value, variable))
        })
    }

    /// Like [`Self::property`], with the standard properties whose value needs no JVM.
    pub(super) fn expand(self, name: &str) -> Option<&'a str> {
        self.property(name).map(|(value, _)| value).or_else(|| match name {
            "user.home" => self.variable("HOME"),
            "user.name" => self.variable("USER"),
            "user.dir" => self.variable("PWD"),
            "java.home" => self.variable("JAVA_HOME"),
            "java.io.tmpdir" => Some("/tmp"),
            "file.separator" => Some("/"),
            "path.separator" => Some(":"),
            _ => None,
        })
    }

    pub(super) fn default_trust(self) -> DefaultTrust {
        let value = |(name, key)| Some((key, Secret::new(self.property(name)?.0.to_owned())));
        match self.property(TRUST_STORE[0].0) {
            Some((path, _)) if !path.is_empty() => {
                TRUST_STORE.into_iter().filter_map(value).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The property that stands in for a key of the default trust store.
    pub(super) fn property_of(key: &str) -> Option<&'static str> {
        TRUST_STORE.iter().find(|(_, own)| *own == key).map(|(name, _)| *name)
    }

    /// Refuses the options that would restrict access, and returns warnings about the others. No
    /// message has a value, which may be a password.
    pub(super) fn check(self, endpoints: &Endpoints) -> Result<Vec<String>, ConfigError> {
        let uses_tls = endpoints.protocols_in_use().any(|protocol| protocol.uses_tls());
        let manager = ("java.security.manager", "use ACLs and a firewall instead");
        for (name, remedy) in TLS_RESTRICTIONS.into_iter().filter(|_| uses_tls).chain([manager]) {
            if let Some((value, variable)) = self.property(name)
                && !["false", "allow", "disallow"].iter().any(|off| off.eq_ignore_ascii_case(value))
            {
                return Err(ConfigError::Rule(format!(
                    "-D{name} in {variable} would restrict access, but Ottla has no JVM: {remedy}. \
                     Remove the option to start without it"
                )));
            }
        }
        let warning = |variable: &str| {
            let options = self.all().filter(|(own, _)| *own == variable);
            let unused: Vec<_> = options.filter_map(|(_, option)| unused_name(option)).collect();
            (!unused.is_empty()).then(|| {
                format!("{variable}: {} has no effect: Ottla has no JVM", unused.join(", "))
            })
        };
        Ok(REPORTED.into_iter().filter_map(warning).collect())
    }
}

/// The `krb5.conf` that the JVM options of an environment name.
pub fn jvm_kerberos_file(environment: &[(String, String)]) -> Option<&str> {
    JvmOptions(environment).property(KERBEROS_FILE).map(|(path, _)| path)
}

/// The name of an option that would configure the JVM or Kafka, unless it is honoured.
fn unused_name(option: &str) -> Option<String> {
    if option.starts_with("-javaagent:") {
        return Some("-javaagent".to_owned());
    }
    let (name, _) = as_property(option)?;
    let is_honoured = [JAAS_FILE, KERBEROS_FILE].contains(&name)
        || TRUST_STORE.iter().any(|(own, _)| *own == name);
    let is_reserved = RESERVED.iter().any(|prefix| name.starts_with(prefix));
    (is_reserved && !is_honoured).then(|| format!("-D{name}"))
}

fn as_property(option: &str) -> Option<(&str, &str)> {
    let assignment = option.strip_prefix("-D")?;
    let (name, value) = assignment.split_once('=').unwrap_or((assignment, ""));
    Some((name, unquoted(value)))
}

fn unquoted(text: &str) -> &str {
    text.trim_matches(['"', '\''])
}
