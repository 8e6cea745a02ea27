//! The directory of a run, and the check that fills it with the verdict and the report.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, BufReader, Write as _},
    path::{Path, PathBuf},
};

use jepsen::{AnomalyKind, CheckOptions, History, Report};
use serde_json::{Map, Value, json};

use crate::{error::Error, names::Names, options::Options, thread::off_runtime};

const HISTORY: &str = "history.edn";
const OPTIONS: &str = "options.json";
const REPORT: &str = "report.html";
const VERDICT: &str = "verdict.json";
const LOGS: &str = "logs";
pub(crate) const RUN_LOG: &str = "logs/verify.log";
pub(crate) const CLIENT_LOG: &str = "logs/client.log";
pub(crate) const FAULT_LOG: &str = "logs/faults.log";

/// The options of a run by name, as text.
pub(crate) type Description = Vec<(String, String)>;

/// A checked history.
#[derive(Debug)]
#[non_exhaustive]
pub struct Checked {
    /// The verdict and its findings.
    pub report: Report,
    /// The report's HTML page, if one was written.
    pub page: Option<PathBuf>,
}

pub(crate) fn path_of(options: &Options, names: &Names) -> PathBuf {
    options.directory.clone().unwrap_or_else(|| PathBuf::from(&names.prefix))
}

/// A directory that may hold other files, but no earlier run. No file in it is overwritten.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    path: PathBuf,
}

impl Directory {
    /// Creates the directory, and writes the options to it.
    pub(crate) fn create(path: PathBuf, description: &Description) -> Result<Self, Error> {
        if let Some(name) = [OPTIONS, REPORT, VERDICT].iter().find(|it| path.join(it).exists()) {
            return Err(is_taken(&path.join(name)));
        }
        fs::create_dir_all(&path).map_err(|source| Error::Write { path: path.clone(), source })?;
        let directory = Self { path };
        let options: Map<_, _> =
            description.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
        directory.write(OPTIONS, |mut file| writeln!(file, "{:#}", Value::Object(options)))?;
        Ok(directory)
    }

    /// Like [`Directory::create`], with room for a history and logs.
    pub(crate) fn create_for_run(path: PathBuf, description: &Description) -> Result<Self, Error> {
        if path.join(HISTORY).exists() {
            return Err(is_taken(&path.join(HISTORY)));
        }
        let directory = Self::create(path, description)?;
        let path = directory.path.join(LOGS);
        fs::create_dir_all(&path).map_err(|source| Error::Write { path, source })?;
        Ok(directory)
    }

    pub(crate) fn create_file(&self, name: &str) -> Result<File, Error> {
        let path = self.path.join(name);
        File::create_new(&path).map_err(|source| Error::Write { path, source })
    }

    pub(crate) fn write_history(&self, history: &History) -> Result<(), Error> {
        self.write(HISTORY, |file| history.write_edn(file))
    }

    /// Writes the verdict and the page, and returns the path of the page.
    pub(crate) fn write_report(
        &self,
        report: &Report,
        title: &str,
        description: &Description,
    ) -> Result<PathBuf, Error> {
        self.write(VERDICT, |mut file| writeln!(file, "{:#}", report.to_json()))?;
        self.write(REPORT, |mut file| {
            file.write_all(report.to_html(title, description).as_bytes())
        })?;
        Ok(self.path.join(REPORT))
    }

    fn write(&self, name: &str, fill: impl FnOnce(File) -> io::Result<()>) -> Result<(), Error> {
        fill(self.create_file(name)?)
            .map_err(|source| Error::Write { path: self.path.join(name), source })
    }
}

fn is_taken(file: &Path) -> Error {
    Error::Input(format!("{} exists: choose a directory without an earlier run", file.display()))
}

pub(crate) fn check_options(tolerated: &BTreeSet<AnomalyKind>) -> CheckOptions {
    let mut options = CheckOptions::default();
    options.tolerated.clone_from(tolerated);
    options
}

pub(crate) fn describe_tolerated(tolerated: &BTreeSet<AnomalyKind>) -> Option<(String, String)> {
    let names: Vec<_> = tolerated.iter().map(|kind| kind.name()).collect();
    (!names.is_empty()).then(|| ("allow".to_owned(), names.join(",")))
}

/// Checks a history in EDN or JSON, and writes its report to `directory` if there is one.
///
/// # Errors
/// If the file is unreadable or malformed, or the report cannot be written.
pub async fn check_file(
    file: PathBuf,
    tolerated: BTreeSet<AnomalyKind>,
    directory: Option<PathBuf>,
) -> Result<Checked, Error> {
    off_runtime(move || read_and_check(&file, &tolerated, directory)).await
}

fn read_and_check(
    file: &Path,
    tolerated: &BTreeSet<AnomalyKind>,
    directory: Option<PathBuf>,
) -> Result<Checked, Error> {
    let name = file.display().to_string();
    let reader = File::open(file).map_err(|error| Error::Input(format!("{name}: {error}")))?;
    let history = History::read(BufReader::new(reader))
        .map_err(|error| Error::Input(format!("{name}: {error}")))?;
    let mut description = vec![("history".to_owned(), name.clone())];
    description.extend(describe_tolerated(tolerated));
    let directory = directory.map(|path| Directory::create(path, &description)).transpose()?;
    let report = jepsen::check(&history, &check_options(tolerated));
    let page = directory.map(|it| it.write_report(&report, &name, &description)).transpose()?;
    Ok(Checked { report, page })
}
