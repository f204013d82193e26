//! An ffmpeg that is missing, slow, hung or left behind costs only its own output.

use std::os::unix::fs::PermissionsExt as _;

use weft_tests::sys::Signal;

use super::*;

const KEYS: &str = "transcode: [120p]";

fn signal(process: u32, name: &str) {
    Command::new("sh").args(["-c", &format!("kill -{name} {process}")]).output().expect("a shell");
}

/// Stops a process for longer than frames may wait, but not long enough to count as hung.
pub(super) fn stall(process: u32) {
    for (name, millis) in [("STOP", 2_500), ("CONT", 300)] {
        signal(process, name);
        std::thread::sleep(std::time::Duration::from_millis(millis));
    }
}

fn wait_gone(process: u32, what: &str) {
    wait::until(format!("ffmpeg to end {what}"), 30, || (!is_transcoding(process)).then_some(()));
}

/// Writes a shell script that stands in for ffmpeg, and returns its path.
fn script(folder: &Path, body: &str) -> String {
    let file = folder.join("ffmpeg");
    std::fs::write(&file, format!("#!/bin/sh\n{body}\n")).expect("write the script");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).expect("make the script executable");
    file.display().to_string()
}

/// Starts a node with metrics, and returns their address.
fn serve_with_metrics(more: &str, keys: &str) -> (Server, Process, SocketAddr) {
    let metrics = SocketAddr::from(([127, 0, 0, 1], weft_tests::ports::tcp()));
    let (server, publisher) =
        serve(&format!("{SOFTWARE}{more}metrics: yes\nmetricsAddress: {metrics}\n"), keys, &media(PATTERN, H264));
    (server, publisher, metrics)
}

fn metric(address: SocketAddr, name: &str) -> f64 {
    let page = http::get(address, "/metrics").expect("the metrics").body;
    let line = page.lines().find(|line| line.starts_with(name));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_else(|| panic!("no {name} in {page}"))
}

#[test]
fn none_is_left_behind() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher) = serve(SOFTWARE, KEYS, &media(PATTERN, H264));
    let start = || (read(server.rtsp_address(), PATH, "120p"), only_process(&server.process));
    let (reader, process) = start();
    let status = std::fs::read_to_string(format!("/proc/{process}/stat")).expect("its status");
    assert_eq!(status.split(' ').nth(18), Some("10"), "a lower priority");
    drop(reader);
    wait_gone(process, "after the last reader");

    let configure =
        |keys| server.rewrite(&(server.ports().configuration(SOFTWARE) + &format!("  {PATH}: {{{keys}}}\n")));
    let (_reader, process) = start();
    configure("transcode: []");
    wait_gone(process, "after a reload");
    configure(KEYS);
    wait::until("the key to return", 30, || server.path(PATH)?["renditions"].get(1).cloned());

    let (_reader, process) = start();
    signal(process, "STOP");
    server.process.signal(Signal::Kill);
    wait_gone(process, "with its node, although it does not read its pipe");
}

#[test]
fn hung_or_crashed_process_is_replaced() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, metrics) = serve_with_metrics("", KEYS);
    let mut reader = read(server.rtsp_address(), PATH, "120p");
    assert_original_is_whole(server.rtsp_address(), || {
        for (name, error) in [("STOP", "has returned nothing"), ("SEGV", "ffmpeg ended")] {
            let process = only_process(&server.process);
            signal(process, name);
            wait_gone(process, name);
            wait_transcoder(&server, "120p", "a new process", |it| {
                has_error(it, error) && it["speed"].as_f64() > Some(0.0)
            });
        }
    });
    catch_up(&mut reader);
    assert_eq!(metric(metrics, "weft_transcoder_failures_total"), 2.0);
}

#[test]
fn output_continues_after_its_node_was_frozen() {
    let _limit = Deadline::seconds(120);
    let file = media("testsrc2=size=64x48:rate=200", H264);
    let (server, _publisher) = serve(SOFTWARE, "transcode: [{name: low, height: 48, frameRate: 25}]", &file);
    let mut reader = read(server.rtsp_address(), PATH, "low");
    frames(&mut reader, 10);
    // Several batches of units pile up in the publisher's socket.
    stall(server.process.pid());
    frames(&mut reader, 150);
}

#[test]
fn slow_process_skips_whole_groups() {
    let _limit = Deadline::seconds(120);
    let (server, _publisher, metrics) = serve_with_metrics("", KEYS);
    let mut reader = read(server.rtsp_address(), PATH, "120p");
    let process = only_process(&server.process);
    wait::until("frames to be skipped", 60, || {
        stall(process);
        let status = transcoder(&server.path(PATH)?, "120p");
        (has_error(&status, "too slow") && status["speed"].as_f64() < Some(0.9)).then_some(())
    });
    wait::until("the problem", 60, || {
        stall(process);
        server.api("/cluster/problems").body.contains("ffmpeg is too slow, so").then_some(())
    });
    assert!(metric(metrics, "weft_transcoder_skipped_frames_total") > 0.0);
    let all = frames(&mut reader, 120);
    let after_gaps = Vec::from_iter(all.windows(2).filter(|pair| pair[1].micros - pair[0].micros > 300_000));
    assert!(!after_gaps.is_empty() && after_gaps.iter().all(|pair| pair[1].random_access));
    wait_transcoder(&server, "120p", "the speed to recover", |it| it["speed"].as_f64() > Some(0.9));
}

#[test]
fn failing_hardware_gives_way_to_software() {
    let _limit = Deadline::seconds(120);
    let folder = tempfile::tempdir().expect("a folder");
    // NVENC fails at once and Quick Sync hangs. VAAPI passes its trial, and fails with a stream.
    let body = format!(
        "case \"$*\" in\n\
         *h264_nvenc*) echo 'Cannot load libcuda.so.1' >&2; exit 1;;\n\
         *h264_qsv*) exec sleep 600;;\n\
         *rawvideo*h264_vaapi*) exec {ffmpeg} -v error -f rawvideo -s 320x240 -r 5 -i - -c:v libx264 -bf 0 -g 10 -f mpegts -;;\n\
         *h264_vaapi*) echo 'out of sessions' >&2; exit 1;;\n\
         esac\nexec {ffmpeg} \"$@\"",
        ffmpeg = tools::ffmpeg().display()
    );
    let program = script(folder.path(), &body);
    for (encoder, words) in
        [("nvenc", ["h264_nvenc does not work", "libcuda"]), ("auto", ["can transcode", "h264_vaapi"])]
    {
        let more = format!("transcodeEncoder: {encoder}\nffmpegPath: {program}\n");
        let (server, _publisher) = serve(&more, KEYS, &media(PATTERN, H264));
        server.wait_log(&words);
        frames(&mut read(server.rtsp_address(), PATH, "120p"), 10);
        let status = transcoder(&server.path(PATH).expect("the path"), "120p");
        assert!(
            status["encoder"] == "libx264" && has_error(&status, "out of sessions") == (encoder == "auto"),
            "{status}"
        );
    }
}

#[test]
fn missing_program_is_named_everywhere() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher) = serve("ffmpegPath: no-such-ffmpeg\n", KEYS, &media(PATTERN, H264));
    let words = "`no-such-ffmpeg` was not found";
    server.wait_log(&["cannot transcode", words]);
    wait_transcoder(&server, "120p", "the reason", |it| has_error(it, words));
    let (status, reason) = playlist(&server, PATH, "?rendition=120p");
    assert!(status == 503 && reason.contains("working ffmpeg"), "{status} {reason}");
    for url in [server.rtsp(PATH), server.hls(PATH)] {
        assert_eq!(video_of(&url), "h264,320,240", "{url}");
    }
    let doctor = Command::new(tools::weft()).arg("doctor").current_dir(server.folder()).output().expect("doctor");
    assert!(String::from_utf8_lossy(&doctor.stdout).contains(words), "{doctor:?}");
}

#[test]
fn reader_is_refused_when_all_slots_are_taken() {
    let _limit = Deadline::seconds(60);
    let (server, _publisher, metrics) = serve_with_metrics("transcodeSlots: 1\n", "transcode: [120p, 60p]");
    let mut reader = read(server.rtsp_address(), PATH, "120p");
    let process = only_process(&server.process);
    let (status, reason) = playlist(&server, PATH, "?rendition=60p");
    assert!(status == 503 && reason.contains("`transcodeSlots`"), "{status} {reason}");
    frames(&mut reader, 50);
    assert_eq!((processes(&server.process), metric(metrics, "weft_transcoder_slots")), (vec![process], 1.0));
    assert!(metric(metrics, "weft_transcoder_speed{") > 0.0);
}
