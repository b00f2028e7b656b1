//! A server's replies are passed on byte for byte, however they arrive.

use bytes::BytesMut;
use holdfast_redis::{Protocol, ReplyError, ReplyParser};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const RESP2: &[u8] =
    b"+OK\r\n-NOSCRIPT no\r\n:-7\r\n$-1\r\n*-1\r\n*0\r\n*2\r\n$4\r\n\r\n\0\xff\r\n*1\r\n$0\r\n\r\n";
const RESP3: &[u8] =
    b"_\r\n#t\r\n,1.5\r\n,-inf\r\n(12\r\n=6\r\ntxt:ab\r\n%1\r\n+a\r\n~1\r\n:1\r\n>1\r\n%0\r\n";

fn pass_on(bytes: &[u8], piece_len: usize, protocol: Protocol) -> Result<Vec<u8>, ReplyError> {
    let mut parser = ReplyParser::default();
    let mut input = BytesMut::new();
    let mut output = Vec::new();
    for piece in bytes.chunks(piece_len) {
        input.extend_from_slice(piece);
        while let Some(reply) = parser.parse(&mut input, 10_000)? {
            reply.encode(protocol, &mut output);
        }
    }
    Ok(output)
}

#[test]
fn every_type_keeps_its_bytes() {
    for piece_len in 1..RESP2.len() {
        assert_eq!(pass_on(RESP2, piece_len, Protocol::Resp2).unwrap(), RESP2);
        assert_eq!(pass_on(RESP3, piece_len, Protocol::Resp3).unwrap(), RESP3);
    }
}

#[test]
fn a_large_or_deep_reply_is_refused_before_its_data_arrives() {
    assert_eq!(pass_on(b"$9223372036854775807\r\n", 9, Protocol::Resp2), Err(ReplyError::TooLarge(10_000)));
    assert_eq!(pass_on(&b"*1\r\n".repeat(65), 9, Protocol::Resp2), Err(ReplyError::Malformed));
}

#[test]
fn damaged_bytes_give_the_same_result_in_any_pieces() {
    let mut rng = StdRng::seed_from_u64(1);
    for _ in 0..5_000 {
        let mut bytes = [RESP2, RESP3].concat();
        for _ in 0..rng.random_range(1..4) {
            let at = rng.random_range(0..bytes.len());
            bytes[at] = bytes[rng.random_range(0..bytes.len())];
        }
        let whole = pass_on(&bytes, bytes.len(), Protocol::Resp3);
        assert_eq!(pass_on(&bytes, rng.random_range(1..9), Protocol::Resp3), whole);
    }
}
