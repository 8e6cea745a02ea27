//! Reads a password from a prompt, standard input or a file. Never from an argument, which other
//! users of the machine can see, and which stays in the shell's history.

#![allow(clippy::disallowed_methods)] // The user's file is not on the simulated disk.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Read},
    path::{Path, PathBuf},
};

use console::{Key, Term};
use protocol::Secret;
use tokio::sync::oneshot;

use crate::Error;

/// The size limit of a password, so that a wrong file is not read to its end.
const PASSWORD_BYTES_MAX: usize = 4096;

/// Reads the password from `file`, or else from standard input, with a prompt if that is a terminal.
pub(crate) async fn read(file: Option<PathBuf>, prompt: String) -> Result<Secret<String>, Error> {
    let (sender, password) = oneshot::channel();
    // Not the blocking pool: after Ctrl-C, the runtime would wait for the read to return.
    let reader = std::thread::Builder::new().spawn(move || {
        let _ = sender.send(match file.filter(|file| file.as_os_str() != "-") {
            Some(file) => from_file(&file),
            None if io::stdin().is_terminal() => from_terminal(&prompt),
            None => only_line(io::stdin().lock(), "the standard input"),
        });
    });
    reader.map_err(Error::Input)?;
    let password = password.await.map_err(|_| Error::Interrupted)??;
    match password.is_empty() {
        true => Err(Error::Usage("the password is empty".to_owned())),
        false => Ok(Secret::new(password)),
    }
}

fn from_file(path: &Path) -> Result<String, Error> {
    let name = path.display().to_string();
    let file = File::open(path).map_err(|error| Error::Usage(format!("{name}: {error}")))?;
    only_line(file, &name)
}

/// The whole input, without one line ending.
fn only_line(input: impl Read, name: &str) -> Result<String, Error> {
    let mut bytes = Vec::new();
    let read = input.take(PASSWORD_BYTES_MAX as u64 + 1).read_to_end(&mut bytes);
    let invalid = |problem: &str| Error::Usage(format!("{name}: {problem}"));
    read.map_err(|error| invalid(&error.to_string()))?;
    if bytes.len() > PASSWORD_BYTES_MAX {
        return Err(invalid(&format!("a password has at most {PASSWORD_BYTES_MAX} bytes")));
    }
    let text = String::from_utf8(bytes).map_err(|_| invalid("the password is not UTF-8"))?;
    let line = text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(&text);
    match line.contains('\n') {
        true => Err(invalid("expected one line, with only the password")),
        false => Ok(line.to_owned()),
    }
}

fn from_terminal(prompt: &str) -> Result<String, Error> {
    let terminal = Term::stderr();
    if !terminal.is_term() {
        let message = "can't prompt for the password: standard error is not a terminal";
        return Err(Error::Usage(message.to_owned()).with_tip("pass --password-file FILE"));
    }
    let password = read_hidden(&terminal, prompt)?;
    match password.is_empty() || password == read_hidden(&terminal, "Again: ")? {
        true => Ok(password),
        false => Err(Error::Usage("the passwords differ".to_owned())),
    }
}

/// Reads key by key, because Ctrl-C during `Term::read_secure_line` leaves the echo turned off.
fn read_hidden(terminal: &Term, prompt: &str) -> Result<String, Error> {
    terminal.write_str(prompt)?;
    let mut line = String::new();
    let result = loop {
        match terminal.read_key_raw() {
            Ok(Key::Enter) => break Ok(line),
            // The second is Ctrl-D.
            Ok(Key::CtrlC | Key::Char('\x04')) => break Err(Error::Interrupted),
            Ok(Key::Backspace) => _ = line.pop(),
            // Ctrl-U.
            Ok(Key::Char('\x15')) => line.clear(),
            Ok(Key::Tab) => line.push('\t'),
            Ok(Key::Char(c)) => line.push(c),
            Ok(_) => {}
            Err(error) => break Err(Error::Input(error)),
        }
    };
    terminal.write_line("")?;
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_line_ending_is_removed() {
        for input in [" pa ss ", " pa ss \n", " pa ss \r\n"] {
            assert_eq!(only_line(input.as_bytes(), "f").unwrap(), " pa ss ");
        }
    }

    #[test]
    fn input_that_is_no_password_is_refused_without_quoting_it() {
        let long = "hunter2".repeat(1000);
        for input in [&b"hunter2\nb\n"[..], b"hunter2\xff", long.as_bytes()] {
            let error = only_line(input, "f").unwrap_err().to_string();
            assert!(error.starts_with("f: ") && !error.contains("hunter2"), "{error}");
        }
    }
}
