//! The H.264 encoders, and the trial that chooses one. ffmpeg lists hardware encoders even where they cannot run.

use std::time::Duration;

use weft_base::sys::HAS_VIDEO_TOOLBOX;
use weft_config::transcode::{TranscodeProfile, TranscoderConfig};
use weft_proto::ts::TsDemuxer;

use super::arguments::{InputFormat, TranscodeJob};
use super::process;
use super::schedule::KEYFRAME_SECONDS;

/// The trial's video. Some hardware cannot encode anything smaller.
const TRIAL_SIZE: (u16, u16) = (320, 240);
const VIDEO_TOOLBOX_TRIAL_SIZE: (u16, u16) = (800, 600);
const TRIAL_RATE: u32 = 5;

/// A driver may hang. Software is only slow, because it has a low priority on a machine that may be busy.
const HARDWARE_TIMEOUT: Duration = Duration::from_secs(8);
const SOFTWARE_TIMEOUT: Duration = Duration::from_secs(30);

/// An encoder of ffmpeg.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoder {
    /// NVIDIA.
    Nvenc,
    /// Intel Quick Sync.
    Qsv,
    /// Intel and AMD on Linux.
    Vaapi,
    /// The Raspberry Pi and other boards.
    V4l2,
    /// macOS.
    VideoToolbox,
    /// Software.
    X264,
    /// Software, in builds without x264.
    OpenH264,
}

/// The result of the trials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncoderChoice {
    /// The best encoder that works.
    pub best: Encoder,
    /// The software encoder, which stands in if hardware fails later.
    pub software: Option<Encoder>,
    /// Why each hardware encoder that was tried is not used.
    pub complaints: Vec<String>,
}

impl Encoder {
    /// Its name in ffmpeg and in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nvenc => "h264_nvenc",
            Self::Qsv => "h264_qsv",
            Self::Vaapi => "h264_vaapi",
            Self::V4l2 => "h264_v4l2m2m",
            Self::VideoToolbox => "h264_videotoolbox",
            Self::X264 => "libx264",
            Self::OpenH264 => "libopenh264",
        }
    }

    /// The options for low delay, and for no keyframes but the forced ones.
    pub(super) const fn options(self) -> &'static str {
        match self {
            Self::Nvenc => {
                "-profile:v main -preset p4 -tune ull -zerolatency 1 -delay 0 -forced-idr 1 -no-scenecut 1 -g 30000"
            }
            Self::Qsv => "-profile:v main -preset veryfast -async_depth 1 -forced_idr 1 -g 30000",
            Self::Vaapi => "-profile:v main -async_depth 1 -g 30000",
            // 77 is the Main profile, for which this encoder has no name.
            Self::V4l2 => "-profile:v 77 -g 30000",
            Self::VideoToolbox => "-profile:v main -realtime 1 -g 30000",
            Self::OpenH264 => "-g 30000",
            // Without `force-cfr=0`, the bitrate would be divided by a frame rate that ffmpeg has guessed.
            Self::X264 => {
                "-profile:v main -preset veryfast -tune zerolatency -forced-idr 1 \
                 -x264-params force-cfr=0:scenecut=0:keyint=infinite"
            }
        }
    }

    pub(super) fn device_options(self, gpu: u8) -> String {
        let device = format!("/dev/dri/renderD{}", 128 + u32::from(gpu));
        match (self, gpu) {
            (Self::Vaapi, 0) => "-init_hw_device vaapi=gpu -filter_hw_device gpu".to_owned(),
            (Self::Vaapi, _) => format!("-init_hw_device vaapi=gpu:{device} -filter_hw_device gpu"),
            (Self::Qsv, 1..) => format!("-qsv_device {device}"),
            _ => String::new(),
        }
    }

    /// Whether ffmpeg passes `-level` on to it.
    pub(super) const fn takes_level(self) -> bool {
        !matches!(self, Self::V4l2 | Self::OpenH264)
    }

    /// How long a process may take for its first frame.
    pub(super) const fn start_timeout(self) -> Duration {
        if matches!(self, Self::X264 | Self::OpenH264) { SOFTWARE_TIMEOUT } else { HARDWARE_TIMEOUT }
    }

    pub(super) const fn last_filters(self) -> &'static str {
        match self {
            Self::Vaapi => "format=nv12,hwupload",
            Self::Qsv => "format=nv12",
            _ => "format=yuv420p",
        }
    }

    /// Encodes a few frames, of which the first and the last must become the only keyframes.
    async fn try_out(self, config: &TranscoderConfig) -> Result<Self, String> {
        let size = if self == Self::VideoToolbox { VIDEO_TOOLBOX_TRIAL_SIZE } else { TRIAL_SIZE };
        let frames = (TRIAL_RATE * KEYFRAME_SECONDS + 1) as usize;
        let input = vec![128; frames * usize::from(size.0) * usize::from(size.1) * 3 / 2];
        let profile = TranscodeProfile::default();
        let job = TranscodeJob {
            encoder: self,
            gpu: config.gpu,
            input: InputFormat::Raw { frame_rate: TRIAL_RATE },
            size,
            bitrates: &[profile.bitrate(size)],
            profiles: &[profile],
        };
        let mut demuxer = TsDemuxer::new();
        demuxer.push(&process::complete(&config.program, &job.arguments(), &input, self.start_timeout()).await?);
        demuxer.flush();
        let keyframes: Vec<bool> =
            std::iter::from_fn(|| demuxer.take()).map(|it| it.taken.unit.random_access).collect();
        let is_right = keyframes.into_iter().eq((0..frames).map(|index| index == 0 || index + 1 == frames));
        is_right
            .then_some(self)
            .ok_or_else(|| "it loses frames, or does not make keyframes where it is told to".to_owned())
    }
}

/// Finds a working encoder, or tells what is missing.
pub async fn choose_encoder(config: &TranscoderConfig) -> Result<EncoderChoice, String> {
    const HARDWARE: [(&str, Encoder); 5] = [
        ("nvenc", Encoder::Nvenc),
        ("qsv", Encoder::Qsv),
        ("vaapi", Encoder::Vaapi),
        ("v4l2", Encoder::V4l2),
        ("videotoolbox", Encoder::VideoToolbox),
    ];
    if config.encoder == "none" {
        return Err("`transcodeEncoder` is `none`".to_owned());
    }
    let software = match Encoder::X264.try_out(config).await {
        Err(error) => Encoder::OpenH264.try_out(config).await.map_err(|_| error),
        found => found,
    };
    let mut complaints = Vec::new();
    let is_wanted = |(word, encoder): &(&str, Encoder)| match config.encoder.as_str() {
        "auto" => (*encoder == Encoder::VideoToolbox) == HAS_VIDEO_TOOLBOX,
        chosen => chosen == *word,
    };
    for (_, encoder) in HARDWARE.into_iter().filter(is_wanted) {
        match encoder.try_out(config).await {
            Ok(best) => return Ok(EncoderChoice { best, software: software.ok(), complaints }),
            Err(error) => complaints.push(format!("{} does not work: {error}", encoder.name())),
        }
    }
    software.map(|best| EncoderChoice { best, software: Some(best), complaints })
}
