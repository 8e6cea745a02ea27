//! The security settings of a node as a whole: TLS, SASL, its own logins and the authorizer.

use super::{
    AuthorizerSettings, BrokerConfig, ConfigError, Logins, PeerSettings, Roles, SaslSettings,
    SecurityProtocol, TlsSettings, endpoints::Endpoints, image_secrets, jvm_options::JvmOptions,
    quorum::is_loopback, restrictions, rules, sources::Settings,
};

pub(super) struct Security {
    pub(super) tls: TlsSettings,
    pub(super) sasl: SaslSettings,
    pub(super) peers: PeerSettings,
    pub(super) authorizer: Option<AuthorizerSettings>,
}

/// The facts about a node that decide which logins it needs.
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    pub(super) roles: Roles,
    pub(super) is_quorum_of_one: bool,
    pub(super) environment: &'a [(String, String)],
}

/// Applies the secrets that an image's variables name, and then refuses the settings that contradict
/// each other or cannot be honoured.
pub(super) fn check(
    settings: &mut Settings,
    endpoints: &Endpoints,
    environment: &[(String, String)],
) -> Result<(), ConfigError> {
    image_secrets::apply(settings, endpoints, environment, image_secrets::SECRETS_DIR.as_ref())?;
    rules::check(settings)?;
    rules::check_security_providers(settings, endpoints)?;
    restrictions::check(settings, endpoints)?;
    settings.warnings.extend(JvmOptions(environment).check(endpoints)?);
    Ok(())
}

impl Security {
    pub(super) fn from_settings(
        settings: &mut Settings,
        endpoints: &Endpoints,
        Node { roles, is_quorum_of_one, environment }: Node<'_>,
        logins: Logins,
    ) -> Result<Self, ConfigError> {
        let (jvm, has_other_voters) =
            (JvmOptions(environment), roles.controller && !is_quorum_of_one);
        let tls = TlsSettings::from_settings(settings, endpoints, &jvm.default_trust())?;
        let found = SaslSettings::from_settings(settings, endpoints, jvm).and_then(|sasl| {
            let peers =
                PeerSettings::from_settings(settings, endpoints, &sasl, roles, has_other_voters)?;
            Ok((sasl, peers))
        });
        let (sasl, peers) = match found {
            Err(error) if logins == Logins::Optional => {
                let error = settings.redact(error);
                settings.warnings.push(format!("the node's start will need its logins: {error}"));
                (SaslSettings::without_logins(), PeerSettings::without_logins())
            }
            found => found?,
        };
        let authorizer = AuthorizerSettings::from_settings(settings, endpoints, has_other_voters)?;
        Ok(Self { tls, sasl, peers, authorizer })
    }
}

/// A plaintext controller listener lets anyone who reaches it administer a cluster whose clients need a
/// login. It stops the start unless the operator has listed it.
pub(super) fn check_open_controllers(
    config: &BrokerConfig,
    settings: &mut Settings,
) -> Result<(), ConfigError> {
    let open = config.listeners.iter().find(|it| {
        config.is_controller_listener(&it.name)
            && it.protocol == SecurityProtocol::Plaintext
            && !is_loopback(&it.host)
    });
    let Some(open) = open.filter(|_| config.requires_login() && config.authorizer.is_none()) else {
        return Ok(());
    };
    let message = format!(
        "clients need a login, but anyone who reaches {open} can administer the cluster; give {} a protocol \
         with a login in listener.security.protocol.map",
        open.name
    );
    if settings.has_implied_controller_listener {
        return Err(ConfigError::Rule(format!(
            "{message}, or accept this by adding it to listeners"
        )));
    }
    settings.warnings.push(message);
    Ok(())
}
