//! The environment variable through which `holdfast lock` tells its child process which locks it holds.

use holdfast_api::Fenced;

/// The variable that lists the holds of all enclosing `holdfast lock` commands, innermost first. Each line is `FENCE NAME`.
pub const HOLDS_VARIABLE: &str = "HOLDFAST_HOLDS";

/// Parses the value of [`HOLDS_VARIABLE`].
pub(crate) fn outer_holds(text: &str) -> Vec<Fenced> {
    text.lines().filter_map(|line| hold(line.split_once(' ')?)).collect()
}

fn hold((fence, name): (&str, &str)) -> Option<Fenced> {
    Some(Fenced { name: name.to_owned(), fence: fence.parse().ok()? })
}

/// The value of [`HOLDS_VARIABLE`] for a child process: this program's `own` holds, then the `outer` ones.
pub fn holds_text<'a>(own: &'a [Fenced], outer: &'a [Fenced]) -> String {
    let lines = own.iter().chain(outer).map(|Fenced { name, fence }| format!("{fence} {name}"));
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fenced(name: &str, fence: u64) -> Fenced {
        Fenced { name: name.into(), fence }
    }

    #[test]
    fn a_child_reads_the_holds_that_its_parent_lists() {
        let (own, outer) = ([fenced("a b", 9), fenced("c", 10)], [fenced("d", 7)]);
        let read = outer_holds(&holds_text(&own, &outer));
        assert_eq!(read, [fenced("a b", 9), fenced("c", 10), fenced("d", 7)]);
    }
}
