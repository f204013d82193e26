//! A node pulls HLS unaltered, whatever the layout of the playlists and segments.

use std::process::Command;
use std::time::Duration;

use weft_tests::assert_timing;
use weft_tests::clients::Client::Ffmpeg;
use weft_tests::clients::Transport::Tcp;
use weft_tests::compare::Tolerance;
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::origin::{IGNORES_RANGE, Origin};
use weft_tests::pulled::{WITHIN, assert_unaltered};
use weft_tests::server::Server;
use weft_tests::{tools, wait};

/// Weft's playlists have dates, which the pulling node's sender reports follow at 200 µs a second. ffmpeg applies each
/// report to the timestamps, and reads for up to ten seconds.
const WITH_DATES: Tolerance = Tolerance { track: WITHIN.track + 10 * 200, ..WITHIN };

/// Variants of ffmpeg's HLS muxer, as (name, options). A single-file playlist must list every segment, because ffmpeg
/// does not advance the media sequence number when it trims one.
type MuxerOptions<'a> = &'a [(&'a str, &'a str)];

/// Pulls the output of each muxer variant and compares what readers receive with the original.
fn check_unaltered(media: Media, variants: MuxerOptions<'_>) {
    let origin = Origin::start();
    std::fs::write(origin.file("key"), [7; 16]).expect("write a key");
    std::fs::write(origin.file("key.info"), "../key\nkey\n").expect("write the key info file");
    let mut paths = String::new();
    let _muxers: Vec<_> = variants
        .iter()
        .map(|(name, options)| {
            std::fs::create_dir(origin.file(name)).expect("create a folder");
            let options = options.replace("{}", name);
            paths += &format!("  {name}: {{source: '{}'}}\n", origin.url(&format!("{name}/index.m3u8")));
            origin.mux(media, &options)
        })
        .collect();
    for (name, _) in variants {
        let segments = origin.file(name).join("index.m3u8");
        wait::until(format_args!("the playlist of {name}"), 30, || segments.is_file().then_some(()));
    }
    let node = Server::with_paths("", &paths);
    assert_unaltered(&node, media, &variants.iter().map(|(name, _)| (*name, WITHIN)).collect::<Vec<_>>());
    let (name, _) = variants[0];
    let path = node.path(name).expect("the path exists");
    assert_eq!((&path["source"]["type"], &path["source"]["id"]), (&"hlsSource".into(), &"".into()));
}

#[test]
fn mpegts_is_unaltered() {
    let _limit = Deadline::seconds(120);
    check_unaltered(
        Media::new(Video::H264, Audio::Aac),
        &[
            ("plain", "-hls_segment_filename {}/%d.ts -hls_flags delete_segments {}/index.m3u8"),
            ("ranges", "-hls_list_size 0 -hls_flags single_file -hls_segment_filename {}/all.ts {}/index.m3u8"),
            (IGNORES_RANGE, "-hls_list_size 0 -hls_flags single_file -hls_segment_filename {}/all.ts {}/index.m3u8"),
            (
                "apart",
                "-map 0:v -map 0:a -b:v 300k -b:a 64k -var_stream_map v:0,agroup:a~a:0,agroup:a -master_pl_name index.m3u8 -hls_flags delete_segments -hls_segment_filename {}/%v_%d.ts {}/%v.m3u8",
            ),
            ("secret", "-hls_key_info_file key.info -hls_segment_filename {}/%d.ts {}/index.m3u8"),
        ],
    );
}

#[test]
fn audio_keeps_its_languages() {
    let origin = Origin::start();
    let layouts = [
        ("muxed", "-metadata:s:a:0 language=eng -metadata:s:a:1 language=spa muxed/index.m3u8"),
        (
            "apart",
            "-b:v 300k -b:a 64k -var_stream_map v:0,agroup:a~a:0,agroup:a,language:en~a:1,agroup:a,language:es-MX \
             -master_pl_name index.m3u8 -hls_segment_type fmp4 -hls_fmp4_init_filename init_%v.mp4 apart/%v.m3u8",
        ),
    ];
    for (name, options) in layouts {
        std::fs::create_dir(origin.file(name)).expect("create a folder");
        let _muxer = origin.mux(Media::new(Video::H264, Audio::Aac), &format!("-map 0:v -map 0:a -map 0:a {options}"));
        let playlist = format!("{name}/index.m3u8");
        wait::until("the playlist", 30, || origin.file(&playlist).is_file().then_some(()));
        let node = Server::with_paths("", &format!("  cam: {{source: '{}'}}\n", origin.url(&playlist)));
        wait::until("the source", 30, || node.path("cam").filter(|path| path["ready"] == true));
        let mut ffprobe = Command::new(tools::ffprobe());
        ffprobe.args("-v error -select_streams a -show_entries stream_tags=language -of csv=p=0".split(' '));
        let languages = tools::run(ffprobe.arg(node.hls("cam")));
        assert_eq!(languages.split_whitespace().collect::<Vec<_>>(), ["en", "es"], "{name}");
    }
}

#[test]
fn reordered_frames_keep_timestamps() {
    let _limit = Deadline::seconds(120);
    let options = "-hls_segment_filename {}/%d.ts -hls_flags delete_segments+program_date_time {}/index.m3u8";
    check_unaltered(Media::new(Video::H264Reordered, Audio::Mp3), &[("reordered", options)]);
}

#[test]
fn fmp4_is_unaltered() {
    let _limit = Deadline::seconds(120);
    check_unaltered(
        Media::new(Video::H264, Audio::Aac),
        &[
            (
                "plain",
                "-hls_segment_type fmp4 -hls_segment_filename {}/%d.m4s -hls_flags delete_segments {}/index.m3u8",
            ),
            (
                "ranges",
                "-hls_segment_type fmp4 -hls_list_size 0 -hls_flags single_file -hls_segment_filename {}/all.mp4 {}/index.m3u8",
            ),
            (
                IGNORES_RANGE,
                "-hls_segment_type fmp4 -hls_list_size 0 -hls_flags single_file -hls_segment_filename {}/all.mp4 {}/index.m3u8",
            ),
            (
                "apart",
                "-map 0:v -map 0:a -b:v 300k -b:a 64k -var_stream_map v:0,agroup:a~a:0,agroup:a -master_pl_name index.m3u8 -hls_segment_type fmp4 -hls_flags delete_segments -hls_segment_filename {}/%v_%d.m4s -hls_fmp4_init_filename init_%v.mp4 {}/%v.m3u8",
            ),
        ],
    );
}

#[test]
fn other_fmp4_codecs_are_unaltered() {
    let _limit = Deadline::seconds(180);
    let options = "-hls_segment_type fmp4 -hls_segment_filename {}/%d.m4s -hls_flags delete_segments {}/index.m3u8";
    for (video, audio) in [
        (Video::H265, Audio::Opus),
        (Video::H264Reordered, Audio::Aac),
        (Video::Vp9, Audio::Opus),
        (Video::Av1, Audio::Opus),
    ] {
        let name = format!("{video:?}");
        check_unaltered(Media::new(video, audio), &[(&name, options)]);
    }
}

#[test]
fn pulls_from_weft() {
    let _limit = Deadline::seconds(120);
    let media = Media::new(Video::H264, Audio::Aac);
    for variant in ["lowLatency", "fmp4"] {
        let origin = Server::with(&format!("hlsVariant: {variant}\n"));
        let _publisher = Ffmpeg.publish_looping(&origin, Tcp, "live/cam", media);
        origin.wait_ready("live/cam");
        let node = Server::with_paths("", &format!("  cam: {{source: '{}'}}\n", origin.hls("live/cam")));
        assert_unaltered(&node, media, &[("cam", WITH_DATES)]);
    }
}

#[test]
fn pulls_mpegts_from_weft_over_https() {
    let _limit = Deadline::seconds(120);
    let media = Media::new(Video::H264, Audio::Aac);
    let origin = Server::with("hlsVariant: mpegts\nhlsEncryption: yes\n");
    let _publisher = Ffmpeg.publish_looping(&origin, Tcp, "live/cam", media);
    origin.wait_ready("live/cam");
    let url = origin.hls("live/cam").replace("http:", "https:");
    let (fingerprint, other) = (origin.fingerprint(), "0".repeat(64));
    let node = Server::with_paths(
        "",
        &format!(
            "  cam: {{source: '{url}', sourceFingerprint: {fingerprint}}}\n\
             \x20 other: {{source: '{url}', sourceFingerprint: {other}}}\n"
        ),
    );
    assert_unaltered(&node, media, &[("cam", WITH_DATES)]);
    assert!(node.process.log().contains("which does not match `sourceFingerprint`"));
    assert_eq!(node.path("other").expect("the path is listed")["ready"], false);
}

#[test]
fn reconnects_after_origin_outage() {
    let _limit = Deadline::seconds(120);
    let media = Media::new(Video::H264, Audio::Aac);
    let origin = Origin::with_login("me:p@ss");
    let _muxer = origin.mux(media, "-hls_flags delete_segments -hls_segment_filename %d.ts index.m3u8");
    wait::until("a playlist", 30, || origin.file("index.m3u8").is_file().then_some(()));
    let node = Server::with_paths(
        "readTimeout: 2s\n",
        &format!(
            "  cam: {{source: '{}'}}\n  wrong: {{source: '{}'}}\n  none: {{source: '{}'}}\n",
            origin.url_for("me:p%40ss", "moved/index.m3u8?a=b"),
            origin.url_for("me:guess", "index.m3u8"),
            origin.url_for("me:p%40ss", "nothing.m3u8"),
        ),
    );
    node.wait_ready("cam");
    node.wait_log(&["401 Unauthorized", "wrong user or password"]);
    node.wait_log(&["404 Not Found"]);
    assert!(origin.asked().iter().any(|asked| asked == "moved/index.m3u8?a=b"));
    origin.turn_off();
    wait::until("the path to go offline", 40, || {
        let path = node.path("cam")?;
        (path["online"] == false && path["source"]["type"] == "hlsSource").then_some(())
    });
    origin.turn_on();
    wait::until("the path to be online again", 20, || (node.path("cam")?["online"] == true).then_some(()));
    let log = node.process.log();
    assert!(!log.contains("p%40ss") && !log.contains("guess"), "passwords stay out of the log");
}

#[test]
fn redirect_cached_and_broken_audio_skipped() {
    let _limit = Deadline::seconds(60);
    let origin = Origin::start();
    let _muxer = origin.mux(Media::new(Video::H264, Audio::Aac), "-hls_segment_filename %d.ts stream.m3u8");
    let audio = "#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID=\"a\",NAME=\"a\",URI=\"none.m3u8\"";
    let all = format!("#EXTM3U\n{audio}\n#EXT-X-STREAM-INF:BANDWIDTH=1,AUDIO=\"a\"\nmoved/stream.m3u8\n");
    std::fs::write(origin.file("all.m3u8"), all).expect("write a playlist");
    wait::until("segments", 30, || origin.file("stream.m3u8").is_file().then_some(()));
    let node = Server::with_paths("", &format!("  cam: {{source: '{}'}}\n", origin.url("all.m3u8")));
    node.wait_ready("cam");
    node.wait_log(&["skipping an audio rendition", "none.m3u8"]);
    let times = |name: &str| origin.asked().iter().filter(|asked| *asked == name).count();
    wait::until("the playlist to be read again", 20, || (times("stream.m3u8") > 3).then_some(()));
    assert_eq!(times("moved/stream.m3u8"), 1, "the redirect target may be a session URL and must be reused");
}

#[test]
fn vod_playlist_plays_in_real_time() {
    let _limit = Deadline::seconds(120);
    let media = Media::new(Video::H264, Audio::Aac);
    let origin = Origin::start();
    origin.mux_once(media, "-t 4 -hls_playlist_type vod -hls_segment_filename %d.ts index.m3u8");
    let node = Server::with_paths("", &format!("  film: {{source: '{}'}}\n", origin.url("index.m3u8")));
    node.wait_ready("film");
    let begun = std::time::Instant::now();
    node.wait_log(&["the playlist has ended"]);
    let lasted = begun.elapsed();
    assert_timing!((Duration::from_secs(2)..Duration::from_secs(8)).contains(&lasted), "{lasted:?}");
    wait::until("the playlist to be pulled again", 20, || (node.path("film")?["online"] == true).then_some(()));
}
