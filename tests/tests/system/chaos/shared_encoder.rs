//! The stream with which experiments measure takeovers.

use std::collections::BTreeSet;
use std::process::Command;

use weft_chaos::probe::h264::H264Generator;
use weft_tests::tools;

#[test]
fn ffmpeg_decodes_a_different_image_from_each_frame() {
    let mut bytes = Vec::new();
    for encoder in [0, 10] {
        let mut generator = H264Generator::new(0, 500_000, 25, 10).of_shared_encoder(encoder);
        for _ in 0..20 {
            bytes.extend(generator.unit(1).nals().iter().flat_map(|nal| [&[0, 0, 0, 1], *nal].concat()));
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("stream.h264");
    std::fs::write(&file, bytes).unwrap();

    let mut ffmpeg = Command::new(tools::ffmpeg());
    let output = ffmpeg.args(["-v", "error", "-i"]).arg(file).args(["-f", "framemd5", "-"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    let text = String::from_utf8(output.stdout).unwrap();
    let frames = text.lines().filter(|line| !line.starts_with('#'));
    let hashes: BTreeSet<_> = frames.filter_map(|line| line.rsplit(',').next()).collect();
    assert_eq!(hashes.len(), 40);
}
