//! Compares snapshots with ffmpeg's decoding of the same keyframe, and tests streams that have no image.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use weft_proto::rtmp::message::kind;
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::publisher::Publisher;
use weft_tests::rtmp::{Connection, media};
use weft_tests::server::Server;
use weft_tests::{assert_timing, tools};

use super::{PLAIN, assert_refused, clip, ffmpeg, get, get_when_live, publish};

/// Saturated colours that vary slowly, so that JPEG loses little and a wrong matrix or offset shows.
const WAVES: &str = "-f lavfi -i color=size=200x120:rate=5:duration=1,format=gbrp,\
    geq=r=128+127*sin(X/24):g=128+127*sin(Y/20):b=128+127*cos((X+Y)/32)";

/// The mean difference of RGB values that JPEG and chroma subsampling explain.
const DIFFERENCE_MAX: f64 = 3.0;

/// A name, the matrix, the range, further options of the encoder, and the size of the snapshot.
type Case = (&'static str, &'static str, &'static str, &'static str, (u32, u32));

const H264: [Case; 5] = [
    ("baseline", "smpte170m", "tv", "-profile:v baseline", (200, 120)),
    ("high", "bt709", "tv", "-profile:v high -x264-params cabac=1:8x8dct=1", (200, 120)),
    ("full", "bt709", "pc", "", (200, 120)),
    ("cropped", "smpte170m", "pc", "-x264-params crop-rect=16,8,4,12", (180, 100)),
    ("wide", "bt709", "tv", "-bsf:v h264_metadata=sample_aspect_ratio=64/45", (284, 120)),
];

const H265: [Case; 3] = [
    ("main", "smpte170m", "pc", "", (200, 120)),
    ("main10", "bt709", "tv", "-pix_fmt yuv420p10le", (200, 120)),
    ("narrow", "bt2020nc", "tv", "-bsf:v hevc_metadata=sample_aspect_ratio=10/11:crop_left=16:crop_top=8", (167, 112)),
];

/// Decodes the first frame to RGB, scaled to `size` if given. Returns its size as text, and the samples.
fn rgb(file: &Path, size: Option<(u32, u32)>) -> (String, Vec<u8>) {
    let size = size.map_or("iw:ih".into(), |(width, height)| format!("{width}:{height}"));
    let mut command = ffmpeg();
    command.args(["-flags", "unaligned", "-i"]).arg(file);
    command.args(["-vf", &format!("scale={size}:flags=bilinear+accurate_rnd+full_chroma_int")]);
    let output = command.args("-frames:v 1 -pix_fmt rgb24 -c:v ppm -f image2pipe -".split(' ')).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let parts: Vec<&[u8]> = output.stdout.splitn(4, |byte| *byte == b'\n').collect();
    (String::from_utf8_lossy(parts[1]).into_owned(), parts[3].to_vec())
}

/// Compares a snapshot with the clip's first frame, and returns the mean difference.
fn difference(server: &Server, target: &str, clip: &Path, size: (u32, u32)) -> f64 {
    let answer = get_when_live(server.hls_address(), target);
    assert_eq!(answer.status, 200, "{target}: {}", answer.text());
    let is_mp4 = target.ends_with("mp4");
    assert_eq!(answer.header("content-type"), Some(if is_mp4 { "video/mp4" } else { "image/jpeg" }));
    let file = server.folder().join(if is_mp4 { "snapshot.mp4" } else { "snapshot.jpg" });
    std::fs::write(&file, &answer.body).unwrap();
    let ((own_size, own), (wanted_size, wanted)) = (rgb(&file, None), rgb(clip, Some(size)));
    assert_eq!(own_size, wanted_size, "{target}");
    let mean = own.iter().zip(&wanted).map(|(a, b)| f64::from(a.abs_diff(*b))).sum::<f64>() / own.len() as f64;
    print_figure(&format!("{target} differs from ffmpeg by {mean:.2}"));
    mean
}

fn check_cases(encoder: &str, cases: &[Case]) {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let start = |(name, matrix, range, more, _): &Case| {
        let convert = format!("scale=out_color_matrix={}:out_range={range}", matrix.trim_end_matches("nc"));
        let colours = format!("-vf {convert} -pix_fmt yuv420p -colorspace {matrix} -color_range {range}");
        let clip = clip(server.folder(), name, &format!("{WAVES} {colours} -c:v {encoder} -crf 12 {more}"));
        (publish(&clip, &server.rtsp(name)), clip)
    };
    let published: Vec<_> = cases.iter().map(start).collect();
    for ((name, .., size), (_, clip)) in cases.iter().zip(&published) {
        assert!(difference(&server, &format!("/{name}/snapshot.jpg"), clip, *size) < DIFFERENCE_MAX, "{name}");
    }
    let (name, clip) = (cases[1].0, &published[1].1);
    assert!(difference(&server, &format!("/{name}/snapshot.jpg?width=150"), clip, (150, 90)) < DIFFERENCE_MAX);
    assert_eq!(difference(&server, &format!("/{name}/snapshot.mp4"), clip, (200, 120)), 0.0);
}

#[test]
fn h264_matches_ffmpeg() {
    check_cases("libx264", &H264);
}

#[test]
fn h265_matches_ffmpeg() {
    check_cases("libx265 -x265-params log-level=error", &H265);
}

#[test]
fn other_codecs_match_ffmpeg() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let start = |(name, encoder)| {
        let clip = clip(server.folder(), name, &format!("{WAVES} -c:v {encoder}"));
        (publish(&clip, &server.rtsp(name)), clip)
    };
    let [(_a, jpeg), (_b, mpeg4), (_c, _)] = [
        ("jpeg", "mjpeg -pix_fmt yuvj420p -huffman default -force_duplicated_matrix 1 -qmin 2 -qmax 2"),
        ("mpeg4", "mpeg4 -pix_fmt yuv420p"),
        ("444", "libx264 -pix_fmt yuv444p"),
    ]
    .map(start);
    assert_eq!(difference(&server, "/jpeg/snapshot.jpg", &jpeg, (200, 120)), 0.0);
    assert!(difference(&server, "/jpeg/snapshot.jpg?width=150", &jpeg, (150, 90)) < DIFFERENCE_MAX);
    assert_eq!(difference(&server, "/jpeg/snapshot.mp4", &jpeg, (200, 120)), 0.0);
    assert_eq!(difference(&server, "/mpeg4/snapshot.mp4", &mpeg4, (200, 120)), 0.0);
    assert_refused(&get(server.hls_address(), "/mpeg4/snapshot.jpg"), 422, "is MPEG-4 Video: use snapshot.mp4");
    assert_refused(&get_when_live(server.hls_address(), "/444/snapshot.jpg"), 422, "non-4:2:0 chroma");
    let _audio = Publisher::start(server.rtsp_address(), "audio").unwrap();
    assert_refused(&get_when_live(server.hls_address(), "/audio/snapshot.jpg"), 404, "the stream has no video");
}

#[test]
fn huge_keyframe_is_refused() {
    /// A Baseline SPS of 1,024 by 1,024 macroblocks.
    const SPS: &[u8] = &[0x67, 0x42, 0x00, 0x3e, 0xda, 0x00, 0x10, 0x00, 0x00, 0x80, 0x19];
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    let _plain = publish(&clip(server.folder(), "plain", PLAIN), &server.rtsp("plain"));
    let pid = server.process.pid();
    let kilobytes = |name: &str| -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        status.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_suffix(" kB")?.parse().ok()).unwrap()
    };
    // The frame alone would take 400 MB. The allocator has reserved some address space, so the peak is checked too.
    let cap = (kilobytes("VmData:") << 10) + (128 << 20);
    tools::run(Command::new("prlimit").arg(format!("--pid={pid}")).arg(format!("--data={cap}")));

    let mut publisher = Connection::open(server.rtmp_address(), "live/huge", true, None).unwrap();
    let id = publisher.wait_accepted().unwrap();
    let head = [0x17, 0, 0, 0, 0, 1, 0x42, 0, 0x3e, 0xff, 0xe1, 0, SPS.len() as u8];
    publisher.send(&media(kind::VIDEO, id, [&head, SPS, &[1, 0, 4, 0x68, 0xce, 0x3c, 0x80]].concat()), 0).unwrap();
    let keyframe = vec![0x17, 1, 0, 0, 0, 0, 0, 0, 6, 0x65, 0x88, 0x84, 0x27, 0x27, 0x80];
    (0..100).for_each(|n| publisher.send(&media(kind::VIDEO, id, keyframe.clone()), n * 40).unwrap());
    server.wait_ready("live/huge");

    let (before, began) = (kilobytes("VmHWM:"), Instant::now());
    assert_refused(&get(server.hls_address(), "/live/huge/snapshot.jpg"), 422, "16384 x 16384 pixels");
    let (took, grown) = (began.elapsed(), kilobytes("VmHWM:").saturating_sub(before));
    print_figure(&format!("refused after {took:?}; the peak memory grew by {grown} kB"));
    assert!(grown < 32 << 10, "{grown} kB");
    assert_eq!(get_when_live(server.hls_address(), "/plain/snapshot.jpg").status, 200);
    assert_timing!(took < Duration::from_secs(2), "{took:?}");
}
