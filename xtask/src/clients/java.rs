//! Tests with Kafka's Java client and with its segment reader, `DumpLogSegments`.

use super::{adapter_client, clusters_directory, nodes_directory};
use crate::maven::{self, FAST_START_OPTIONS};
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const DUMP: &str = "kafka.tools.DumpLogSegments";

/// The number of files per invocation. Their names form one argument, which Linux limits to 128
/// KiB.
const FILES_PER_RUN: usize = 500;

/// Fragments of the output of `DumpLogSegments` that indicate a damaged file.
const ERROR_MARKERS: [&str; 6] =
    ["ismatch", "out of order", "Non-consecutive", "isvalid: false", "Exception", "Error"];

/// The start of a record key that `DumpLogSegments` has decoded.
const DECODED_KEY: &str = r#"key: {"type":"#;

/// The topics whose records `DumpLogSegments` must decode, each with the flag of its decoder.
const DECODERS: [(&str, &str); 2] = [
    ("__consumer_offsets-", "--offsets-decoder"),
    ("__share_group_state-", "--share-group-state-decoder"),
];

/// The file extensions that `DumpLogSegments` reads.
const EXTENSIONS: [&str; 5] = ["log", "index", "timeindex", "txnindex", "snapshot"];

pub(crate) fn client(context: &mut StepContext<'_>) -> Result<Outcome> {
    // Compile the adapter once, because each group member is a separate process.
    let source = context.project.clients().join("java/Adapter.java");
    let command = match compile(context, &source, &[]) {
        Ok(command) => command,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let adapter: Vec<_> = ["java"].into_iter().chain(command.iter().map(String::as_str)).collect();
    adapter_client(context, "java", &adapter)
}

/// Compiles a program of one file against Kafka's jars, and returns the command line that runs it.
pub(super) fn compile(
    context: &mut StepContext<'_>,
    source: &Path,
    options: &[&str],
) -> Result<Vec<String>> {
    let classes = classes(context)?;
    compile_with(context, &classes, source, options)
}

/// Like [`compile`], against the class path `classes`.
pub(super) fn compile_with(
    context: &mut StepContext<'_>,
    classes: &str,
    source: &Path,
    options: &[&str],
) -> Result<Vec<String>> {
    let compiled = context.project.target.join("java-adapter");
    let mut compiler = Command::new("javac");
    compiler.args(FAST_START_OPTIONS.map(|option| format!("-J{option}"))).args(options);
    context.build(compiler.args(["-cp", classes, "-d"]).arg(&compiled).arg(source))?;
    let classes = format!("{classes}:{}", compiled.display());
    let main_class = source.file_stem().unwrap_or_default().to_string_lossy();
    let command = [&["java"], &FAST_START_OPTIONS[..], &["-cp", &classes, &main_class]].concat();
    Ok(command.into_iter().map(str::to_owned).collect())
}

/// Runs Kafka's `DumpLogSegments` on every file that the client steps left behind.
pub(crate) fn dump_log_segments(context: &mut StepContext<'_>) -> Result<Outcome> {
    let classes = match classes(context) {
        Ok(classes) => classes,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let mut files = segment_files(&nodes_directory(context))?;
    for cluster in directories(&clusters_directory(context))? {
        files.extend(segment_files(&cluster)?);
    }
    if files.is_empty() {
        return Ok(Outcome::Skipped("no segments found: run a client step first".into()));
    }
    let count = files.len();
    let mut by_decoder = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        let decoder = DECODERS.iter().find(|(topic, _)| is_in(&file, topic));
        by_decoder.entry(decoder.map(|(_, flag)| *flag)).or_default().push(file);
    }
    let (mut batches, mut decoded) = (0, 0);
    for (decoder, files) in by_decoder {
        let decoded_before = decoded;
        for files in files.chunks(FILES_PER_RUN) {
            let counts = dump(context, &classes, files, decoder)?;
            batches += counts.batches;
            decoded += counts.decoded;
        }
        if let Some(flag) = decoder {
            ensure!(decoded > decoded_before, "{DUMP} {flag} decoded no record");
        }
    }
    ensure!(batches > 0, "{DUMP} found no batch");
    let found = format!("{batches} batches in {count} files, {decoded} records of coordinators");
    Ok(Outcome::Passed(found))
}

fn is_in(file: &Path, topic: &str) -> bool {
    let directory = file.parent().and_then(Path::file_name);
    directory.is_some_and(|name| name.to_string_lossy().starts_with(topic))
}

/// Counts from the output of `DumpLogSegments`.
struct DumpCounts {
    batches: usize,
    /// Records that the decoder could parse.
    decoded: usize,
}

/// Dumps `files`, and decodes their records if a `decoder` flag is given.
fn dump(
    context: &mut StepContext<'_>,
    classes: &str,
    files: &[PathBuf],
    decoder: Option<&str>,
) -> Result<DumpCounts> {
    let listed: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
    let mut reader = Command::new("java")
        .args(["-cp", classes, DUMP, "--deep-iteration", "--files", &listed.join(",")])
        .args(decoder)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(context.log.output()?)
        .spawn()
        .context("starting java")?;
    let output = reader.stdout.take().context("java has no stdout")?;
    let (mut batches, mut decoded, mut errors) = (0_usize, 0_usize, 0_usize);
    for line in BufReader::new(output).lines() {
        let line = line.context("reading java's output")?;
        batches += usize::from(line.starts_with("baseOffset:"));
        decoded += usize::from(decoder.is_some() && line.contains(DECODED_KEY));
        if line.starts_with("Dumping ") {
            context.log.note(&line)?;
        }
        if !line.starts_with("Dumping ") && ERROR_MARKERS.iter().any(|word| line.contains(word)) {
            context.log.note(&line)?;
            errors += 1;
        }
    }
    let status = reader.wait().context("waiting for java")?;
    ensure!(
        status.success() && errors == 0,
        "{DUMP} failed: {status}, {errors} errors, {batches} batches"
    );
    Ok(DumpCounts { batches, decoded })
}

/// The class path of Kafka's jars, which are fetched on first use.
pub(crate) fn classes(context: &mut StepContext<'_>) -> Result<String> {
    let pom = context.project.clients().join("java/pom.xml");
    maven::class_path(context, &pom, &context.project.target.join("java"))
}

/// The files of all non-empty partitions of all nodes, sorted.
fn segment_files(nodes: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for node in directories(nodes)? {
        for partition in directories(&node)?.into_iter().filter(|dir| is_partition(dir)) {
            let partition_files = files_in(&partition)?;
            // `DumpLogSegments` fails on the empty index of an empty log.
            if partition_files.iter().any(|(file, size)| *size > 0 && extension(file) == "log") {
                files.extend(partition_files.into_iter().map(|(file, _)| file));
            }
        }
    }
    files.sort();
    Ok(files)
}

/// The partition's files that `DumpLogSegments` reads, with their sizes.
fn files_in(partition: &Path) -> Result<Vec<(PathBuf, u64)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(partition).context("listing a partition")? {
        let entry = entry.context("listing a partition")?;
        if EXTENSIONS.contains(&&*extension(&entry.path())) {
            files.push((entry.path(), entry.metadata().context("reading a file's size")?.len()));
        }
    }
    Ok(files)
}

fn extension(file: &Path) -> String {
    file.extension().unwrap_or_default().to_string_lossy().into_owned()
}

fn directories(parent: &Path) -> Result<Vec<PathBuf>> {
    if !parent.is_dir() {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    for entry in std::fs::read_dir(parent).context("listing nodes")? {
        let path = entry.context("listing nodes")?.path();
        if path.is_dir() {
            found.push(path);
        }
    }
    Ok(found)
}

/// Whether a directory's name ends in a partition index.
fn is_partition(directory: &Path) -> bool {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    name.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}
