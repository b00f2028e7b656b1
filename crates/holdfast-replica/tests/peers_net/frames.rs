//! The codec of frames and handshakes.

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use holdfast_core::{ClusterVersion, VersionRange};
use holdfast_replica::network::frame::{self, Frame, FrameRole, HEADER_LEN};
use holdfast_replica::network::handshake::{HandshakeRequest, HandshakeResponse, read_handshake};
use holdfast_replica::network::limits::{ANCESTORS_MAX, BOOTS_MAX};
use holdfast_replica::network::{BootRecord, ClusterAncestry, Hello};
use proptest::prelude::*;

const BODY_LEN_MAX: usize = 100_000;

fn frames() -> impl Strategy<Value = Frame> {
    let role = prop_oneof![Just(FrameRole::Request), Just(FrameRole::Response), Just(FrameRole::Failure)];
    let body = prop_oneof![
        9 => proptest::collection::vec(any::<u8>(), 0..200),
        1 => proptest::collection::vec(any::<u8>(), 0..BODY_LEN_MAX),
    ];
    (any::<u64>(), any::<u8>(), role, body.prop_map(Bytes::from)).prop_map(|(id, kind, role, body)| Frame {
        id,
        kind,
        role,
        body,
    })
}

fn hellos() -> impl Strategy<Value = Hello> {
    let versions = any::<[u16; 3]>().prop_map(|versions| versions.map(ClusterVersion));
    let said = (any::<Option<u128>>(), any::<u64>(), any::<u128>(), any::<u64>(), versions, "[ -~]{0,64}");
    let boot = any::<(u64, u64)>().prop_map(|(boot, mark)| BootRecord { boot, mark });
    let ancestors = proptest::collection::vec(any::<u128>(), 0..=ANCESTORS_MAX);
    let more = (ancestors, proptest::collection::vec(boot, 0..=BOOTS_MAX), any::<Option<u64>>());
    (said, more).prop_map(
        |(
            (cluster, node, storage, boot, [oldest, newest, version], software),
            (ancestors, boots, last_index),
        )| {
            let supported_versions = VersionRange { oldest, newest };
            Hello {
                cluster,
                node,
                storage,
                boot,
                supported_versions,
                version,
                software,
                ancestors,
                boots,
                last_index,
            }
        },
    )
}

fn origins() -> impl Strategy<Value = Option<ClusterAncestry>> {
    let ancestors = proptest::collection::vec(any::<u128>(), 0..=ANCESTORS_MAX);
    proptest::option::of(
        (any::<u128>(), ancestors).prop_map(|(cluster, ancestors)| ClusterAncestry { cluster, ancestors }),
    )
}

fn handshake_requests() -> impl Strategy<Value = HandshakeRequest> {
    (any::<u8>(), any::<u64>(), any::<u64>(), hellos())
        .prop_map(|(lane, to, connection, hello)| HandshakeRequest { lane, to, connection, hello })
}

fn replies() -> impl Strategy<Value = HandshakeResponse> {
    prop_oneof![
        (any::<u16>(), hellos()).prop_map(|(version, hello)| HandshakeResponse::Accepted {
            version: ClusterVersion(version),
            hello
        }),
        (1..=u8::MAX, "[ -~]{0,512}", origins())
            .prop_map(|(code, text, ancestry)| HandshakeResponse::Refused { code, text, ancestry }),
    ]
}

/// Returns the handshake's body. The whole message is in memory, so the read never blocks.
fn body_of(mut message: &[u8]) -> Option<Vec<u8>> {
    let body = read_handshake(&mut message).now_or_never().expect("a slice is always ready").ok();
    body.filter(|_| message.is_empty())
}

proptest! {
    #[test]
    fn frames_survive_the_wire_in_whatever_pieces_they_arrive(
        sent in proptest::collection::vec(frames(), 1..8),
        piece in 1_usize..5_000,
    ) {
        let mut wire = BytesMut::new();
        sent.iter().for_each(|frame| frame::encode(frame, &mut wire));
        let (mut buf, mut received) = (BytesMut::new(), Vec::new());
        for piece in wire.chunks(piece) {
            buf.extend_from_slice(piece);
            while let Some(frame) = frame::decode(&mut buf, BODY_LEN_MAX).unwrap() {
                received.push(frame);
            }
        }
        prop_assert_eq!(received, sent);
        prop_assert!(buf.is_empty());
    }

    #[test]
    fn a_frame_with_any_changed_byte_is_an_error(
        frame in frames(),
        at in any::<prop::sample::Index>(),
        change in 1..=u8::MAX,
    ) {
        let mut wire = BytesMut::new();
        frame::encode(&frame, &mut wire);
        let at = at.index(wire.len());
        wire[at] ^= change;
        prop_assert!(frame::decode(&mut wire, BODY_LEN_MAX).is_err());
    }

    #[test]
    fn arbitrary_bytes_neither_panic_nor_decode_as_a_frame(bytes in proptest::collection::vec(any::<u8>(), 0..500)) {
        let mut buf = BytesMut::from(&bytes[..]);
        prop_assert!(!matches!(frame::decode(&mut buf, BODY_LEN_MAX), Ok(Some(_))));
    }

    #[test]
    fn an_announced_length_takes_no_memory(len in 0..=u32::MAX, rest in proptest::collection::vec(any::<u8>(), 0..HEADER_LEN)) {
        let mut buf = BytesMut::new();
        buf.extend_from_slice(&len.to_le_bytes());
        buf.extend_from_slice(&rest);
        let before = buf.capacity();
        let _ = frame::decode(&mut buf, u32::MAX as usize);
        prop_assert_eq!(buf.capacity(), before);
    }

    #[test]
    fn handshakes_survive_the_wire(request in handshake_requests(), reply in replies()) {
        prop_assert_eq!(HandshakeRequest::decode(&body_of(&request.encode()).unwrap()), Ok(request));
        prop_assert_eq!(HandshakeResponse::decode(&body_of(&reply.encode()).unwrap()), Ok(reply));
    }

    #[test]
    fn a_handshake_with_any_changed_byte_is_an_error(
        request in handshake_requests(),
        at in any::<prop::sample::Index>(),
        change in 1..=u8::MAX,
    ) {
        let mut wire = request.encode().to_vec();
        let at = at.index(wire.len());
        wire[at] ^= change;
        prop_assert_eq!(body_of(&wire), None);
    }

    #[test]
    fn arbitrary_bytes_do_not_decode_as_a_handshake(bytes in proptest::collection::vec(any::<u8>(), 0..500)) {
        prop_assert!(body_of(&bytes).is_none());
        // Garbage with a valid checksum must not cause a panic either.
        let _ = (HandshakeRequest::decode(&bytes), HandshakeResponse::decode(&bytes));
    }
}
