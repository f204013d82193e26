//! Runs real clients, two ffmpeg versions and GStreamer, to publish files and record streams.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use weft_proto::media::Kind;

use crate::media::{Audio, Media, QUIET, Video};
use crate::process::Process;
use crate::recording::{self, Packet, Recording};
use crate::sys::Signal;
use crate::tools;
use crate::urls::Urls;

/// A client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    /// The distribution's ffmpeg.
    Ffmpeg,
    /// ffmpeg 9.
    Ffmpeg9,
    /// GStreamer.
    GStreamer,
}

/// How media travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Inside the RTSP connection.
    Tcp,
    /// RTSP with media over UDP.
    Udp,
    /// Inside an RTSPS connection.
    Tls,
    /// RTSP tunnelled in HTTP.
    Http,
    /// RTSP tunnelled in HTTPS.
    Https,
    /// RTSPS with SRTP over UDP. Requires GStreamer.
    SrtpUdp,
    /// RTSPS with interleaved SRTP. Requires GStreamer.
    SrtpTcp,
    /// RTSP with multicast media.
    Multicast,
    /// RTMP.
    Rtmp,
    /// RTMP over TLS.
    Rtmps,
}

/// A client that records what it reads.
#[derive(Debug)]
pub struct Capture {
    /// The client.
    pub process: Process,
    client: Client,
    folder: TempDir,
}

impl Client {
    /// Publishes `media` once, in real time.
    pub fn publish(self, server: &dyn Urls, way: Transport, path: &str, media: Media) -> Process {
        self.publish_times(server, way, path, media, 0)
    }

    /// Publishes `media` in a loop. GStreamer cannot loop, so it may finish before the test does.
    pub fn publish_on(self, server: &dyn Urls, way: Transport, path: &str, media: Media) -> Process {
        self.publish_times(server, way, path, media, if self == Self::GStreamer { 0 } else { -1 })
    }

    /// Panics if a publisher from [`Self::publish_on`] has exited unexpectedly.
    pub fn assert_published(self, publisher: &mut Process) {
        if self == Self::GStreamer { publisher.assert_not_failed() } else { publisher.assert_running() }
    }

    /// Publishes `media` in a loop. Requires ffmpeg.
    pub fn publish_looping(self, server: &dyn Urls, way: Transport, path: &str, media: Media) -> Process {
        assert_ne!(self, Self::GStreamer, "GStreamer's command line does not repeat a file");
        self.publish_times(server, way, path, media, -1)
    }

    fn publish_times(self, server: &dyn Urls, way: Transport, path: &str, media: Media, repeats: i32) -> Process {
        let url = way.url(server, path);
        let command = match self {
            Self::Ffmpeg | Self::Ffmpeg9 => {
                let mut ffmpeg = self.ffmpeg();
                ffmpeg.args(["-re", "-stream_loop", &repeats.to_string(), "-i"]).arg(media.nut());
                // RTP for VP9 counts as experimental.
                ffmpeg.args(["-c", "copy", "-strict", "experimental"]);
                if way.is_rtmp() {
                    ffmpeg.args(["-f", "flv"]);
                } else {
                    ffmpeg.args(["-f", "rtsp", "-rtsp_transport", way.ffmpeg_name()]);
                    if media.audio == Audio::Latm {
                        ffmpeg.args(["-rtpflags", "latm"]);
                    }
                }
                ffmpeg.args(self.trust(way)).arg(&url);
                ffmpeg
            }
            Self::GStreamer if way.is_rtmp() => gst_publish_rtmp(&url, media),
            Self::GStreamer => gst_publish(&url, way, media),
        };
        Process::start(format!("{self:?} publishing {path}"), command)
    }

    /// Records `path` over HLS. Requires ffmpeg.
    pub fn capture_hls(self, server: &dyn Urls, path: &str) -> Capture {
        assert_ne!(self, Self::GStreamer, "GStreamer's HLS reader cannot pass packets through unchanged");
        let folder = TempDir::new().expect("make a temporary folder");
        let mut ffmpeg = self.ffmpeg();
        ffmpeg.args(["-err_detect", "explode", "-i"]).arg(server.hls(path));
        record(&mut ffmpeg, folder.path());
        Capture { process: Process::start(format!("{self:?} reading {path} over HLS"), ffmpeg), client: self, folder }
    }

    /// Reads `path`, which carries `media`, and records it.
    pub fn capture(self, server: &dyn Urls, way: Transport, path: &str, media: Media) -> Capture {
        let folder = TempDir::new().expect("make a temporary folder");
        let url = way.url(server, path);
        let command = match self {
            Self::Ffmpeg | Self::Ffmpeg9 => {
                let mut ffmpeg = self.ffmpeg();
                match (way.is_rtmp(), self) {
                    (false, _) => drop(ffmpeg.args(["-rtsp_transport", way.ffmpeg_name()])),
                    // ffmpeg advertises enhanced codecs only when asked to.
                    (true, Self::Ffmpeg9) => drop(ffmpeg.args(["-rtmp_enhanced_codecs", ENHANCED])),
                    (true, _) => {}
                }
                ffmpeg.args(self.trust(way)).arg("-i").arg(&url);
                record(&mut ffmpeg, folder.path());
                ffmpeg
            }
            Self::GStreamer if way.is_rtmp() => gst_capture_rtmp(&url, media, folder.path()),
            Self::GStreamer => gst_capture(&url, way, media, folder.path()),
        };
        Capture { process: Process::start(format!("{self:?} reading {path}"), command), client: self, folder }
    }

    fn ffmpeg(self) -> Command {
        let mut command = Command::new(if self == Self::Ffmpeg9 { tools::ffmpeg9() } else { tools::ffmpeg() });
        command.args(QUIET);
        command
    }

    /// ffmpeg verifies certificates since version 8.
    fn trust(self, way: Transport) -> &'static [&'static str] {
        if self == Self::Ffmpeg9 && matches!(way, Transport::Tls | Transport::Rtmps) {
            &["-tls_verify", "0"]
        } else {
            &[]
        }
    }
}

impl Transport {
    fn url(self, server: &dyn Urls, path: &str) -> String {
        match self {
            Self::Tls | Self::Https | Self::SrtpUdp | Self::SrtpTcp => server.rtsps(path),
            Self::Rtmp => server.rtmp(path),
            Self::Rtmps => server.rtmps(path),
            Self::Tcp | Self::Udp | Self::Multicast | Self::Http => server.rtsp(path),
        }
    }

    /// Whether it is RTMP, encrypted or not.
    pub const fn is_rtmp(self) -> bool {
        matches!(self, Self::Rtmp | Self::Rtmps)
    }

    /// The transport's name in ffmpeg.
    fn ffmpeg_name(self) -> &'static str {
        match self {
            Self::Tcp | Self::Tls => "tcp",
            Self::Udp => "udp",
            Self::Http => "http",
            Self::Https => "https",
            Self::SrtpUdp | Self::SrtpTcp => panic!("ffmpeg has no MIKEY"),
            Self::Multicast => "udp_multicast",
            Self::Rtmp | Self::Rtmps => panic!("RTMP has one transport"),
        }
    }

    /// The transport's option in GStreamer.
    fn protocols(self) -> &'static str {
        match self {
            Self::Tcp | Self::Tls | Self::SrtpTcp => "protocols=tcp",
            Self::Udp | Self::SrtpUdp => "protocols=udp",
            Self::Http | Self::Https => "protocols=tcp+http",
            Self::Multicast => "protocols=udp-mcast",
            Self::Rtmp | Self::Rtmps => panic!("RTMP has one transport"),
        }
    }
}

impl Capture {
    /// Starts a client whose command records into the given folder.
    pub(crate) fn start(client: Client, name: String, command: impl FnOnce(&Path) -> Command) -> Self {
        let folder = TempDir::new().expect("make a temporary folder");
        Self { process: Process::start(name, command(folder.path())), client, folder }
    }

    /// Records with ffmpeg, given its input arguments such as `-listen 1 -i URL`.
    pub fn with_ffmpeg(input: &str) -> Self {
        Self::start(Client::Ffmpeg, format!("ffmpeg {input}"), |folder| {
            let mut ffmpeg = Command::new(tools::ffmpeg());
            ffmpeg.args(QUIET).args(["-analyzeduration", "2M"]).args(input.split(' '));
            record(&mut ffmpeg, folder);
            ffmpeg
        })
    }

    /// Returns the packets recorded so far.
    pub fn recording(&self) -> Recording {
        match self.client {
            Client::Ffmpeg | Client::Ffmpeg9 => recording::from_ffmpeg(self.folder.path()),
            Client::GStreamer => recording::from_gstreamer(self.folder.path()),
        }
    }

    /// Waits until every track has `seconds` of media, stops the client and returns the recording.
    pub fn finish(mut self, seconds: u32) -> Recording {
        let this = std::cell::RefCell::new(&mut self);
        let what = std::fmt::from_fn(|f| {
            let this = this.borrow();
            let (client, log, read) = (this.client, this.process.log(), this.recording());
            let (video, audio) = (read.video.len(), read.audio.len());
            write!(f, "{client:?} to record {seconds} s; it has {video} + {audio} packets and said:\n{log}")
        });
        crate::wait::polling(Duration::from_millis(200), what, 15 + u64::from(seconds) * 2, || {
            let is_complete = this.borrow().recording().seconds() >= f64::from(seconds);
            if !is_complete {
                this.borrow_mut().process.assert_running();
            }
            is_complete.then_some(())
        });
        self.process.signal(Signal::Interrupt);
        self.process.wait(10);
        self.recording()
    }
}

/// Reads `file` as a client would record it.
pub fn contents(file: &Path) -> Recording {
    let folder = TempDir::new().expect("make a temporary folder");
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).arg("-i").arg(file);
    record(&mut ffmpeg, folder.path());
    tools::run(&mut ffmpeg);
    recording::from_ffmpeg(folder.path())
}

/// The packets of one kind in `file`, as ffmpeg sees them.
pub fn packets(file: &Path, kind: Kind) -> Vec<Packet> {
    let folder = TempDir::new().expect("make a temporary folder");
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).arg("-i").arg(file);
    record_track(&mut ffmpeg, folder.path(), if kind == Kind::Video { "v" } else { "a" });
    tools::run(&mut ffmpeg);
    recording::from_ffmpeg(folder.path()).track(kind).to_vec()
}

/// Writes two files per track: packet timestamps and sizes, and the unmodified payloads.
///
/// ffmpeg guesses DTS values and alters any PTS that contradicts them, so it is given harmless DTS values. The payload
/// files use synthetic timestamps, because their muxer counts frames and rejects closely spaced ones.
pub(crate) fn record(ffmpeg: &mut Command, folder: &Path) {
    for kind in ["v", "a"] {
        record_track(ffmpeg, folder, kind);
    }
}

/// Records one track, given its stream specifier such as `v` or `a:1`. [`recording::track`] reads the result.
pub fn record_track(ffmpeg: &mut Command, folder: &Path, track: &str) {
    // A counter as DTS stops ffmpeg from shifting the video PTS. Audio is presented at its DTS.
    let times = if track.starts_with('v') { "setts=pts=PTS:dts=N-1000000" } else { "setts=pts=PTS:dts=PTS" };
    let (map, name) = (format!("0:{track}"), track.replace(':', "_"));
    // ffmpeg before 6 does not detect VP9 keyframes in RTP, and would wait for one forever.
    ffmpeg.args(["-copyinkf", "-map", &map, "-c", "copy", "-bsf", times, "-flush_packets", "1"]);
    ffmpeg.args(["-f", "framecrc"]).arg(folder.join(format!("{name}.times")));
    ffmpeg.args(["-copyinkf", "-map", &map, "-c", "copy", "-bsf", "setts=ts=N", "-flush_packets", "1"]);
    ffmpeg.args(["-f", "data"]).arg(folder.join(name));
}

fn gst_publish(url: &str, way: Transport, media: Media) -> Command {
    let video = match media.video {
        Video::H264 | Video::H264Reordered => ("! h264parse", "rtph264pay"),
        Video::H265 => ("! h265parse", "rtph265pay"),
        Video::Vp8 => ("", "rtpvp8pay"),
        Video::Vp9 => ("! vp9parse", "rtpvp9pay"),
        Video::Av1 => panic!("GStreamer has no RTP for AV1 among its C plugins"),
    };
    let audio = match media.audio {
        Audio::Aac => ("! aacparse", "rtpmp4gpay"),
        Audio::Latm => ("! aacparse", "rtpmp4apay"),
        Audio::Opus => ("! opusparse", "rtpopuspay"),
        Audio::Pcmu => ("", "rtppcmupay"),
        Audio::Pcma => ("", "rtppcmapay"),
        Audio::Mp3 => ("! mpegaudioparse", "rtpmpapay"),
        Audio::Ac3 => ("! ac3parse", "rtpac3pay"),
        Audio::Flac => panic!("RTP has no format for FLAC"),
    };
    let file: PathBuf = media.matroska();
    let protocols = way.protocols();
    let profile = if matches!(way, Transport::SrtpUdp | Transport::SrtpTcp) { "savp" } else { "avp" };
    gst_launch(&format!(
        "filesrc location={} ! matroskademux name=d \
         d.video_0 ! queue {} ! clocksync ! s.sink_0 d.audio_0 ! queue {} ! clocksync ! s.sink_1 \
         rtspclientsink name=s location={url} {protocols} profiles={profile} tls-validation-flags=0 \
         sink_0::payloader={} sink_1::payloader={}",
        file.display(),
        video.0,
        audio.0,
        video.1,
        audio.1
    ))
}

fn gst_capture(url: &str, way: Transport, media: Media, folder: &Path) -> Command {
    let video = match media.video {
        Video::H264 | Video::H264Reordered => {
            "rtph264depay ! h264parse ! video/x-h264,stream-format=byte-stream,alignment=au"
        }
        Video::H265 => "rtph265depay ! h265parse ! video/x-h265,stream-format=byte-stream,alignment=au",
        Video::Vp8 => "rtpvp8depay",
        Video::Vp9 => "rtpvp9depay",
        Video::Av1 => panic!("GStreamer has no RTP for AV1 among its C plugins"),
    };
    let audio = match media.audio {
        Audio::Aac => "rtpmp4gdepay",
        Audio::Latm => "rtpmp4adepay ! aacparse ! audio/mpeg,stream-format=raw",
        Audio::Opus => "rtpopusdepay",
        Audio::Pcmu => "rtppcmudepay",
        Audio::Pcma => "rtppcmadepay",
        Audio::Mp3 => "rtpmpadepay ! mpegaudioparse",
        Audio::Ac3 => "rtpac3depay ! ac3parse",
        Audio::Flac => panic!("RTP has no format for FLAC"),
    };
    let url =
        if matches!(way, Transport::Http | Transport::Https) { url.replacen("://", "h://", 1) } else { url.to_owned() };
    // Disable clock estimation in the jitter buffer to keep the RTP timestamps. Pads are matched by the depayloaders'
    // caps, because with caps filters, two pads that appear at once each get partly linked.
    gst_launch(&format!(
        "rtspsrc name=s location={url} {} tls-validation-flags=0 buffer-mode=none latency=500 \
         s. ! {video} ! gdppay ! filesink buffer-mode=unbuffered location={} \
         s. ! {audio} ! gdppay ! filesink buffer-mode=unbuffered location={}",
        way.protocols(),
        folder.join("v").display(),
        folder.join("a").display()
    ))
}

/// The Enhanced RTMP codecs that ffmpeg 9 can request.
pub(crate) const ENHANCED: &str = "hvc1,av01,vp09,Opus,fLaC,ac-3";

/// Nanoseconds that GStreamer's muxer waits for a track that is late.
const MUXER_LATENCY: u64 = 2_000_000_000;

/// GStreamer's FLV supports no codec newer than AAC.
///
/// Its muxer does not wait for late tracks by default. On a busy machine, video then overtakes audio, which gets the
/// video's timestamp.
fn gst_publish_rtmp(url: &str, media: Media) -> Command {
    assert!(media.video == Video::H264 && media.audio == Audio::Aac, "GStreamer's FLV has H.264 in order, and AAC");
    gst_launch(&format!(
        "filesrc location={} ! matroskademux name=d \
         d.video_0 ! queue ! h264parse ! video/x-h264,stream-format=avc ! clocksync ! m. \
         d.audio_0 ! queue ! aacparse ! clocksync ! m. \
         flvmux name=m streamable=true latency={MUXER_LATENCY} ! rtmp2sink location={url} tls-validation-flags=0",
        media.matroska().display()
    ))
}

fn gst_capture_rtmp(url: &str, media: Media, folder: &Path) -> Command {
    assert!(matches!(media.video, Video::H264 | Video::H264Reordered), "GStreamer's FLV has H.264");
    let audio = match media.audio {
        Audio::Aac => "aacparse",
        Audio::Pcmu => "audio/x-mulaw",
        Audio::Pcma => "audio/x-alaw",
        Audio::Mp3 => "mpegaudioparse",
        other => panic!("GStreamer's FLV has no {other:?}"),
    };
    gst_launch(&format!(
        "rtmp2src location={url} tls-validation-flags=0 ! flvdemux name=d \
         d.video ! queue ! h264parse ! video/x-h264,stream-format=byte-stream,alignment=au ! gdppay \
         ! filesink buffer-mode=unbuffered sync=false location={} \
         d.audio ! queue ! {audio} ! gdppay ! filesink buffer-mode=unbuffered sync=false location={}",
        folder.join("v").display(),
        folder.join("a").display()
    ))
}

/// GStreamer publishes a tone on six channels of Opus over RTSP, until dropped.
pub fn publish_surround(server: &impl Urls, path: &str) -> Process {
    let launch = gst_launch(&format!(
        "audiotestsrc is-live=true ! audio/x-raw,rate=48000,channels=6,channel-mask=(bitmask)0x3f ! opusenc \
         ! rtspclientsink location={} protocols=tcp",
        server.rtsp(path)
    ));
    Process::start(format!("GStreamer publishing {path}"), launch)
}

/// The command that runs a GStreamer pipeline.
pub fn gst_launch(pipeline: &str) -> Command {
    let mut command = Command::new(tools::gst_launch());
    command.arg("-q").args(pipeline.split_ascii_whitespace().map(OsStr::new));
    command
}
