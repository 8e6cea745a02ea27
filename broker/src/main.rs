//! The `ottla` process: allocator, runtimes, signals and exit code. Everything else is in
//! the library.

use std::{
    env,
    io::{self, IsTerminal as _},
    pin::pin,
    process::ExitCode,
    time::Duration,
};

use base::runtime::{build_info, descriptors};
use broker::cli::{Cli, Error, Exit, Logging, Process};
use clap::{CommandFactory as _, FromArgMatches as _};
use futures_util::future::select;
use rustix::process::{WaitOptions, getpid, wait};
use tokio::{
    runtime::{Builder, Runtime},
    signal::unix::{Signal, SignalKind, signal},
    sync::oneshot,
    time::{Instant, sleep},
};
use tracing::info;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long a blocking task may delay the process's exit.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The quorum and the broker heartbeats have their own runtime, so that request load cannot delay
/// them. The quorum blocks on its disk, so the heartbeats need a second thread.
const QUORUM_THREADS: usize = 2;

/// A blocking pool wakes its idle threads in turn, so it keeps one for each job within this time. With tokio's
/// 10 s, a busy node would keep all threads of its worst disk stall, each with its stack and its heap.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_millis(100);

/// A signal that follows the first within this time is the same request to stop: GNU `timeout` signals
/// the command and then its process group, and `sudo` forwards a terminal's Ctrl-C.
const REPEATED_SIGNAL_WINDOW: Duration = Duration::from_millis(200);

/// How often `ottla dev` checks, after a SIGHUP, whether its terminal has closed.
const TERMINAL_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The commit of this build: `OTTLA_COMMIT` if it is set at build time, and otherwise git's `HEAD`.
/// It is read here, so that a new commit recompiles only this file.
const COMMIT: &str = match option_env!("OTTLA_COMMIT") {
    Some(commit) if !commit.is_empty() => commit,
    _ => git_version::git_version!(
        args = ["--always", "--abbrev=12", "--exclude=*", "--dirty=-modified"],
        fallback = "unknown"
    ),
};

fn main() -> ExitCode {
    build_info::set_commit(abbreviated(COMMIT));
    select_kerberos_file();
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    limit_malloc_arenas();
    let cli = parse_command_line();
    let logging = Logging::new(&cli);
    match logging.install().and_then(|()| run(cli, &logging)) {
        Ok(exit) => exit.into(),
        Err(error) => {
            logging.report(&error);
            error.exit().into()
        }
    }
}

fn environment() -> Vec<(String, String)> {
    env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Honours `-Djava.security.krb5.conf` in `KAFKA_OPTS`.
#[allow(unsafe_code, reason = "the Kerberos library takes the path only from its variable")]
fn select_kerberos_file() {
    if let Some(path) = base::config::jvm_kerberos_file(&environment()) {
        // SAFETY: the process has no other thread yet.
        unsafe { env::set_var("KRB5_CONFIG", path) };
    }
}

/// RocksDB allocates its memtables from glibc, on any thread of the blocking pool. By default glibc has up to eight
/// arenas for each core, and each would keep the freed blocks of its own peak.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "glibc reads its variables before `main`, and has no safe binding")]
fn limit_malloc_arenas() {
    const ARENAS_MAX: libc::c_int = 2;
    // SAFETY: the call takes no pointer, and the process has no other thread yet.
    unsafe { libc::mallopt(libc::M_ARENA_MAX, ARENAS_MAX) };
}

/// Shortens a full hash as git does above, so that all builds of a commit report the same text.
fn abbreviated(commit: &str) -> &str {
    let is_full_hash = commit.len() >= 40 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_full_hash { &commit[..12] } else { commit }
}

/// Like `Cli::parse`, with the commit in `--version`.
fn parse_command_line() -> Cli {
    if let Some(parsed) = Cli::of_kafka_script(env::args_os()) {
        return parsed.unwrap_or_else(|error| {
            let _ = error.print();
            // Kafka's exit code for wrong flags is 1.
            std::process::exit(error.exit_code().min(1))
        });
    }
    let version: &str = format!("{} ({})", build_info::VERSION, build_info::commit()).leak();
    let mut command = Cli::command().version(version);
    let parsed = Cli::from_arg_matches_mut(&mut command.get_matches_mut());
    parsed.unwrap_or_else(|error| error.format(&mut command).exit())
}

fn run(cli: Cli, logging: &Logging) -> Result<Exit, Error> {
    // With transparent huge pages always on, a node that uses 20 MB would occupy 60 MB.
    #[cfg(target_os = "linux")]
    let _best_effort = rustix::thread::disable_transparent_huge_pages(true);
    descriptors::raise_limit();
    let runtime = Builder::new_multi_thread()
        .enable_all()
        .thread_name("ottla")
        .thread_keep_alive(IDLE_THREAD_TIMEOUT)
        .build()
        .map_err(Error::Process)?;

    // The handlers come first: PID 1 loses a signal that it has no handler for.
    let (stop, stop_at_once) = stop_signals(&runtime).map_err(Error::Process)?;
    let hangup = handle_node_signals(&runtime, &cli).map_err(Error::Process)?;
    let quorum: Runtime = Builder::new_multi_thread()
        .enable_all()
        .worker_threads(QUORUM_THREADS)
        .thread_name("ottla-quorum")
        .thread_keep_alive(IDLE_THREAD_TIMEOUT)
        .build()
        .map_err(Error::Process)?;
    if cli.runs_node() {
        base::runtime::watchdog::start().map_err(Error::Process)?;
    }

    let log = logging.clone();
    let process = Process {
        quorum_runtime: quorum.handle().clone(),
        environment: environment(),
        hostname: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        program: env::args().next().unwrap_or_else(|| "ottla".to_owned()),
        stop: Box::pin(async move {
            select(pin!(stop), pin!(hangup)).await;
            log.begin_stop();
        }),
        stop_at_once: Box::pin(stop_at_once),
        output: Box::new(io::stdout()),
        output_is_terminal: io::stdout().is_terminal(),
        warnings: Box::new(anstream::stderr()),
    };
    runtime.spawn(logging.clone().run());

    let result = runtime.block_on(cli.run(process));
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    quorum.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    logging.flush();
    result
}

/// Returns two futures, which complete at the first and the second SIGINT or SIGTERM. If the second
/// future has been dropped, the second signal exits the process immediately.
fn stop_signals(
    runtime: &Runtime,
) -> io::Result<(impl Future<Output = ()> + use<>, impl Future<Output = ()> + use<>)> {
    let _entered = runtime.enter();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (first, first_signal) = oneshot::channel();
    let (second, second_signal) = oneshot::channel();
    runtime.spawn(async move {
        next_signal(&mut interrupt, &mut terminate).await;
        let _ = first.send(());
        let counts_from = Instant::now() + REPEATED_SIGNAL_WINDOW;
        while Instant::now() < counts_from {
            next_signal(&mut interrupt, &mut terminate).await;
        }
        if second.send(()).is_err() {
            std::process::exit(Exit::Interrupted.code().into());
        }
    });
    let first_signal = async move {
        let _ = first_signal.await;
    };
    let second_signal = async move {
        let _ = second_signal.await;
    };
    Ok((first_signal, second_signal))
}

/// Keeps SIGHUP from ending `start` and `dev`, and makes `start` reap orphans if it is PID 1. Other
/// commands keep the default actions.
///
/// The future completes if `dev` must stop because its terminal has closed. Its nodes would
/// otherwise hold their ports, with no place for their logs or for a Ctrl-C.
fn handle_node_signals(
    runtime: &Runtime,
    cli: &Cli,
) -> io::Result<impl Future<Output = ()> + use<>> {
    let _entered = runtime.enter();
    let (closed, terminal_closed) = oneshot::channel();
    if cli.runs_node() || cli.runs_dev_cluster() {
        let mut hangups = signal(SignalKind::hangup())?;
        let needs_terminal = cli.runs_dev_cluster() && has_terminal();
        runtime.spawn(async move {
            while hangups.recv().await.is_some() {
                if needs_terminal {
                    // A shell may forward SIGHUP before the terminal has closed.
                    while has_terminal() {
                        sleep(TERMINAL_POLL_INTERVAL).await;
                    }
                    let _ = closed.send(());
                    return;
                }
                info!("SIGHUP ignored: the configuration file is read only at startup");
            }
        });
    }
    // Not for `dev`, which needs the exit status of its children.
    if cli.runs_node() && getpid().is_init() {
        runtime.spawn(reap_orphans(signal(SignalKind::child())?));
    }
    Ok(async move {
        if terminal_closed.await.is_err() {
            std::future::pending::<()>().await;
        }
    })
}

/// Whether a standard stream is a terminal. A terminal that has closed no longer counts as one.
fn has_terminal() -> bool {
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}

/// PID 1 inherits each process whose parent exits, such as the child of a probe that timed out.
/// Each would remain as a zombie.
async fn reap_orphans(mut exits: Signal) {
    loop {
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        if exits.recv().await.is_none() {
            return;
        }
    }
}

async fn next_signal(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}
