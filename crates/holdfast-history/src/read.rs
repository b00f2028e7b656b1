//! Reading a history.

use std::io::BufRead;

use crate::format::{Entry, Header};
use crate::history::{History, HistoryBuilder, HistoryError};

/// Reads a whole history. Empty lines are skipped. Unknown content is an error, except in a holder.
///
/// # Errors
/// Fails on unreadable or invalid input. The error includes the line number and, if known, the field.
pub fn read(input: impl BufRead) -> Result<History, HistoryError> {
    let mut header = None;
    let mut assembly = HistoryBuilder::default();
    for (line, text) in (1..).zip(input.lines()) {
        let fail = |why: String| HistoryError { line, why };
        let text = text.map_err(|error| fail(error.to_string()))?;
        if text.trim().is_empty() {
            continue;
        }
        if header.is_none() {
            header = Some(read_header(&text).map_err(fail)?);
        } else {
            let entry: Entry = serde_json::from_str(&text).map_err(|error| fail(parser_message(&error)))?;
            assembly.add(entry).map_err(fail)?;
        }
    }
    let nothing = || HistoryError { line: 1, why: "holdfast_history: the header is missing".into() };
    Ok(assembly.finish(header.ok_or_else(nothing)?))
}

/// Checks the version first, because a newer format may have unknown fields.
fn read_header(text: &str) -> Result<Header, String> {
    #[derive(serde::Deserialize)]
    struct Version {
        holdfast_history: u32,
    }
    let version: Version = serde_json::from_str(text)
        .map_err(|error| format!("not a history file: {}", parser_message(&error)))?;
    let known = Header { version: version.holdfast_history, ..Header::of_many_clocks() };
    known.check()?;
    serde_json::from_str(text).map_err(|error| parser_message(&error))
}

/// The parser's message without its line number, which is always 1.
fn parser_message(error: &serde_json::Error) -> String {
    error.to_string().replace(" at line 1 column ", " at column ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = r#"{"holdfast_history":1,"clock":"m"}"#;
    const INVOKE: &str =
        r#"{"invoke":{"id":1,"process":"a","at_ns":5,"node":"n","request":{"read":{"lock":"db"}}}}"#;

    fn error_of(lines: &[&str]) -> String {
        read(lines.join("\n").as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn an_invocation_without_a_completion_has_an_unknown_outcome() {
        let history = read([HEADER, "", INVOKE].join("\n").as_bytes()).unwrap();
        assert_eq!(history.operations.len(), 1);
        assert_eq!(history.operations[0].until(), u64::MAX);
    }

    #[test]
    fn a_parse_error_names_its_line_and_field() {
        let complete = r#"{"complete":{"id":1,"at_ns":9,"outcome":{"ok":{"released":{"fence":1}}}}}"#;
        for (lines, line, word) in [
            (vec![""], 1, "header is missing"),
            (vec!["Jepsen"], 1, "not a history file"),
            (vec![r#"{"holdfast_history":7,"shards":[]}"#], 1, "version 7"),
            (vec![r#"{"holdfast_history":1,"clock":null,"shards":[]}"#], 1, "shards"),
            (vec![HEADER, INVOKE, INVOKE], 3, "id:"),
            (vec![HEADER, "", complete], 3, "id:"),
            (vec![HEADER, INVOKE, complete], 3, "outcome:"),
            (vec![HEADER, r#"{"session":{}}"#], 2, "session"),
            (vec![HEADER, r#"{"note":{"at_ns":"soon"}}"#], 2, "at column"),
        ] {
            let error = error_of(&lines);
            assert!(error.starts_with(&format!("line {line}: ")), "{error}");
            assert!(error.contains(word), "{error}");
        }
    }

    #[test]
    fn a_completion_before_its_invocation_is_rejected() {
        let complete = r#"{"complete":{"id":1,"at_ns":4,"outcome":{"unknown":{}}}}"#;
        assert!(error_of(&[HEADER, INVOKE, complete]).starts_with("line 3: at_ns:"));
    }
}
