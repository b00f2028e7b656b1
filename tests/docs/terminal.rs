//! Runs the `console` blocks of a page, and compares the output with what the page shows.
//!
//! Numbers, sizes and ids may differ. A last line `…` stands for further output. A command without shown output must
//! succeed.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use holdfast_tests::holdfast;
use tempfile::TempDir;

/// Fences and tokens have at least this many characters.
const ID_LEN_MIN: usize = 15;

/// A shell in an empty directory. Variables persist between commands.
pub(crate) struct Terminal {
    directory: TempDir,
    endpoint: String,
    /// Maps the page's addresses, paths, fences and tokens to those of this run.
    replacements: BTreeMap<String, String>,
    /// Nodes and event streams, which never exit by themselves.
    background: Vec<Child>,
}

impl Terminal {
    pub(crate) fn new(endpoint: String) -> Self {
        let directory = TempDir::new().unwrap();
        std::fs::write(directory.path().join("variables"), "").unwrap();
        Self { directory, endpoint, replacements: BTreeMap::new(), background: Vec::new() }
    }

    pub(crate) fn replace(&mut self, shown: &str, actual: &str) {
        self.replacements.insert(shown.to_owned(), actual.to_owned());
    }

    /// Returns the first difference as the error.
    pub(crate) fn play(&mut self, markdown: &str) -> Result<(), String> {
        let examples = examples(markdown);
        assert!(!examples.is_empty(), "no example in {markdown}");
        examples.iter().try_for_each(|(command, shown)| self.run(command, shown))
    }

    pub(crate) fn run(&mut self, command: &str, shown: &str) -> Result<(), String> {
        let command =
            self.replacements.iter().fold(command.to_owned(), |it, (from, to)| it.replace(from, to));
        assert!(!command.contains("10.0.0."), "an address is not the test's own: {command}");
        if ["holdfast serve", "holdfast watch", "curl -N"].iter().any(|it| command.starts_with(it)) {
            let printed = self.spawn(&command, shown.lines().count());
            return self.compare(shown, &printed).then_some(()).ok_or(format!("{command}: {printed}"));
        }
        let output = self.shell(&format!("{command} || exit\nexport -p >variables")).output().unwrap();
        let printed = if shown.starts_with("holdfast:") { &output.stderr } else { &output.stdout };
        let is_correct = match shown {
            "" => output.status.success(),
            _ => self.compare(shown, &String::from_utf8_lossy(printed)),
        };
        is_correct.then_some(()).ok_or(format!("{command}: {output:?}"))
    }

    /// Starts a command in the background, and returns its first lines.
    fn spawn(&mut self, command: &str, lines: usize) -> String {
        self.background.push(self.shell(&format!("exec {command}")).stdout(Stdio::piped()).spawn().unwrap());
        let stdout = self.background.last_mut().unwrap().stdout.as_mut().unwrap();
        BufReader::new(stdout).lines().take(lines).map(|line| line.unwrap() + "\n").collect()
    }

    fn shell(&self, lines: &str) -> Command {
        let mut command = shell(&format!("set -a; . ./variables\n{lines}"));
        command
            .current_dir(&self.directory)
            .env("HOLDFAST_ENDPOINTS", &self.endpoint)
            .env("HOLDFAST_TIMEOUT", "60s");
        command
    }

    /// Also records the fences and tokens of this run, for later commands.
    fn compare(&mut self, shown: &str, printed: &str) -> bool {
        let (expected, mut actual) = (words(shown), words(printed));
        if shown.ends_with("…\n") {
            actual.truncate(expected.len());
        }
        let pairs = || expected.iter().zip(&actual);
        for (shown, actual) in pairs().filter(|(shown, _)| is_number(shown) && shown.len() >= ID_LEN_MIN) {
            self.replace(shown, actual);
        }
        let is_unit = |word: &str| ["B", "KiB", "MiB", "GiB", "TiB"].contains(&word);
        expected.len() == actual.len()
            && pairs().all(|(a, b)| a == b || (is_number(a) && is_number(b)) || (is_unit(a) && is_unit(b)))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        for child in &mut self.background {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A shell that has the program under test in its `PATH`.
pub(crate) fn shell(lines: &str) -> Command {
    let path = format!("{}:{}", holdfast().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("sh");
    command.args(["-ec", lines]).env("PATH", path);
    command
}

/// Each command with its shown output.
fn examples(markdown: &str) -> Vec<(String, String)> {
    let markdown = markdown.replace("\\\n", " ");
    let blocks = markdown.split("```console\n").skip(1).map(|rest| rest.split("```").next().unwrap().trim());
    let mut examples = Vec::new();
    for line in blocks.flat_map(str::lines).map(str::trim) {
        match line.strip_prefix("$ ") {
            Some(command) => examples.push((command.to_owned(), String::new())),
            None => examples.last_mut().unwrap().1.extend([line, "\n"]),
        }
    }
    examples
}

fn words(text: &str) -> Vec<&str> {
    text.split(|c: char| !c.is_alphanumeric() && !"._".contains(c)).filter(|word| !word.is_empty()).collect()
}

/// A number, a duration or a hexadecimal id.
fn is_number(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit())
        || (word.len() >= 8 && word.chars().all(|c| c.is_ascii_hexdigit()))
}

#[test]
fn an_example_fails_if_its_words_differ_or_its_command_fails() {
    let mut terminal = Terminal::new(String::new());
    assert_eq!(terminal.run("echo held for 2.5s", "held for 38ms\n"), Ok(()));
    for (command, shown) in
        [("echo free", "held\n"), ("echo held twice", "held\n"), ("true", "held\n…\n"), ("false", "")]
    {
        assert!(terminal.run(command, shown).is_err(), "{command}");
    }
}
