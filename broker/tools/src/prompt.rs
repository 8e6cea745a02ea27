//! A question on the terminal.

use std::io::{self, IsTerminal as _};

use tokio::sync::oneshot;

use crate::{Context, Error};

/// Asks a yes-or-no question. `None` if standard input is not a terminal.
pub(crate) async fn confirm(context: &mut Context, question: &str) -> Result<Option<bool>, Error> {
    if !io::stdin().is_terminal() {
        return Ok(None);
    }
    write!(context.warnings, "{question} [y/N] ")?;
    context.warnings.flush()?;
    let (sender, answer) = oneshot::channel();
    // Not the blocking pool: after Ctrl-C, the runtime would wait for the read to return.
    let reader = std::thread::Builder::new().spawn(move || {
        let mut line = String::new();
        let _ = sender.send(io::stdin().read_line(&mut line).map(|_| line));
    });
    reader.map_err(Error::Input)?;
    let line = answer.await.map_err(|_| Error::Interrupted)?.map_err(Error::Input)?;
    Ok(Some(["y", "yes"].iter().any(|word| line.trim().eq_ignore_ascii_case(word))))
}
