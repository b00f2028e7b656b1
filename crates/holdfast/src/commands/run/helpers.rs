//! Recognises the helpers, which have no work to lose but may run for a long time. `holdfast lock` stops them after a
//! successful command instead of waiting for them.
//!
//! The list is exact, and the manual names every entry. Any other process may be working, including a helper's child.

use holdfast_os::Process;

/// The short options that take a value.
const TAIL_VALUES: &str = "cns";
const SSH_VALUES: &str = "BDEFIJLOPQRSWbceilmopw";

/// Whether a process is `sleep`, `tail -f`, `ssh -W`, `ssh -N` or Git's credential cache.
pub(super) fn is_helper(process: &Process) -> bool {
    holdfast_os::arguments(process.pid)
        .is_some_and(|words| is_helper_command(&words.iter().map(String::as_str).collect::<Vec<_>>()))
}

/// Whether a process is `tee`. It is no helper, because it may still be writing. However, it cannot exit while a helper
/// keeps its input open.
pub(super) fn is_tee(process: &Process) -> bool {
    let path = holdfast_os::arguments(process.pid).and_then(|words| words.into_iter().next());
    path.is_some_and(|path| path.rsplit('/').next() == Some("tee"))
}

fn is_helper_command(words: &[&str]) -> bool {
    let Some((path, arguments)) = words.split_first() else { return false };
    match path.rsplit('/').next() {
        // A shell that has work to do after its `sleep` is still running, and is no helper.
        Some("sleep") => true,
        Some("tail") => {
            let is_follow = |word: &&str| word.split('=').next() == Some("--follow");
            arguments.iter().any(is_follow)
                || short_options(arguments, TAIL_VALUES, usize::MAX).contains(['f', 'F'])
        }
        // The remote command follows the host, and has options of its own.
        Some("ssh") => short_options(arguments, SSH_VALUES, 1).contains(['N', 'W']),
        Some("git") => arguments.first() == Some(&"credential-cache--daemon"),
        Some("git-credential-cache--daemon") => true,
        _ => false,
    }
}

/// The letters of the short options, as `getopt` reads them. Options may follow up to `operands_max` operands.
fn short_options(arguments: &[&str], with_value: &str, operands_max: usize) -> String {
    let (mut letters, mut operands) = (String::new(), 0);
    let mut words = arguments.iter().take_while(|word| **word != "--");
    while operands <= operands_max
        && let Some(word) = words.next()
    {
        match word.strip_prefix('-') {
            None => operands += 1,
            Some(long) if long.starts_with('-') => {}
            Some(cluster) => {
                let end = cluster.find(|letter| with_value.contains(letter)).map(|at| at + 1);
                letters.push_str(&cluster[..end.unwrap_or(cluster.len())]);
                if end == Some(cluster.len()) {
                    words.next();
                }
            }
        }
    }
    letters
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_helper(line: &str) -> bool {
        is_helper_command(&line.split_whitespace().collect::<Vec<_>>())
    }

    #[test]
    fn the_helpers_of_the_manual_are_recognised_in_each_spelling() {
        for line in [
            "sleep 3600",
            "/bin/sleep infinity",
            "tail -f log",
            "/usr/bin/tail -n 0 -F a b",
            "tail -qfn0 log",
            "tail log -100f",
            "tail --follow=name log",
            "ssh -W [db]:22 bastion",
            "ssh -l deploy -Wdb:22 bastion",
            "ssh -nNL 5432:db:5432 bastion",
            "ssh -i key bastion -L 5432:db:5432 -N",
            "/usr/lib/git-core/git credential-cache--daemon /run/socket",
            "git-credential-cache--daemon /run/socket",
        ] {
            assert!(is_helper(line), "{line}");
        }
    }

    #[test]
    fn a_process_that_may_be_working_is_no_helper() {
        for line in [
            "",
            "tail -n +2 file",
            "tail --files -- -f",
            "retail -f",
            "sh -c sleep 60; ./upload",
            "tee log",
            "sh -c tail -f log",
            "ssh db ./backup",
            "ssh db wget -N url",
            "ssh -J bastion db -- -N",
            "ssh -lNick -oUser=Walter -i -N db ./backup",
            "git push credential-cache--daemon",
        ] {
            assert!(!is_helper(line), "{line}");
        }
    }
}
