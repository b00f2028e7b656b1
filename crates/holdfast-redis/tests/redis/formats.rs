//! Replies, numbers and patterns.

use holdfast_redis::{Protocol, Reply, format_double, glob_matches, parse_integer};

fn encoded(reply: &Reply, protocol: Protocol) -> String {
    let mut out = Vec::new();
    reply.encode(protocol, &mut out);
    String::from_utf8(out).unwrap().replace("\r\n", "|")
}

#[test]
fn each_protocol_has_its_own_form_of_a_reply() {
    let pair = || vec![(Reply::bulk("a"), Reply::Double(1.5))];
    let cases = [
        (Reply::Null, "$-1|", "_|"),
        (Reply::NullArray, "*-1|", "_|"),
        (Reply::Map(pair()), "*2|$1|a|$3|1.5|", "%1|$1|a|,1.5|"),
        (Reply::Pairs(pair()), "*2|$1|a|$3|1.5|", "*1|*2|$1|a|,1.5|"),
        (Reply::Push(vec![Reply::Integer(-7)]), "*1|:-7|", ">1|:-7|"),
        (Reply::Set(vec![Reply::Boolean(true)]), "*1|:1|", "~1|#t|"),
        (Reply::Verbatim("hi".into()), "$2|hi|", "=6|txt:hi|"),
    ];
    for (reply, resp2, resp3) in cases {
        assert_eq!(encoded(&reply, Protocol::Resp2), resp2);
        assert_eq!(encoded(&reply, Protocol::Resp3), resp3);
    }
}

#[test]
fn a_line_break_in_an_error_cannot_begin_another_reply() {
    assert_eq!(encoded(&Reply::error("ERR a\r\n+OK\n"), Protocol::Resp2), "-ERR a  +OK |");
}

#[test]
fn only_the_canonical_form_of_an_integer_is_parsed() {
    for number in (0..64).flat_map(|shift| [i64::MIN >> shift, i64::MAX >> shift]) {
        assert_eq!(parse_integer(number.to_string().as_bytes()), Some(number));
    }
    let too_large = ["9223372036854775808", "-9223372036854775809", "18446744073709551617"];
    for text in ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "1-", "1/", "1:", "1a", "1²"]
        .into_iter()
        .chain(too_large)
    {
        assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn a_double_is_written_as_redis_writes_it() {
    for text in ["1798331503123456", "0.000001", "1e-7", "1.234e-5", "4.7e+18", "12345678901234.5", "-inf"] {
        assert_eq!(format_double(text.parse().unwrap()), text);
    }
}

#[test]
fn a_pattern_has_wildcards_classes_and_escapes() {
    for (pattern, text) in [("*", ""), ("a*b*c", "abxbcc"), ("l?ck:[0-9]", "lock:7"), (r"\*[^a]", "*b")] {
        assert!(glob_matches(pattern.as_bytes(), text.as_bytes()), "{pattern}");
    }
    for (pattern, text) in [("", "a"), ("a*b", "abc"), ("?", ""), ("[^a]", "a"), (r"\*", "a"), ("[", "[")] {
        assert!(!glob_matches(pattern.as_bytes(), text.as_bytes()), "{pattern}");
    }
}

#[test]
fn matching_a_pattern_with_many_stars_terminates() {
    assert!(!glob_matches(format!("{}b", "a*".repeat(200)).as_bytes(), &[b'a'; 512]));
}
