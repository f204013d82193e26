//! The checker accepts good playlists, and names the rule that a bad one breaks.

use super::*;

const INDEX: &str = r#"#EXTM3U
#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID="a",NAME="main",LANGUAGE="und",URI="audio.m3u8"
#EXT-X-STREAM-INF:BANDWIDTH=9,AVERAGE-BANDWIDTH=8,CODECS="avc1.64000a,mp4a.40.2",RESOLUTION=8x6,FRAME-RATE=10,AUDIO="a"
video.m3u8
"#;

const PARTS: &str = r#"#EXT-X-PART-INF:PART-TARGET=0.2
#EXT-X-SERVER-CONTROL:CAN-BLOCK-RELOAD=YES,PART-HOLD-BACK=0.6,CAN-SKIP-UNTIL=12
#EXT-X-PART:DURATION=0.2,URI="a.mp4"
#EXT-X-PART:DURATION=0.1,URI="b.mp4"
#EXT-X-PRELOAD-HINT:TYPE=PART,URI="c.mp4"
"#;

fn window(first: u64, count: u64) -> String {
    let mut text = format!("#EXTM3U\n#EXT-X-VERSION:9\n#EXT-X-TARGETDURATION:2\n#EXT-X-MEDIA-SEQUENCE:{first}\n");
    text += "#EXT-X-MAP:URI=\"init.mp4\"\n";
    for number in first..first + count {
        text += &format!("#EXT-X-PROGRAM-DATE-TIME:2026-01-01T00:00:{}Z\n#EXTINF:2.0,\n{number}.mp4\n", 2 * number);
    }
    text
}

fn native() -> PlaylistChecker {
    PlaylistChecker::new(Conditions { is_native: true, ..Conditions::default() })
}

fn steady() -> PlaylistChecker {
    PlaylistChecker::new(Conditions { is_steady: true, ..Conditions::default() })
}

/// Asserts that only the rule with these words is broken, or none if there are no words.
#[track_caller]
fn assert_breaks(violations: &[String], words: &str) {
    assert_eq!(violations.is_empty(), words.is_empty(), "{words}: {violations:?}");
    assert!(violations.iter().all(|violation| violation.contains(words)), "{words}: {violations:?}");
}

#[test]
fn multivariant_playlist() {
    for (from, to, words) in [
        ("", "", ""),
        ("BANDWIDTH=9,", "", "BANDWIDTH"),
        ("video.m3u8", "", "a URI"),
        ("AUDIO=\"a\"", "AUDIO=\"b\"", "audio group"),
        ("LANGUAGE=\"und\",", "", "LANGUAGE"),
        ("RESOLUTION=8x6,", "", "RESOLUTION"),
        ("CODECS", "OTHER", "CODECS"),
    ] {
        assert_breaks(&native().multivariant(&INDEX.replace(from, to)), words);
    }
}

#[test]
fn native_playlist() {
    let good = window(10, 6);
    for (text, words) in [
        (good.clone(), ""),
        (good.replace("#EXTM3U", ""), "first line"),
        (good.replace("2.0,", "2.5,"), "exceeds the target"),
        (good.replace("DURATION:2", "DURATION:2.0"), "malformed"),
        (good.replace("VERSION:9", "VERSION:3"), "version 6"),
        (window(10, 5), "six segments"),
        (good + PARTS, "got parts"),
    ] {
        assert_breaks(&native().media(0, &text), words);
    }
}

#[test]
fn low_latency_playlist() {
    for (from, to, words) in [
        ("", "", ""),
        ("DURATION=0.1", "DURATION=0.3", "exceeds the part target"),
        ("DURATION=0.2", "DURATION=0.16", "85%"),
        ("BACK=0.6", "BACK=0.3", "PART-HOLD-BACK"),
        ("UNTIL=12", "UNTIL=11", "CAN-SKIP-UNTIL"),
    ] {
        assert_breaks(&PlaylistChecker::default().media(0, &(window(10, 1) + &PARTS.replace(from, to))), words);
    }
}

#[test]
fn steady_feed_has_more_rules() {
    let good = window(10, 2) + PARTS;
    assert_breaks(&steady().media(0, &good), "");
    for (from, to, words) in [
        (":22Z", ":22.1Z", "date jumps"),
        ("11.mp4", "#EXT-X-GAP\n11.mp4", "gap"),
        ("11.mp4", "#EXT-X-PART:DURATION=0.2,URI=\"p\"\n11.mp4", "add up"),
        ("RELOAD=YES", "RELOAD=NO", "blocking"),
        ("PRELOAD-HINT", "OTHER", "hint"),
    ] {
        let text = good.replace(from, to);
        assert_breaks(&steady().media(0, &text), words);
        assert_breaks(&PlaylistChecker::default().media(0, &text), "");
    }
}

#[test]
fn updates() {
    let good = window(10, 6);
    for (text, words) in [
        (window(11, 6), ""),
        (window(9, 7), "went back"),
        (window(10, 5), "from the end"),
        (window(15, 2), "three target durations"),
        (window(18, 6), "skipped"),
        (good.replace("DURATION:2", "DURATION:3"), "target duration changed"),
        (good.replace("12.mp4", "other.mp4"), "uri changed"),
        (good.replace("12.mp4", "#EXT-X-DISCONTINUITY\n12.mp4"), "discontinuity"),
    ] {
        let mut checker = steady();
        assert_breaks(&checker.media(0, &good), "");
        assert_breaks(&checker.media(0, &text), words);
    }
}

#[test]
fn siblings_must_match() {
    let good = window(10, 6);
    for (from, to, words) in [
        ("", "", ""),
        ("DURATION:2", "DURATION:3", "different target"),
        ("12.mp4", "#EXT-X-DISCONTINUITY\n12.mp4", "matching content"),
    ] {
        let mut checker = native();
        assert_breaks(&checker.media(0, &good), "");
        assert_breaks(&checker.media(1, &good.replace(from, to)), words);
    }
}
