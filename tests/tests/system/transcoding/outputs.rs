//! Which readers get an output, and how it relates to the original.

use weft_tests::signal::{self, HeardSignal};

use super::*;

#[test]
fn key_in_the_defaults_runs_one_process_for_a_ladder() {
    let _limit = Deadline::seconds(120);
    let server =
        Server::with(&format!("{SOFTWARE}transcodeSlots: 3\npathDefaults: {{transcode: [720p, 120p, 60p]}}\n"));
    let _publisher = publish(&media(PATTERN, H264), &server.rtsp(PATH));
    server.wait_ready(PATH);
    let (mut original, address) = (Player::start(server.rtsp_address(), &server.rtsp(PATH)), server.rtsp_address());
    frames(&mut original, 30);
    assert!(!server.process.log().contains("transcoder started"), "a reader of the original starts nothing");

    let mut readers = ["120p", "60p"].map(|name| read(address, PATH, name));
    for (name, expected) in [("720p", "h264,320,240"), ("120p", "h264,160,120"), ("60p", "h264,80,60")] {
        assert_eq!(video_of(&format!("{}?rendition={name}", server.rtsp(PATH))), expected);
    }
    only_process(&server.process);
    // The process was replaced for each further output.
    let times: Vec<i64> = frames(&mut readers[0], 150).iter().map(|frame| frame.micros).collect();
    assert!(times.windows(2).all(|pair| pair[1] > pair[0]), "{times:?}");
    let status = transcoder(&server.path(PATH).expect("the path"), "120p");
    assert_eq!(status["encoder"], "libx264", "{status}");
    let names = server.api("/v3/paths/list").json()["items"].as_array().expect("items").len();
    assert_eq!(names, 1, "outputs are not listed as paths");
    assert_eq!(playlist(&server, &format!("{PATH}/.transcode/120p"), "").0, 400);
}

#[test]
fn readers_that_cannot_take_the_codec_get_h264() {
    let _limit = Deadline::seconds(120);
    let server = Server::configured(|ports| {
        let forward = format!("forward: [{{dest: 'rtmp://127.0.0.1:{}/live/copy'}}]", ports.rtmp);
        ports.configuration(SOFTWARE) + &format!("  {PATH}: {{transcode: [h264], {forward}}}\n")
    });
    let _publishers = [PATH, "live/plain"].map(|path| publish(&media(PATTERN, M_JPEG), &server.rtsp(path)));
    [PATH, "live/plain", "live/copy"].iter().for_each(|path| server.wait_ready(path));
    for url in [server.rtmp(PATH), server.hls(PATH), server.rtsp("live/copy")] {
        assert_eq!(video_of(&url), "h264,320,240", "{url}");
    }
    assert_eq!(video_of(&server.rtsp(PATH)), "mjpeg,320,240");
    only_process(&server.process);
    playlist(&server, "live/plain", "");
    server.wait_log(&["path=live/plain", "`transcode: [h264]`"]);
}

#[test]
fn timestamps_and_keyframes_are_those_of_the_original() {
    let _limit = Deadline::seconds(120);
    let irregular =
        "-c:v libx264 -preset veryfast -bf 2 -g 500 -force_key_frames 0,0.4,1.4,1.8,3,4.6,5,7 -forced-idr 1";
    for program in [tools::ffmpeg(), tools::ffmpeg9()] {
        let more = format!("{SOFTWARE}ffmpegPath: {}\n", program.display());
        let (server, _publisher) = serve(&more, "transcode: [120p]", &media(PATTERN, irregular));
        // RTMP carries the path's time, up to an offset for each reader.
        let start = |name| weft_tests::rtmp::Player::start(server.rtmp_address(), &format!("{PATH}?rendition={name}"));
        let [original, output] = [(start("original"), 250), (start("120p"), 130)].map(|(mut player, count)| {
            let mut times: Vec<(i64, bool)> =
                (0..count).map(|_| player.video(30)).map(|frame| (frame.micros, frame.random_access)).collect();
            times.sort_unstable();
            // The first group may be compressed in time, or start with a keyframe of its own.
            let keyframes = times.iter().filter(|(_, is_key)| *is_key).skip(2).map(|(micros, _)| micros / 20_000);
            Vec::from_iter(keyframes).windows(2).map(|pair| pair[1] - pair[0]).collect::<Vec<_>>()
        });
        let cycle = [20, 50, 20, 60, 80, 20, 100, 50].repeat(3);
        let fits = |steps: &[i64]| {
            cycle.windows(steps.len()).any(|part| part.iter().zip(steps).all(|(due, step)| (due - step).abs() <= 4))
        };
        assert!(!output.is_empty() && fits(&original) && fits(&output), "{program:?}: {original:?}, {output:?}");
    }
}

#[test]
fn reader_stays_when_the_video_is_turned() {
    let _limit = Deadline::seconds(120);
    let (server, upright) = serve(SOFTWARE, "transcode: [120p], readerHold: 30s", &media(PATTERN, H264));
    let (mut reader, url) = (read(server.rtsp_address(), PATH, "120p"), server.rtsp(PATH) + "?rendition=120p");
    frames(&mut reader, 10);
    let first = only_process(&server.process);
    let _turned = publish(&media("testsrc2=size=240x320:rate=25", H264), &server.rtsp(PATH));
    wait::until("another process", 30, || (only_process(&server.process) != first).then_some(()));
    drop(upright);
    frames(&mut reader, 200);
    assert_eq!(video_of(&url), "h264,120,160");
}

#[test]
fn bitrate_holds_while_the_frame_rate_changes() {
    let _limit = Deadline::seconds(120);
    let source = "testsrc2=size=320x240:rate=50,noise=alls=30:allf=t,select='lt(t,4)+not(mod(n,5))'";
    let keys = "transcode: [{name: low, bitrate: 300k}, {name: slow, frameRate: 5}]";
    let (server, _publisher) = serve(SOFTWARE, keys, &media(source, &format!("{H264} -fps_mode vfr -b:v 2M")));
    // The time and size of each frame after the start.
    let packets = |name: &str, count: usize| -> Vec<(f64, f64)> {
        let mut ffprobe = Command::new(tools::ffprobe());
        ffprobe.args(
            "-v error -rtsp_transport tcp -select_streams v -of csv=p=0 -show_entries packet=pts_time,size".split(' '),
        );
        ffprobe.args(["-read_intervals", &format!("%+#{count}"), &format!("{}?rendition={name}", server.rtsp(PATH))]);
        let parse = |line: &str| Some((line.split(',').next()?.parse().ok()?, line.split(',').nth(1)?.parse().ok()?));
        tools::run(&mut ffprobe).lines().skip(count / 4).filter_map(parse).collect()
    };
    let low = packets("low", 340);
    for rate in [50.0, 10.0] {
        let own = Vec::from_iter(low.windows(2).filter(|pair| ((pair[1].0 - pair[0].0) * rate - 1.0).abs() < 0.2));
        let kilobits = own.iter().map(|pair| pair[1].1).sum::<f64>() * rate / own.len() as f64 / 125.0;
        assert!((170.0..390.0).contains(&kilobits), "{kilobits} kbit/s at {rate} frames per second");
    }
    let slow = packets("slow", 40);
    let rate = (slow.len() - 1) as f64 / (slow[slow.len() - 1].0 - slow[0].0);
    assert!((4.0..7.0).contains(&rate), "{rate} frames per second");
}

#[test]
fn snapshot_of_a_codec_that_only_ffmpeg_decodes() {
    let _limit = Deadline::seconds(60);
    let vp8 = media(PATTERN, "-c:v libvpx -deadline realtime -cpu-used 8 -g 25");
    let (server, _publisher) = serve(SOFTWARE, "transcode: [h264]", &vp8);
    assert_eq!(video_of(&format!("http://{}/{PATH}/snapshot.jpg?width=160", server.hls_address())), "mjpeg,160,120");
}

#[test]
fn flashes_and_clicks_keep_their_times() {
    let _limit = Deadline::seconds(120);
    let server = Server::with(&format!("{SOFTWARE}transcodeSlots: 3\npathDefaults: {{transcode: [h264]}}\n"));
    for (path, codec) in [("h265", H265), ("m-jpeg", M_JPEG), ("b-frames", B_FRAMES)] {
        let options = format!("-pix_fmt yuv420p {codec} -c:a libopus -ar 48000 -f rtsp -rtsp_transport tcp");
        let _publisher = signal::publish(&options, 1, &server.rtsp(path));
        server.wait_ready(path);
        let file = server.folder().join("capture.nut");
        assert!(signal::capture(&(server.rtsp(path) + "?rendition=h264"), &file).wait(60).success());
        let HeardSignal { offsets, .. } = HeardSignal::of(&file);
        assert!(offsets.len() >= 2 && offsets.iter().all(|offset| offset.abs() <= 60.0), "{path}: {offsets:?}");
    }
}

#[test]
fn interlaced_video_is_deinterlaced() {
    let _limit = Deadline::seconds(90);
    let file =
        media("testsrc2=size=320x240:rate=50,interlace", "-c:v libx264 -preset veryfast -g 25 -flags +ildct+ilme");
    let (server, _publisher) = serve(SOFTWARE, "transcode: [h264]", &file);
    let [original, output] = ["original", "h264"].map(|name| {
        let (mut ffmpeg, url) = (Command::new(tools::ffmpeg()), format!("{}?rendition={name}", server.rtsp(PATH)));
        ffmpeg.args(QUIET).args(["-rtsp_transport", "tcp", "-i", &url]);
        let report = tools::run(
            ffmpeg.args("-frames:v 50 -an -vf idet=intl_thres=2,metadata=print:file=- -f null -".split(' ')),
        );
        report.matches("single.current_frame=tff").count()
    });
    assert!(original > 12 && output < 3, "combed frames: {original} and {output}");
}

#[test]
fn viewer_counts_for_the_requested_path() {
    let _limit = Deadline::seconds(90);
    let (server, _publisher) = serve(SOFTWARE, "maxReaders: 1, transcode: [120p, 60p]", &media(PATTERN, H264));
    let _reader = read(server.rtsp_address(), PATH, "120p");
    server.wait_readers(PATH, 1);
    for query in ["", "?rendition=60p"] {
        let (status, text) = playlist(&server, PATH, query);
        assert!(status == 503 && text.contains("maximum number of readers"), "{query}: {text}");
    }
    let listed = server.api("/cluster/paths").body;
    assert!(listed.contains(PATH) && !listed.contains(".transcode"), "{listed}");
}

#[test]
fn h264_stands_in_for_h265() {
    let _limit = Deadline::seconds(120);
    let paths = format!("  {PATH}: {{transcode: [h264]}}\n  live/door: {{renditions: [sub]}}\n");
    let server = Server::with_paths(SOFTWARE, &paths);
    let _sub = publish(&media(PATTERN, H264), &server.rtsp("sub"));
    server.wait_ready("sub");
    assert_eq!(video_of(&server.rtmp("live/door")), "h264,320,240", "while the main stream is down");
    let _publishers = [PATH, "live/door"].map(|path| publish(&media(PATTERN, H265), &server.rtsp(path)));
    [PATH, "live/door"].iter().for_each(|path| server.wait_ready(path));
    let http = |file| format!("http://{}/live/{file}", server.hls_address());
    for url in [server.rtmp("live/door"), http("door/stream.mp4?codecs=h264"), http("cam/stream.flv")] {
        assert_eq!(video_of(&url), "h264,320,240", "{url}");
    }
    assert_eq!(video_of(&http("door/stream.mp4")), "hevc,320,240");
}

#[test]
fn playlist_lists_only_useful_outputs() {
    let _limit = Deadline::seconds(90);
    for (options, variants) in [("yuv420p", 1), ("yuv422p", 2)] {
        let file = media(PATTERN, &format!("{H264} -pix_fmt {options}"));
        let (server, _publisher) = serve(SOFTWARE, "transcode: [h264, {name: 120p, bitrate: 20M}]", &file);
        let (_, text) = playlist(&server, PATH, "");
        // Each video is listed once for each audio codec.
        assert!(text.matches(",opus").count() == variants && !text.contains("160x120"), "{text}");
    }
}

#[test]
fn paused_video_is_named_as_the_reason() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths(SOFTWARE, &format!("  {PATH}: {{transcode: [h264]}}\n"));
    let options = "-c:a aac -max_interleave_delta 100000 -bsf:v noise=amount=0:drop=1 -f rtsp -rtsp_transport tcp";
    let _publisher = signal::publish(&format!("{} {options}", signal::H264), 1, &server.rtsp(PATH));
    server.wait_ready(PATH);
    let (status, text) = playlist(&server, PATH, "?rendition=h264");
    assert!(status == 503 && text.contains("sending no video"), "{status}: {text}");
}

#[test]
fn frame_rate_is_lowered_for_keyframes_only() {
    let _limit = Deadline::seconds(90);
    let (server, _publisher) =
        serve(SOFTWARE, "transcode: [{name: slow, frameRate: 2}]", &media(PATTERN, &format!("{H264} -g 1")));
    let frames = frames(&mut read(server.rtsp_address(), PATH, "slow"), 12);
    let micros = frames[11].micros - frames[5].micros;
    assert!(micros > 1_500_000, "six frames in {micros} microseconds");
}
