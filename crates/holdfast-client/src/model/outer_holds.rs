//! The environment variables through which `holdfast lock` tells its child process which locks it holds.

use holdfast_api::Fenced;

/// The variable that lists the holds of all enclosing `holdfast lock` commands, innermost first. Each line is `FENCE NAME`.
pub const HOLDS_VARIABLE: &str = "HOLDFAST_HOLDS";

/// Reads the holds from the environment. Version 0.1 of `holdfast lock` sets only `HOLDFAST_LOCK` and `HOLDFAST_FENCE`.
pub(crate) fn outer_holds(variable: impl Fn(&str) -> Option<String>) -> Vec<Fenced> {
    let listed = variable(HOLDS_VARIABLE).unwrap_or_default();
    let mut holds: Vec<_> = listed.lines().filter_map(|line| hold(line.split_once(' ')?)).collect();
    let own = variable("HOLDFAST_FENCE").zip(variable("HOLDFAST_LOCK"));
    match own.and_then(|(fence, name)| hold((&fence, &name))) {
        Some(own) if !holds.contains(&own) => holds.push(own),
        _ => {}
    }
    holds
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
        let text = holds_text(&own, &outer);
        let read = outer_holds(|name| (name == HOLDS_VARIABLE).then(|| text.clone()));
        assert_eq!(read, [fenced("a b", 9), fenced("c", 10), fenced("d", 7)]);
    }

    #[test]
    fn outer_holds_fall_back_to_the_parents_lock_and_fence_variables() {
        let own = [("HOLDFAST_LOCK", "a"), ("HOLDFAST_FENCE", "7")];
        let read = |own: &[(&str, &str)]| {
            let own = own.to_vec();
            outer_holds(|name| own.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).into()))
        };
        assert_eq!(read(&own), [fenced("a", 7)]);
        assert_eq!(read(&[("HOLDFAST_LOCK", "a"), ("HOLDFAST_FENCE", "")]), []);
        assert_eq!(read(&[]), []);
    }
}
