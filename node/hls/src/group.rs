//! Answers a request for the multivariant playlist of a path with `renditions`, or with a filler and
//! several languages.

use axum::http::header::{HeaderName, HeaderValue};
use weft_cluster::SubscribeError;
use weft_cluster::stream::Stream;
use weft_config::renditions::VideoRendition;
use weft_proto::hls::{
    GroupFacts, GroupMember, MemberFacts, Rendition, Variant, group_playlist, with_caption_channel, with_subtitles,
};
use weft_proto::id::PathName;
use weft_proto::media::VideoSet;
use weft_proto::mp4::frame_size;
use weft_proto::query::parameter;
use weft_serve::http::ErrorCode;
use weft_serve::view::VideoCost;
use weft_serve::view::choose::{self, VariantFacts};

use super::head::RequestHead;
use super::respond::{HttpError, HttpResponse, redirect, refusal};
use super::segments::{AudioOffer, has_stalled, member_of, open_segment, session_info};
use super::server::HlsServer;
use super::viewer::HlsViewer;

/// Tells the player page whether `all` or only `some` renditions are listed. It then asks again for the rest.
const RENDITIONS: HeaderName = HeaderName::from_static("weft-renditions");

impl RequestHead {
    /// Returns the playlist of the path's group, or `None` if the viewer gets the path's plain one. `chooses` is whether
    /// the client can choose among variants.
    pub(super) async fn group_playlist(
        &self,
        server: &HlsServer,
        viewer: &mut HlsViewer,
        offer: AudioOffer,
        chooses: bool,
    ) -> Result<Option<HttpResponse>, HttpError> {
        let (path, variant) = (viewer.target.requested.clone(), server.muxers.variant());
        let renditions = server.services.renditions_of(&path);
        let session = viewer.session.clone();
        let mut demand = None;
        let last_track = session.stream().tracks().map_or(0, |it| it.video().count().saturating_sub(1) as u8);
        let only = match &viewer.target.rendition {
            Some(rendition) if rendition.path == path && rendition.track.min(last_track) > 0 => {
                Some(GroupMember::Track(rendition.track.min(last_track)))
            }
            // A sub stream's own segments have its own messages. As a member, it gets those of the requested path.
            Some(rendition) if variant != Variant::Mpegts && has_other_messages(server, &path, rendition) => {
                let Ok(handle) = server.services.demand(&path, VideoSet::NONE, session_info()).await else {
                    return Ok(None);
                };
                demand = Some(handle);
                Some(member_of(&path, rendition))
            }
            None if !renditions.is_empty() && chooses && variant != Variant::Mpegts => None,
            None => {
                let redirect = self.redirect_to_carried(server, viewer).await?;
                let has_languages = server.muxers.groups.is_needed_for_languages(session.stream(), variant);
                if redirect.is_some() || !has_languages || offer == AudioOffer::None {
                    return Ok(redirect);
                }
                return Ok(self.language_playlist(server, viewer, offer, chooses).await);
            }
            Some(_) => return Ok(None),
        };
        if variant == Variant::Mpegts {
            return Err(HttpError::Bad(
                "HLS has further video tracks only with `hlsVariant: lowLatency` or `fmp4`".into(),
            ));
        }
        let stream = demand.as_ref().map_or(session.stream(), |handle| handle.stream());
        let facts = match has_stalled(stream, server.services.fabric.clock().now()) {
            true => None,
            false => server.muxers.groups.describe(&path).await,
        };
        let facts = facts.map(|facts| offered(facts, offer, chooses, only));
        let videos = facts.iter().flat_map(|facts| &facts.members).filter(|facts| is_video(facts.member)).count();
        let Some(facts) = facts.filter(|_| videos > 0) else {
            match only {
                // A sub stream also plays while the path has no stream.
                Some(GroupMember::Path(_)) => return Ok(None),
                Some(_) => {
                    let why = "the rendition has no video that HLS can carry";
                    return Err(HttpError::NotFound(ErrorCode::NotFound, why));
                }
                None => {}
            }
            let Some(response) = self.redirect_to_rendition(server, &path).await else {
                return self.redirect_to_carried(server, viewer).await;
            };
            server.sessions.leave(&viewer.session.record.id);
            return Ok(Some(response));
        };
        viewer.refer_to_group();
        self.note_join(viewer, stream);
        // Transcoded outputs are left out on purpose.
        let is_listed = |it: &VideoRendition| {
            it.profile.is_some() || facts.members.iter().any(|one| one.member == member_of(&path, it))
        };
        let listed = if renditions.iter().all(is_listed) || only.is_some() { "all" } else { "some" };
        let mut response = self.render_group(server, viewer, facts);
        response.headers_mut().insert(RENDITIONS, HeaderValue::from_static(listed));
        Ok(Some(response))
    }

    /// Returns the playlist of the path's own video and all its audio, or `None` if the group lacks either.
    async fn language_playlist(
        &self,
        server: &HlsServer,
        viewer: &mut HlsViewer,
        offer: AudioOffer,
        chooses: bool,
    ) -> Option<HttpResponse> {
        let session = viewer.session.clone();
        let stream = session.stream();
        let facts = server.muxers.groups.describe(stream.path()).await?;
        let facts = offered(facts, offer, chooses, Some(GroupMember::Track(0)));
        let has_video = stream.tracks()?.video().next().is_some();
        if is_video(facts.members.first()?.member) != has_video || is_video(facts.members.last()?.member) {
            return None;
        }
        self.note_join(viewer, stream);
        Some(self.render_group(server, viewer, facts))
    }

    fn note_join(&self, viewer: &mut HlsViewer, stream: &Stream) {
        // A CDN's viewers share their playlists.
        if self.by_script
            && !viewer.is_cdn
            && let Some(segment) = open_segment(stream)
        {
            viewer.set_joined(segment);
        }
    }

    /// Writes the playlist with the variants that suit this client.
    fn render_group(&self, server: &HlsServer, viewer: &mut HlsViewer, mut facts: GroupFacts) -> HttpResponse {
        let variant = server.muxers.variant();
        retain_useful_variants(&mut facts, self.is_apple_player && !viewer.is_cdn);
        // Players misjudge a link by parts, and hls.js then freezes instead of switching down.
        let can_switch = facts.members.iter().filter(|facts| is_video(facts.member)).count() > 1;
        if can_switch && variant == Variant::LowLatency {
            viewer.set_whole_segments();
        }
        if can_switch && (self.by_script || viewer.is_cdn) {
            order_frame_rates(&mut facts);
            repeat_lowest_variant(&mut facts);
        }
        let mut playlist = group_playlist(&facts, variant);
        if server.muxers.has_captions(&viewer.target.requested) {
            playlist = with_subtitles(&playlist);
        }
        // Shaka Player fails if it has to search the parts of an open segment for captions.
        if !can_switch && variant == Variant::LowLatency && (self.by_script || viewer.is_cdn) {
            playlist = with_caption_channel(&playlist).unwrap_or(playlist);
        }
        viewer.group_playlist(&playlist)
    }

    /// Sends an authorized viewer of a path without a stream to the first of its other paths that has one.
    pub(super) async fn redirect_to_rendition(&self, server: &HlsServer, path: &PathName) -> Option<HttpResponse> {
        let services = &server.services;
        let renditions = services.renditions_of(path);
        let is_free = parameter(&self.query, "rendition").is_none();
        for rendition in renditions.iter().filter(|rendition| is_free && !rendition.has_time_of(path)) {
            let handle = services.demand(&rendition.path, VideoSet::NONE, session_info()).await;
            if handle.is_ok_and(|handle| !has_stalled(handle.stream(), services.fabric.clock().now())) {
                return Some(self.redirect_to(rendition));
            }
        }
        None
    }

    /// Sends a viewer that does not choose to another rendition, if HLS cannot carry the path's video.
    async fn redirect_to_carried(
        &self,
        server: &HlsServer,
        viewer: &HlsViewer,
    ) -> Result<Option<HttpResponse>, HttpError> {
        let record = &viewer.session.record;
        let status = record.status();
        let permit = server.services.unchecked_permit(viewer.target.requested.clone(), &status.query, &status.user);
        let variant = server.muxers.variant();
        match server.services.viewer(&permit, record.info()).choose(|track| variant.carries(&track.codec)).await {
            Ok(Some(rendition)) => {
                server.sessions.leave(&record.id);
                Ok(Some(self.redirect_to(&rendition)))
            }
            Err(lack @ SubscribeError::Transcoder(_)) => {
                server.sessions.leave(&record.id);
                Err(refusal(lack))
            }
            // The last playlist is still served after the publisher has left.
            Ok(None) | Err(_) => Ok(None),
        }
    }

    fn redirect_to(&self, rendition: &VideoRendition) -> HttpResponse {
        let separator = if self.query.is_empty() { "" } else { "&" };
        redirect(&format!("index.m3u8?{}{separator}rendition={}", self.query, rendition.name))
    }
}

/// Whether a rendition is the stream of another publisher, and either has timed data.
fn has_other_messages(server: &HlsServer, path: &PathName, rendition: &VideoRendition) -> bool {
    let config = server.services.config.load();
    !rendition.has_time_of(path) && [path, &rendition.path].iter().any(|path| !config.data_names(path).is_empty())
}

fn is_video(member: GroupMember) -> bool {
    !Rendition::Member(member).is_audio()
}

/// Leaves out the audio that this viewer is not offered, and all video but `only`.
fn offered(mut facts: GroupFacts, offer: AudioOffer, chooses: bool, only: Option<GroupMember>) -> GroupFacts {
    let converts = facts.members.iter().any(|it| it.member == GroupMember::Aac);
    facts.members.retain(|it| match it.member {
        GroupMember::Aac => offer == AudioOffer::Converted || offer == AudioOffer::Both && chooses,
        GroupMember::Audio(_) if offer == AudioOffer::None => false,
        GroupMember::Audio(_) => offer != AudioOffer::Converted || !converts,
        member => only.is_none_or(|only| only == member),
    });
    facts
}

/// Applies [`choose::variants`] to the videos, which are the first members.
fn retain_useful_variants(facts: &mut GroupFacts, needs_alignment: bool) {
    let videos: Vec<_> = facts.members.iter().map_while(variant_facts).collect();
    let mut is_offered = choose::variants(&videos, needs_alignment).into_iter();
    facts.members.retain(|_| is_offered.next().unwrap_or(true));
}

/// Raises each video's frame rate to that of any with a lower bitrate.
///
/// hls.js never switches up to a lower frame rate, even if the difference is a measuring error.
fn order_frame_rates(facts: &mut GroupFacts) {
    let mut videos: Vec<_> = facts.members.iter_mut().filter(|it| is_video(it.member)).collect();
    videos.sort_by_key(|it| it.rates.average);
    let mut highest = 0;
    for video in videos {
        highest = video.rates.units.max(highest);
        video.rates.units = highest;
    }
}

/// Lists the video with the lowest bitrate twice.
///
/// hls.js abandons a slow download for any variant but its lowest, and otherwise measures only complete segments. If a
/// segment leaves the playlist before it has loaded, hls.js requests the same variant again, and stays frozen.
fn repeat_lowest_variant(facts: &mut GroupFacts) {
    let videos = facts.members.iter().take_while(|it| is_video(it.member));
    let Some((index, lowest)) = videos.enumerate().min_by_key(|(_, it)| it.rates.average) else { return };
    let mut repeated = lowest.clone();
    // It would merge equal entries.
    repeated.rates.peak = repeated.rates.peak.saturating_add(1);
    facts.members.insert(index + 1, repeated);
}

fn variant_facts(facts: &MemberFacts) -> Option<VariantFacts<'_>> {
    let codec = &facts.tracks.video().next()?.1.codec;
    let size = facts.planned.map(|planned| planned.size).or_else(|| frame_size(codec));
    Some(VariantFacts {
        codec: facts.planned.is_none().then_some(codec),
        cost: VideoCost { size, bitrate: Some(facts.rates.average.into()) },
        is_aligned: facts.planned.is_some() || facts.member == GroupMember::Track(0),
    })
}
