//! The places from which an application reads the records that the probe writes.

use super::INPUT_TOPIC;
use super::java::open_log;
use crate::programs;
use crate::step::StepContext;
use anyhow::{Context, Result};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use testkit::{Port, Process, wait};

const DATABASE_TIMEOUT: Duration = Duration::from_secs(60);

/// The kind of an application's input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InputKind {
    Topic,
    File,
    Table,
}

#[derive(Debug)]
pub(super) enum Input {
    Topic,
    File(PathBuf),
    Table(Postgres),
}

impl Input {
    /// Creates an empty input in `directory`. Fails with `Missing` without PostgreSQL, if it is needed.
    pub(super) fn create(
        context: &mut StepContext<'_>,
        kind: InputKind,
        directory: &Path,
    ) -> Result<Self> {
        match kind {
            InputKind::Topic => Ok(Self::Topic),
            InputKind::File => {
                let path = directory.join("input.txt");
                File::create(&path).context("creating the input file")?;
                Ok(Self::File(path))
            }
            InputKind::Table => Postgres::start(context, directory).map(Self::Table),
        }
    }

    /// The topic's name, or the URL of the file or the database.
    pub(super) fn argument(&self) -> String {
        match self {
            Self::Topic => INPUT_TOPIC.to_owned(),
            Self::File(path) => format!("file:{}", path.display()),
            Self::Table(Postgres { port, .. }) => {
                format!("jdbc:postgresql://{}/postgres?user=postgres", port.address())
            }
        }
    }
}

/// A PostgreSQL server with logical decoding, and with the table that the probe writes.
#[derive(Debug)]
pub(super) struct Postgres {
    port: Port,
    _server: Process,
}

impl Postgres {
    fn start(context: &mut StepContext<'_>, directory: &Path) -> Result<Self> {
        let initdb = programs::install_conda(context, "postgresql", "initdb")?;
        let data = directory.join("postgres");
        let mut initialise = without_root(&initdb);
        initialise.args(["--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-sync"]);
        context.log.run(initialise.arg(&data), DATABASE_TIMEOUT)?;

        let port = Port::reserve()?;
        let port_option = format!("--port={}", port.address().port());
        let mut server = without_root(&initdb.with_file_name("postgres"));
        server.arg("-D").arg(&data).arg(&port_option);
        server.args(["--listen_addresses=127.0.0.1", "--unix_socket_directories="]);
        server.args(["--wal_level=logical", "--fsync=off"]);
        server.stdin(Stdio::null()).stderr(open_log(&directory.join("postgres.log"))?);
        let server = Process::spawn(&mut server)?;

        let mut create = Command::new(initdb.with_file_name("psql"));
        create.args(["--host=127.0.0.1", &port_option, "--username=postgres", "--command"]);
        create.arg("CREATE TABLE input (value integer PRIMARY KEY, key integer NOT NULL)");
        wait::retry("PostgreSQL", DATABASE_TIMEOUT, || {
            Process::run(&mut create, b"", DATABASE_TIMEOUT)
        })?;
        Ok(Self { port, _server: server })
    }
}

/// PostgreSQL refuses to run as root. In a user namespace, root has another id and keeps its files.
fn without_root(program: &Path) -> Command {
    if !programs::is_root() {
        return Command::new(program);
    }

    let mut command = Command::new("unshare");
    command.args(["--user", "--map-user=65534", "--map-group=65534"]).arg(program);
    command
}
