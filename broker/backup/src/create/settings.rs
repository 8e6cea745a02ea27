//! Reads the ACLs, quotas, configs and users of a cluster, and names the things that a backup lacks.
//!
//! The lists are sorted, so that unchanged settings have the same bytes and are not written again.

use archive::{ConfigValue, Note, NoteKind, ResourceConfigs, SecretKey, Settings, Users};
use base::runtime::blocking;
use bytes::Bytes;
use controller::disaster_recovery::backup::{Backup as MetadataBackup, MetadataBackupRequest};
use metadata::MetadataRecord;
use protocol::{
    ErrorCode,
    api::{
        alter_client_quotas::{EntryData, OpData},
        create_acls::AclCreation,
        describe_acls::DescribeAclsRequest,
        describe_client_quotas::DescribeClientQuotasRequest,
        describe_configs::{
            DescribeConfigsResourceResult, RESOURCE_BROKER, RESOURCE_CLIENT_METRICS,
            RESOURCE_GROUP, SOURCE_CLIENT_METRICS, SOURCE_DYNAMIC_DEFAULT_BROKER, SOURCE_GROUP,
        },
        list_config_resources::ListConfigResourcesRequest,
        restore_users::StoredCredential,
    },
};

use super::{Fault, configs, visibility::AclAccess};
use crate::cut::Source;

/// In a filter of DescribeAcls, the code that matches every type, pattern, operation and permission.
const ANY: i8 = 1;

/// The subject and detail of each thing that no backup has.
const NEVER_COPIED: [(&str, &str); 5] = [
    ("delegation tokens", "create them again after a restore"),
    ("configs of single brokers, and sensitive configs", "set them again after a restore"),
    ("mirrors", "their topics are copied as ordinary ones"),
    ("transactional ids", "producers register again after a restore"),
    (
        "delivery state of share groups",
        "records from a group's start offset on are delivered again",
    ),
];

/// The settings, the access to the ACLs, and a note for each part that the settings lack.
pub(super) async fn read(source: &Source) -> (Settings, AclAccess, Vec<Note>) {
    let (mut settings, mut notes) = (Settings::default(), Vec::new());

    let access = match read_acls(source).await {
        Ok(None) => AclAccess::NoAuthorizer,
        Ok(Some(acls)) => {
            settings.acls = acls;
            AclAccess::Readable
        }
        Err(fault) => {
            notes.push(fault.to_note("ACLs"));
            AclAccess::Unreadable
        }
    };

    match read_quotas(source).await {
        Ok(quotas) => settings.quotas = quotas,
        Err(fault) => notes.push(fault.to_note("quotas")),
    }

    for (resource_type, subject) in [
        (RESOURCE_BROKER, "default configs of brokers"),
        (RESOURCE_CLIENT_METRICS, "configs of client metrics"),
        (RESOURCE_GROUP, "configs of groups"),
    ] {
        let names = match list_resources(source, resource_type).await {
            Ok(names) => names,
            Err(fault) => {
                notes.push(fault.to_note(subject));
                continue;
            }
        };

        let described = configs::describe(source, resource_type, &names, dynamic_configs).await;
        for (name, configs) in names.into_iter().zip(described) {
            match configs {
                Ok(configs) if configs.is_empty() => {}
                Ok(configs) => {
                    settings.configs.push(ResourceConfigs { resource_type, name, configs })
                }
                Err(fault) if name.is_empty() => notes.push(fault.to_note(subject)),
                Err(fault) => notes.push(fault.to_note(&format!("{subject}: {name}"))),
            }
        }
    }

    for (subject, detail) in NEVER_COPIED {
        notes.push(Note::new(NoteKind::LeftOut, subject, detail));
    }
    (settings, access, notes)
}

/// The encrypted SCRAM credentials, or the note that says why the backup lacks them.
pub(super) async fn read_users(source: &Source, key: Option<&SecretKey>) -> Result<Bytes, Note> {
    const SUBJECT: &str = "SCRAM users";
    let Some(key) = key else {
        return Err(Note::new(NoteKind::LeftOut, SUBJECT, "no key was given to encrypt them"));
    };

    let request = MetadataBackupRequest { catch_up: true };
    let response = source
        .call_any(&request, 0, |response| match response.error_code {
            // Stale metadata could bring back a deleted user.
            ErrorCode::None if !response.is_current => ErrorCode::NotController,
            code => code,
        })
        .await;
    let file = response.map_err(|fault| fault.to_note(SUBJECT))?.file;

    let unusable = |reason: String| {
        Note::new(
            NoteKind::Unavailable,
            SUBJECT,
            format!("cannot use the broker's metadata: {reason}"),
        )
    };
    let decoded = blocking::spawn(move || users_in(&file)).await;
    let users = decoded.map_err(|error| unusable(error.to_string()))?.map_err(unusable)?;

    let mut nonce = [0; 12];
    source.cluster.env().entropy.fill(&mut nonce);
    Ok(key.encrypt(&users, nonce))
}

fn users_in(file: &Bytes) -> Result<Users, String> {
    let content = MetadataBackup::decode(file).map_err(|error| error.to_string())?;

    let mut credentials = Vec::new();
    for record in content.image.to_records() {
        if let MetadataRecord::ScramCredential(user) = record {
            credentials.push(StoredCredential {
                name: user.name,
                mechanism: user.mechanism,
                iterations: user.iterations,
                salt: user.salt,
                stored_key: user.stored_key,
                server_key: user.server_key,
            });
        }
    }
    Ok(Users { credentials })
}

/// `None` if the cluster has no authorizer.
async fn read_acls(source: &Source) -> Result<Option<Vec<AclCreation>>, Fault> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = source
        .call_any(&request, 1, |response| match response.error_code {
            ErrorCode::SecurityDisabled => ErrorCode::None,
            code => code,
        })
        .await?;
    if response.error_code == ErrorCode::SecurityDisabled {
        return Ok(None);
    }

    let mut acls = Vec::new();
    for resource in response.resources {
        for acl in resource.acls {
            acls.push(AclCreation {
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                resource_pattern_type: resource.pattern_type,
                principal: acl.principal,
                host: acl.host,
                operation: acl.operation,
                permission_type: acl.permission_type,
            });
        }
    }
    acls.sort_by_cached_key(|acl| {
        let resource = (acl.resource_type, acl.resource_name.clone(), acl.resource_pattern_type);
        (resource, acl.principal.clone(), acl.host.clone(), acl.operation, acl.permission_type)
    });
    Ok(Some(acls))
}

async fn read_quotas(source: &Source) -> Result<Vec<EntryData>, Fault> {
    let request = DescribeClientQuotasRequest::default();
    let response = source.call_any(&request, 0, |response| response.error_code).await?;

    let mut quotas = Vec::new();
    for mut entry in response.entries.unwrap_or_default() {
        entry.entity.sort_by(|left, right| left.entity_type.cmp(&right.entity_type));
        entry.values.sort_by(|left, right| left.key.cmp(&right.key));
        let ops = entry.values.into_iter().map(|quota| OpData {
            key: quota.key,
            value: quota.value,
            remove: false,
        });
        quotas.push(EntryData { entity: entry.entity, ops: ops.collect() });
    }
    quotas.sort_by_cached_key(|quota| {
        let parts = quota.entity.iter();
        parts.map(|part| (part.entity_type.clone(), part.entity_name.clone())).collect::<Vec<_>>()
    });
    Ok(quotas)
}

async fn list_resources(source: &Source, resource_type: i8) -> Result<Vec<String>, Fault> {
    if resource_type == RESOURCE_BROKER {
        // The empty name stands for the defaults of all brokers.
        return Ok(vec![String::new()]);
    }

    // Version 0 lists only the subscriptions to client metrics.
    let version_min = i16::from(resource_type != RESOURCE_CLIENT_METRICS);
    let request = ListConfigResourcesRequest { resource_types: vec![resource_type] };
    let response = source.call_any(&request, version_min, |response| response.error_code).await?;

    let resources = response.config_resources.into_iter();
    let mut names: Vec<_> = resources.map(|resource| resource.resource_name).collect();
    names.sort_unstable();
    Ok(names)
}

/// The values that an operator has set, without the sensitive ones.
fn dynamic_configs(described: &[DescribeConfigsResourceResult]) -> Vec<ConfigValue> {
    let mut configs = Vec::new();
    for config in described {
        let is_set = matches!(
            config.config_source,
            SOURCE_DYNAMIC_DEFAULT_BROKER | SOURCE_CLIENT_METRICS | SOURCE_GROUP
        );
        if let Some(value) = config.value.clone().filter(|_| is_set && !config.is_sensitive) {
            configs.push(ConfigValue { name: config.name.clone(), value, is_inherited: false });
        }
    }
    configs.sort_by(|left, right| left.name.cmp(&right.name));
    configs
}
