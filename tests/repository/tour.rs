//! Checks that the tour's quotations match the code, and that the tests it mentions exist.
//!
//! A `rust` or `diff` block belongs to the source file that was linked last before it.

use std::path::{Path, PathBuf};

use crate::files;

const TOUR: &str = "docs/tour";
/// Stands for lines that a quotation leaves out.
const GAP: &str = "// …";

struct Block {
    chapter: PathBuf,
    source: PathBuf,
    text: String,
}

/// The tour's blocks of code in this language.
fn blocks(language: &str) -> Vec<Block> {
    let opening = format!("```{language}\n");
    let mut blocks = Vec::new();
    for chapter in files::with_ending(".md").into_iter().filter(|path| path.starts_with(TOUR)) {
        let page = files::text(&chapter);
        for (at, _) in page.match_indices(&opening) {
            let (text, _) = page[at + opening.len()..].split_once("```").unwrap();
            let source =
                last_linked_source(&page[..at]).expect("a link to a source file precedes each block");
            blocks.push(Block { chapter: chapter.clone(), source, text: text.to_owned() });
        }
    }
    assert!(!blocks.is_empty(), "the tour has no `{language}` block");
    blocks
}

fn last_linked_source(text: &str) -> Option<PathBuf> {
    let (before, _) = text.rsplit_once(".rs)")?;
    let (_, stem) = before.rsplit_once("](")?;
    Some(Path::new(TOUR).join(format!("{stem}.rs")))
}

/// Whether the source has the parts between the gaps, in this order. Indentation does not count.
fn has_quotation(source: &str, quotation: &str) -> bool {
    let source: Vec<_> = source.lines().map(str::trim).collect();
    let quotation: Vec<_> = quotation.lines().map(str::trim).collect();
    let mut rest = &source[..];
    for part in quotation.split(|line| *line == GAP).filter(|part| !part.is_empty()) {
        let Some(at) = rest.windows(part.len()).position(|lines| lines == part) else { return false };
        rest = &rest[at + part.len()..];
    }
    true
}

#[test]
fn a_quotation_may_skip_lines_only_at_a_gap() {
    let source = "a\n    b\nc\n";
    assert!(has_quotation(source, "a\nb"));
    assert!(has_quotation(source, "a\n// …\nc"));
    assert!(!has_quotation(source, "a\nc"));
    assert!(!has_quotation(source, "c\n// …\na"));
}

#[test]
fn each_quoted_block_is_in_its_file() {
    let mut findings = Vec::new();
    for Block { chapter, source, text } in blocks("rust") {
        if !has_quotation(&files::text(&source), &text) {
            findings.push(format!("{}, from {}:\n{text}", chapter.display(), source.display()));
        }
    }
    files::none(&findings, "the code has changed, so update these quotations and the text around them");
}

#[test]
fn each_line_to_break_is_in_its_file_once() {
    let mut findings = Vec::new();
    for Block { chapter, source, text } in blocks("diff") {
        let removed = text.lines().find_map(|line| line.strip_prefix('-')).unwrap();
        if files::text(&source).lines().filter(|line| line.trim() == removed).count() != 1 {
            findings.push(format!("{}: {removed}", chapter.display()));
        }
    }
    files::none(&findings, "lines to break that are missing or ambiguous");
}

#[test]
fn each_test_to_run_exists() {
    let sources: String = files::with_ending(".rs").iter().map(|path| files::text(path)).collect();
    let mut findings = Vec::new();
    for block in blocks("sh").iter().filter(|block| block.text.starts_with("cargo test ")) {
        let name = block.text.split_whitespace().next_back().unwrap();
        if !sources.contains(&format!("fn {name}(")) {
            findings.push(format!("{}: {name}", block.chapter.display()));
        }
    }
    files::none(&findings, "tests that the tour names and that do not exist");
}
