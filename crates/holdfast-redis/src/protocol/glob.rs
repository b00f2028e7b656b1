//! The patterns of `SCAN`, `KEYS` and `PSUBSCRIBE`.

/// Whether `text` matches a pattern with `*`, `?`, `[a-c]`, `[^a]` and `\`.
///
/// Only the last `*` is ever tried again, so the time is at most the product of the lengths.
pub fn glob_matches(pattern: &[u8], text: &[u8]) -> bool {
    glob_matches_within(pattern, text, &mut { u64::MAX })
}

/// Like [`glob_matches`], and subtracts its steps from `work_left`. If that reaches 0, the result means nothing.
pub fn glob_matches_within(mut pattern: &[u8], mut text: &[u8], work_left: &mut u64) -> bool {
    let mut after_star: Option<(&[u8], &[u8])> = None;
    while let [byte, rest_of_text @ ..] = text {
        *work_left = work_left.saturating_sub(1);
        if *work_left == 0 || pattern == b"*" {
            break;
        }
        if let [b'*', rest @ ..] = pattern {
            pattern = rest;
            after_star = Some((pattern, text));
        } else if let Some(rest) = match_one(pattern, *byte, work_left) {
            (pattern, text) = (rest, rest_of_text);
        } else if let Some((rest, [_, later @ ..])) = after_star {
            (pattern, text) = (rest, later);
            after_star = Some((pattern, text));
        } else {
            return false;
        }
    }
    let stars = pattern.iter().take_while(|byte| **byte == b'*').count();
    *work_left = work_left.saturating_sub(stars as u64);
    stars == pattern.len()
}

/// Returns the pattern without its first element, if that matches `byte`.
fn match_one<'a>(pattern: &'a [u8], byte: u8, work_left: &mut u64) -> Option<&'a [u8]> {
    let (matches, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (has, rest) = class_has(class, byte);
            (!has, rest)
        }
        [b'[', class @ ..] => class_has(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    };
    *work_left = work_left.saturating_sub((pattern.len() - rest.len() - 1) as u64);
    matches.then_some(rest)
}

/// Whether a class has `byte`, and the pattern after the class. A class without `]` ends with the pattern.
fn class_has(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut has = false;
    loop {
        let (from, to, rest) = match class {
            [] => return (has, class),
            [b']', rest @ ..] => return (has, rest),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        has |= (*from..=*to).contains(&byte);
        class = rest;
    }
}
