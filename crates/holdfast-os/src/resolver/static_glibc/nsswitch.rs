//! The `hosts` line of `/etc/nsswitch.conf`.

use std::fmt;

/// The sources that glibc 2.34 and newer contain.
const BUILT_IN: [&str; 2] = ["files", "dns"];

/// The sources of host names, in the order in which they are queried. It is never empty.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Sources(Vec<Source>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Source {
    name: String,
    /// The text in brackets after the name, such as `NOTFOUND=return`.
    actions: Option<String>,
}

impl Sources {
    /// Parses the contents of the file. As in glibc, the last `hosts` line counts.
    pub(super) fn parse(file: &str) -> Self {
        let is_separator = |character: char| character == ':' || character.is_ascii_whitespace();
        let list = file.lines().rev().find_map(|line| {
            let (database, list) = line.split('#').next()?.trim_ascii_start().split_once(is_separator)?;
            (database == "hosts").then(|| list.trim_start_matches(is_separator))
        });
        let mut rest = list.unwrap_or_default();
        Self::or_default(std::iter::from_fn(|| Source::take(&mut rest)).collect())
    }

    fn or_default(sources: Vec<Source>) -> Self {
        if sources.is_empty() { Self::default() } else { Self(sources) }
    }

    /// Returns the list without its modules and their actions, or the default list if it has only modules.
    pub(super) fn built_in(&self) -> Self {
        Self::or_default(self.0.iter().filter(|source| source.is_built_in()).cloned().collect())
    }

    pub(super) fn module_names(&self) -> Vec<&str> {
        self.0.iter().filter(|source| !source.is_built_in()).map(|source| source.name.as_str()).collect()
    }

    /// Returns the remaining sources if the list starts with `first`, and every failure of `first` continues to them.
    pub(super) fn after(&self, first: &Self) -> Option<Self> {
        let rest = self.0.strip_prefix(first.0.as_slice())?;
        let always_continues = first.0.iter().all(|source| source.actions.is_none());
        (always_continues && !rest.is_empty()).then(|| Self(rest.to_vec()))
    }

    /// Whether a name in `/etc/hosts` is resolved without any other source.
    pub(super) fn starts_with_files(&self) -> bool {
        self.0.first().is_some_and(|source| source.name == "files" && source.actions.is_none())
    }
}

impl Default for Sources {
    fn default() -> Self {
        Self(BUILT_IN.map(|name| Source { name: name.into(), actions: None }).into())
    }
}

impl fmt::Display for Sources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, Source { name, actions }) in self.0.iter().enumerate() {
            write!(f, "{}{name}", if at == 0 { "" } else { " " })?;
            if let Some(actions) = actions {
                write!(f, " [{actions}]")?;
            }
        }
        Ok(())
    }
}

impl Source {
    /// Removes the first source from `list`.
    fn take(list: &mut &str) -> Option<Self> {
        let name =
            list.split(|character: char| character == '[' || character.is_ascii_whitespace()).next()?;
        let rest = list[name.len()..].trim_ascii_start();
        let bracketed = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        *list = bracketed.map_or(rest, |(_, rest)| rest.trim_ascii_start());
        let actions = bracketed.map(|(actions, _)| actions.to_owned());
        (!name.is_empty()).then(|| Self { name: name.into(), actions })
    }

    fn is_built_in(&self) -> bool {
        BUILT_IN.contains(&self.name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_sources_keep_their_order_and_their_own_actions() {
        for (file, built_in) in [
            ("hosts: files mdns4_minimal [NOTFOUND=return] dns myhostname", "files dns"),
            ("hosts:dns[ !UNAVAIL=return ]resolve\tfiles\r\n", "dns [ !UNAVAIL=return ] files"),
            ("  hosts : files myhostname # dns", "files"),
            ("hosts: files\nhosts: dns\n#hosts: ldap\nhostsx: ldap\npasswd: files systemd", "dns"),
        ] {
            assert_eq!(Sources::parse(file).built_in().to_string(), built_in, "{file}");
        }
    }

    #[test]
    fn a_missing_or_malformed_list_never_leaves_a_module_or_an_empty_list() {
        for file in [
            "",
            "hosts:",
            "hosts: resolve",
            "hosts: [NOTFOUND=return] ldap",
            "hosts: files dns [ldap",
            "hosts: é",
        ] {
            assert_eq!(Sources::parse(file).built_in().to_string(), "files dns", "{file}");
        }
    }
}
