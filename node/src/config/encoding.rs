//! Text files as people and their editors save them.

use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, WINDOWS_1252};

/// A file of 100,000 paths with ten keys each is 30 MB.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// What a file says.
#[derive(Debug, PartialEq, Eq)]
pub struct DecodedText {
    /// Its text, without a mark of its encoding.
    pub text: String,
    /// The first line that is no UTF-8, where that decided: the encoding is a guess then.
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

/// UTF-8, or UTF-16 where the file begins with its mark (what Windows calls Unicode); whatever is neither is taken for Windows-1252, in
/// which older editors save.
fn decode(bytes: Vec<u8>) -> DecodedText {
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
    fn files_of_other_editors_say_the_same() {
        let text = "# Café\npaths: {}\n";
        let utf16 = |unit: u16| unit.to_le_bytes();
        let saved = |guessed_at| DecodedText { text: text.into(), guessed_at };
        assert_eq!(decode(text.into()), saved(None));
        assert_eq!(decode(format!("\u{feff}{text}").into()), saved(None));
        assert_eq!(decode(format!("\u{feff}{text}").encode_utf16().flat_map(utf16).collect()), saved(None));
        assert_eq!(decode(b"# Caf\xe9\npaths: {}\n".into()), saved(Some(1)));
    }
}
