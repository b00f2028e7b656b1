//! Numbers as Redis reads and writes them.

/// Reads an integer in its one decimal form: no `+`, no spaces, no leading zeros.
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let (sign, digits) = match text {
        [b'0'] | [b'1'..=b'9', ..] => (1, text),
        [b'-', b'1'..=b'9', ..] => (-1, &text[1..]),
        _ => return None,
    };
    digits.iter().try_fold(0_i64, |number, byte| {
        let digit = i64::from(char::from(*byte).to_digit(10)?);
        number.checked_mul(10)?.checked_add(sign * digit)
    })
}

/// Reads a score or a timeout. Infinity must be spelled out, and NaN is refused.
pub(crate) fn parse_double(text: &[u8]) -> Option<f64> {
    let number: f64 = str::from_utf8(text).ok()?.parse().ok()?;
    let mut significand = text.iter().take_while(|byte| !matches!(byte, b'e' | b'E'));
    let is_out_of_range =
        (number.is_infinite() || number == 0.0) && significand.any(|byte| matches!(byte, b'1'..=b'9'));
    (!number.is_nan() && !is_out_of_range).then_some(number)
}

/// Writes the shortest text that reads back as `number`, with an exponent only where Redis has one.
pub fn format_double(number: f64) -> String {
    const PLAIN_INTEGER_MAX: f64 = (1_u64 << 62) as f64;
    if number.is_nan() {
        return "nan".to_owned();
    }
    if number.is_infinite() || number == 0.0 {
        return number.to_string();
    }
    if number.fract() == 0.0 && number.abs() <= PLAIN_INTEGER_MAX {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let (significand, exponent) = scientific.split_once('e').expect("this format has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is a small integer");
    let digits = significand.bytes().filter(u8::is_ascii_digit).count() as i32;
    let decimals = digits - 1 - exponent;
    let is_plain = if decimals <= 0 { exponent < digits + 7 } else { decimals < 7 || exponent.abs() < 4 };
    if is_plain { number.to_string() } else { format!("{significand}e{exponent:+}") }
}
