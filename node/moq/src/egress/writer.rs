//! Writes a subscription's units into a broadcast, as one fragment of CMAF each.

use moq_net::{Timescale, Timestamp, broadcast, group, track};
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::media::{Codec, Kind, Track, TrackId, TrackTags, Tracks, Unit};
use weft_proto::mp4::{self, FrameSpan, FrameTiming, HEAD_START_MICROS, TrackRun};
use weft_serve::data::FrameDates;
use weft_serve::view::offered_languages;

use super::catalog::{Catalogs, OtherTracks};
use crate::cache::CACHE_DURATION;
use crate::data::{DATA_TRACK, DATES_TRACK, date_frame, message_frame};

/// Each group is a QUIC stream, and Safari stops after about 7,000 of those. So a frame of audio is too short for one.
const AUDIO_GROUP_MICROS: i64 = 1_000_000;

pub(crate) struct BroadcastWriter {
    /// That of hang, and that of MSF.
    catalogs: [track::Producer; 2],
    others: OtherTracks,
    is_described: bool,
    lists_data: bool,
    /// Video first.
    media: Vec<MediaTrack>,
    data: track::Producer,
    dates: track::Producer,
    frame_dates: FrameDates,
    /// The current tracks, and the joined track that each continues.
    current: Option<(Tracks, Vec<Option<TrackId>>)>,
}

struct MediaTrack {
    /// Its id when the subscription began.
    joined: TrackId,
    /// With its latest parameters.
    track: Track,
    tags: TrackTags,
    producer: track::Producer,
    /// The open group, and the time of its first frame.
    group: Option<(group::Producer, i64)>,
    timing: FrameTiming,
}

/// Whether the common clients play a codec.
pub(crate) const fn carries(codec: &Codec) -> bool {
    matches!(codec, Codec::H264(_) | Codec::H265(_) | Codec::Av1(_) | Codec::Vp9(_) | Codec::Aac(_) | Codec::Opus(_))
}

impl BroadcastWriter {
    /// Creates the tracks in `broadcast` for those of the subscription that are `chosen`.
    pub(crate) fn new(
        broadcast: &broadcast::Producer,
        subscription: &Subscription,
        chosen: &[TrackId],
        has_only_keyframes: bool,
    ) -> Self {
        let tracks = subscription.tracks();
        let priorities = hang::catalog::PRIORITY;
        let create = |name: &str, priority| {
            let info = track::Info::default().with_timescale(Timescale::MICRO).with_priority(priority);
            broadcast
                .create_track(name, info.with_max_age(CACHE_DURATION))
                .expect("the broadcast is new, and the names differ")
        };
        let mut media = Vec::new();
        for (kind, prefix, priority) in
            [(Kind::Video, "video", priorities.video), (Kind::Audio, "audio", priorities.audio)]
        {
            let of_kind = tracks.iter().filter(|(id, track)| chosen.contains(id) && track.kind() == kind);
            media.extend(of_kind.enumerate().map(|(number, (joined, track))| MediaTrack {
                joined,
                track: track.clone(),
                tags: tracks.tags(joined),
                producer: create(&format!("{prefix}{number}"), priority),
                group: None,
                timing: FrameTiming::new(has_only_keyframes),
            }));
        }
        Self {
            catalogs: [hang::Catalog::DEFAULT_NAME, moq_msf::DEFAULT_NAME].map(|name| create(name, priorities.catalog)),
            others: OtherTracks::of(subscription, chosen),
            is_described: false,
            lists_data: false,
            media,
            data: create(DATA_TRACK, priorities.text),
            dates: create(DATES_TRACK, priorities.text),
            frame_dates: FrameDates::default(),
            current: None,
        }
    }

    /// Writes a batch, and new catalogs if it changes them. `lists_data` is whether those have the track of timed data.
    pub(crate) fn write(&mut self, subscription: &Subscription, batch: &[Delivery], lists_data: bool) {
        self.is_described &= self.lists_data == lists_data;
        self.lists_data = lists_data;
        for delivery in batch {
            if delivery.entry.unit.is_message() {
                self.write_message(delivery);
            } else if let Some(index) = self.index_of(subscription, delivery) {
                self.write_unit(index, delivery);
            }
        }
        self.describe();
    }

    fn index_of(&mut self, subscription: &Subscription, Delivery { entry, .. }: &Delivery) -> Option<usize> {
        self.current.take_if(|(known, _)| !known.is_same_list(&entry.tracks));
        let (_, map) = self.current.get_or_insert_with(|| {
            // A show that follows a filler may have further languages.
            let languages = offered_languages(subscription);
            self.is_described &= self.others.languages == languages;
            self.others.languages = languages;
            (entry.tracks.clone(), subscription.map_tracks(&entry.tracks))
        });
        let joined = (*map.get(usize::from(entry.unit.track.0))?)?;
        self.media.iter().position(|media| media.joined == joined)
    }

    fn write_unit(&mut self, index: usize, delivery: &Delivery) {
        let Some(track) = delivery.entry.tracks.get(delivery.entry.unit.track) else { return };
        if self.media[index].track != *track {
            self.media[index].track = track.clone();
            // A reader must have the new parameters before the frame that needs them.
            self.is_described = false;
            self.describe();
        }
        let micros = track.clock_rate.to_micros(delivery.pts(track.clock_rate)) + HEAD_START_MICROS;
        if index == 0
            && let Some(date) = self.frame_dates.date_if_new(delivery, micros)
        {
            write_json(&mut self.dates, micros, date_frame(micros, &date));
        }
        self.media[index].write(delivery, micros);
    }

    fn write_message(&mut self, delivery: &Delivery) {
        if self.lists_data
            && let Some(placed) = delivery.message()
        {
            let micros = placed.micros + HEAD_START_MICROS;
            // The library ages groups by their time, and a late message must not be taken for an old one.
            let arrival = delivery.entry.dts_micros + HEAD_START_MICROS;
            write_json(&mut self.data, arrival, message_frame(micros, &placed.message));
        }
    }

    /// Does nothing until the parameters of all tracks are known, because Shaka Player reads only the first catalog.
    fn describe(&mut self) -> Option<()> {
        if self.is_described {
            return None;
        }
        let mut catalogs = Catalogs::new(self.others.clone());
        for media in &self.media {
            catalogs.add(media.producer.name(), &media.track, media.tags)?;
        }
        if self.lists_data {
            catalogs.add_data();
        }
        for (track, json) in self.catalogs.iter_mut().zip(catalogs.into_json()?) {
            track.write_frame(Timestamp::now(), json).ok()?;
        }
        self.is_described = true;
        Some(())
    }
}

/// Lets readers finish the open groups.
impl Drop for BroadcastWriter {
    fn drop(&mut self) {
        self.media.iter_mut().for_each(MediaTrack::end_group);
        let media = self.media.iter().map(|media| &media.producer);
        for track in media.chain(&self.catalogs).chain([&self.data, &self.dates]) {
            let _ = track.finish();
        }
    }
}

impl MediaTrack {
    fn write(&mut self, delivery: &Delivery, micros: i64) {
        let unit = &delivery.entry.unit;
        let begins_group = match &self.group {
            Some((_, since)) if self.track.kind() == Kind::Audio => (micros - since).abs() >= AUDIO_GROUP_MICROS,
            _ => unit.random_access,
        };
        if begins_group {
            self.end_group();
            self.group = self.producer.append_group().ok().map(|group| (group, micros));
        }
        let Some((group, _)) = &mut self.group else { return };

        let rate = self.track.clock_rate;
        let FrameSpan { dts, next_dts } = self.timing.span(&self.track, delivery.dts(rate));
        let unit = Unit { dts, pts: delivery.pts(rate), ..unit.clone() };
        let durations = mp4::durations(&self.track, &[&unit], next_dts);
        let run = TrackRun { number: 1, track: &self.track, units: &[&unit], durations: &durations };
        let Some(fragment) = mp4::fragment(delivery.entry.position.seq as u32, &[run]) else { return };
        if group.write_frame(timestamp(micros), fragment).is_err() {
            // The library takes 32 MB and 8,192 frames in a group. The rest depends on the frame that it has refused.
            self.group = None;
        }
    }

    fn end_group(&mut self) {
        if let Some((group, _)) = self.group.take() {
            // It fails only for a group that the cache has dropped.
            let _ = group.finish();
        }
    }
}

fn write_json(track: &mut track::Producer, micros: i64, json: String) {
    // It fails only after the track's end.
    let _ = track.write_frame(timestamp(micros), json);
}

fn timestamp(micros: i64) -> Timestamp {
    Timestamp::from_micros(micros.max(0) as u64).unwrap_or(Timestamp::ZERO)
}
