//! Parses arbitrary file names and blocking reload queries, and looks them up in a window.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::hls::{BlockingReload, MediaFile, Window, WindowLimits};

fuzz_target!(|text: &str| {
    let window = Window::new(WindowLimits { listed: 7 }, 1);
    if let Some(file) = MediaFile::parse(text) {
        assert_eq!(MediaFile::parse(&file.to_string()), Some(file));
        window.find(&file, 0);
    }
    if let Ok(reload) = BlockingReload::parse(text) {
        window.verdict(reload);
    }
});
