//! Bytes between messages and frames that are neither: where the next one begins.

use bytes::{Buf, BytesMut};

use super::ReadError;
use crate::limits::TRACKS_MAX;

/// Whether junk is skipped, and how much of it has been.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ResyncState {
    /// It is an error: who speaks another protocol is to be told at once.
    #[default]
    Refused,
    /// It will be skipped once the server has said something that is RTSP.
    Unheard,
    /// It is skipped; so many bytes of it since the last message or frame.
    Skipped(usize),
}

/// A camera that cuts a packet short makes its reader lose step for two frames of 64 KiB at most. Who has twice that to say
/// which is no RTSP does not speak it any more.
const JUNK_BYTES_MAX: usize = 256 << 10;

impl ResyncState {
    /// A message or a frame was read.
    pub(super) fn end(&mut self, is_read: bool) {
        if is_read && *self != Self::Refused {
            *self = Self::Skipped(0);
        }
    }

    /// Drops junk from the front. False while nobody can tell whether more of it follows.
    pub(super) fn skip(&mut self, buffer: &mut BytesMut) -> Result<bool, ReadError> {
        let Self::Skipped(skipped) = self else { return Ok(true) };
        // In step, a frame is taken whatever is in it.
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

/// Whether a message, or a frame with a packet, begins here; `None` when that takes more bytes to tell.
fn begins(bytes: &[u8]) -> Option<bool> {
    match bytes {
        [b'$', channel, ..] if usize::from(*channel) >= 2 * TRACKS_MAX => Some(false),
        // RTP and RTCP begin with their version, and their smallest packets have 8 bytes.
        [b'$', _, high, low, first, ..] => Some((*high > 0 || *low >= 8) && first >> 6 == 2),
        [b'$', ..] => None,
        _ => {
            let begins = |word: &&[u8]| {
                let common = word.len().min(bytes.len());
                word[..common].eq_ignore_ascii_case(&bytes[..common])
            };
            WORDS
                .iter()
                .find(|word| begins(word))
                .map_or(Some(false), |word| (bytes.len() >= word.len()).then_some(true))
        }
    }
}

/// What a server's answers and requests begin with.
const WORDS: [&[u8]; 8] = [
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

    /// Channels of the frames, and lines of the messages, however the bytes are cut.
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

    const ANSWER: &[u8] = b"RTSP/1.0 200 OK\r\nCSeq: 1\r\n\r\n";
    const FRAME: &[u8] = b"$\x02\0\x0c\x80234567890ab";

    #[test]
    fn junk_between_frames_and_messages_is_skipped() {
        let junk: [&[u8]; 6] = [b"\0\0\0", b"a=x\r\n", b"\0$\xff\0\x01", b"\0$\x01\0\x20\0\0", b"RTS", b"\xff$"];
        for junk in junk {
            let bytes = [ANSWER, junk, FRAME, FRAME, junk, b"OPTIONS * RTSP/1.0\r\n\r\n", junk, ANSWER, FRAME].concat();
            assert_eq!(read(&bytes).unwrap(), ["200", "2: 12", "2: 12", "OPTIONS", "200", "2: 12"], "{junk:?}");
        }
    }

    #[test]
    fn a_frame_that_was_cut_short_costs_those_that_it_swallows() {
        let short = &FRAME[..7];
        let bytes = [ANSWER, FRAME, short, FRAME, FRAME, FRAME, ANSWER].concat();
        let read = read(&bytes).unwrap();
        assert_eq!(read.first().map(String::as_str), Some("200"));
        assert_eq!(read[read.len() - 2..], ["2: 12", "200"]);
    }

    #[test]
    fn who_speaks_another_protocol_is_told_from_a_camera() {
        assert_eq!(read(b"HTTP/1.1 400 Bad Request\r\n\r\n"), Err(ReadError::Syntax));
        assert_eq!(read(b"\x15\x03\x01"), Err(ReadError::Syntax));
        assert_eq!(read(&[ANSWER, &vec![0; JUNK_BYTES_MAX + 1]].concat()), Err(ReadError::Syntax));
    }

    proptest::proptest! {
        #[test]
        fn however_junk_is_cut_the_same_is_found_in_it(junk in proptest::collection::vec(proptest::num::u8::ANY, 0..99)) {
            let _ = read(&[ANSWER, &junk, FRAME, b"$\x01", &junk, FRAME, ANSWER].concat());
        }
    }
}
