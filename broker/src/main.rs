//! The `ottla` process: allocator, runtimes, signals, logging and exit code. Everything else is in
//! the library.

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    process::ExitCode,
    time::Duration,
};

use broker::{
    cli::{Cli, Error, Exit, Process},
    descriptors,
    log_bursts::LogBursts,
};
use clap::{CommandFactory as _, Parser as _};
use tokio::{
    runtime::{Builder, Runtime},
    signal::unix::{Signal, SignalKind, signal},
    sync::oneshot,
};
use tracing_subscriber::{
    EnvFilter, filter::LevelFilter, layer::SubscriberExt as _, util::SubscriberInitExt as _,
};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long a blocking task may delay the process's exit.
const RUNTIME_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The quorum and the broker heartbeats have their own runtime, so that request load cannot delay
/// them. The quorum blocks on its disk, so the heartbeats need a second thread.
const QUORUM_THREADS: usize = 2;

fn main() -> ExitCode {
    let cli = Cli::parse();
    match log_to_stderr(cli.log_filter()).and_then(|bursts| run(cli, &bursts)) {
        Ok(()) => Exit::Done.into(),
        Err(error) => {
            // If standard error is closed too, the error cannot be reported.
            let _ = print_error(&error);
            error.exit().into()
        }
    }
}

/// Prints an error in clap's format and colours.
fn print_error(error: &Error) -> io::Result<()> {
    let styles = Cli::command().get_styles().clone();
    let (failure, advice) = (styles.get_error(), styles.get_valid());
    let mut stderr = anstream::stderr().lock();
    writeln!(stderr, "{failure}error:{failure:#} {error}")?;
    if let Some(tip) = error.tip() {
        writeln!(stderr, "\n  {advice}tip:{advice:#} {tip}")?;
    }
    Ok(())
}

fn run(cli: Cli, bursts: &LogBursts) -> Result<(), Error> {
    // With transparent huge pages always on, a node that uses 20 MB would occupy 60 MB.
    #[cfg(target_os = "linux")]
    let _best_effort = rustix::thread::disable_transparent_huge_pages(true);
    descriptors::raise_limit();
    let runtime = Builder::new_multi_thread()
        .enable_all()
        .thread_name("ottla")
        .build()
        .map_err(Error::Process)?;
    let quorum: Runtime = Builder::new_multi_thread()
        .enable_all()
        .worker_threads(QUORUM_THREADS)
        .thread_name("ottla-quorum")
        .build()
        .map_err(Error::Process)?;
    let (stop, stop_at_once) = stop_signals(&runtime).map_err(Error::Process)?;
    let process = Process {
        quorum_runtime: quorum.handle().clone(),
        environment: env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect(),
        hostname: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        program: env::args().next().unwrap_or_else(|| "ottla".to_owned()),
        stop: Box::pin(stop),
        stop_at_once: Box::pin(stop_at_once),
        output: Box::new(io::stdout()),
        output_is_terminal: io::stdout().is_terminal(),
        warnings: Box::new(anstream::stderr()),
    };
    runtime.spawn(bursts.clone().run());
    let result = runtime.block_on(cli.run(process));
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    quorum.shutdown_timeout(RUNTIME_SHUTDOWN_TIMEOUT);
    bursts.flush();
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
        next_signal(&mut interrupt, &mut terminate).await;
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

async fn next_signal(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

fn log_to_stderr(filter: &str) -> Result<LogBursts, Error> {
    let filter = EnvFilter::try_new(filter)
        .map_err(|error| Error::Usage(format!("--log {filter}: {error}")))?;
    let bursts = LogBursts::default();
    // At debug level, bursts are not summarised: each partition logs its own line.
    let summarises = filter.max_level_hint().is_some_and(|level| level < LevelFilter::DEBUG);
    // Colours only on terminals, and not if NO_COLOR is set.
    let choice = anstream::AutoStream::choice(&io::stderr());
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_ansi(choice != anstream::ColorChoice::Never)
        // Standard error may be closed. Reporting a failed write on the same stream would panic.
        .log_internal_errors(false)
        .finish()
        .with(summarises.then(|| bursts.clone()))
        .init();
    Ok(bursts)
}
