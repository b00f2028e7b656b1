//! Which keys move.

use holdfast_redis::glob_matches;

/// The keys that nodes write to the upstream for their own use. They never move.
pub(super) const OWN_PREFIX: &str = "holdfast:move:";
/// How many keys a message names.
const NAMED_MAX: usize = 5;

/// Patterns of Redis' `SCAN`. They hold in every database.
#[derive(Clone, Debug)]
pub(crate) struct Patterns(pub(crate) Vec<String>);

impl Patterns {
    pub(crate) fn matches(&self, name: &[u8]) -> bool {
        !name.starts_with(OWN_PREFIX.as_bytes())
            && self.0.iter().any(|pattern| glob_matches(pattern.as_bytes(), name))
    }

    /// Every matching name begins with exactly one of these.
    pub(super) fn prefixes(&self) -> Vec<&str> {
        let mut prefixes: Vec<_> =
            self.0.iter().filter_map(|pattern| pattern.split(['*', '?', '[', '\\']).next()).collect();
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(*shorter));
        prefixes
    }
}

/// The first names in quotes, for a message. None if there are none.
pub(crate) fn name_some(names: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Option<String> {
    let quoted = |name: &[u8]| match str::from_utf8(name) {
        Ok(text) => format!("\"{:.100}\"", text.escape_debug().to_string()),
        Err(_) => format!("\"{:.100}\"", name.escape_ascii().to_string()),
    };
    let mut names = names.into_iter();
    let first: Vec<_> = names.by_ref().take(NAMED_MAX).map(|name| quoted(name.as_ref())).collect();
    let rest = if names.next().is_some() { " and more" } else { "" };
    (!first.is_empty()).then(|| first.join(", ") + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_do_not_overlap_because_redis_refuses_that() {
        let patterns = Patterns(["lock:a?", "fence", "lock*", "lock-[ab]"].map(String::from).into());
        assert_eq!(patterns.prefixes(), ["fence", "lock"]);
    }
}
