//! The scripts and files that the documents' commands name exist, and a script mentions each option that it is given.

use std::path::Path;

use crate::files;

const FOLDERS: [&str; 9] = [
    "scripts/",
    "deploy/",
    "guards/",
    "clients/",
    "monitoring/",
    "benches/",
    "tests/chaos/",
    "tests/deploy/",
    "tests/system/",
];
/// Words after which options belong to another command.
const ENDS: [&str; 4] = ["--", "|", "&&", "#"];

/// The lines of code blocks, and the spans in backticks.
fn code(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut is_code = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if is_code {
            found.push(line);
        } else {
            found.extend(line.split('`').skip(1).step_by(2));
        }
    }
    found
}

fn finding(line: &str) -> Option<String> {
    let mut words = line.split_whitespace().map(|word| word.trim_matches('\'').trim_start_matches("./"));
    let path = words.find(|word| FOLDERS.iter().any(|folder| word.starts_with(*folder)))?;
    if !files::root().join(path).exists() {
        return Some(format!("there is no {path}"));
    }
    // A folder is an argument of another program, such as Helm.
    if files::root().join(path).is_dir() {
        return None;
    }
    let is_mentioned = |option: &str| {
        let script = files::text(Path::new(path));
        script.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').any(|word| word == option)
    };
    let mut arguments = words.take_while(|word| !ENDS.contains(word));
    let unknown = arguments.find(|word| word.starts_with("--") && !is_mentioned(word))?;
    Some(format!("{path} has no option {unknown}"))
}

#[test]
fn scripts_and_their_options_that_the_documents_show_exist() {
    let mut findings = Vec::new();
    for path in files::with_ending(".md") {
        let text = files::text(&path).replace("\\\n", " ");
        let found = code(&text).into_iter().filter_map(finding);
        findings.extend(found.map(|it| format!("{}: {it}", path.display())));
    }
    files::none(&findings, "scripts and options that do not exist");
}

#[test]
fn a_missing_script_and_an_unknown_option_are_found() {
    let text = "`scripts/missing`, `scripts/chaos --list`\n```sh\nscripts/chaos --lis\n```";
    let findings: Vec<_> = code(text).into_iter().filter_map(finding).collect();
    assert_eq!(findings, ["there is no scripts/missing", "scripts/chaos has no option --lis"]);
}
