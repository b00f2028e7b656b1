//! Checks that every `holdfast` command in the documentation uses subcommands and options that exist.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use holdfast_tests::holdfast;

use crate::root;

/// Words that end the arguments of a shell command.
const ENDS: [&str; 10] = ["--", "|", "||", "&&", ";", "&", "#", ">", "<", "…"];

/// The Markdown and YAML files that may show commands.
fn documents() -> Vec<PathBuf> {
    let is_document = |path: &PathBuf| path.extension().is_some_and(|it| it == "md" || it == "yml");
    let directories = [
        "",
        "docs",
        "docs/clients",
        "docs/guide",
        "docs/internals",
        "docs/operate",
        "docs/reference",
        "docs/design",
        "docs/tour",
        "docs/tutorials",
        "monitoring",
        "examples/election",
        "examples/invoices",
        "examples/warehouse",
    ];
    let files = directories.iter().flat_map(|directory| {
        let entries = std::fs::read_dir(root().join(directory)).expect("the folder is there");
        entries.map(|entry| entry.expect("an entry can be read").path()).collect::<Vec<_>>()
    });
    files.filter(|path| path.is_file()).filter(is_document).collect()
}

/// The arguments of each `holdfast` command in a code block or in backticks.
fn command_lines(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut is_code = false;
    for line in text.replace("\\\n", " ").lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if is_code {
            // A command may start with a shell prompt.
            let line = line.trim_start().trim_start_matches("$ ");
            // A second command can follow `--`, as with `kubectl exec`.
            let commands = line.split(" -- ").filter_map(|command| command.strip_prefix("holdfast "));
            found.extend(commands.map(str::to_owned));
        } else {
            let quoted = line.split('`').skip(1).step_by(2);
            found.extend(quoted.filter_map(|code| code.strip_prefix("holdfast ")).map(str::to_owned));
        }
    }
    found
}

/// A cache of each subcommand's `--help` output.
#[derive(Default)]
struct Manual(BTreeMap<Vec<String>, Option<String>>);

impl Manual {
    /// None if there is no such subcommand.
    fn page(&mut self, command: &[&str]) -> Option<&str> {
        let key: Vec<String> = command.iter().map(|&word| word.to_owned()).collect();
        let page = self.0.entry(key).or_insert_with(|| {
            let output = Command::new(holdfast()).args(command).arg("--help").output().expect("it runs");
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        });
        page.as_deref()
    }

    /// Describes what is wrong with the arguments of a `holdfast` command, if anything.
    fn finding(&mut self, line: &str) -> Option<String> {
        let words: Vec<&str> = line.split_whitespace().take_while(|word| !ENDS.contains(word)).collect();
        let is_name = |word: &&&str| word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        let first = words.iter().take(1).find(is_name)?;
        let missing = |command: &[&str]| Some(format!("no command `{}`", command.join(" ")));
        let Some(page) = self.page(&[first]) else { return missing(&[first]) };
        let has_subcommands = page.contains("<COMMAND>");
        let second = words.get(1).filter(|word| has_subcommands && is_name(word));
        let command: Vec<&str> = std::iter::once(*first).chain(second.copied()).collect();
        let Some(page) = self.page(&command) else { return missing(&command) };
        let options = words.iter().filter_map(|word| word.strip_prefix("--"));
        let names = options.map(|option| option.split(|c: char| !c.is_ascii_lowercase() && c != '-').next());
        let mut unknown = names.flatten().filter(|name| {
            let option = format!("--{name}");
            !page.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').any(|word| word == option)
        });
        unknown.next().map(|name| format!("`{}` has no option --{name}", command.join(" ")))
    }
}

#[test]
fn commands_and_options_that_the_documents_show_exist() {
    let mut manual = Manual::default();
    let mut findings = Vec::new();
    let mut count = 0;
    for path in documents() {
        let text = std::fs::read_to_string(&path).expect("a document is text");
        for line in command_lines(&text) {
            count += 1;
            let name = path.strip_prefix(root()).unwrap_or(Path::new(""));
            findings.extend(manual.finding(&line).map(|it| format!("{}: {line}: {it}", name.display())));
        }
    }
    assert!(count > 100, "only {count} commands were found");
    assert!(findings.is_empty(), "commands that do not exist:\n  {}", findings.join("\n  "));
}
