//! Durations as people write them, in every option of the program: `500ms`, `1.5s`, `1h30m`.

use std::time::Duration;

const UNITS_MS: [(&str, u128); 5] =
    [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// Parses one or more numbers, each with a unit (`ms`, `s`, `m`, `h`, `d`) and an optional decimal fraction.
///
/// # Errors
/// Fails on invalid syntax, fractional milliseconds, or a number of milliseconds that overflows 64 bits.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    if text.chars().all(is_number) && decimal(text).is_some() {
        return Err(format!("`{text}` has no unit: write {text}s for seconds or {text}ms for milliseconds"));
    }
    let invalid = || {
        format!(
            "`{text}` is not a duration: write numbers with units (ms, s, m, h, d), like 500ms, 1.5s or 1h30m"
        )
    };
    let mut rest = text;
    let mut total_ms: u64 = 0;
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let (numerator, denominator) = decimal(number).ok_or_else(invalid)?;
        let (_, unit_ms) = UNITS_MS.iter().find(|(name, _)| *name == unit).ok_or_else(invalid)?;
        let scaled = numerator.checked_mul(*unit_ms).ok_or_else(invalid)?;
        if !scaled.is_multiple_of(denominator) {
            return Err(format!("`{text}` is too precise: a duration is a whole number of milliseconds"));
        }
        let part_ms = u64::try_from(scaled / denominator).ok();
        total_ms = part_ms.and_then(|ms| total_ms.checked_add(ms)).ok_or_else(invalid)?;
        if after.is_empty() {
            return Ok(Duration::from_millis(total_ms));
        }
        rest = after;
    }
}

/// Digits with at most one point, as numerator and denominator.
fn decimal(number: &str) -> Option<(u128, u128)> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let denominator = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some((format!("{whole}{fraction}").parse().ok()?, denominator))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_sequence_of_numbers_with_units() {
        for (text, ms) in [
            ("500ms", 500),
            ("60s", 60_000),
            ("5m", 300_000),
            ("1d", 86_400_000),
            ("1h30m", 5_400_000),
            ("30m1h", 5_400_000),
            ("0s", 0),
            ("1m0s", 60_000),
            ("1.5s", 1_500),
            (".5s", 500),
            ("0.001h", 3_600),
            ("1m0.25s", 60_250),
            ("18446744073709551615ms", u64::MAX),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn a_bare_number_is_refused_with_the_two_likely_readings() {
        for text in ["60", "0", "1.5"] {
            let error = parse_duration(text).unwrap_err();
            assert!(error.contains(&format!("{text}s")) && error.contains(&format!("{text}ms")), "{error}");
        }
    }

    #[test]
    fn a_part_of_a_millisecond_is_refused_and_not_rounded() {
        for text in ["0.5ms", "1.0001s"] {
            assert!(parse_duration(text).unwrap_err().contains("whole number of milliseconds"), "{text}");
        }
    }

    #[test]
    fn a_malformed_or_overflowing_duration_is_refused_with_an_example() {
        let malformed =
            ["", "s", ".", ".s", "-1s", "+1s", "1.2.3s", "1,5s", "1 5s", "5M", "1h30", "0s0", "é"];
        let overflowing = ["18446744073709551616ms", "18446744073709551615ms1ms", "99999999999999999h"];
        for text in malformed.into_iter().chain(overflowing) {
            assert!(parse_duration(text).unwrap_err().contains("like 500ms"), "{text}");
        }
    }

    #[test]
    fn parsing_fuzzed_durations_never_panics_or_drops_a_component() {
        const PIECES: [&str; 9] = ["", "0", "15", "99999999999999999999", ".", "m", "s", "d", "é"];
        for number in 0..PIECES.len().pow(5) {
            let pieces = (0..5).map(|place| PIECES[number / PIECES.len().pow(place) % PIECES.len()]);
            let text: String = pieces.collect();
            if let Ok(duration) = parse_duration(&text) {
                assert_eq!(
                    parse_duration(&format!("1s{text}")),
                    Ok(duration + Duration::from_secs(1)),
                    "{text}"
                );
            }
        }
    }
}
