//! Checks the HLS playlists of one client for `tests/matrix`: `hls_rules [--native]`.
//!
//! Each line of input is `{"id": NUMBER, "text": PLAYLIST}`, with the id `null` for the multivariant playlist. Each
//! line of output is the JSON list of the rules that this playlist breaks.

use std::io::{self, Write as _};

use serde_json::{Value, json};
use weft_tests::hls::rules::{Conditions, PlaylistChecker};

fn main() -> io::Result<()> {
    let is_native = std::env::args().any(|argument| argument == "--native");
    let mut checker = PlaylistChecker::new(Conditions { is_native, ..Conditions::default() });
    for line in io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let text = request["text"].as_str().unwrap_or_default();
        let broken = match request["id"].as_u64() {
            Some(id) => checker.media(id, text),
            None => checker.multivariant(text),
        };
        writeln!(io::stdout(), "{}", json!(broken))?;
    }
    Ok(())
}
