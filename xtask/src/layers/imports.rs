//! Finds the paths in a source file that start at the crate root.
//!
//! It reads tokens instead of a syntax tree, so paths in macro calls and definitions count, while
//! comments and strings do not.

use anyhow::{Result, anyhow};
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::BTreeMap;

/// A use of `crate::name`, however it is spelled.
#[derive(Debug)]
pub(super) struct Import {
    /// `*` for a glob, and `self` for an alias of the root.
    pub(super) name: String,
    pub(super) line: usize,
}

/// The imports of a file whose module is `depth` levels below the crate root.
pub(super) fn from_root(text: &str, depth: usize) -> Result<Vec<Import>> {
    let mut imports = Vec::new();
    scan(&tokenize(text)?, depth, &mut imports);
    Ok(imports)
}

/// For each name that the `use` items of a crate root bind, the first segment of its path.
pub(super) fn reexports(text: &str) -> Result<BTreeMap<String, String>> {
    let tokens = tokenize(text)?;
    let mut names = BTreeMap::new();
    for statement in tokens.split(|token| is_punct(token, ';')) {
        if let Some(start) = statement.iter().position(|token| is_word(token, "use")) {
            bind(&statement[start + 1..], &[], &mut names);
        }
    }
    Ok(names)
}

fn bind(tree: &[TokenTree], prefix: &[String], names: &mut BTreeMap<String, String>) {
    let mut path = prefix.to_vec();
    for token in tree {
        match token {
            TokenTree::Group(group) => {
                for branch in to_vec(group.stream()).split(|token| is_punct(token, ',')) {
                    if !branch.is_empty() {
                        bind(branch, &path, names);
                    }
                }
                return;
            }
            TokenTree::Ident(word) if word != "crate" && word != "self" => {
                path.push(word.to_string());
            }
            _ => {}
        }
    }
    // After `as`, the last word is the alias.
    if let (Some(module), Some(name)) = (path.first(), path.last()) {
        names.insert(name.clone(), module.clone());
    }
}

fn scan(mut tokens: &[TokenTree], depth: usize, imports: &mut Vec<Import>) {
    loop {
        tokens = match tokens {
            [] => return,
            [keyword, TokenTree::Ident(_), TokenTree::Group(body), rest @ ..]
                if is_word(keyword, "mod") =>
            {
                scan(&to_vec(body.stream()), depth + 1, imports);
                rest
            }
            // `pub(in crate::api)` is a visibility, not an import.
            [keyword, TokenTree::Group(_), rest @ ..] if is_word(keyword, "pub") => rest,
            [TokenTree::Group(group), rest @ ..] => {
                scan(&to_vec(group.stream()), depth, imports);
                rest
            }
            [first, rest @ ..] if is_word(first, "crate") => follow(rest, 0, imports),
            [first, rest @ ..] if is_word(first, "super") => {
                follow(rest, depth.saturating_sub(1), imports)
            }
            [_, rest @ ..] => rest,
        };
    }
}

/// Follows the rest of a path from a module at `depth`. Returns the tokens that it did not consume.
fn follow<'a>(tokens: &'a [TokenTree], depth: usize, imports: &mut Vec<Import>) -> &'a [TokenTree] {
    match tokens {
        [a, b, rest @ ..] if is_punct(a, ':') && is_punct(b, ':') => segment(rest, depth, imports),
        [word, ..] if depth == 0 && is_word(word, "as") => {
            imports.push(Import { name: "self".to_owned(), line: word.span().start().line });
            tokens
        }
        _ => tokens,
    }
}

/// Like [`follow`], for tokens that start after a `::`.
fn segment<'a>(
    tokens: &'a [TokenTree],
    depth: usize,
    imports: &mut Vec<Import>,
) -> &'a [TokenTree] {
    match tokens {
        [first, rest @ ..] if is_word(first, "super") => {
            follow(rest, depth.saturating_sub(1), imports)
        }
        [TokenTree::Group(group), rest @ ..] if group.delimiter() == Delimiter::Brace => {
            for branch in to_vec(group.stream()).split(|token| is_punct(token, ',')) {
                segment(branch, depth, imports);
            }
            rest
        }
        [name, rest @ ..] if depth == 0 => {
            imports.push(Import { name: name.to_string(), line: name.span().start().line });
            rest
        }
        _ => tokens,
    }
}

fn tokenize(text: &str) -> Result<Vec<TokenTree>> {
    text.parse().map(to_vec).map_err(|error| anyhow!("{error}"))
}

fn to_vec(stream: TokenStream) -> Vec<TokenTree> {
    stream.into_iter().collect()
}

fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(ident) if ident == word)
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}

#[cfg(test)]
mod tests {
    use super::{from_root, reexports};

    fn names(text: &str, depth: usize) -> Vec<String> {
        from_root(text, depth).unwrap().into_iter().map(|import| import.name).collect()
    }

    #[test]
    fn nested_groups_yield_their_first_segments() {
        assert_eq!(names("use crate::{a::{x, y::{self, Z}}, b, {c as d},};", 1), ["a", "b", "c"]);
    }

    #[test]
    fn inline_paths_count_also_in_macros() {
        let text = "fn f(x: crate::a::X) { for _ in crate::b::all() { assert!(crate::c::ok()); } }
                    macro_rules! m { () => { $crate::d::run() } }";
        assert_eq!(names(text, 1), ["a", "b", "c", "d"]);
    }

    #[test]
    fn super_counts_only_when_it_reaches_the_root() {
        assert_eq!(names("use super::a; use super::super::b;", 2), ["b"]);
        assert_eq!(names("use super::{a, super::{b, c}};", 2), ["b", "c"]);
        assert_eq!(names("use super::a; mod tests { use super::{b, super::c}; }", 1), ["a", "c"]);
    }

    #[test]
    fn comments_strings_and_visibilities_do_not_count() {
        let text = "/// [`crate::a`]\n// crate::b\npub(crate) const C: &str = \"crate::c\";
                    pub(super) struct D(pub(crate) ::std::fs::File, pub(in crate::e) u8);";
        assert_eq!(names(text, 1), [""; 0]);
    }

    #[test]
    fn reexports_map_to_their_modules() {
        let text = "mod a; pub use a::X; pub use crate::{b::{deep::Y, Old as New,}, c::d::{self}};";
        let found = reexports(text).unwrap();
        let found: Vec<_> = found.iter().map(|(name, module)| format!("{module}:{name}")).collect();
        assert_eq!(found, ["b:New", "a:X", "b:Y", "c:d"]);
    }
}
