//! Chooses the tracks that a destination gets, and the conversion that its audio needs. Pure.

use weft_config::audio::{AudioChoice, AudioTarget};
use weft_config::forward::AudioSelector;
use weft_media::convert::{ConversionSpec, audio_tracks, choose_target, source_track};
use weft_proto::media::{AudioRole, Codec, Kind, Track, TrackId, Tracks};

use super::ForwardClient;

/// The inputs for choosing the tracks of one destination.
pub(super) struct TrackRules<'a> {
    pub(super) client: &'a dyn ForwardClient,
    pub(super) selector: Option<AudioSelector>,
    /// The audio that the path asks for.
    pub(super) choice: AudioChoice,
    /// The audio codec that the destination has refused, if any.
    pub(super) refused: Option<&'static str>,
}

/// The tracks to send.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TrackPlan {
    pub(super) tracks: Vec<TrackId>,
    pub(super) conversion: Option<ConversionSpec>,
    /// Why the destination does not get the audio that it should.
    pub(super) problem: Option<String>,
}

impl TrackRules<'_> {
    pub(super) fn plan(&self, tracks: &Tracks) -> TrackPlan {
        let is_multitrack = self.client.is_multitrack();
        let mut plan =
            if is_multitrack && self.selector.is_none() { self.all_audio(tracks) } else { self.one_audio(tracks) };
        let mut kinds = Vec::new();
        for (id, track) in tracks.iter().filter(|(_, track)| track.kind() != Kind::Audio) {
            if self.client.accepts_other(&track.codec) && (is_multitrack || !kinds.contains(&track.kind())) {
                kinds.push(track.kind());
                plan.tracks.push(id);
            }
        }
        plan.tracks.sort_unstable();
        plan
    }

    fn accepts(&self, track: &Track) -> bool {
        self.client.accepts_audio(&track.codec) && self.refused != Some(track.codec.label())
    }

    fn all_audio(&self, tracks: &Tracks) -> TrackPlan {
        let conversion = choose_target(self.choice, tracks, |track| self.accepts(track)).map(ConversionSpec::from);
        let converted = conversion.and_then(|spec| source_track(spec, tracks)).map(|(id, _)| id);
        let sent = audio_tracks(tracks).filter(|(id, track)| self.accepts(track) || Some(*id) == converted);
        let sent: Vec<TrackId> = sent.map(|(id, _)| id).collect();
        let problem = audio_tracks(tracks).next().filter(|_| sent.is_empty()).map(|(_, track)| unusable(track));
        TrackPlan { tracks: sent, conversion, problem }
    }

    fn one_audio(&self, tracks: &Tracks) -> TrackPlan {
        let named = self.selector.map(|selector| find(selector, tracks));
        let Some(wanted) = named.flatten().or_else(|| audio_tracks(tracks).next()) else { return TrackPlan::default() };
        // A camera may offer its microphone in two codecs. Two tracks of a broadcast are alike only if their tags say so.
        let tags = tracks.tags(wanted.0);
        let is_broadcast = matches!(wanted.1.codec, Codec::MpegAudio(_) | Codec::Ac3(_));
        let has_twins =
            !matches!(self.selector, Some(AudioSelector::Index(_))) && (tags.language.is_some() || !is_broadcast);
        let is_alike = |id: TrackId| id == wanted.0 || has_twins && tracks.tags(id) == tags;
        let missing =
            (named == Some(None)).then(|| "no audio track matches `audioTrack`; it gets the main one".to_owned());
        match self.best_of(tracks, is_alike) {
            Some(plan) => TrackPlan { problem: missing, ..plan },
            None => {
                let other = self.best_of(tracks, |id| tracks.tags(id).role == AudioRole::Main);
                let instead = if other.is_some() { "; it gets another track" } else { "" };
                TrackPlan { problem: Some(unusable(wanted.1) + instead), ..other.unwrap_or_default() }
            }
        }
    }

    /// Prefers the codec that the path asks for, then audio that needs no conversion.
    fn best_of(&self, tracks: &Tracks, is_candidate: impl Fn(TrackId) -> bool) -> Option<TrackPlan> {
        let candidates = || audio_tracks(tracks).filter(|(id, _)| is_candidate(*id));
        let unchanged = |is_good: &dyn Fn(&Track) -> bool| {
            let (id, _) = candidates().find(|(_, track)| self.accepts(track) && is_good(track))?;
            Some(TrackPlan { tracks: vec![id], ..TrackPlan::default() })
        };
        let converted = |target: AudioTarget| {
            let mut sources =
                candidates().filter(|_| self.choice != AudioChoice::Original && self.accepts(&target.track()));
            let (id, spec) = sources.find_map(|(id, _)| Some((id, ConversionSpec::of_track(target, tracks, id)?)))?;
            Some(TrackPlan { tracks: vec![id], conversion: Some(spec), problem: None })
        };
        let is_preferred = |track: &Track| self.client.prefers_audio(&track.codec);
        let asked_for = || {
            let AudioChoice::Codec(target) = self.choice else { return None };
            unchanged(&|track| track.has_codec_of(&target.track()) && is_preferred(track)).or_else(|| converted(target))
        };
        asked_for()
            .or_else(|| unchanged(&is_preferred))
            .or_else(|| AudioTarget::ALL.into_iter().find_map(converted))
            .or_else(|| unchanged(&|_| true))
    }
}

fn find(selector: AudioSelector, tracks: &Tracks) -> Option<(TrackId, &Track)> {
    let mut audio = audio_tracks(tracks);
    match selector {
        AudioSelector::Index(index) => audio.nth(index.into()),
        AudioSelector::Description => audio.find(|(id, _)| tracks.tags(*id).role == AudioRole::Description),
        AudioSelector::Language(wanted) => {
            audio.find(|(id, _)| tracks.tags(*id).language.is_some_and(|own| own.shortest() == wanted.shortest()))
        }
    }
}

fn unusable(track: &Track) -> String {
    format!("the destination does not take the audio ({}), and it is not converted", track.codec.label())
}

#[cfg(test)]
mod tests;
