//! ffmpeg's command lines. Pure. They are made of constants and numbers, so no text of a client or a file gets into them.

use std::fmt::Write as _;

use weft_config::transcode::TranscodeProfile;
use weft_proto::bitstream::PixelFormat;
use weft_proto::bitstream::h264::Sps;
use weft_proto::media::Codec;
use weft_proto::{mp4, opaque};

use super::encoder::Encoder;
use super::schedule::{FINE_CLOCK, KEYFRAME_SECONDS};
use crate::limits::TRANSCODE_PIXELS_MAX;

/// Quiet, with nothing but pipes, and without holding frames back to learn about the stream.
const START: &str = "-hide_banner -nostdin -nostats -loglevel error -protocol_whitelist pipe -probesize 32 -analyzeduration 0 \
    -fpsprobesize 0 -noautorotate";

/// One transport stream for all outputs, in which each frame keeps its time and is written at once.
const END: &str = "-bf 0 -fps_mode passthrough -f mpegts -mpegts_copyts 1 -muxdelay 0 \
    -omit_video_pes_length 0 -max_interleave_delta 1 -flush_packets 1 pipe:1";

/// One thread decodes this many pixels per frame in time. Each further one delays the output by a frame.
const PIXELS_PER_THREAD: u32 = 1920 * 1088;

/// The format of ffmpeg's input.
#[derive(Clone, Copy, Debug)]
pub(super) enum InputFormat<'a> {
    /// Fragments of MP4, whose timestamps carry a [schedule](super::schedule).
    Mp4(&'a Codec),
    /// Planar 4:2:0 at this rate, for a trial.
    Raw { frame_rate: u32 },
}

/// One process.
pub(super) struct TranscodeJob<'a> {
    pub(super) encoder: Encoder,
    pub(super) gpu: u8,
    pub(super) input: InputFormat<'a>,
    /// The size at which the input is shown.
    pub(super) size: (u16, u16),
    pub(super) profiles: &'a [TranscodeProfile],
    /// The average bitrate that the encoder is given for each profile.
    pub(super) bitrates: &'a [u32],
}

impl TranscodeJob<'_> {
    pub(super) fn arguments(&self) -> String {
        let (width, height) = self.size;
        let threads = (u32::from(width) * u32::from(height)).div_ceil(PIXELS_PER_THREAD);
        let (format, keyframes) = match self.input {
            // Otherwise video with intra refresh brings no frame until all of it has been refreshed.
            InputFormat::Mp4(_) => ("mp4 -flags2 +showall".to_owned(), is_keyframe()),
            InputFormat::Raw { frame_rate } => (
                format!("rawvideo -video_size {width}x{height} -framerate {frame_rate}"),
                format!("not(mod(n,{}))", frame_rate * KEYFRAME_SECONDS),
            ),
        };
        // V4L2 applies a request for a keyframe to the next frame in its queue, so that must be empty.
        let is_paced = self.encoder == Encoder::V4l2 && matches!(self.input, InputFormat::Raw { .. });
        format!(
            "{START} {device} {pace} -threads {threads} -max_pixels {TRANSCODE_PIXELS_MAX} -copyts -f {format} -i pipe:0 \
             -filter_complex {graph}{outputs} -c:v {encoder} {options} -force_key_frames expr:{keyframes} \
             -enc_time_base 1:{clock} {END}",
            device = self.encoder.device_options(self.gpu),
            pace = if is_paced { "-re" } else { "" },
            graph = self.graph(),
            outputs = self.outputs(),
            encoder = self.encoder.name(),
            options = self.encoder.options(),
            clock = FINE_CLOCK.hertz(),
        )
    }

    fn graph(&self) -> String {
        let is_keyframe = is_keyframe();
        let mut graph = "[0:v]".to_owned();
        let mut stretch = "";
        if let InputFormat::Mp4(codec) = self.input {
            // The filter delays even progressive video by a frame.
            graph.extend(may_be_interlaced(codec).then_some("yadif=deint=interlaced,"));
            // The encoder counts the time from its first frame, so that must be a keyframe.
            let _ = write!(
                graph,
                "{}select='if(isnan(prev_selected_t),{is_keyframe},lt({},2))',",
                color_tag(codec),
                treatment()
            );
            if is_mpeg_video(codec) {
                // Only ffmpeg knows the shape of its pixels.
                stretch = "*clip(sar,0.25,4)";
            }
        }
        let _ = write!(graph, "split={}", self.profiles.len());
        for index in 0..self.profiles.len() {
            let _ = write!(graph, "[in{index}]");
        }
        for (index, profile) in self.profiles.iter().enumerate() {
            let _ = write!(graph, ";[in{index}]");
            if let Some(rate) = profile.frame_rate {
                // One frame is kept of each interval, so a rate that does not divide the original's holds too.
                let _ = write!(graph, "select='{is_keyframe}+gt(floor(t*{rate}),floor(prev_selected_t*{rate}))',");
            }
            let (width, height) = profile.size(self.size);
            let last = self.encoder.last_filters();
            let _ =
                write!(graph, "scale='2*ceil({width}{stretch}/2)':{height}:out_range=tv,setsar=1,{last}[out{index}]");
        }
        graph
    }

    fn outputs(&self) -> String {
        let mut text = String::new();
        for (index, (profile, &average)) in self.profiles.iter().zip(self.bitrates).enumerate() {
            let nominal = profile.bitrate(self.size);
            let peak = nominal.max(average);
            let _ = write!(text, " -map [out{index}] -b:v:{index} {average} -maxrate:v:{index} {peak}");
            let _ = write!(text, " -bufsize:v:{index} {}", peak / 2);
            // Hardware refuses a bitrate beyond its level, even one that only makes up for the frame rate.
            if self.encoder.takes_level() && peak / 2 < nominal {
                let _ = write!(text, " -level:v:{index} {}", profile.level(self.size));
            }
        }
        if self.encoder == Encoder::Nvenc && self.gpu > 0 {
            let _ = write!(text, " -gpu {}", self.gpu);
        }
        text
    }
}

/// The arguments for turning an MP4 fragment into a JPEG image of at most this size.
pub(super) fn still(codec: &Codec, width: u32, height: u32) -> String {
    // JPEG has square pixels and the matrix of BT.601. ffmpeg 5 changes the matrix only by way of RGB.
    let factor = format!("min(1,min({width}/(iw*clip(sar,0.25,4)),{height}/ih))");
    format!(
        "{START} -threads 1 -max_pixels {TRANSCODE_PIXELS_MAX} -flags2 +showall -f mp4 -i pipe:0 -frames:v 1 \
         -vf {}scale='max(1,round(iw*clip(sar,0.25,4)*{factor}))':'max(1,round(ih*{factor}))',setsar=1,format=rgb24,\
         scale=out_color_matrix=bt601,format=yuvj420p -c:v mjpeg -q:v 4 -f mjpeg pipe:1",
        color_tag(codec)
    )
}

/// An expression for a frame's [`Treatment`](super::schedule::Treatment), modulo 4.
fn treatment() -> String {
    format!("mod(round(t*{}),4)", FINE_CLOCK.hertz())
}

fn is_keyframe() -> String {
    format!("not({})", treatment())
}

/// Players guess the matrix of untagged video by its size, so the guess is written down before the size changes.
fn color_tag(codec: &Codec) -> &'static str {
    const UNSPECIFIED: u8 = 2;
    let is_untagged = PixelFormat::of(codec).is_some_and(|pixels| matches!(pixels.matrix, None | Some(UNSPECIFIED)));
    let is_hd = mp4::frame_size(codec).is_some_and(|(width, height)| width >= 1280 || height > 576);
    if is_hd && (is_untagged || is_mpeg_video(codec)) {
        "setparams=colorspace=bt709:color_primaries=bt709:color_trc=bt709,"
    } else {
        ""
    }
}

fn is_mpeg_video(codec: &Codec) -> bool {
    matches!(codec, Codec::Opaque(config) if !opaque::is_jpeg(config))
}

fn may_be_interlaced(codec: &Codec) -> bool {
    match codec {
        Codec::H264(config) => {
            config.sps.iter().flat_map(|sps| Sps::parse(sps)).any(|sps| sps.field_flag_offset.is_some())
        }
        _ => is_mpeg_video(codec),
    }
}
