//! `ottla man-pages`: each command gets a page.

use crate::node::ottla;

#[test]
fn nested_command_gets_a_page_with_its_flags_and_examples() {
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("man1");
    assert!(ottla().arg("man-pages").arg(&pages).output().unwrap().status.success());
    let page = |name: &str| std::fs::read_to_string(pages.join(name)).unwrap();
    assert!(page("ottla.1").contains(".SH \"EXIT CODES\"\n.nf\n"));
    let create = page("ottla-topic-create.1");
    for text in [r"\-\-partitions", ".SH EXAMPLES\n.nf\n  ottla topic create"] {
        assert!(create.contains(text), "no {text} in\n{create}");
    }
    assert!(!page("ottla-start.1").contains("attached"), "a hidden flag is listed");
}

#[test]
fn unusable_directory_is_named_in_the_error() {
    let output = ottla().args(["man-pages", "/dev/null/man1"]).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stderr).unwrap().contains("/dev/null/man1: "));
}
