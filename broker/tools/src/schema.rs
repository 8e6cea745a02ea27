//! `ottla schema`: the subjects of the cluster's registry, or of any with Confluent's API.

mod file;

use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use serde_json::{Value, json};
use serdes::{Registry, subject_path};

use self::file::SchemaFile;
use crate::{
    Context, Error,
    connect::Connect,
    output::{Output, Table, ignore_broken_pipe},
    printable,
    registry::{RegistryFlags, explain, needed_by, off_runtime},
};

/// The subjects in one response of a list.
const PAGE_SUBJECTS: usize = 500;

const LEVELS: [&str; 7] = [
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
    "NONE",
];

/// Manages the schemas of a registry.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  ottla schema register orders-value order.avsc\n  ottla schema list"
)]
pub struct Schema {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the subjects, each with its latest version.
    #[command(
        after_help = "Examples:\n  ottla schema list\n  ottla schema list --schema-registry http://localhost:8081"
    )]
    List {
        /// Include the subjects that are soft-deleted.
        #[arg(long)]
        deleted: bool,
        #[command(flatten)]
        flags: Flags,
    },
    /// Print a schema.
    #[command(disable_version_flag = true)]
    #[command(
        after_help = "Examples:\n  ottla schema show orders-value --version 1\n  ottla schema show --id 7 -o json"
    )]
    Show {
        /// The subject, such as TOPIC-value.
        #[arg(required_unless_present = "id", value_parser = NonEmptyStringValueParser::new())]
        subject: Option<String>,
        /// The version [default: the latest].
        #[arg(long, value_name = "N", conflicts_with = "id")]
        version: Option<u32>,
        /// The id that a record names.
        #[arg(long, value_name = "N")]
        id: Option<u32>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Add a file as a subject's next version, unless the subject has it.
    #[command(
        after_help = "Examples:\n  ottla schema register orders-value order.avsc\n  ottla schema register orders-value order.proto --reference money.proto=money:1"
    )]
    Register {
        #[command(flatten)]
        file: SchemaFile,
        #[command(flatten)]
        flags: Flags,
    },
    /// Check that a file is valid and compatible, without registering it.
    #[command(after_help = "Examples:\n  ottla schema check orders-value order.avsc")]
    Check {
        #[command(flatten)]
        file: SchemaFile,
        #[command(flatten)]
        flags: Flags,
    },
    /// Show or set the compatibility that new versions need.
    #[command(after_help = "Examples:\n  ottla schema compatibility orders-value --set FULL")]
    Compatibility {
        /// The subject [default: those without a level of their own].
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        subject: Option<String>,
        /// The new level.
        #[arg(long, value_name = "LEVEL", value_parser = LEVELS, ignore_case = true)]
        set: Option<String>,
        #[command(flatten)]
        flags: Flags,
    },
    /// Soft-delete a subject or a version. Its records stay readable.
    #[command(disable_version_flag = true)]
    #[command(after_help = "Examples:\n  ottla schema delete orders-value --version 2")]
    Delete {
        /// The subject.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        subject: String,
        /// Only this version.
        #[arg(long, value_name = "N")]
        version: Option<u32>,
        /// Remove it for good, after a soft deletion. Its records can then no longer be decoded.
        #[arg(long)]
        permanent: bool,
        #[command(flatten)]
        flags: Flags,
    },
}

#[derive(Debug, Args)]
struct Flags {
    #[command(flatten)]
    registry: RegistryFlags,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Schema {
    pub(crate) async fn run(self, mut context: Context) -> Result<(), Error> {
        let Flags { registry, connect, .. } = self.action.flags();
        if matches!(
            self.action,
            Action::Delete { .. }
                | Action::Register { .. }
                | Action::Compatibility { set: Some(_), .. }
        ) {
            connect.announce(&mut context);
        }
        let registry = registry.find(connect).await?.ok_or_else(|| needed_by("the command"))?;
        let (result, action) =
            off_runtime(move || (self.action.perform(&registry), self.action)).await;
        let (json, text) = result?;
        ignore_broken_pipe(
            action.flags().output.print_text(&mut *context.output, &json, |_| text),
        )?;
        if json["is_compatible"] == false {
            let reasons = json["messages"].as_array().into_iter().flatten().map(cell);
            return Err(Error::Cluster(format!(
                "the schema would be refused: {}",
                Vec::from_iter(reasons).join("; ")
            )));
        }
        Ok(())
    }
}

impl Action {
    fn flags(&self) -> &Flags {
        let (Self::List { flags, .. }
        | Self::Show { flags, .. }
        | Self::Register { flags, .. }
        | Self::Check { flags, .. }
        | Self::Compatibility { flags, .. }
        | Self::Delete { flags, .. }) = self;
        flags
    }

    /// The output as JSON and as text.
    fn perform(&self, registry: &Registry) -> Result<(Value, String), Error> {
        let (json, text);
        match self {
            Self::List { deleted, .. } => return list(registry, *deleted),
            Self::Show { subject, version, id, .. } => {
                let subject = subject_path(subject.as_deref().unwrap_or_default());
                let path = match (id, version) {
                    (Some(id), _) => format!("/schemas/ids/{id}?subject={subject}"),
                    (_, Some(version)) => {
                        format!("/subjects/{subject}/versions/{version}?deleted=true")
                    }
                    _ => format!("/subjects/{subject}/versions/latest"),
                };
                json = call(registry, "GET", &path, "")?;
                text = registry::json::indented(json["schema"].as_str().unwrap_or_default())
                    .lines()
                    .fold(String::new(), |text, line| {
                        text + &printable(&line.replace('\t', "  ")) + "\n"
                    });
            }
            Self::Register { file, .. } => {
                json = call(registry, "POST", &file.path(), &file.body()?)?;
                let version = json["version"]
                    .as_i64()
                    .map(|it| format!("version {it} of "))
                    .unwrap_or_default();
                text = format!("{version}{} has the id {}\n", file.subject, cell(&json["id"]));
            }
            Self::Check { file, .. } => {
                json = call(
                    registry,
                    "POST",
                    &format!("/compatibility{}&verbose=true", file.path()),
                    &file.body()?,
                )?;
                // A mistyped subject must not look like a passed check.
                let is_new =
                    matches!(call(registry, "GET", &file.path(), ""), Err(Error::NotFound(_)));
                text = match (json["is_compatible"] == true, is_new) {
                    (false, _) => String::new(),
                    (_, true) => format!(
                        "the schema is valid; {} has no version to compare it with\n",
                        file.subject
                    ),
                    (_, false) => format!("the schema is compatible with {}\n", file.subject),
                };
            }
            Self::Compatibility { subject, set, .. } => {
                let path = subject.as_ref().map_or_else(
                    || "/config".to_owned(),
                    |it| format!("/config/{}", subject_path(it)),
                );
                if let Some(level) = set {
                    call(
                        registry,
                        "PUT",
                        &path,
                        &json!({ "compatibility": level.to_uppercase() }).to_string(),
                    )?;
                }
                json = call(registry, "GET", &format!("{path}?defaultToGlobal=true"), "")?;
                text = cell(&json["compatibilityLevel"]) + "\n";
            }
            Self::Delete { subject, version, permanent, .. } => {
                let version = version.map(|it| format!("/versions/{it}")).unwrap_or_default();
                let deleted = call(
                    registry,
                    "DELETE",
                    &format!("/subjects/{}{version}?permanent={permanent}", subject_path(subject)),
                    "",
                )?;
                let versions = deleted.as_array().cloned().unwrap_or_else(|| vec![deleted]);
                text = format!(
                    "{} of {subject}: {}\n",
                    if *permanent {
                        "removed these versions"
                    } else {
                        "soft-deleted these versions"
                    },
                    Vec::from_iter(versions.iter().map(cell)).join(", ")
                );
                json = json!({ "subject": subject, "versions": versions, "permanent": permanent });
            }
        }
        Ok((json, text))
    }
}

fn list(registry: &Registry, with_deleted: bool) -> Result<(Value, String), Error> {
    let (mut rows, mut table) = (Vec::new(), Table::new(["SUBJECT", "TYPE", "VERSION", "ID"]));
    loop {
        let page = call(
            registry,
            "GET",
            &format!(
                "/schemas?subjectPrefix=:*:&latestOnly=true&deleted={with_deleted}&offset={}&limit={PAGE_SUBJECTS}",
                rows.len()
            ),
            "",
        )?;
        let page = page.as_array().map_or(&[][..], Vec::as_slice);
        for it in page {
            let row = json!({ "subject": it["subject"], "type": it["schemaType"].as_str().unwrap_or("AVRO"), "version": it["version"], "id": it["id"], "deleted": it["deleted"] == true });
            table.row(["subject", "type", "version", "id"].map(|key| cell(&row[key])));
            rows.push(row);
        }
        if page.len() != PAGE_SUBJECTS {
            return Ok((rows.into(), table.to_string()));
        }
    }
}

pub(crate) fn call(
    registry: &Registry,
    method: &str,
    path: &str,
    body: &str,
) -> Result<Value, Error> {
    match registry.call(method, path, body).map_err(|error| explain(&error))? {
        (200, json) => Ok(json),
        (_, error) => Err(match (error["error_code"].as_u64(), cell(&error["message"])) {
            (Some(40401..=40403), message) => Error::NotFound(message),
            (Some(40405 | 40407), message) => {
                Error::Cluster(message).with_tip("run the command without --permanent first")
            }
            (_, message) => Error::Cluster(message),
        }),
    }
}

fn cell(value: &Value) -> String {
    printable(&value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}
