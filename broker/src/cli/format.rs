//! `ottla format`: writes the cluster id and node id to a node's directories, like Kafka's storage
//! tool.

use base::{
    config::{BrokerConfig, ClusterId, InitialUser, Loaded, Logins},
    runtime::Env,
};
use clap::Args;
use protocol::{Secret, Uuid};
use tracing::warn;

use crate::{DirectoryFormatted, FormatMode, InitialControllers, format_node};

use super::{Error, Process, configuration::Configuration, kafka_data, unwritable};

const EXAMPLES: &str = "\
Examples:
  ottla format --cluster-id $(ottla random-uuid) --config server.properties --standalone
  ottla format --cluster-id 4L6g3nShT-eMCtK--X86sw --config broker.properties
  ottla format -t 4L6g3nShT-eMCtK--X86sw -c FILE -S 'SCRAM-SHA-512=[name=admin,password=secret]'
  ottla format --cluster-id 4L6g3nShT-eMCtK--X86sw --config controller.properties \
    --initial-controllers \
    1@a:9093:MkU3OEVBNTcwNTJENDM2Qg,2@b:9093:u_ucTMKWRwGUGuWNYVmUTA,3@c:9093:1pfhjNyrTAK2R-JmGTCqxQ";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Format {
    /// The cluster id, the same on all nodes. Generate one with `ottla random-uuid`.
    #[arg(long, short = 't', value_name = "ID")]
    cluster_id: String,
    #[command(flatten)]
    pub(super) configuration: Configuration,
    /// Skip directories that are already formatted, and format the others.
    #[arg(long, short = 'g')]
    ignore_formatted: bool,
    /// Make this controller the only voter of the quorum.
    #[arg(long, short, group = "initial")]
    standalone: bool,
    /// The quorum's initial voters, this controller among them; pass the same list to each.
    /// Generate directory ids with `ottla random-uuid`.
    #[arg(long, short = 'I', group = "initial", value_name = "ID@HOST:PORT:DIRECTORY-ID,..")]
    initial_controllers: Option<String>,
    /// This controller is not one of the quorum's initial voters.
    #[arg(long, short = 'N', group = "initial")]
    no_initial_controllers: bool,
    /// After a lost disk: the directory id under which the quorum lists this controller, as shown
    /// by `ottla cluster quorum`. The other controllers replicate the metadata to the new disk.
    #[arg(long, value_name = "ID", requires = "no_initial_controllers")]
    directory_id: Option<Uuid>,
    /// A SCRAM user of the new cluster: `SCRAM-SHA-512=[name=NAME,password=PASSWORD]`, optionally with
    /// iterations and salt, or with salt and saltedpassword in base64. May be repeated; pass the same
    /// to each initial controller. The key ottla.scram.initial.users keeps it off the command line.
    #[arg(long, short = 'S', value_name = "CREDENTIAL", value_parser = secret)]
    add_scram: Vec<Secret<String>>,
}

/// The value is parsed later, because clap would quote an invalid one, with its password.
fn secret(text: &str) -> Result<Secret<String>, std::convert::Infallible> {
    Ok(Secret::new(text.to_owned()))
}

impl Format {
    pub(super) fn run(self, mut process: Process) -> Result<(), Error> {
        let (config, dirs) = self.format(&process)?;
        for dir in dirs {
            match dir {
                DirectoryFormatted::Formatted(path) => writeln!(
                    process.output,
                    "Formatted {} for node {} of cluster {}.",
                    path.display(),
                    config.node_id,
                    self.cluster_id
                )?,
                DirectoryFormatted::AlreadyFormatted(path) => {
                    writeln!(process.output, "{} is already formatted.", path.display())?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn format(
        &self,
        process: &Process,
    ) -> Result<(BrokerConfig, Vec<DirectoryFormatted>), Error> {
        let Loaded { mut config, warnings } =
            self.configuration.load_with(process, Logins::Optional)?;
        for warning in warnings {
            warn!("{warning}");
        }
        kafka_data::refuse(&config)?;
        ClusterId::check(&self.cluster_id).map_err(Error::Usage)?;
        let initial = self.initial_controllers()?;
        for (position, text) in self.add_scram.iter().enumerate() {
            let invalid = |why| Error::Usage(format!("--add-scram, user {}: {why}", position + 1));
            config.initial_users.push(InitialUser::parse(text.expose()).map_err(invalid)?);
        }
        let mode = if self.ignore_formatted { FormatMode::MissingOnly } else { FormatMode::All };
        let env = Env::production(process.quorum_runtime.clone());
        let dirs = format_node(&config, &env, &self.cluster_id, &initial, mode)
            .map_err(|error| unwritable::explain(error, &config, &process.environment))?;
        let has_new_store = config.roles.controller
            && initial.may_be_initial_voter()
            && dirs.contains(&DirectoryFormatted::Formatted(config.metadata_log_dir.clone()));
        if !self.add_scram.is_empty() && !has_new_store {
            warn!(
                "--add-scram has no effect here: only the initial controllers of a new cluster \
                 store these users; `ottla user set` adds one to a running cluster"
            );
        }
        Ok((config, dirs))
    }

    fn initial_controllers(&self) -> Result<InitialControllers, Error> {
        match &self.initial_controllers {
            Some(list) => InitialControllers::parse(list)
                .map_err(|reason| Error::Usage(format!("--initial-controllers {reason}"))),
            None if self.standalone => Ok(InitialControllers::Standalone),
            None if self.no_initial_controllers => {
                let replaced = self.directory_id.map(InitialControllers::Replaced);
                Ok(replaced.unwrap_or(InitialControllers::Others))
            }
            None => Ok(InitialControllers::Configured),
        }
    }
}
