//! Finds the mutants of a source file, and rewrites the file with all of them behind switches.
//!
//! Tests, assertions, constants, macro calls and the code of planted bugs are left alone.

use super::areas::DROPPED_CALLS;
use anyhow::Result;
use std::collections::BTreeMap;
use std::ops::Range;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Stmt};

/// The path of the switches in the scratch copy.
const SWITCH: &str = "protocol::mutant_switch";

/// A call is a sync, a wait or a wakeup if its name has one of these words.
const DROPPED_WORDS: [&str; 11] = [
    "sync",
    "syncs",
    "flush",
    "checkpoint",
    "wait",
    "barrier",
    "notified",
    "notify",
    "wake",
    "changed",
    "progress",
];

/// One change to one expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mutant {
    /// A hash of the file, the function and the change. It survives edits elsewhere.
    pub(crate) id: String,
    pub(crate) area: &'static str,
    /// `file:line`.
    pub(crate) location: String,
    /// The function, the expression and the change.
    pub(crate) description: String,
}

/// Returns the rewritten source, and adds the file's mutants to `mutants`.
pub(crate) fn mutate(
    area: &'static str,
    file: &str,
    source: &str,
    mutants: &mut Vec<Mutant>,
) -> Result<String> {
    let mut finder = Finder {
        area,
        file,
        source,
        function: String::new(),
        mutants,
        seen: BTreeMap::new(),
        edits: Vec::new(),
    };
    finder.visit_file(&syn::parse_file(source)?);
    // Edits at one position stay in the order of the traversal, which nests them correctly.
    finder.edits.sort_by_key(|(range, _)| range.start);
    let (mut rewritten, mut copied) = (String::new(), 0);
    for (range, text) in finder.edits {
        rewritten.extend([&source[copied..range.start], text.as_str()]);
        copied = range.end;
    }
    Ok(format!(
        "#![allow(unused_parens)] {rewritten}{}\n#[allow(unused_imports)]\nuse {SWITCH}::Bound as _;\n",
        &source[copied..]
    ))
}

/// FNV-1a with a final mix, so that similar texts sort far apart.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325, step);
    let mixed = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed ^ (mixed >> 27)
}

struct Finder<'a> {
    area: &'static str,
    file: &'a str,
    source: &'a str,
    function: String,
    mutants: &'a mut Vec<Mutant>,
    /// How often each description has occurred in this file.
    seen: BTreeMap<String, u32>,
    /// Byte ranges of the source, and their replacements.
    edits: Vec<(Range<usize>, String)>,
}

impl Finder<'_> {
    /// Registers a mutant, and returns its id as a literal.
    fn add(&mut self, expression: &Expr, change: &str) -> String {
        self.add_to(self.area, expression, change)
    }

    fn add_to(&mut self, area: &'static str, expression: &Expr, change: &str) -> String {
        let span = expression.span();
        let text = self.source[span.byte_range()].split_whitespace().collect::<Vec<_>>().join(" ");
        let description = format!("{}: `{text}` {change}", self.function);
        let seen = self.seen.entry(description.clone()).or_default();
        *seen += 1;
        let id = format!(
            "{:010x}",
            hash(format!("{} {description} {seen}", self.file).as_bytes()) >> 24
        );
        let location = format!("{}:{}", self.file, span.start().line);
        let literal = format!("0x{id}");
        self.mutants.push(Mutant { id, area, location, description });
        literal
    }

    /// Visits a call with a mutant that drops it. The call goes between `before` and `after`, and
    /// `instead` is the value without it.
    fn droppable(&mut self, call: &Expr, instead: &str, [before, after]: [&str; 2]) {
        let (range, id) =
            (call.span().byte_range(), self.add_to(DROPPED_CALLS, call, "is dropped"));
        self.insert(
            range.start,
            format!("if {SWITCH}::differs({id}) {{ {instead} }} else {{ {before}"),
        );
        self.visit_expr(call);
        self.insert(range.end, format!("{after} }}"));
    }

    fn insert(&mut self, at: usize, text: String) {
        self.edits.push((at..at, text));
    }

    /// Visits a condition, with a mutant for each of the constants that may replace it.
    fn condition(&mut self, expression: &Expr, constants: &[bool]) {
        let is_compound =
            matches!(without_parentheses(expression), Expr::Binary(it) if neutral(it.op).is_some());
        if is_compound || matches!(expression, Expr::Let(_)) || is_planted_bug(expression) {
            return self.visit_expr(expression);
        }
        let range = expression.span().byte_range();
        for constant in constants {
            let id = self.add(expression, &format!("is always {constant}"));
            self.insert(range.start, format!("{SWITCH}::pick({id}, {constant}, "));
        }
        self.visit_plain(expression);
        self.insert(range.end, ")".repeat(constants.len()));
    }

    /// Visits the condition of an `if`. No mutant of a clause removes a guard like `a && b`, so the
    /// whole gets one.
    fn branch_condition(&mut self, condition: &Expr) {
        let range = condition.span().byte_range();
        let is_chain = matches!(condition, Expr::Binary(it) if neutral(it.op) == Some(true));
        if is_chain {
            let id = self.add(condition, "is always false");
            self.visit_expr(condition);
            self.insert(range.end, format!(" && !{SWITCH}::differs({id})"));
        } else {
            self.condition(condition, &[true, false]);
        }
    }

    /// Visits an expression that may be a comparison, a chain of clauses or a bound.
    fn visit_plain(&mut self, expression: &Expr) {
        match expression {
            Expr::Binary(binary) => match (neutral(binary.op), other_boundary(binary.op)) {
                (Some(true), _) if needs_planted_bug(&binary.left) => {}
                (Some(_), _) if is_planted_bug(&binary.right) && needs_planted_bug(expression) => {}
                (Some(neutral), _) => {
                    self.condition(&binary.left, &[neutral]);
                    self.condition(&binary.right, &[neutral]);
                }
                (None, Some((original, mutated))) => {
                    let (range, id) = (
                        expression.span().byte_range(),
                        self.add(expression, &format!("uses {mutated}")),
                    );
                    self.insert(range.start, "(match (&(".to_owned());
                    self.visit_expr(&binary.left);
                    self.edits.push((binary.op.span().byte_range(), "), &(".to_owned()));
                    self.visit_expr(&binary.right);
                    self.insert(range.end, format!(")) {{ (a, b) => {SWITCH}::pick({id}, *a {mutated} *b, *a {original} *b) }})"));
                }
                (None, None) => visit::visit_expr(self, expression),
            },
            Expr::MethodCall(call)
                if call.args.len() == 1 && (call.method == "min" || call.method == "max") =>
            {
                let id = self.add(expression, &format!("ignores the last {}", call.method));
                self.visit_expr(&call.receiver);
                let name = call.method.span().byte_range().start
                    ..call.paren_token.span.open().byte_range().end;
                self.edits.push((name, format!("mutant_{}({id}, ", call.method)));
                self.visit_expr(&call.args[0]);
            }
            Expr::MethodCall(call)
                if is_method_of_bool(call) && !needs_planted_bug(&call.receiver) =>
            {
                self.condition(without_parentheses(&call.receiver), &[true, false]);
                self.visit_expr(&call.args[0]);
            }
            _ => visit::visit_expr(self, expression),
        }
    }

    fn function(
        &mut self,
        attributes: &[syn::Attribute],
        signature: &syn::Signature,
        body: &syn::Block,
    ) {
        if signature.constness.is_none() && !is_conditional(attributes) && signature.ident != "fmt"
        {
            self.function = signature.ident.to_string();
            let output = &self.source[signature.output.span().byte_range()];
            for statement in &body.stmts {
                match statement {
                    Stmt::Expr(tail, None)
                        if output.contains("Result<()") && is_droppable(tail) =>
                    {
                        self.droppable(tail, "Ok(())", ["", ""]);
                    }
                    _ => self.visit_stmt(statement),
                }
            }
        }
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_item(&mut self, item: &'ast syn::Item) {
        match item {
            syn::Item::Fn(it) => self.function(&it.attrs, &it.sig, &it.block),
            syn::Item::Impl(it) if !is_conditional(&it.attrs) => visit::visit_item_impl(self, it),
            _ => {}
        }
    }

    fn visit_impl_item(&mut self, item: &'ast syn::ImplItem) {
        if let syn::ImplItem::Fn(it) = item {
            self.function(&it.attrs, &it.sig, &it.block);
        }
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        match (statement, awaited_lock(statement)) {
            (_, Some(lock)) => self.droppable(lock, "None", ["Some(", ")"]),
            (Stmt::Expr(call, Some(_)), _) if is_droppable(call) => {
                self.droppable(call, "", ["", ";"])
            }
            _ => visit::visit_stmt(self, statement),
        }
    }

    fn visit_expr(&mut self, expression: &'ast Expr) {
        match expression {
            // An equality that is no branch and no clause, as in a closure or a `let`.
            Expr::Binary(it) if matches!(it.op, BinOp::Eq(_) | BinOp::Ne(_)) => {
                self.condition(expression, &[true, false])
            }
            _ => self.visit_plain(expression),
        }
    }

    fn visit_expr_if(&mut self, branch: &'ast syn::ExprIf) {
        if !needs_planted_bug(&branch.cond) {
            self.branch_condition(&branch.cond);
            self.visit_block(&branch.then_branch);
        }
        if let Some((_, otherwise)) = &branch.else_branch {
            self.visit_expr(otherwise);
        }
    }

    fn visit_arm(&mut self, arm: &'ast syn::Arm) {
        match &arm.guard {
            Some((_, guard)) if needs_planted_bug(guard) => return,
            Some((_, guard)) => self.condition(guard, &[true, false]),
            None => {}
        }
        self.visit_expr(&arm.body);
    }
}

fn is_droppable(expression: &Expr) -> bool {
    calls(expression, &DROPPED_WORDS) && !calls(expression, &["assert"])
}

/// The value of `let _guard = lock().await`.
fn awaited_lock(statement: &Stmt) -> Option<&Expr> {
    let Stmt::Local(syn::Local { pat: syn::Pat::Ident(name), init: Some(init), .. }) = statement
    else {
        return None;
    };
    let is_guard = name.ident.to_string().starts_with('_') && matches!(*init.expr, Expr::Await(_));
    (is_guard && calls(&init.expr, &["lock"])).then_some(&init.expr)
}

/// Whether a function in a chain of calls has one of the words in its name.
fn calls(expression: &Expr, words: &[&str]) -> bool {
    let has_word = |name: &syn::Ident| name.to_string().split('_').any(|it| words.contains(&it));
    match expression {
        Expr::Try(it) => calls(&it.expr, words),
        Expr::Await(it) => calls(&it.base, words),
        Expr::MethodCall(it) => has_word(&it.method) || calls(&it.receiver, words),
        Expr::Call(it) => match &*it.func {
            Expr::Path(function) => {
                function.path.segments.last().is_some_and(|it| has_word(&it.ident))
            }
            _ => false,
        },
        _ => false,
    }
}

fn is_conditional(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident("cfg"))
}

/// Whether the call is `bool::then_some` or `bool::then`. No other `then` takes a closure without
/// parameters.
fn is_method_of_bool(call: &syn::ExprMethodCall) -> bool {
    match call.args.first() {
        Some(Expr::Closure(closure)) if call.method == "then" => closure.inputs.is_empty(),
        argument => argument.is_some() && call.method == "then_some",
    }
}

fn without_parentheses(expression: &Expr) -> &Expr {
    match expression {
        Expr::Paren(inner) => without_parentheses(&inner.expr),
        _ => expression,
    }
}

/// For `&&` and `||`, the value with which a clause has no effect.
fn neutral(operator: BinOp) -> Option<bool> {
    match operator {
        BinOp::And(_) => Some(true),
        BinOp::Or(_) => Some(false),
        _ => None,
    }
}

/// An ordering operator, and the one that treats equal operands the other way.
fn other_boundary(operator: BinOp) -> Option<(&'static str, &'static str)> {
    match operator {
        BinOp::Lt(_) => Some(("<", "<=")),
        BinOp::Le(_) => Some(("<=", "<")),
        BinOp::Gt(_) => Some((">", ">=")),
        BinOp::Ge(_) => Some((">=", ">")),
        _ => None,
    }
}

/// Whether the expression is `bug!(..)` or its negation.
fn is_planted_bug(expression: &Expr) -> bool {
    match expression {
        Expr::Unary(negation) => is_planted_bug(&negation.expr),
        Expr::Macro(call) => call.mac.path.is_ident("bug"),
        _ => false,
    }
}

/// Whether the condition is false while no bug is planted.
fn needs_planted_bug(condition: &Expr) -> bool {
    match without_parentheses(condition) {
        Expr::Binary(it) if neutral(it.op) == Some(true) => {
            needs_planted_bug(&it.left) || needs_planted_bug(&it.right)
        }
        call @ Expr::Macro(_) => is_planted_bug(call),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mutants_of(source: &str) -> (String, Vec<Mutant>) {
        let mut mutants = Vec::new();
        let rewritten = mutate("replication", "a.rs", source, &mut mutants).unwrap();
        syn::parse_file(&rewritten).expect("the rewritten file is Rust");
        let numbered = mutants.iter().enumerate().fold(rewritten, |text, (number, mutant)| {
            text.replace(&format!("0x{}", mutant.id), &number.to_string())
        });
        (numbered.replace(&format!("{SWITCH}::"), ""), mutants)
    }

    fn changes(body: &str) -> Vec<String> {
        let (_, mutants) = mutants_of(&format!("fn f() {{ {body} }}"));
        mutants.iter().map(|mutant| mutant.description.replace("f: ", "")).collect()
    }

    #[test]
    fn branches_clauses_comparisons_and_bounds_are_mutated() {
        assert_eq!(
            changes("if a < b {}"),
            ["`a < b` is always true", "`a < b` is always false", "`a < b` uses <="]
        );
        assert_eq!(
            changes("if let Some(x) = y && (a || b) {}"),
            [
                "`let Some(x) = y && (a || b)` is always false",
                "`a` is always false",
                "`b` is always false"
            ]
        );
        assert_eq!(changes("a == b && c"), ["`a == b` is always true", "`c` is always true"]);
        assert_eq!(
            changes("v.any(|a| a != b)"),
            ["`a != b` is always true", "`a != b` is always false"]
        );
        assert_eq!(
            changes("(a).then_some(1); b.then(c)"),
            ["`a` is always true", "`a` is always false"]
        );
        assert_eq!(changes("a.min(b); v.iter().min()"), ["`a.min(b)` ignores the last min"]);
    }

    #[test]
    fn nested_switches_keep_the_expression_and_its_lines() {
        let (rewritten, _) = mutants_of("fn f() {\nx && a.max(b) >= c\n}");
        let expected = "pick(0, true, x) && pick(1, true, (match (&(a.mutant_max(3, b) ), &( c)) { (a, b) => pick(2, *a > *b, *a >= *b) }))";
        assert_eq!(rewritten.lines().nth(1), Some(expected));
    }

    #[test]
    fn syncs_waits_and_wakeups_are_dropped() {
        let body =
            "let _a = b.lock().await;\nc.notify_one(); c.is_synced();\nsync_dir(d).map_err(e)";
        let (rewritten, mutants) = mutants_of(&format!("fn f() -> Result<()> {{\n{body}\n}}"));
        let expected = [
            "let _a = if differs(0) { None } else { Some(b.lock().await) };",
            "if differs(1) {  } else { c.notify_one(); }; c.is_synced();",
            "if differs(2) { Ok(()) } else { sync_dir(d).map_err(e) }",
        ];
        assert_eq!(rewritten.lines().skip(1).take(3).collect::<Vec<_>>(), expected);
        assert!(mutants.iter().all(|mutant| mutant.area == DROPPED_CALLS));
    }

    #[test]
    fn tests_constants_and_planted_bugs_are_left_alone() {
        assert_eq!(changes("if a && bug!(X) { if b {} }"), [""; 0]);
        assert_eq!(changes("a && !bug!(X)"), ["`a` is always true"]);
        let source = "const fn f() -> bool { 1 < 2 } #[cfg(test)] mod tests { fn g() { if a {} } }";
        assert_eq!(mutants_of(source).1, []);
    }

    #[test]
    fn id_does_not_depend_on_the_line_and_differs_for_a_repetition() {
        let ids = |source| mutants_of(source).1.into_iter().map(|it| it.id).collect::<Vec<_>>();
        let (before, after) =
            (ids("fn f() { a.min(b); a.min(b); }"), ids("\n\nfn f() { a.min(b); a.min(b); }"));
        assert_eq!(before, after);
        assert_ne!(before[0], before[1]);
    }
}
