//! ID3 tags (version 2.4), as far as timed metadata needs them: their size, their frames, and a tag of text.

use bytes::BufMut as _;

/// Size of a tag header, and of a frame header within a tag (sections 3.1 and 4).
const HEAD_BYTES: usize = 10;

/// Returns a tag's size including header and footer, or `None` if `bytes` does not begin with a whole header.
pub fn tag_length(bytes: &[u8]) -> Option<usize> {
    const HAS_FOOT: u8 = 0x10;
    let head: &[u8; HEAD_BYTES] = bytes.first_chunk().filter(|head| head.starts_with(b"ID3"))?;
    let foot = if head[5] & HAS_FOOT == 0 { 0 } else { HEAD_BYTES };
    Some(HEAD_BYTES + synchsafe(&head[6..]) + foot)
}

/// Whether `bytes` begins with a whole tag.
pub fn has_tag(bytes: &[u8]) -> bool {
    tag_length(bytes).is_some_and(|length| length <= bytes.len())
}

/// Yields the identifier and the content of each frame of a tag, up to any damage.
pub(crate) fn frames(tag: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut rest = tag.get(HEAD_BYTES..).unwrap_or_default();
    core::iter::from_fn(move || {
        // Padding may follow the last frame.
        let (head, after) = rest.split_first_chunk::<HEAD_BYTES>().filter(|(head, _)| head[0] != 0)?;
        let (content, after) = after.split_at_checked(synchsafe(&head[4..8]))?;
        rest = after;
        Some((&head[..4], content))
    })
}

/// Writes a tag with one frame of user-defined text (`TXXX`).
pub fn text_tag(description: &str, text: &str) -> Vec<u8> {
    const UTF_8: u8 = 3;
    let content = [&[UTF_8], description.as_bytes(), &[0], text.as_bytes()].concat();
    let mut tag = b"ID3\x04\0\0".to_vec();
    put_synchsafe(HEAD_BYTES + content.len(), &mut tag);
    tag.put_slice(b"TXXX");
    put_synchsafe(content.len(), &mut tag);
    tag.put_u16(0);
    tag.put_slice(&content);
    tag
}

/// Decodes a synchsafe integer, which has seven bits per byte.
fn synchsafe(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f))
}

fn put_synchsafe(number: usize, out: &mut Vec<u8>) {
    out.extend([21, 14, 7, 0].map(|shift| (number >> shift) as u8 & 0x7f));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_round_trips() {
        let text = "ä".repeat(20_000);
        let tag = text_tag("weft", &text);
        assert_eq!(tag_length(&tag), Some(tag.len()));
        let content = [b"\x03weft\0", text.as_bytes()].concat();
        assert_eq!(Vec::from_iter(frames(&tag)), [(&b"TXXX"[..], &content[..])]);
        assert!(!has_tag(&tag[..tag.len() - 1]) && !has_tag(&tag[1..]));
    }
}
