//! The fuzz target over packets in their order, with some bytes changed.

#[path = "../fuzz/conversation.rs"]
mod conversation;

use proptest::prelude::*;
use stoa_mysql::Outgoing;

/// A payload that begins like a response to the greeting, or like a command.
fn payload() -> impl Strategy<Value = Vec<u8>> {
    let begin = prop_oneof![
        Just(b"\x8d\xa2\xbe\x00\x00\x00\x00\x40\x2d".to_vec()),
        Just(b"\x17\x01\x00\x00\x00\x00\x01\x00\x00\x00".to_vec()),
        (0..0x20u8).prop_map(|command| vec![command]),
    ];
    let rest = prop_oneof![prop::collection::vec(any::<u8>(), 0..80), prop::collection::vec(0..4u8, 0..80)];
    (begin, rest).prop_map(|(begin, rest)| [begin, rest].concat())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn any_conversation_is_read_or_refused(
        payloads in prop::collection::vec(payload(), 1..8),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..3),
    ) {
        let mut out = Outgoing::new(0);
        payloads.iter().for_each(|payload| out.packet(|out| out.extend_from_slice(payload)));
        let mut bytes = out.take();
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        conversation::run(&bytes);
    }
}
