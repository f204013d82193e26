//! Skips junk to find the start of the next message or frame.

use bytes::{Buf, BytesMut};

use super::ReadError;
use crate::limits::TRACKS_MAX;

/// Whether junk is skipped, and how much has been skipped so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ResyncState {
    /// Junk is an error, so that a peer using another protocol is rejected immediately.
    #[default]
    Refused,
    /// Junk will be skipped once the server has sent valid RTSP.
    AwaitingFirstMessage,
    /// Junk is skipped. Holds the number of bytes skipped since the last message or frame.
    Skipped(usize),
}

/// A truncated packet desynchronises the reader for at most two 64 KiB frames. After twice that much junk, the peer is
/// assumed to have stopped sending RTSP.
const JUNK_BYTES_MAX: usize = 256 << 10;

impl ResyncState {
    /// Resets the junk count if a message or frame was read.
    pub(super) fn end(&mut self, is_read: bool) {
        if is_read && *self != Self::Refused {
            *self = Self::Skipped(0);
        }
    }

    /// Drops junk from the front of the buffer. Returns `false` if more bytes are needed to find its end.
    pub(super) fn skip(&mut self, buffer: &mut BytesMut) -> Result<bool, ReadError> {
        let Self::Skipped(skipped) = self else { return Ok(true) };
        // While in sync, accept a frame regardless of its contents.
        if *skipped == 0 && buffer.first() == Some(&b'$') {
            return Ok(true);
        }
        let found = (0..buffer.len()).find_map(|at| match begins(&buffer[at..]) {
            Some(false) => None,
            answer => Some((at, answer.is_some())),
        });
        let (junk, is_sure) = found.unwrap_or((buffer.len(), false));
        buffer.advance(junk);
        *skipped += junk;
        if *skipped > JUNK_BYTES_MAX { Err(ReadError::Syntax) } else { Ok(is_sure) }
    }
}

/// Whether `bytes` starts with a message or an RTP or RTCP frame. Returns `None` if more bytes are needed.
fn begins(bytes: &[u8]) -> Option<bool> {
    match bytes {
        [b'$', channel, ..] if usize::from(*channel) >= 2 * TRACKS_MAX => Some(false),
        // RTP and RTCP packets start with the version and are at least 8 bytes long.
        [b'$', _, high, low, first, ..] => Some((*high > 0 || *low >= 8) && first >> 6 == 2),
        [b'$', ..] => None,
        _ => {
            let begins = |prefix: &&[u8]| {
                let common = prefix.len().min(bytes.len());
                prefix[..common].eq_ignore_ascii_case(&bytes[..common])
            };
            MESSAGE_PREFIXES
                .iter()
                .find(|prefix| begins(prefix))
                .map_or(Some(false), |prefix| (bytes.len() >= prefix.len()).then_some(true))
        }
    }
}

/// The prefixes of the responses and requests that a server can send.
const MESSAGE_PREFIXES: [&[u8]; 8] = [
    b"RTSP/",
    b"OPTIONS ",
    b"GET_PARAMETER ",
    b"SET_PARAMETER ",
    b"ANNOUNCE ",
    b"REDIRECT ",
    b"TEARDOWN ",
    b"PLAY_NOTIFY ",
];

#[cfg(test)]
mod tests {
    use super::super::{MessageReader, RtspMessage};
    use super::*;

    /// Summarises each parsed frame and message, and checks that chunking does not affect the result.
    fn read(bytes: &[u8]) -> Result<Vec<String>, ReadError> {
        let mut found = Vec::new();
        for step in [1, 2, 7, bytes.len()] {
            let (mut reader, mut items) = (MessageReader::new().skipping_junk(), Vec::new());
            for chunk in bytes.chunks(step) {
                reader.buffer().extend_from_slice(chunk);
                while let Some(item) = reader.next()? {
                    items.push(match item {
                        RtspMessage::Interleaved { channel, data } => format!("{channel}: {}", data.len()),
                        RtspMessage::Request(request) => request.method.name().to_owned(),
                        RtspMessage::Response(response) => response.status.code().to_string(),
                    });
                }
            }
            found.push(items);
        }
        assert!(found.windows(2).all(|pair| pair[0] == pair[1]), "{found:?}");
        Ok(found.swap_remove(0))
    }

    const RESPONSE: &[u8] = b"RTSP/1.0 200 OK\r\nCSeq: 1\r\n\r\n";
    const FRAME: &[u8] = b"$\x02\0\x0c\x80234567890ab";

    #[test]
    fn junk_between_frames_and_messages_is_skipped() {
        let junk: [&[u8]; 6] = [b"\0\0\0", b"a=x\r\n", b"\0$\xff\0\x01", b"\0$\x01\0\x20\0\0", b"RTS", b"\xff$"];
        for junk in junk {
            let bytes =
                [RESPONSE, junk, FRAME, FRAME, junk, b"OPTIONS * RTSP/1.0\r\n\r\n", junk, RESPONSE, FRAME].concat();
            assert_eq!(read(&bytes).unwrap(), ["200", "2: 12", "2: 12", "OPTIONS", "200", "2: 12"], "{junk:?}");
        }
    }

    #[test]
    fn resyncs_after_truncated_frame() {
        let short = &FRAME[..7];
        let bytes = [RESPONSE, FRAME, short, FRAME, FRAME, FRAME, RESPONSE].concat();
        let read = read(&bytes).unwrap();
        assert_eq!(read.first().map(String::as_str), Some("200"));
        assert_eq!(read[read.len() - 2..], ["2: 12", "200"]);
    }

    #[test]
    fn other_protocols_are_rejected() {
        assert_eq!(read(b"HTTP/1.1 400 Bad Request\r\n\r\n"), Err(ReadError::Syntax));
        assert_eq!(read(b"\x15\x03\x01"), Err(ReadError::Syntax));
        assert_eq!(read(&[RESPONSE, &vec![0; JUNK_BYTES_MAX + 1]].concat()), Err(ReadError::Syntax));
    }

    proptest::proptest! {
        #[test]
        fn resync_is_independent_of_chunking(junk in proptest::collection::vec(proptest::num::u8::ANY, 0..99)) {
            let _ = read(&[RESPONSE, &junk, FRAME, b"$\x01", &junk, FRAME, RESPONSE].concat());
        }
    }
}
