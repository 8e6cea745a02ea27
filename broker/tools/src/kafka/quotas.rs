//! `kafka-configs` for users, clients and addresses: quotas and SCRAM credentials.

use std::collections::BTreeMap;

use client::{Admin, admin::NewScramCredential};
use protocol::{
    ScramMechanism,
    quota::{EntityName, QuotaEntity, QuotaKey},
};

use super::{
    configs::{Changes, DEFAULT, EntityType},
    text::{java_double, join},
};
use crate::{Context, Error, printable, producer_flags::parse_value};

type Parts<'a> = &'a [(EntityType, Option<&'a str>)];

fn part(entity: &mut QuotaEntity, of: EntityType) -> &mut Option<EntityName> {
    match of {
        EntityType::Users => &mut entity.user,
        EntityType::Clients => &mut entity.client_id,
        _ => &mut entity.ip,
    }
}

fn entity(parts: Parts<'_>) -> QuotaEntity {
    let mut entity = QuotaEntity::default();
    for (of, name) in parts {
        *part(&mut entity, *of) =
            name.map(|name| if name == DEFAULT { EntityName::Default } else { name.into() });
    }
    entity
}

pub(super) async fn describe(
    admin: &Admin,
    parts: Parts<'_>,
    context: &mut Context,
) -> Result<(), Error> {
    for (mut entity, quotas) in admin.describe_client_quotas(&entity(parts)).await? {
        if entity.parts().count() != parts.len()
            || parts.iter().any(|it| part(&mut entity, it.0).is_none())
        {
            continue;
        }
        let names = entity.parts().map(|(of, name)| {
            match (of.replace("user", "user-principal"), name.as_str()) {
                (of, Some(name)) => format!("{of} '{}'", printable(name)),
                (of, None) => format!("the default {of}"),
            }
        });
        let quotas = quotas.iter().map(|(key, value)| format!("{key}={}", java_double(*value)));
        context.line(format_args!(
            "Quota configs for {} are {}",
            join(names, ", "),
            join(quotas, ", ")
        ))?;
    }
    if let [(EntityType::Users, name)] = parts
        && *name != Some(DEFAULT)
    {
        for (user, credentials) in admin.describe_scram_users(name.as_slice()).await? {
            let credentials =
                credentials.iter().map(|(of, count)| format!("{}=iterations={count}", of.name()));
            context.line(format_args!(
                "SCRAM credential configs for user-principal '{}' are {}",
                printable(&user),
                join(credentials, ", ")
            ))?;
        }
    }
    Ok(())
}

pub(super) async fn alter(admin: &Admin, parts: Parts<'_>, changes: Changes) -> Result<(), Error> {
    let (mut quotas, mut credentials) = (BTreeMap::new(), Vec::new());
    for (key, value) in changes {
        match (QuotaKey::from_name(&key), ScramMechanism::from_name(&key), parts) {
            (Some(quota), ..) => {
                quotas.insert(
                    quota,
                    value.map(|it| parse_value(&key, &it)).transpose().map_err(Error::Usage)?,
                );
            }
            (_, Some(mechanism), [(EntityType::Users, Some(user))]) if *user != DEFAULT => {
                let parse = |text: String| {
                    credential(user, mechanism, &text).ok_or_else(|| {
                        Error::Usage(format!(
                            "{key} needs the form [iterations=8192,password=PASSWORD]"
                        ))
                    })
                };
                credentials.push((user, mechanism, value.map(parse).transpose()?));
            }
            _ => {
                return Err(Error::Usage(format!(
                    "{key} is neither a quota, nor a SCRAM credential of a named user"
                )));
            }
        }
    }
    if !quotas.is_empty() {
        admin
            .alter_client_quotas(&[(entity(parts), quotas)].into(), false)
            .await?
            .into_values()
            .collect::<Result<(), _>>()?;
    }
    for (user, mechanism, credential) in credentials {
        match credential {
            Some(credential) => admin.set_scram_credential(&credential).await?,
            None => admin.delete_scram_credential(user, mechanism).await?,
        }
    }
    Ok(())
}

fn credential(user: &str, mechanism: ScramMechanism, text: &str) -> Option<NewScramCredential> {
    let (before, password) = text.split_once("password=").filter(|it| !it.1.is_empty())?;
    let iterations = match before {
        "" => *ScramMechanism::ITERATIONS.start(),
        _ => before.strip_prefix("iterations=")?.strip_suffix(',')?.parse().ok()?,
    };
    Some(NewScramCredential::new(user, mechanism, password).iterations(iterations))
}
