//! Reads text files in the encodings that editors commonly use.

use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, WINDOWS_1252};

/// A file of 100,000 paths with ten keys each is 30 MB.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The decoded content of a file.
#[derive(Debug, PartialEq, Eq)]
pub struct DecodedText {
    /// The text, without a byte order mark.
    pub text: String,
    /// The first line that is not valid UTF-8, if the encoding had to be guessed.
    pub guessed_at: Option<usize>,
}

/// Reads a text file.
pub fn read(path: &Path) -> io::Result<DecodedText> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("larger than {} MB", FILE_BYTES_MAX >> 20)));
    }
    Ok(decode(bytes))
}

/// Decodes UTF-8, or UTF-16 with a byte order mark (which Windows calls Unicode). Anything else is read as
/// Windows-1252, which older editors use.
pub(crate) fn decode(bytes: Vec<u8>) -> DecodedText {
    if let Some((encoding, _)) = Encoding::for_bom(&bytes) {
        return DecodedText { text: encoding.decode(&bytes).0.into_owned(), guessed_at: None };
    }
    match String::from_utf8(bytes) {
        Ok(text) => DecodedText { text, guessed_at: None },
        Err(error) => {
            let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
            DecodedText {
                text: WINDOWS_1252.decode_without_bom_handling(error.as_bytes()).0.into_owned(),
                guessed_at: Some(line),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_encodings_decode_to_same_text() {
        let text = "# Café\npaths: {}\n";
        let utf16 = |unit: u16| unit.to_le_bytes();
        let saved = |guessed_at| DecodedText { text: text.into(), guessed_at };
        assert_eq!(decode(text.into()), saved(None));
        assert_eq!(decode(format!("\u{feff}{text}").into()), saved(None));
        assert_eq!(decode(format!("\u{feff}{text}").encode_utf16().flat_map(utf16).collect()), saved(None));
        assert_eq!(decode(b"# Caf\xe9\npaths: {}\n".into()), saved(Some(1)));
    }
}
