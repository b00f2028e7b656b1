//! The values of a TOML text with their lines, and the errors that name them.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::policy::check_caller_name;

const QUOTA_MAX: u32 = 1_000_000_000;
/// How many characters of a name or a value an error repeats.
const SHOWN_MAX: usize = 80;

/// An error in an access policy. It never includes an API key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {field}{}{problem}", if field.is_empty() { "" } else { ": " })]
pub struct TextError {
    /// Counted from 1.
    pub line: usize,
    /// The path of the field, such as `billing.most.holds`. It is empty if the error is not about one field.
    pub field: String,
    /// What is wrong, and what is allowed.
    pub problem: String,
}

/// A part of the text, shortened and safe to print on a terminal.
pub(super) fn shown(text: &str) -> String {
    text.chars().take(SHOWN_MAX).flat_map(char::escape_debug).collect()
}

/// The text and the offsets of its line feeds.
pub(super) struct Source<'a> {
    text: &'a str,
    line_ends: Vec<usize>,
}

impl<'a> Source<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, line_ends: text.match_indices('\n').map(|(offset, _)| offset).collect() }
    }

    pub(super) fn line(&self, offset: usize) -> usize {
        1 + self.line_ends.partition_point(|end| *end < offset)
    }

    /// The fields of a table, in the order of the text.
    pub(super) fn fields(&'a self, parent: &str, table: &'a DeTable<'a>) -> Vec<(&'a str, Field<'a>)> {
        let mut fields = Vec::new();
        for (key, value) in table {
            let name: &str = key.get_ref();
            let path = format!("{parent}{}", shown(name));
            fields.push((
                name,
                Field { source: self, path, line: self.line(key.span().start), value: value.get_ref() },
            ));
        }
        fields.sort_by_key(|(_, field)| field.line);
        fields
    }

    /// TOML syntax errors have no field name, so this reports the first word of the line instead.
    pub(super) fn syntax_error(&self, error: &toml::de::Error) -> TextError {
        let line = self.line(error.span().map_or(0, |span| span.start));
        let content =
            self.text.lines().nth(line - 1).unwrap_or_default().trim_start_matches([' ', '\t', '[']);
        let word = content.split(['=', ']', ' ']).next().filter(|word| check_caller_name(word).is_ok());
        let hint = content.chars().find_map(pasted_character).unwrap_or_default();
        TextError {
            line,
            field: word.unwrap_or_default().into(),
            problem: format!("the policy is not valid TOML: {}{hint}", error.message()),
        }
    }
}

/// Names a character that web pages and word processors put in the place of a plain one.
fn pasted_character(character: char) -> Option<String> {
    let (name, advice) = match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "replace it with a plain space"),
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' => ("an invisible character", "remove it"),
        '\u{2018}'..='\u{201f}' => ("a typographic quote", "replace it with a plain quote"),
        _ if character.is_whitespace() && !character.is_ascii() => {
            ("a special space", "replace it with a plain space")
        }
        _ => return None,
    };
    Some(format!("; this line has {name} (U+{:04X}): {advice}", u32::from(character)))
}

/// A value and its place in the text.
pub(super) struct Field<'a> {
    source: &'a Source<'a>,
    path: String,
    pub(super) line: usize,
    pub(super) value: &'a DeValue<'a>,
}

impl<'a> Field<'a> {
    pub(super) fn flag(&self) -> Result<bool, TextError> {
        self.value.as_bool().ok_or_else(|| self.error("must be true or false, without quotes"))
    }

    pub(super) fn count(&self, min: u32) -> Result<u32, TextError> {
        let number = self
            .value
            .as_integer()
            .and_then(|number| u32::from_str_radix(number.as_str(), number.radix()).ok());
        number.filter(|number| (min..=QUOTA_MAX).contains(number)).ok_or_else(|| {
            self.error(format!("must be a whole number from {min} to {QUOTA_MAX}; leave it out for no limit"))
        })
    }

    /// The strings of a list, each with its line.
    pub(super) fn strings(&self, allowed: &str) -> Result<Vec<(&'a str, usize)>, TextError> {
        let wrong = |line| self.error_at(line, format!("must be a list of {allowed}"));
        let string = |item: &'a Spanned<DeValue<'a>>| {
            let line = self.source.line(item.span().start);
            item.get_ref().as_str().map(|text| (text, line)).ok_or_else(|| wrong(line))
        };
        self.value.as_array().ok_or_else(|| wrong(self.line))?.iter().map(string).collect()
    }

    /// The elements of a list, each with its line, or else the value itself.
    pub(super) fn elements(&self) -> Vec<Field<'a>> {
        let element = |line, value| Field { source: self.source, path: self.path.clone(), line, value };
        match self.value.as_array() {
            Some(list) => {
                list.iter().map(|item| element(self.source.line(item.span().start), item.get_ref())).collect()
            }
            None => vec![element(self.line, self.value)],
        }
    }

    pub(super) fn table(&self, problem: &str) -> Result<Vec<(&'a str, Field<'a>)>, TextError> {
        let table = self.value.as_table().ok_or_else(|| self.error(problem))?;
        Ok(self.source.fields(&format!("{}.", self.path), table))
    }

    pub(super) fn error(&self, problem: impl Into<String>) -> TextError {
        self.error_at(self.line, problem)
    }

    pub(super) fn error_at(&self, line: usize, problem: impl Into<String>) -> TextError {
        TextError { line, field: self.path.clone(), problem: problem.into() }
    }
}
