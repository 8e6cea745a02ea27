//! The manual's packaged copy, and the step `links`, which checks every reference to a page.
//!
//! A reference is a Markdown link, or a path of the manual in any other text: an alert's runbook, an
//! error message or a comment.

pub(crate) mod page;
pub(crate) mod released_examples;

use crate::step::{Outcome, StepContext};
use crate::tidy::tracked_files;
use anyhow::{Context, Result, ensure};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

const DOCS: &str = "docs/";

/// The manual's directory in the packages.
const INSTALLED: &str = "share/doc/ottla/";

/// The first page, which is the index of the packaged copy too.
const INDEX: &str = "README.md";

/// The page whose links to source files are labelled with the names of functions.
const WALKTHROUGH: &str = "docs/internals/walkthrough.md";

/// The contents of files, by their paths.
type Files = BTreeMap<String, Vec<u8>>;

pub(crate) fn check_links(context: &mut StepContext<'_>) -> Result<Outcome> {
    let root = &context.project.root;
    let files = read(root, |_| true)?;
    let packaged = packaged(root)?;

    let mut dangling = dangling_links(&files);
    dangling.extend(dangling_links(&packaged).into_iter().map(|link| format!("packaged {link}")));
    dangling.extend(missing_functions(&files));

    for (file, contents) in &files {
        let text = String::from_utf8_lossy(contents);
        for (prefix, directory, pages) in [(DOCS, DOCS, &files), (INSTALLED, "", &packaged)] {
            let missing =
                mentions(&text, prefix).filter(|it| !exists(pages, &format!("{directory}{it}")));
            dangling.extend(missing.map(|it| format!("{file}: {prefix}{it}")));
        }
    }

    dangling.iter().try_for_each(|line| context.log.note(line))?;
    ensure!(dangling.is_empty(), "{} references lead nowhere", dangling.len());
    Ok(Outcome::Passed(format!("{} pages", pages(&files).count())))
}

/// The files below [`INSTALLED`]. The packages have no source code, so a link to it becomes text.
pub(crate) fn packaged(root: &Path) -> Result<Files> {
    let files = read(root, |file| file == INDEX || file.starts_with(DOCS))?;
    let copy = |(file, contents): (&String, &Vec<u8>)| {
        let contents = match file.ends_with(".md") {
            true => packaged_page(file, &String::from_utf8_lossy(contents)).into_bytes(),
            false => contents.clone(),
        };
        (file.strip_prefix(DOCS).unwrap_or(file).to_owned(), contents)
    };
    Ok(files.iter().map(copy).collect())
}

fn packaged_page(file: &str, text: &str) -> String {
    let mut page = text.to_owned();
    // From the end, so that the earlier ranges stay valid.
    for (range, target) in links(text).into_iter().rev() {
        let (label, _) = text[range.clone()].rsplit_once("](").unwrap_or_default();
        let path = resolve(file, &target);
        let replacement = match path.strip_prefix(DOCS) {
            Some(page) if file == INDEX => format!("{label}]({page})"),
            Some(_) => continue,
            None if path.starts_with(INDEX) => {
                format!("{label}]({})", target.replacen("../", "", 1))
            }
            None => format!("{} (`{path}` in the source)", label.trim_start_matches(['!', '['])),
        };
        page.replace_range(range, &replacement);
    }
    page
}

fn read(root: &Path, is_wanted: fn(&str) -> bool) -> Result<Files> {
    let wanted = tracked_files(root)?.into_iter().filter(|file| is_wanted(file));
    let read = |file: String| {
        let contents =
            std::fs::read(root.join(&file)).with_context(|| format!("reading {file}"))?;
        Ok((file, contents))
    };
    wanted.map(read).collect()
}

fn pages(files: &Files) -> impl Iterator<Item = (&String, &Vec<u8>)> {
    files.iter().filter(|(file, _)| file.ends_with(".md"))
}

fn dangling_links(files: &Files) -> Vec<String> {
    let of_page = |(file, contents): (&String, &Vec<u8>)| {
        let targets = links(&String::from_utf8_lossy(contents)).into_iter().map(|(_, it)| it);
        let missing = targets.filter(|target| !exists(files, &resolve(file, target)));
        Vec::from_iter(missing.map(|target| format!("{file}: {target}")))
    };
    pages(files).flat_map(of_page).collect()
}

/// The functions that [`WALKTHROUGH`] names, and that are no longer in the linked file.
fn missing_functions(files: &Files) -> Vec<String> {
    let text_of = |file: &str| String::from_utf8_lossy(files.get(file).map_or(&[], Vec::as_slice));
    let page = text_of(WALKTHROUGH);

    let mut missing = Vec::new();
    for (range, target) in links(&page).into_iter().filter(|(_, target)| target.ends_with(".rs")) {
        let Some(function) = function_in_label(&page[range]) else { continue };
        let source = text_of(&resolve(WALKTHROUGH, &target));
        if !['(', '<'].iter().any(|next| source.contains(&format!("fn {function}{next}"))) {
            missing.push(format!("{WALKTHROUGH}: {target} has no function `{function}`"));
        }
    }
    missing
}

/// The function that a link's label names as code, alone or after its type.
fn function_in_label(link: &str) -> Option<&str> {
    let (path, _) = link.strip_prefix("[`")?.split_once("`]")?;
    let name = path.rsplit("::").next()?;
    name.starts_with(char::is_lowercase).then_some(name)
}

/// The position and the target of each link and image, except for URLs and the Rust paths of rustdoc.
fn links(text: &str) -> Vec<(Range<usize>, String)> {
    let link = |(event, range)| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. })
            if is_file(&dest_url) =>
        {
            Some((range, dest_url.into_string()))
        }
        _ => None,
    };
    Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter().filter_map(link).collect()
}

fn is_file(target: &str) -> bool {
    let is_type = target.starts_with(char::is_uppercase)
        && target.contains(char::is_lowercase)
        && target.chars().all(char::is_alphanumeric);
    !is_type && !target.contains([':', '@'])
}

/// The paths of pages that follow `prefix` in a text, with their anchors.
fn mentions<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let is_end = |c: char| !c.is_ascii_alphanumeric() && !"/-.#".contains(c);
    let paths = text.split(prefix).skip(1).filter_map(move |rest| rest.split(is_end).next());
    paths.map(|path| path.trim_end_matches('.')).filter(|path| path.contains(".md"))
}

/// The target of a link in `file`, as a path from the root.
fn resolve(file: &str, target: &str) -> String {
    if target.starts_with('#') {
        return format!("{file}{target}");
    }
    let mut parts = Vec::from_iter(file.split('/'));
    parts.pop();
    for part in target.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part != ".." || parts.pop_if(|last| *last != "..").is_none() {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Whether a path names a file, a directory, or a heading of a page.
fn exists(files: &Files, path: &str) -> bool {
    match path.split_once('#') {
        Some((page, anchor)) => files.get(page).is_some_and(|text| {
            anchors(&String::from_utf8_lossy(text)).iter().any(|it| it == anchor)
        }),
        None => {
            files.contains_key(path) || files.keys().any(|it| it.starts_with(&format!("{path}/")))
        }
    }
}

/// The anchors of a page's headings, as GitHub derives them.
fn anchors(text: &str) -> Vec<String> {
    let (mut anchors, mut heading) = (Vec::new(), String::new());
    for event in Parser::new(text) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(words) | Event::Code(words) => heading.push_str(&words),
            Event::End(TagEnd::Heading(_)) => {
                heading.retain(|c| c.is_alphanumeric() || " -_".contains(c));
                anchors.push(heading.to_lowercase().replace(' ', "-"));
            }
            _ => {}
        }
    }
    anchors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn walkthrough_must_name_functions_that_exist() {
        let page = "[`Log::read`](../../a.rs) [`roll`](../../a.rs) [`Log`](../../a.rs)";
        let files = [(WALKTHROUGH, page), ("a.rs", "fn read<T>() {} fn roll_if_due() {}")];
        let files = Files::from(files.map(|(file, text)| (file.to_owned(), text.into())));

        let expected = format!("{WALKTHROUGH}: ../../a.rs has no function `roll`");
        assert_eq!(missing_functions(&files), [expected]);
    }

    #[test]
    fn missing_page_and_missing_heading_are_found() {
        let page = "# A `full` disk, again\n```\n# code\n[code](x)\n```\n\
                    [1](#a-full-disk-again) [2](#code) [3](../src) [4](b) [5](../../src) [6](http://x)";
        let files =
            Files::from([("d/a.md".into(), page.into()), ("src/lib.rs".into(), Vec::new())]);
        assert_eq!(dangling_links(&files), ["d/a.md: #code", "d/a.md: b", "d/a.md: ../../src"]);
        let found = mentions("see d/a.md#b. Not d/c.rs, but `d/e/f.md`", "d/");
        assert_eq!(Vec::from_iter(found), ["a.md#b", "e/f.md"]);
    }

    #[test]
    fn packaged_page_links_only_to_packaged_files() {
        let tour = "[a](install.md) [b](../../src/lib.rs) [c](../../README.md#limits)";
        let expected = "[a](install.md) b (`src/lib.rs` in the source) [c](../README.md#limits)";
        assert_eq!(packaged_page("docs/start/tour.md", tour), expected);
        assert_eq!(packaged_page(INDEX, "![a](docs/a.png) [b](#c)"), "![a](a.png) [b](#c)");
    }
}
