//! Runs a sequence of commands, and records a transcript for comparison with a golden file.

use std::{
    io::Write as _,
    process::{Output, Stdio},
    thread,
};

use crate::node::{Node, ottla};

/// The placeholder for an ephemeral port. It has the same width, so that tables stay aligned.
const PORT: &str = "19092";

/// The placeholder for an id of 22 characters.
const ID: &str = "<--------- id ------->";

/// The transcript of the commands run so far.
pub(crate) struct Session {
    bootstrap: String,
    /// Changes to the environment, in order. `None` removes a variable.
    variables: Vec<(&'static str, Option<String>)>,
    /// Texts that vary between runs, each with its placeholder.
    replaced: Vec<(String, String)>,
    transcript: String,
}

impl Session {
    /// A session whose commands reach this node through `OTTLA_BOOTSTRAP`.
    pub(crate) fn with(node: &Node) -> Self {
        let mut session = Self::at(node.address());
        let directory = node.directory().display().to_string();
        session.replaced.push((directory, "/node".to_owned()));
        session
    }

    /// A session for commands that need no cluster.
    pub(crate) fn alone() -> Self {
        let mut session = Self {
            bootstrap: "127.0.0.1:9092".to_owned(),
            variables: Vec::new(),
            replaced: Vec::new(),
            transcript: String::new(),
        };
        session.hide_build();
        session
    }

    /// A session whose commands use this bootstrap address.
    pub(crate) fn at(bootstrap: &str) -> Self {
        let port = bootstrap.rsplit(':').next().unwrap();
        let mut session = Self { bootstrap: bootstrap.to_owned(), ..Self::alone() };
        // After the commit, whose digits may contain the port.
        session.replace(port, PORT);
        session
    }

    /// Registers a text that varies between runs, and its placeholder.
    pub(crate) fn replace(&mut self, actual: &str, placeholder: &str) {
        self.replaced.push((actual.to_owned(), placeholder.to_owned()));
    }

    /// Sets or removes an environment variable for the following commands.
    pub(crate) fn set_variable(&mut self, name: &'static str, value: Option<&str>) -> &mut Self {
        let line =
            value.map_or_else(|| format!("unset {name}"), |value| format!("export {name}={value}"));
        self.transcript.push_str(&format!("$ {line}\n\n"));
        self.variables.push((name, value.map(str::to_owned)));
        self
    }

    /// Registers placeholders for the version and the commit of the binary.
    fn hide_build(&mut self) {
        let (version, commit) = crate::versions::build();
        self.replace(&format!("{version} ({commit})"), "<version> (<commit>)");
        self.replace(&format!("\"version\": \"{version}\""), "\"version\": \"<version>\"");
        self.replace(&format!("\"commit\": \"{commit}\""), "\"commit\": \"<commit>\"");
    }

    /// Runs `ottla` with these arguments. Single quotes group words into one argument.
    pub(crate) fn run(&mut self, line: &str) -> &mut Self {
        self.run_with_input(line, "")
    }

    /// Like [`Self::run`], with `input` on standard input.
    pub(crate) fn run_with_input(&mut self, line: &str, input: &str) -> &mut Self {
        let output = self.output(line, input);
        let code = output.status.code().unwrap_or(-1);
        self.transcript.push_str(&format!("$ ottla {line}\n"));
        for (stream, mark) in [(&output.stdout, ""), (&output.stderr, "! ")] {
            for text in String::from_utf8_lossy(stream).lines() {
                self.transcript.push_str(format!("{mark}{text}").trim_end());
                self.transcript.push('\n');
            }
        }
        if code != 0 {
            self.transcript.push_str(&format!("[exit code {code}]\n"));
        }
        self.transcript.push('\n');
        self
    }

    /// Runs a command without recording it.
    pub(crate) fn output(&self, line: &str, input: &str) -> Output {
        let mut command = ottla();
        command.args(words(line)).env("OTTLA_BOOTSTRAP", &self.bootstrap);
        for (name, value) in &self.variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        let input = input.as_bytes().to_vec();
        // Written from a thread: the command may print before it has read everything, or exit
        // without reading.
        let writer = thread::spawn(move || drop(stdin.write_all(&input)));
        let output = child.wait_with_output().unwrap();
        writer.join().unwrap();
        output
    }

    /// The transcript, with placeholders for the texts that vary between runs.
    pub(crate) fn transcript(&self) -> String {
        // The digits of a producer id may contain the port.
        let text = without_producer_ids(&self.transcript);
        let text = self
            .replaced
            .iter()
            .fold(text, |text, (actual, placeholder)| text.replace(actual.as_str(), placeholder));
        without_times(&without_ids(&text))
    }
}

/// Compares a transcript with the golden file of that name.
macro_rules! assert_golden {
    ($session:expr, $name:literal) => {
        let mut settings = insta::Settings::clone_current();
        settings.set_prepend_module_to_snapshot(false);
        settings.set_omit_expression(true);
        settings.bind(|| insta::assert_snapshot!($name, $session.transcript()));
    };
}
pub(crate) use assert_golden;

/// Splits a command line like a shell that supports only single quotes.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut is_quoted = false;
    for c in line.chars() {
        match c {
            '\'' => {
                is_quoted = !is_quoted;
                word.get_or_insert_default();
            }
            ' ' if !is_quoted => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Replaces ids: 22 base64url characters whose last one encodes only two bits, as for 16 bytes.
fn without_ids(text: &str) -> String {
    let is_id_char = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let is_id = |word: &str| word.len() == 22 && word.ends_with(['A', 'Q', 'g', 'w']);
    let mut replaced = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(is_id_char) {
        let (before, from) = rest.split_at(start);
        let end = from.find(|c| !is_id_char(c)).unwrap_or(from.len());
        let (word, after) = from.split_at(end);
        replaced.push_str(before);
        replaced.push_str(if is_id(word) { ID } else { word });
        rest = after;
    }
    replaced + rest
}

/// The placeholder for a producer id of a new cluster, which has 15 digits.
const PRODUCER_ID: &str = "100000000000000";

fn without_producer_ids(text: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric();
    let replace = |word: &str| {
        let bare = word.trim_end_matches(is_separator);
        let is_id =
            bare.len() == PRODUCER_ID.len() && bare.bytes().all(|byte| byte.is_ascii_digit());
        if is_id { word.replace(bare, PRODUCER_ID) } else { word.to_owned() }
    };
    text.split_inclusive(is_separator).map(replace).collect()
}

/// The placeholders for a time in RFC 3339 and in milliseconds.
const TIME: &str = "2026-01-31T12:30:00.123Z";
const TIMESTAMP: &str = "\"timestamp\": 1769862600123";

/// Replaces RFC 3339 times, and 13-digit `timestamp` fields.
fn without_times(text: &str) -> String {
    let is_time = |word: &str| {
        let shape = |(actual, like): (char, char)| {
            actual.is_ascii_digit() && like.is_ascii_digit() || actual == like
        };
        word.len() == TIME.len() && word.chars().zip(TIME.chars()).all(shape)
    };
    let line = |line: &str| {
        let words = line.split_inclusive([' ', '"']).map(|word| {
            let bare = word.trim_end_matches([' ', '"', '\n']);
            if is_time(bare) { word.replace(bare, TIME) } else { word.to_owned() }
        });
        let line = words.collect::<String>();
        match line.trim_start().strip_prefix("\"timestamp\": ") {
            Some(number) if number.trim_end_matches([',', '\n']).len() == 13 => {
                let actual = format!("\"timestamp\": {}", number.trim_end_matches([',', '\n']));
                line.replace(&actual, TIMESTAMP)
            }
            _ => line,
        }
    };
    text.split_inclusive('\n').map(line).collect()
}

#[test]
fn times_are_replaced() {
    let text = "at 2031-12-01T01:02:03.456Z \"2031-12-01T01:02:03.456Z\",\n  \"timestamp\": 1234567890123,\n";
    assert_eq!(without_times(text), format!("at {TIME} \"{TIME}\",\n  {TIMESTAMP},\n"));
    assert_eq!(without_times("2031-12-01 12"), "2031-12-01 12");
}

#[test]
fn quotes_keep_words_together() {
    assert_eq!(words("a 'b c'  d'e'"), ["a", "b c", "de"]);
    assert_eq!(words("''"), [""]);
}

#[test]
fn ids_are_replaced_and_names_are_not() {
    assert_eq!(without_ids("cluster 4L6g3nShT-eMCtK--X86sw."), format!("cluster {ID}."));
    assert_eq!(without_ids("u_ucTMKWRwGUGuWNYVmUTA"), ID);
    assert_eq!(without_ids("--replication-factor-22"), "--replication-factor-22");
}
