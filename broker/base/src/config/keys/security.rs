//! The keys of TLS, SASL and delegation tokens.

const AUTOMATIC_RENEWAL: &str = "the Kerberos library renews the tickets of a keytab itself";
const FIXED_TOKEN_TIMING: &str = "a node replaces its token after three quarters of its lifetime";
const NO_ASSERTIONS: &str = "a node gets its token by client credentials or from a file";

metadata::config_keys! {
    /// TLS, SASL and delegation tokens.
    pub(crate) SECURITY;

    /// `org.apache.kafka.metadata.authorizer.StandardAuthorizer` turns ACLs on, and so do the older
    /// `AclAuthorizer` and `SimpleAclAuthorizer`. Any other class stops the node from starting.
    "authorizer.class.name": String = "", low;
    /// The principals that may do everything, separated by semicolons: `User:node;User:admin`. The
    /// controllers must be among them.
    "super.users": String = "", low;
    /// Whether everyone may use a resource that has no ACL at all.
    "allow.everyone.if.no.acl.found": Boolean = "false", low;
    /// A Java class that builds a connection's principal. With TLS, SASL or ACLs, any but the default
    /// stops the node from starting.
    "principal.builder.class": Class = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
    /// Java classes that create security providers. With TLS or SASL, they stop the node from starting.
    "security.providers": String = null, low, plugin;
    /// The lifetime of a SASL session, in milliseconds, within which the client must
    /// re-authenticate. With 0, only the expiry of a token ends a session.
    "connections.max.reauth.ms": Long = "0";
    /// Whether clients must present a certificate. A SASL_SSL listener and the admin port use only
    /// the key with their own prefix.
    "ssl.client.auth": String = "none", one_of(&["required", "requested", "none"]);
    /// The rules that map a certificate's distinguished name to a principal.
    "ssl.principal.mapping.rules": String = "DEFAULT", low;
    /// Whether a reloaded certificate may have another distinguished name.
    "ssl.allow.dn.changes": Boolean = "false", low;
    /// Whether a reloaded certificate may lack subject alternative names of the previous one.
    "ssl.allow.san.changes": Boolean = "false", low;
    /// With `TLSv1.2`, the connections that this node opens do not use TLS 1.3.
    "ssl.protocol": String = "TLSv1.3";
    /// The Java security provider for TLS. Any but `SunJSSE` stops the node from starting.
    "ssl.provider": String = null;
    /// The enabled TLS versions. Those before 1.2 stay disabled.
    "ssl.enabled.protocols": List = "TLSv1.2,TLSv1.3";
    /// `JKS`, `PKCS12` or `PEM`. The file's content decides among them.
    "ssl.keystore.type": String = "JKS", per_broker;
    /// The file of the key store. It is reloaded when it changes.
    "ssl.keystore.location": String = null, per_broker;
    /// The password of the key store.
    "ssl.keystore.password": Password = null, per_broker;
    /// The password of the private key, if it differs from that of the key store.
    "ssl.key.password": Password = null, per_broker;
    /// The private key itself, as PEM.
    "ssl.keystore.key": Password = null, per_broker;
    /// The certificate chain, as PEM.
    "ssl.keystore.certificate.chain": Password = null, per_broker;
    /// `JKS`, `PKCS12` or `PEM`. The file's content decides among them.
    "ssl.truststore.type": String = "JKS", per_broker;
    /// The file of the trust store. It is reloaded when it changes. Without a trust store, the
    /// system's root certificates are trusted.
    "ssl.truststore.location": String = null, per_broker;
    /// The password of the trust store.
    "ssl.truststore.password": Password = null, per_broker;
    /// The trusted certificates themselves, as PEM.
    "ssl.truststore.certificates": Password = null, per_broker;
    /// The algorithm of Java's key manager. The JDK's own all have the same effect.
    "ssl.keymanager.algorithm": String = "SunX509";
    /// The algorithm of Java's trust manager. The JDK's own all have the same effect.
    "ssl.trustmanager.algorithm": String = "PKIX";
    /// With `https`, this node checks that the certificate of another node names its host. An empty
    /// value turns the check off.
    "ssl.endpoint.identification.algorithm": String = "https", low;
    /// Java's `SecureRandom` implementation.
    "ssl.secure.random.implementation": String = null,
        low, ignored("random numbers come from the operating system");
    /// The enabled cipher suites, by their Java names. If empty, all that are supported.
    "ssl.cipher.suites": List = "";
    /// A Java class that creates TLS engines. Any but Kafka's own stops the node from starting.
    "ssl.engine.factory.class": Class = null, low;
    /// The time from a connection's start within which its TLS handshake must complete, in
    /// milliseconds.
    "ottla.ssl.handshake.timeout.ms": Long = "10000", at_least(1), low;
    /// The interval between checks of the key store and trust store files for changes, in
    /// milliseconds; 0 means never.
    "ottla.ssl.reload.interval.ms": Long = "5000", at_least(0), low;
    /// The directories below which a dynamic `ssl.keystore.location` or `ssl.truststore.location`
    /// may name a file. A file beside one of the listener's configured stores is always allowed.
    "ottla.ssl.dynamic.store.dirs": List = "", low;
    /// With `SSL`, the admin port serves HTTPS. Its `ssl.` keys take the prefix
    /// `listener.name.admin.`.
    "ottla.admin.security.protocol": String = "PLAINTEXT", one_of(&["PLAINTEXT", "SSL"]);
    /// The mechanisms of the SASL listeners: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or
    /// GSSAPI (Kerberos).
    "sasl.enabled.mechanisms": List = "GSSAPI";
    /// The SASL mechanism between brokers.
    "sasl.mechanism.inter.broker.protocol": String = "GSSAPI";
    /// The size limit of a request before authentication, in bytes.
    "sasl.server.max.receive.size": Int = "524288";
    /// The JAAS entry with PLAIN's users and the node's own login. It takes the prefix
    /// `listener.name.LISTENER.MECHANISM.`.
    "sasl.jaas.config": Password = null;
    /// A Java class that checks clients' credentials.
    /// Any but Kafka's own stops a node that uses SASL from starting.
    "sasl.server.callback.handler.class": Class = null;
    /// A Java class that provides the node's own credentials.
    /// Any but Kafka's own stops a node that uses SASL from starting.
    "sasl.client.callback.handler.class": Class = null;
    /// A Java class that implements SASL login.
    /// Any but Kafka's own stops a node that uses SASL from starting.
    "sasl.login.class": Class = null;
    /// A Java class that handles SASL login callbacks.
    /// Any but Kafka's own stops a node that uses SASL from starting.
    "sasl.login.callback.handler.class": Class = null;
    /// The first component of the other nodes' Kerberos principals. The default is that of this node's.
    "sasl.kerberos.service.name": String = null;
    /// The path of `kinit`.
    "sasl.kerberos.kinit.cmd": String = "/usr/bin/kinit", ignored(AUTOMATIC_RENEWAL);
    /// The fraction of a Kerberos ticket's lifetime after which it is renewed.
    "sasl.kerberos.ticket.renew.window.factor": Double = "0.8", ignored(AUTOMATIC_RENEWAL);
    /// The jitter of the Kerberos ticket renewal time.
    "sasl.kerberos.ticket.renew.jitter": Double = "0.05", ignored(AUTOMATIC_RENEWAL);
    /// The minimum time between two Kerberos renewals, in milliseconds.
    "sasl.kerberos.min.time.before.relogin": Long = "60000", ignored(AUTOMATIC_RENEWAL);
    /// The rules that map a Kerberos principal to a short name.
    "sasl.kerberos.principal.to.local.rules": List = "DEFAULT";
    /// The fraction of a token's lifetime after which it is refreshed.
    "sasl.login.refresh.window.factor": Double = "0.8", ignored(FIXED_TOKEN_TIMING);
    /// The jitter of the token refresh time.
    "sasl.login.refresh.window.jitter": Double = "0.05", ignored(FIXED_TOKEN_TIMING);
    /// The minimum time between two token refreshes, in seconds.
    "sasl.login.refresh.min.period.seconds": Short = "60", ignored(FIXED_TOKEN_TIMING);
    /// The minimum time left before expiry when a token is refreshed, in seconds.
    "sasl.login.refresh.buffer.seconds": Short = "300", ignored(FIXED_TOKEN_TIMING);
    /// The timeout for connecting to the identity provider, in milliseconds.
    "sasl.login.connect.timeout.ms": Int = null, low, ignored(FIXED_TOKEN_TIMING);
    /// The timeout for reading from the identity provider, in milliseconds.
    "sasl.login.read.timeout.ms": Int = null, low, ignored(FIXED_TOKEN_TIMING);
    /// The initial backoff after a failed login, in milliseconds.
    "sasl.login.retry.backoff.ms": Long = "100", low, ignored(FIXED_TOKEN_TIMING);
    /// The maximum backoff after a failed login, in milliseconds.
    "sasl.login.retry.backoff.max.ms": Long = "10000", low, ignored(FIXED_TOKEN_TIMING);
    /// The source of a node's own tokens: Kafka's default, client credentials or file retriever.
    "sasl.oauthbearer.jwt.retriever.class": Class = "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever";
    /// A Java class that checks tokens.
    /// Any but Kafka's own stops a node that uses SASL from starting.
    "sasl.oauthbearer.jwt.validator.class": Class = "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator";
    /// The scope of a token request.
    "sasl.oauthbearer.scope": String = null;
    /// The client id of a token request.
    "sasl.oauthbearer.client.credentials.client.id": String = null;
    /// The client secret of a token request.
    "sasl.oauthbearer.client.credentials.client.secret": Password = null;
    /// The algorithm that signs assertions.
    "sasl.oauthbearer.assertion.algorithm": String = "RS256",
        one_of_any_case(&["ES256", "RS256"]), ignored(NO_ASSERTIONS);
    /// The audience of an assertion.
    "sasl.oauthbearer.assertion.claim.aud": String = null, ignored(NO_ASSERTIONS);
    /// The lifetime of an assertion, in seconds.
    "sasl.oauthbearer.assertion.claim.exp.seconds": Int = "300",
        between(0, 86_400), low, ignored(NO_ASSERTIONS);
    /// The issuer of an assertion.
    "sasl.oauthbearer.assertion.claim.iss": String = null, ignored(NO_ASSERTIONS);
    /// Whether an assertion has an id.
    "sasl.oauthbearer.assertion.claim.jti.include": Boolean = "false", ignored(NO_ASSERTIONS);
    /// How far in the past an assertion becomes valid, in seconds.
    "sasl.oauthbearer.assertion.claim.nbf.seconds": Int = "60",
        between(0, 3600), low, ignored(NO_ASSERTIONS);
    /// The subject of an assertion.
    "sasl.oauthbearer.assertion.claim.sub": String = null, ignored(NO_ASSERTIONS);
    /// A file with a pre-generated assertion.
    "sasl.oauthbearer.assertion.file": String = null, ignored(NO_ASSERTIONS);
    /// The file of the key that signs assertions.
    "sasl.oauthbearer.assertion.private.key.file": String = null, ignored(NO_ASSERTIONS);
    /// The passphrase of the key that signs assertions.
    "sasl.oauthbearer.assertion.private.key.passphrase": Password = null, ignored(NO_ASSERTIONS);
    /// A template file for assertions.
    "sasl.oauthbearer.assertion.template.file": String = null, ignored(NO_ASSERTIONS);
    /// The claim of a token that holds the scope.
    "sasl.oauthbearer.scope.claim.name": String = "scope", low, ignored("ACLs do not use scopes");
    /// The claim of a token that holds the subject.
    "sasl.oauthbearer.sub.claim.name": String = "sub", low;
    /// The identity provider's token endpoint for a node's own login, or `file:PATH` for a token.
    "sasl.oauthbearer.token.endpoint.url": String = null;
    /// The `https://`, `http://` or `file:/` URL of the JSON Web Key Set (JWKS) that verifies tokens.
    "sasl.oauthbearer.jwks.endpoint.url": String = null;
    /// The JWKS refresh interval, in milliseconds.
    "sasl.oauthbearer.jwks.endpoint.refresh.ms": Long = "3600000", low;
    /// The initial backoff after a failed JWKS fetch, in milliseconds.
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": Long = "100", low;
    /// The maximum backoff after a failed JWKS fetch, in milliseconds.
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": Long = "10000", low;
    /// The tolerated clock skew between the broker and the identity provider, in seconds.
    "sasl.oauthbearer.clock.skew.seconds": Int = "30", low;
    /// The audiences that a token may have.
    "sasl.oauthbearer.expected.audience": List = "", low;
    /// The issuer that a token must have.
    "sasl.oauthbearer.expected.issuer": String = null, low;
    /// The key that delegation tokens are signed with, the same on all nodes. Setting it enables
    /// tokens, and changing it invalidates all of them.
    "delegation.token.secret.key": Password = null;
    /// The maximum lifetime of a delegation token, in milliseconds.
    "delegation.token.max.lifetime.ms": Long = "604800000", at_least(1);
    /// How long a delegation token stays valid without renewal, in milliseconds.
    "delegation.token.expiry.time.ms": Long = "86400000", at_least(1);
    /// The interval at which the active controller deletes expired delegation tokens, in
    /// milliseconds.
    "delegation.token.expiry.check.interval.ms": Long = "3600000", at_least(1), low;
    /// Whether tokens are accepted without a check of their audience.
    "sasl.oauthbearer.allow.unverified.audience": Boolean = "false";
    /// Whether tokens are accepted without a check of their issuer.
    "sasl.oauthbearer.allow.unverified.issuer": Boolean = "false";
}
