//! Lowers the priority of threads whose work must not delay requests.

/// Returns a function that gives a thread the caller's niceness, plus `added`. It does nothing
/// outside Linux, where threads have no niceness of their own.
pub fn lowering_by(added: i32) -> impl Fn() + Send + Sync + 'static {
    let own = rustix::process::getpriority_process(None).ok().filter(|_| cfg!(target_os = "linux"));
    move || {
        if let Some(own) = own {
            let _ = rustix::process::setpriority_process(None, own + added);
        }
    }
}
