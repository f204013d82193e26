//! The `transcode` key: the outputs that ffmpeg makes of a path's video, and each node's settings for that.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value as Json;
use weft_proto::id::PathName;

use super::sources::{OnDemandConfig, SourceConfig};
use crate::keys::key_set::KeySet;
use crate::keys::section::SourceKind;
use crate::limits::TRANSCODE_OUTPUTS_MAX;

pub(crate) const KEY: &str = crate::keys::TRANSCODE;

/// The only codec, and the name of the output that changes nothing else.
const H264: &str = "h264";

/// The kind of source that feeds the path of an output.
pub static TRANSCODER: SourceKind =
    SourceKind { name: "transcoder", schemes: &[], has_cuts: false, check: |_| Vec::new() };

/// An output waits this long for its first frame, and outlasts its last reader by this long.
const ON_DEMAND: OnDemandConfig =
    OnDemandConfig { start_timeout: Duration::from_secs(10), close_after: Duration::from_secs(5) };

/// The default bitrate at 1280 x 720. It grows a little more slowly than the number of pixels.
const REFERENCE_BITS: f64 = 2_500_000.0;
const REFERENCE_PIXELS: f64 = 1280.0 * 720.0;
const PIXELS_EXPONENT: f64 = 0.85;

/// One output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TranscodeProfile {
    /// Its name as a rendition.
    pub name: String,
    /// The greatest height in pixels; `None` keeps the original's.
    pub height: Option<u16>,
    /// The height comes from a name such as `720p`, which means the width of portrait video.
    pub limits_shorter_side: bool,
    /// In bits per second; `None` follows from the size.
    pub bitrate: Option<u32>,
    /// The most frames per second; `None` keeps all.
    pub frame_rate: Option<u16>,
}

/// The keys of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TranscoderConfig {
    /// `ffmpegPath`.
    pub program: PathBuf,
    /// `transcodeEncoder`.
    pub encoder: String,
    /// `transcodeGpu`.
    pub gpu: u8,
    /// `transcodeSlots`; `None` is one for each core.
    pub slots: Option<u32>,
}

impl TranscoderConfig {
    pub(crate) fn of(keys: &KeySet) -> Self {
        let program = keys.text("ffmpegPath");
        Self {
            // A bare name is looked up in `PATH`.
            program: if program.contains(['/', '\\']) { keys.path("ffmpegPath") } else { program.into() },
            encoder: keys.text("transcodeEncoder"),
            gpu: keys.int("transcodeGpu") as u8,
            slots: u32::try_from(keys.int("transcodeSlots")).ok().filter(|slots| *slots > 0),
        }
    }
}

impl TranscodeProfile {
    /// Reads a path's outputs, the largest first.
    pub(crate) fn list(keys: &KeySet) -> Result<Vec<Self>, String> {
        let records = if keys.is_set(KEY) { keys.records(KEY) } else { Default::default() };
        if records.len() > TRANSCODE_OUTPUTS_MAX {
            return Err(format!("`{KEY}` can have at most {TRANSCODE_OUTPUTS_MAX} entries"));
        }
        let numbered = |(number, record)| Self::of(record).map_err(|why| format!("entry {number} of `{KEY}` {why}"));
        let mut all: Vec<Self> = (1..).zip(records.iter()).map(numbered).collect::<Result<_, _>>()?;
        all.sort_by_key(|it| std::cmp::Reverse((it.height.unwrap_or(u16::MAX), it.bitrate.unwrap_or(u32::MAX))));
        Ok(all)
    }

    fn of(record: &Json) -> Result<Self, String> {
        let text = |field: &str| match &record[field] {
            Json::Null => None,
            value => {
                Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned)).filter(|text| !text.is_empty())
            }
        };
        let number = |field: &str, min: u32, max: u32, example: &str| {
            let parse = |text: String| amount(&text).filter(|number| (min..=max).contains(number));
            text(field).map(|text| parse(text).ok_or(format!("expects a `{field}` such as {example}"))).transpose()
        };
        let name = text("name").ok_or("needs a `name`, such as `720p` or `h264`")?;
        if PathName::new(&name).is_err() || name.contains('/') {
            return Err("expects a `name` of letters, digits, `_`, `-` and `.`".to_owned());
        }
        if text("codec").is_some_and(|codec| !codec.replace('.', "").eq_ignore_ascii_case(H264)) {
            return Err("expects the `codec` h264".to_owned());
        }
        let named_height = name.strip_suffix(['p', 'P']).and_then(|digits| digits.parse().ok());
        let height = number("height", 32, 4320, "720")?.or(named_height.filter(|height| (32..=4320).contains(height)));
        let (bitrate, frame_rate) =
            (number("bitrate", 20_000, 100_000_000, "800k or 2.5M")?, number("frameRate", 1, 240, "15")?);
        if height.or(bitrate).or(frame_rate).is_none() && text("codec").is_none() && !name.eq_ignore_ascii_case(H264) {
            return Err("is not built in: use `h264` or a height such as `720p`, or give it a `height` or a `bitrate`"
                .to_owned());
        }
        Ok(Self {
            name,
            height: height.map(|it| it as u16),
            limits_shorter_side: text("height").is_none(),
            bitrate,
            frame_rate: frame_rate.map(|it| it as u16),
        })
    }

    /// Whether it is only for readers that cannot take the original, because it is not meant to be smaller.
    pub const fn is_fallback(&self) -> bool {
        self.height.is_none() && self.bitrate.is_none() && self.frame_rate.is_none()
    }

    /// Its width and height for an original of this size: even numbers, and never more.
    pub fn size(&self, (width, height): (u16, u16)) -> (u16, u16) {
        if self.limits_shorter_side && width < height {
            let (height, width) = self.size((height, width));
            return (width, height);
        }
        let own = self.height.map_or(height, |most| most.min(height));
        let scaled = (u32::from(width) * u32::from(own) / u32::from(height.max(1)) + 1).min(width.into()) as u16;
        ((scaled & !1).max(2), (own & !1).max(2))
    }

    /// Its bitrate for an original of this size.
    pub fn bitrate(&self, original: (u16, u16)) -> u32 {
        let (width, height) = self.size(original);
        let share = f64::from(width) * f64::from(height) / REFERENCE_PIXELS;
        self.bitrate
            .unwrap_or_else(|| ((REFERENCE_BITS * share.powf(PIXELS_EXPONENT)) as u32).max(50_000) / 1_000 * 1_000)
    }

    /// The H.264 level that covers its size at 60 frames per second.
    pub fn level(&self, original: (u16, u16)) -> u8 {
        let (width, height) = self.size(original);
        match u32::from(width.div_ceil(16)) * u32::from(height.div_ceil(16)) {
            ..=3_600 if self.bitrate(original) <= 20_000_000 => 32,
            ..=8_704 if self.bitrate(original) <= 50_000_000 => 42,
            _ => 52,
        }
    }
}

/// Parses a number with an optional `k` or `M`, in powers of ten.
fn amount(text: &str) -> Option<u32> {
    let (digits, factor) = match (text.strip_suffix(['k', 'K']), text.strip_suffix(['m', 'M'])) {
        (Some(digits), _) => (digits, 1e3),
        (_, Some(digits)) => (digits, 1e6),
        _ => (text, 1.0),
    };
    digits.trim().parse::<f64>().ok().map(|number| (number * factor).round() as u32)
}

/// The source of an output's path.
pub(crate) fn source(keys: KeySet) -> SourceConfig {
    let (url, on_demand) = (String::new(), Some(ON_DEMAND));
    SourceConfig {
        url,
        kind: &TRANSCODER,
        fingerprint: None,
        on_demand,
        exclusive: false,
        has_standby: false,
        protocol_keys: keys,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::config;
    use crate::{PathSource, load};

    fn name(text: &str) -> PathName {
        PathName::new(text).unwrap()
    }

    #[test]
    fn outputs_are_renditions_and_never_larger() {
        let config = config("paths: {a: {transcode: [360p, {name: slow, bitrate: 1.5M, frameRate: 5}, 720p, h264]}}");
        let all = config.renditions(&name("a"));
        assert_eq!(Vec::from_iter(all.iter().map(|it| &it.name)), ["original", "h264", "slow", "720p", "360p"]);
        let planned = |size| {
            Vec::from_iter(all.iter().flat_map(|it| &it.profile).map(|it| (it.size(size), it.bitrate(size) / 1000)))
        };
        assert_eq!(
            planned((1920, 1080)),
            [((1920, 1080), 4980), ((1920, 1080), 1500), ((1280, 720), 2500), ((640, 360), 769)]
        );
        assert_eq!(
            Vec::from_iter(planned((481, 853)).into_iter().map(|it| it.0)),
            [(480, 852), (480, 852), (480, 852), (360, 638)]
        );
    }

    #[test]
    fn output_inherits_no_work_and_is_not_transcoded_again() {
        let defaults =
            "transcode: [h264], record: yes, runOnReady: x, forward: [{dest: 'rtmp://h/a/b'}], maxReaders: 3";
        let config = config(&format!("pathDefaults: {{{defaults}}}\npaths: {{all_others: }}"));
        let output = config.renditions(&name("a")).pop().unwrap().path;
        let (_, own) = config.path(&output).unwrap();
        assert!(matches!(&own.source, PathSource::Pulled(source) if source.kind.name == TRANSCODER.name));
        assert!(own.forward.destinations.is_empty() && own.hooks == Default::default() && own.max_readers == Some(3));
        assert!(!config.record(&output).enabled && config.renditions(&output).is_empty());
        assert!(
            [output.transcoded("h264"), name("a").transcoded("720p")]
                .iter()
                .flatten()
                .all(|it| config.path(it).is_none())
        );
    }

    #[test]
    fn mistakes_are_explained() {
        for (keys, expected) in [
            ("transcode: [hd]", "is not built in"),
            ("transcode: [{height: 300}]", "needs a `name`"),
            ("transcode: [{name: x, codec: vp9}]", "`codec` h264"),
            ("transcode: [{name: x, bitrate: 800}]", "such as 800k"),
            ("transcode: [{name: x, height: '720,drawtext=x'}]", "such as 720"),
            ("transcode: [720p, 720p]", "twice"),
            ("transcode: [720p], recordRendition: 720p", "cannot be recorded"),
        ] {
            let errors =
                load::text("weft.yml", &format!("paths: {{a: {{{keys}}}}}")).map(drop).expect_err(keys).to_string();
            assert!(errors.contains(expected), "{keys}: {errors}");
        }
    }
}
