//! `cargo xtask sim real-disks`: cuts the power of a virtual machine with an ext4 and an XFS disk, and
//! requires that `SimDisk` can leave the same files.
//!
//! The example `real_disks` of `simdisk` has the operations and the comparison, so that xtask does not
//! depend on `storage`.

use crate::machines::image::{self, Contents};
use crate::machines::{self, Setup, lan};
use crate::step::{Outcome, StepContext};
use crate::toolchain::BuildMode;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;
use testkit::Process;
use testkit::machine::{self, DiskSpec, FileSystem, Hardware, Machine, Survival, mount_point};

/// The seeds of the step. Twelve in a row pair each ending of a plan with each `Survival`.
const SEEDS: RangeInclusive<u64> = 1..=12;

/// The file systems, by the index of their disk.
const FILE_SYSTEMS: [FileSystem; 2] = [FileSystem::Ext4, FileSystem::Xfs];
const DISK_BYTES: u64 = 512 << 20;

const GUEST_PROGRAM: &str = "/usr/local/bin/real_disks";
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(600);

// Two of the counts that the comparison prints.
const SEQUENCES: &str = "sequences";
const IMPOSSIBLE: &str = "impossible";

/// The number of sequences with each kind of outcome, on each disk.
type Counts = BTreeMap<String, [u64; FILE_SYSTEMS.len()]>;

#[derive(Debug, Default, clap::Args)]
pub(super) struct Options {
    /// Cut the power once for each of these seeds. [default: 1..12]
    #[arg(long, value_name = "A..B", value_parser = super::parse_range)]
    seeds: Option<RangeInclusive<u64>>,
    /// Use this build of simdisk's example `real_disks`.
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// The directory for the disks, the lists of files and the reports. [default: below target/machines]
    #[arg(long = "dir", value_name = "DIR")]
    directory: Option<PathBuf>,
}

impl Options {
    fn setup(&self) -> Setup {
        // The program takes the place of Ottla: the toolchain is prepared only if it must be built.
        Setup { ottla: self.program.clone(), directory: self.directory.clone(), ..Setup::default() }
    }
}

pub(super) fn run(options: &Options) -> Result<ExitCode> {
    let report = machines::with_context(&options.setup(), |context| check(context, options))?;
    println!("{}\n{}", report.table, report.summary);
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn step(context: &mut StepContext<'_>) -> Result<Outcome> {
    let report = check(context, &Options::default());
    report.map(|report| Outcome::Passed(report.summary)).or_else(Outcome::skip_if_missing)
}

struct Report {
    table: String,
    summary: String,
}

fn check(context: &mut StepContext<'_>, options: &Options) -> Result<Report> {
    let program = program(context, options)?;
    let files = vec![(program.clone(), GUEST_PROGRAM.into())];
    let contents = Contents { name: "real-disks", packages: Vec::new(), files, ottla: None };
    let image = image::build(context, &contents)?;
    let directory = options.setup().directory(context, "real-disks")?;
    let seeds = options.seeds.clone().unwrap_or(SEEDS);

    let (counts, control) = lan::isolated(|lan| {
        let machine = lan.machine(1, &image, &hardware(), &directory)?;
        let test = Test { machine, program: &program, directory: &directory };
        test.machine.power_on_without_services()?;

        let (mut counts, mut control) = (Counts::new(), Counts::new());
        for seed in seeds.clone() {
            test.cut(seed, Flushes::Honoured, &mut counts)?;
        }
        test.cut(*seeds.start(), Flushes::Ignored, &mut control)?;
        Ok((counts, control))
    })?;

    let table = table(&counts);
    context.log.note(&table)?;
    let of = |counts: &Counts, kind: &str| counts.get(kind).copied().unwrap_or_default();
    ensure!(
        of(&counts, IMPOSSIBLE) == [0, 0],
        "SimDisk cannot produce some real outcomes: see the reports in {}\n{table}",
        directory.display()
    );
    let [ext4, xfs] = of(&control, IMPOSSIBLE);
    ensure!(ext4 > 0 && xfs > 0, "the comparison has accepted a disk that ignores flushes");

    let (cuts, sequences) = (seeds.count(), of(&counts, SEQUENCES).iter().sum::<u64>());
    let summary = format!(
        "{cuts} cuts, {sequences} sequences, all possible; with flushes ignored, {ext4} on ext4 and \
         {xfs} on XFS are not"
    );
    Ok(Report { table, summary })
}

fn program(context: &mut StepContext<'_>, options: &Options) -> Result<PathBuf> {
    if let Some(file) = &options.program {
        return file.canonicalize().with_context(|| format!("--program {}", file.display()));
    }

    image::require_host(context)?;
    let mut build = context.cargo(BuildMode::Real, "build");
    context.build(build.args(["--package=ottla-simdisk", "--example=real_disks"]))?;
    Ok(context.project.target.join("debug/examples/real_disks"))
}

fn hardware() -> Hardware {
    let mut disks = FILE_SYSTEMS.map(|file_system| DiskSpec::new(file_system, DISK_BYTES));
    // Under emulation, ext4's timer of 5 s would commit everything before the cut.
    disks[0].mount_options = "commit=300".to_owned();
    Hardware { disks: disks.into(), ..Hardware::default() }
}

fn table(counts: &Counts) -> String {
    let row = |(kind, [ext4, xfs]): (&String, &[u64; 2])| format!("{ext4:>6} {xfs:>6}  {kind}\n");
    format!("  ext4    XFS\n{}", String::from_iter(counts.iter().map(row)))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flushes {
    Honoured,
    /// The disks lose synced changes, which the comparison must notice.
    Ignored,
}

struct Test<'a> {
    machine: Machine,
    program: &'a Path,
    directory: &'a Path,
}

impl Test<'_> {
    /// Runs a seed's operations on both disks, cuts the power, and adds the outcomes to `counts`.
    fn cut(&self, seed: u64, flushes: Flushes, counts: &mut Counts) -> Result<()> {
        let disks = 0..FILE_SYSTEMS.len();
        let root = |disk: usize| format!("{}/sequences", mount_point(disk));

        // The new files reuse the blocks of the old ones, whose bytes must never show.
        for root in disks.clone().map(root) {
            self.machine.run(&format!("rm -rf {root} && {GUEST_PROGRAM} prepare {seed} {root}"))?;
        }
        for disk in disks.clone() {
            self.machine.disk(disk).set_ignores_flushes(flushes == Flushes::Ignored);
            self.machine.run(&format!("{GUEST_PROGRAM} run {seed} {}", root(disk)))?;
        }

        let (name, survival) = match (flushes, seed % 3) {
            (Flushes::Ignored, _) => ("flushes-ignored".to_owned(), Survival::None),
            (_, 0) => (format!("seed-{seed}"), Survival::None),
            (_, 1) => (format!("seed-{seed}"), Survival::Random { seed }),
            (_, _) => (format!("seed-{seed}"), Survival::All),
        };
        machine::cut_power(&[&self.machine], survival)?;
        self.machine.power_on_without_services()?;

        for disk in disks {
            let list = self.machine.run(&format!("{GUEST_PROGRAM} list {}", root(disk)))?;
            let report = self.compare(seed, &list, &format!("{name}-{}", FILE_SYSTEMS[disk]))?;
            for line in report.lines().filter(|line| !line.starts_with('#')) {
                let (count, kind) = line.split_once(' ').context("a count has no kind")?;
                counts.entry(kind.to_owned()).or_default()[disk] += count.parse::<u64>()?;
            }
        }
        Ok(())
    }

    /// Keeps the list, so that a changed `SimDisk` can be compared with it without a machine.
    fn compare(&self, seed: u64, list: &str, name: &str) -> Result<String> {
        let file = self.directory.join(name);
        fs::write(file.with_extension("list"), list).context("writing the list of files")?;

        let mut command = Command::new(self.program);
        command.args(["compare", &seed.to_string()]);
        let report = Process::run(&mut command, list.as_bytes(), COMPARISON_TIMEOUT)?;
        fs::write(file.with_extension("report"), &report).context("writing the report")?;
        Ok(report)
    }
}
