//! The owner of a path with `renditions` decides for all nodes which members its group has, and how the time of
//! other paths fits its own.
//!
//! The owner needs only the headers of another path's frames for this, so no video crosses a link.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use weft_cluster::stream::{HistoryHold, Stream};
use weft_config::audio::AudioTarget;
use weft_config::renditions::VideoRendition;
use weft_media::convert;
use weft_media::rendition::StreamMeasure;
use weft_media::transcode::OriginalRates;
use weft_proto::hls::{
    Alignment, AlignmentHistory, BitRates, GroupFacts, GroupMember, MemberFacts, PlannedVideo, Variant,
};
use weft_proto::id::PathName;
use weft_proto::media::{Kind, TrackId, Tracks, VideoSet};
use weft_proto::mp4::display_size;
use weft_proto::wire::from_bytes;
use weft_proto::wire::group::{AlignmentRequest, decode_facts};
use weft_proto::wire::window::HlsRequest;
use weft_serve::session::Services;
use weft_serve::view::choose::is_common_h264;

use super::survey::{TrackSurvey, captions, segment_micros, video_format};
use super::{AudioOffer, member_of, session_info};

/// How long a description waits for streams that are starting. A request between nodes may take five seconds.
const START_WAIT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A path that was just started may show the old frames of its last publisher for this long.
const RESTART_WAIT: Duration = Duration::from_millis(300);

/// How long a segment waits for its alignment.
const ALIGNMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A group is forgotten when nobody has asked about it for this long.
const REMEMBERED_FOR: Duration = Duration::from_secs(3_600);

/// The history from which a member starts while its group has viewers. A player is up to three segments behind the open
/// one, and hls.js counts a switch to a playlist's first segment as an error.
const SWITCH_HISTORY: Duration = Duration::from_secs(12);

/// How often a running member asks for that history. It is kept for three times as long.
pub(super) const WATCHED_INTERVAL: Duration = Duration::from_secs(3);

const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Converted audio stays below these rates.
const CONVERTED_RATES: BitRates = BitRates { peak: 144_000, average: 136_000, units: 0 };

/// Decides for the paths that this node owns, and asks the owners of the others.
pub(crate) struct Groups {
    services: Arc<Services>,
    known: Mutex<HashMap<(PathName, GroupMember), (KnownMember, Instant)>>,
    /// The groups with viewers on any node, and when that was last reported.
    watched: Mutex<HashMap<PathName, (HistoryHold, Instant)>>,
}

#[derive(Default)]
struct KnownMember {
    facts: Option<MemberFacts>,
    alignments: AlignmentHistory,
}

impl Groups {
    pub(super) fn new(services: Arc<Services>) -> Self {
        Self { services, known: Mutex::default(), watched: Mutex::default() }
    }

    /// Whether a path's viewers get its group in order to get all its languages.
    ///
    /// The plain playlists keep the audio tracks with which their muxer has started, and a filler keeps that running
    /// from one show to the next. Members start one by one, whenever they are requested.
    pub(crate) fn is_needed_for_languages(&self, stream: &Stream, variant: Variant) -> bool {
        let has_choice = stream.tracks().is_some_and(|tracks| audio_members(&tracks, variant).count() > 1);
        has_choice
            && variant != Variant::Mpegts
            && self.services.config.load().has_filler(stream.path())
            && !self.services.fabric.has_older_node()
    }

    /// Whether a path has a group only for its languages.
    pub(super) fn is_implicit(&self, path: &PathName) -> bool {
        self.services.config.load().has_filler(path) && self.services.renditions_of(path).is_empty()
    }

    /// The videos of a path's group.
    fn videos(&self, path: &PathName) -> Vec<VideoRendition> {
        if !self.is_implicit(path) {
            return self.services.renditions_of(path);
        }
        let tracks = self.services.fabric.stream(path).and_then(|stream| stream.tracks());
        if tracks.is_none_or(|tracks| tracks.video().next().is_none()) {
            return Vec::new();
        }
        vec![VideoRendition { name: path.to_string(), path: path.clone(), track: 0, profile: None }]
    }

    /// The members that a path's group may have.
    pub(super) fn members(&self, path: &PathName, variant: Variant) -> Vec<GroupMember> {
        let renditions = self.videos(path);
        let tracks = self.services.fabric.stream(path).and_then(|stream| stream.tracks());
        let audio = tracks.iter().flat_map(|tracks| audio_members(tracks, variant)).map(|(member, _)| member);
        let is_converted = AudioOffer::of(&self.services, variant, path, "") != AudioOffer::Original;
        let videos = renditions.iter().map(|rendition| member_of(path, rendition));
        videos.chain(audio).chain(is_converted.then_some(GroupMember::Aac)).collect()
    }

    /// The members that have media now, or `None` if the path's owner does not tell.
    pub(crate) async fn describe(&self, path: &PathName) -> Option<GroupFacts> {
        if self.services.fabric.is_published_here(path) {
            return self.describe_here(path).await;
        }
        decode_facts(&self.ask_owner(path, HlsRequest::Group(path.clone()), START_WAIT + ALIGNMENT_TIMEOUT).await?)
    }

    /// The alignment of a segment, or `None` if the other path has had no stream.
    pub(super) async fn alignment(&self, request: AlignmentRequest) -> Option<Alignment> {
        if self.services.fabric.is_published_here(&request.path) {
            return self.align_here(&request).await;
        }
        from_bytes(&self.ask_owner(&request.path.clone(), HlsRequest::Alignment(request), ALIGNMENT_TIMEOUT).await?)?
    }

    /// Has the path's owner keep enough history for a viewer who switches. All nodes start a member from its window.
    pub(super) async fn keep_history(&self, path: &PathName) {
        if self.services.fabric.is_published_here(path) {
            return self.keep_history_here(path);
        }
        self.ask_owner(path, HlsRequest::Watched(path.clone()), WATCHED_INTERVAL).await;
    }

    /// [`Self::keep_history`] for a path that is published here.
    pub(super) fn keep_history_here(&self, path: &PathName) {
        if let Some(stream) = self.own_stream(path) {
            self.watched.lock().insert(path.clone(), (stream.extend_history(SWITCH_HISTORY), Instant::now()));
        }
    }

    /// Frees the history of groups without viewers.
    pub(super) fn sweep(&self) {
        self.watched.lock().retain(|_, (_, reported)| reported.elapsed() < WATCHED_INTERVAL * 3);
    }

    async fn ask_owner(&self, path: &PathName, request: HlsRequest, within: Duration) -> Option<bytes::Bytes> {
        let fabric = &self.services.fabric;
        fabric.ask(fabric.owner(path)?, request.encode(), within, RESPONSE_BYTES_MAX).await
    }

    fn own_stream(&self, path: &PathName) -> Option<Arc<Stream>> {
        self.services.fabric.stream(path).filter(|_| self.services.fabric.is_published_here(path))
    }

    fn with_known<R>(&self, path: &PathName, member: GroupMember, with: impl FnOnce(&mut KnownMember) -> R) -> R {
        let (mut all, key) = (self.known.lock(), (path.clone(), member));
        if !all.contains_key(&key) {
            all.retain(|_, (_, used)| used.elapsed() < REMEMBERED_FOR);
        }
        let (known, used) = all.entry(key).or_insert_with(|| (KnownMember::default(), Instant::now()));
        *used = Instant::now();
        with(known)
    }

    /// [`Self::alignment`] for a path that is published here.
    pub(super) async fn align_here(&self, request: &AlignmentRequest) -> Option<Alignment> {
        let AlignmentRequest { path, other, start_micros } = request;
        let (own, clock) = (self.own_stream(path)?, self.services.fabric.clock());
        self.services.renditions_of(path).iter().find(|rendition| rendition.path == *other)?;
        let measuring = async {
            let handle = self.services.demand(other, VideoSet::NONE, session_info()).await.ok()?;
            loop {
                if let Some(measure) = StreamMeasure::of(handle.stream(), clock.now()) {
                    return Some(StreamMeasure::of(&own, clock.now())?.offset_from(&measure, other.is_transcoded()));
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let measured = timeout(ALIGNMENT_TIMEOUT / 2, measuring).await.ok().flatten();
        self.with_known(path, GroupMember::of_path(other), |known| known.alignments.at(*start_micros, measured))
    }

    /// [`Self::describe`] for a path that is published here.
    pub(super) async fn describe_here(&self, path: &PathName) -> Option<GroupFacts> {
        let own = self.own_stream(path)?;
        let renditions = self.videos(path);
        let videos = join_all(renditions.iter().map(|rendition| self.video_facts(&own, rendition))).await;
        let tracks = own.tracks()?;
        let audio = audio_members(&tracks, Variant::Fmp4).filter_map(|(member, id)| {
            self.facts(&own, member, &TrackSurvey::of(&own, |_| Some(id), self.services.fabric.clock().now())?)
        });
        let can_convert = convert::IS_BUILT_IN && self.services.conversions.settings(path).is_some();
        let aac = Tracks::new(vec![AudioTarget::Aac.track()]).ok().filter(|_| can_convert);
        let aac =
            aac.map(|tracks| MemberFacts { member: GroupMember::Aac, tracks, rates: CONVERTED_RATES, planned: None });
        let members = videos.into_iter().flatten().chain(audio).chain(aac).collect();
        Some(GroupFacts { members, captions: captions(&own) })
    }

    async fn video_facts(&self, own: &Arc<Stream>, rendition: &VideoRendition) -> Option<MemberFacts> {
        let Services { fabric, config, .. } = &*self.services;
        let (member, began) = (member_of(own.path(), rendition), Instant::now());
        let mut other = None;
        if rendition.profile.is_some() {
            return self.planned_facts(own, rendition).await;
        } else if rendition.path != *own.path() {
            let is_on_demand = config.load().path(&rendition.path).is_some_and(|(_, path)| path.on_demand().is_some());
            let is_idle = is_on_demand
                && !fabric.is_published_here(&rendition.path)
                && !fabric.is_owned_elsewhere(&rendition.path);
            // Listing it once more is no reason to start a camera.
            if let Some(facts) = self.with_known(own.path(), member, |known| known.facts.clone()).filter(|_| is_idle) {
                return Some(facts);
            }
            let opening = self.services.demand(&rendition.path, VideoSet::NONE, session_info());
            other = Some(timeout_at(began + START_WAIT, opening).await.ok()?.ok()?);
        }
        let (stream, opened) = (other.as_ref().map_or(own, |handle| handle.stream()), Instant::now());
        let find = |tracks: &Tracks| tracks.video().nth(rendition.track.into()).map(|(id, _)| id);
        stream.tracks().as_ref().and_then(find)?;
        loop {
            let is_overdue = began.elapsed() > START_WAIT;
            match TrackSurvey::of(stream, find, fabric.clock().now()) {
                Some(survey) if survey.is_silent && (other.is_none() || opened.elapsed() > RESTART_WAIT) => {
                    return None;
                }
                Some(survey) if !survey.is_silent && (survey.is_long_enough() || is_overdue) => {
                    return self.facts(own, member, &survey);
                }
                _ if is_overdue => return None,
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Describes a transcoded output without starting it. `None` if it cannot start, or would be no gain.
    async fn planned_facts(&self, own: &Stream, rendition: &VideoRendition) -> Option<MemberFacts> {
        let (profile, fabric, began) = (rendition.profile.as_ref()?, &self.services.fabric, Instant::now());
        fabric.transcoder_vacancy(&rendition.path).ok()?;
        let (original, units) = loop {
            match video_format(own) {
                Some(found) => break found,
                None if began.elapsed() > START_WAIT || own.tracks()?.video().next().is_none() => return None,
                None => sleep(POLL_INTERVAL).await,
            }
        };
        let (original_size, tracks) = (display_size(&original.codec)?, Tracks::new(vec![original.clone()]).ok()?);
        let (size, level) = (profile.size(original_size), profile.level(original_size));
        // A young stream has no bitrate yet, and the original's own survey takes as long.
        while OriginalRates::of(own).bits.is_none() && began.elapsed() < START_WAIT {
            sleep(POLL_INTERVAL).await;
        }
        let bitrate = OriginalRates::of(own).bitrate(profile, original_size, None);
        let is_smaller = size.1 < original_size.1 & !1 || profile.bitrate.is_some() || profile.frame_rate.is_some();
        let is_best_output = self.services.config.load().transcoded_fallback(own.path()).as_ref() == Some(rendition);
        (is_smaller || is_best_output && !is_common_h264(&original.codec)).then_some(())?;
        // The encoder's buffer lets a segment take half a second's worth more.
        let peak = i64::from(bitrate) + i64::from(bitrate) * 500_000 / segment_micros(own).max(500_000);
        let units = profile.frame_rate.map_or(units, |most| units.min(u32::from(most) * 1_000));
        let rates = BitRates { peak: peak as u32, average: bitrate, units };
        let (member, planned) = (member_of(own.path(), rendition), Some(PlannedVideo { size, level }));
        self.with_known(own.path(), member, |known| {
            let earlier = known.facts.take().filter(|facts| {
                facts.planned == planned && profile.bitrate.is_none_or(|set| facts.rates.average == set)
            });
            let rates = earlier.map_or(rates, |earlier| earlier.rates.updated(rates));
            Some(known.facts.insert(MemberFacts { member, tracks, rates, planned }).clone())
        })
    }

    /// Combines a survey with what is known of the member. Returns `None` if HLS cannot carry it.
    fn facts(&self, own: &Stream, member: GroupMember, survey: &TrackSurvey) -> Option<MemberFacts> {
        let (tracks, rates) = (survey.carried_track()?, BitRates::of(&survey.units, segment_micros(own))?);
        self.with_known(own.path(), member, |known| {
            let earlier = known.facts.take().filter(|facts| facts.tracks == tracks);
            let rates = earlier.map_or(rates, |earlier| earlier.rates.updated(rates));
            Some(known.facts.insert(MemberFacts { member, tracks, rates, planned: None }).clone())
        })
    }
}

/// The audio tracks that HLS carries as they are.
fn audio_members(tracks: &Tracks, variant: Variant) -> impl Iterator<Item = (GroupMember, TrackId)> {
    let carried = tracks.iter().filter(move |(_, track)| track.kind() == Kind::Audio && variant.carries(&track.codec));
    (0..).zip(carried).map(|(index, (id, _))| (GroupMember::Audio(index), id))
}
