//! Generates the table of `docs/reference/permissions.md` from the rows.

use std::{env, fmt::Write as _, fs, path::Path};

use super::{
    row::{Granted, Refusal, Row},
    rows,
    world::World,
};

const PAGE: &str = "docs/reference/permissions.md";

/// The generated table is the rest of the page.
const MARKER: &str = "<!-- Generated from broker/tests/it/permissions/rows.rs. -->\n";

/// The rights of a row, and the refusal for each.
fn cells(row: &Row) -> (String, String) {
    let rights: Vec<_> = row.needs.iter().map(|(right, _)| right.to_string()).collect();
    let refusals = row.needs.iter().map(|(_, refusal)| match refusal {
        Refusal::Error(error) => error.code().to_string(),
        Refusal::Omits(_) => "left out".to_owned(),
    });
    let rights = match row.granted {
        Granted::BeforeLogin => "no login".to_owned(),
        _ if rights.is_empty() => "a login".to_owned(),
        _ => rights.join(", "),
    };
    (rights, refusals.collect::<Vec<_>>().join(", "))
}

/// Consecutive rows of one case are alternatives, and share a line.
fn table() -> String {
    let mut table = "\n| API | case | needs | refusal |\n|---|---|---|---|\n".to_owned();
    let rows = rows::all(&World::missing());
    for rows in rows.chunk_by(|a, b| (a.key, a.case) == (b.key, b.case)) {
        let (mut rights, mut refusals): (Vec<_>, Vec<_>) = rows.iter().map(cells).unzip();
        rights.dedup();
        refusals.dedup();
        let Row { key, case, .. } = rows[0];
        let api = format!("{}{}", key.name(), if key.is_extension() { " (Ottla)" } else { "" });
        let (rights, refusals) = (rights.join("; or "), refusals.join("; or "));
        writeln!(table, "| {api} | {case} | {rights} | {refusals} |").unwrap();
    }
    table.replace("|  |", "| |")
}

/// CVE-2026-41115: the documented rights are those that are enforced.
#[test]
fn permissions_page_is_up_to_date() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(PAGE);
    let (text, table) = (fs::read_to_string(&file).unwrap(), table());
    let (introduction, stored) = text.split_once(MARKER).unwrap();
    if stored != table {
        assert!(
            env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1"),
            "{PAGE} is out of date. Regenerate it with `UPDATE_DOCS=1 cargo xtask test tests`."
        );
        fs::write(&file, [introduction, MARKER, &table].concat()).unwrap();
    }
}
