//! `holdfast config-reference`: the table of a node's options in `docs/reference/configuration.md`, from their definitions.
//!
//! The help of an option is its text there, too. Its first paragraph may end with `[default: VALUE]`.

use clap::builder::StyledStr;
use clap::{Arg, ArgAction, Command};
use holdfast_server::ServeOptions;
use serde_json::Value;

use crate::output;
use crate::output::exit::Failure;

const HEAD: &str = "\
| Flag | Environment | Key in the file | Default | Description |
| --- | --- | --- | --- | --- |
";

/// Prints the table.
pub(crate) fn run(cli: Command) -> Result<(), Failure> {
    output::bytes_and_newline(table(cli).as_bytes())
}

fn table(cli: Command) -> String {
    let rows = options(cli).iter().map(row).collect::<String>();
    format!("{HEAD}{rows}")
}

/// All options of `serve`, those of every command included, in the order of their definition.
fn options(mut cli: Command) -> Vec<Arg> {
    cli.build();
    let serve = cli.find_subcommand("serve").expect("the `serve` command exists");
    let has_a_name = |arg: &&Arg| arg.get_long().is_some_and(|name| !matches!(name, "help" | "version"));
    serve.get_arguments().filter(has_a_name).cloned().collect()
}

/// The keys that a configuration file may have.
fn keys() -> Vec<String> {
    match serde_json::to_value(ServeOptions::default()) {
        Ok(Value::Object(options)) => options.into_iter().map(|(key, _)| key).collect(),
        other => unreachable!("options are a list of keys, not {other:?}"),
    }
}

fn row(option: &Arg) -> String {
    let flag = flag(option);
    let key = key(option);
    let shown = match option.get_value_names() {
        Some([value]) if takes_value(option) => format!("{flag} {value}"),
        _ => flag,
    };
    let variable = option.get_env().unwrap_or_default().to_string_lossy().into_owned();
    let key = if keys().contains(&key) { format!("`{key}`") } else { "–".into() };
    let (default, text) = (default(option), text(option).replace('|', "\\|"));
    format!("| `{shown}` | `{variable}` | {key} | {default} | {text} |\n")
}

fn flag(option: &Arg) -> String {
    format!("--{}", option.get_long().unwrap_or_default())
}

fn key(option: &Arg) -> String {
    option.get_long().unwrap_or_default().replace('-', "_")
}

fn takes_value(option: &Arg) -> bool {
    !matches!(option.get_action(), ArgAction::SetTrue)
}

fn plain(help: Option<&StyledStr>) -> String {
    help.map(ToString::to_string).unwrap_or_default()
}

/// Splits the bracketed note off the end of the first paragraph.
fn note(help: &str) -> (Option<&str>, &str) {
    match help.strip_suffix(']').and_then(|rest| rest.rsplit_once(" [")) {
        Some((text, note)) => (Some(note), text),
        None => (None, help),
    }
}

/// The default, if it is a literal value and not a description.
fn literal_default(option: &Arg) -> Option<String> {
    let help = plain(option.get_help());
    let default = note(&help).0?.strip_prefix("default: ")?;
    (!default.contains(' ')).then(|| default.to_owned())
}

#[cfg(test)]
fn is_required(option: &Arg) -> bool {
    note(&plain(option.get_help())).0 == Some("default: none, required")
}

fn default(option: &Arg) -> String {
    if let Some(value) = literal_default(option) {
        return format!("`{value}`");
    }
    let help = plain(option.get_help());
    match note(&help).0 {
        Some(default) => default.trim_start_matches("default: ").to_owned(),
        None if takes_value(option) => "none".into(),
        None => "`false`".into(),
    }
}

/// The help, without what the column of defaults says.
fn text(option: &Arg) -> String {
    let (short, long) = (plain(option.get_help()), plain(option.get_long_help()));
    let more = long.split_once("\n\n").map(|(_, more)| more.split_whitespace().collect::<Vec<_>>().join(" "));
    let first = note(&short).1;
    more.map_or_else(|| first.into(), |more| format!("{first}. {}", more.trim_end_matches('.')))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::{CommandFactory, Parser};
    use holdfast_server::ServeConfig;

    use super::*;
    use crate::cli::{Cli, Command};
    use crate::commands::node::serve;

    /// Parses a command line of `required` followed by `more`.
    fn config(required: &[&str], more: &[&str]) -> Result<ServeConfig, Failure> {
        let line = ["holdfast", "serve"].iter().chain(required).chain(more);
        let cli = Cli::try_parse_from(line).unwrap();
        let Command::Serve(args) = cli.command else { panic!("it says serve") };
        serve::options(*args, cli.log)?.resolve().map_err(|error| Failure::usage(error.to_string()))
    }

    const REQUIRED: [&str; 4] = ["--node-id", "1", "--data-dir", "d"];

    #[test]
    fn the_documented_option_table_matches_the_generated_table() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/configuration.md");
        let document = std::fs::read_to_string(path).unwrap();
        // The page states the rule for variables and keys once, and omits their columns.
        let shorten = |row: &str| {
            let cells: Vec<_> = row.splitn(5, '|').collect();
            ["", cells[1], cells[4]].join("|")
        };
        let rows: String = table(Cli::command()).split_inclusive('\n').map(shorten).collect();
        assert!(
            document.contains(&format!("\n\n{rows}\n")),
            "docs/reference/configuration.md is behind the options: run scripts/generate-docs. They are:\n{}",
            table(Cli::command())
        );
    }

    #[test]
    fn every_option_has_an_environment_variable_and_a_file_key_and_vice_versa() {
        let keys = keys();
        for option in options(Cli::command()) {
            let (flag, key) = (flag(&option), key(&option));
            let variable = format!("HOLDFAST_{}", key.to_ascii_uppercase());
            assert_eq!(option.get_env().and_then(|name| name.to_str()), Some(variable.as_str()), "{flag}");
            assert!(keys.contains(&key) || flag == "--config", "{flag} has no key {key} in the file");
            assert!(!text(&option).is_empty(), "{flag} has no text");
        }
        let given: Vec<_> = options(Cli::command()).iter().map(key).collect();
        let missing: Vec<_> = keys.iter().filter(|key| !given.contains(key)).collect();
        assert!(missing.is_empty(), "keys of the file without a flag: {missing:?}");
    }

    #[test]
    fn documented_defaults_are_the_real_defaults() {
        let left_out = config(&REQUIRED, &[]).unwrap();
        let mut count = 0;
        for option in options(Cli::command()) {
            if let Some(value) = literal_default(&option) {
                count += 1;
                let given = config(&REQUIRED, &[&flag(&option), &value]).unwrap();
                assert_eq!(given, left_out, "{} {value}", flag(&option));
            }
        }
        assert!(count > 3, "the defaults were not found");
    }

    #[test]
    fn options_documented_as_required_are_required() {
        let mut required = Vec::new();
        for option in options(Cli::command()).iter().filter(|option| is_required(option)) {
            let flag = flag(option);
            let at = REQUIRED.iter().position(|word| *word == flag).unwrap();
            let others = [&REQUIRED[..at], &REQUIRED[at + 2..]].concat();
            assert!(config(&others, &[]).unwrap_err().message.starts_with(&flag), "{flag}");
            required.push(flag);
        }
        assert_eq!(required.len(), REQUIRED.len() / 2);
    }
}
