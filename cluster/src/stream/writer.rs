//! The owner's side of a log. Assigns each unit its path time, position, group and marks. Pure.

mod crossing;
mod messages;
mod progress;

use std::hash::{BuildHasher as _, RandomState};
use std::num::NonZeroU64;
use std::time::Duration;

use smallvec::SmallVec;
use weft_proto::id::{Epoch, Position};
use weft_proto::media::marks::{Cadence, Lead, Numbers, PublisherTag, SpreadsAudio, Stamper};
use weft_proto::media::{Kind, Marks, Track, Tracks, Unit, UnitDate};
use weft_proto::time::Now;

use self::crossing::SeamCrossing;
use self::messages::PublisherMessages;
use super::audio_filler::AudioFiller;
use super::dating::Dating;
use super::entry::Entry;
use super::lead::LeadingTrack;
use super::log::Log;
use super::messages::MessageGate;
use super::relayed::RelayedUnit;
use super::seam::Seam;
use super::stalled_video::{MarkRole, StalledVideo};
use super::time_origin::TimeOrigin;
use super::timestamps::TimestampMapper;

/// The gap between two publishers, so that players never see an overlap.
const SPLICE_GAP_MICROS: i64 = 200_000;

/// The group duration for streams without dependent units.
const PLAIN_GROUP_MICROS: i64 = 1_000_000;

/// The numbers of a path without known history.
const FIRST_NUMBERS: Numbers = Numbers { segment: 0, part: 0, discontinuities: 0, target_seconds: 0, settled: false };

/// A new epoch that is still behind after this long has a different timeline, and is accepted anyway. The size of the
/// lag is no criterion, because a node receives the whole backlog at once after a partition.
const WITHHELD_MAX: Duration = Duration::from_secs(2);

/// A publisher that keeps its timestamps waits until they have passed the path's, if they are at most this far behind.
const KEPT_OVERLAP_MICROS_MAX: i64 = 5_000_000;

/// A publisher that another node has replaced is stopped for this long. By then its node knows, unless it is cut off.
const HANDOVER_PAUSE: Duration = Duration::from_secs(2);

/// Turns the units of a path's publishers into entries of its log.
#[derive(Debug)]
pub struct Writer {
    epoch: Epoch,
    /// The epoch that starts with the next leading unit.
    next_epoch: Option<Epoch>,
    /// The epoch whose units are being withheld, and since when. It may resume at its next group.
    withheld: Option<(Epoch, Now)>,
    /// The latest epoch that is known to have units, here or on another node.
    latest_epoch: Epoch,
    /// The epoch in which another node continues the log, and until when the publishers of earlier epochs are stopped.
    handover: (Epoch, Now),
    next_seq: u64,
    /// The sequence number of the current group's first unit.
    group: u64,
    origin: TimeOrigin,
    generation: u32,
    /// Identifies the stream of the last publisher, here or on another node.
    pub(super) publisher: u64,
    stamper: Stamper,
    /// The numbers that the path started with.
    first: Numbers,
    pub(super) dating: Dating,
    cadence: Cadence,
    /// The latest assigned path time.
    latest_micros: Option<i64>,
    last_group_micros: Option<i64>,
    session: Option<PublisherState>,
    /// Another video track leads while the first is silent.
    pub(super) lead_changes: bool,
    /// How often the cluster has restarted.
    pub(super) restarts: u64,
    pub(super) gate: MessageGate,
}

/// The state of the current publisher.
#[derive(Debug)]
struct PublisherState {
    tracks: Tracks,
    leading: LeadingTrack,
    stalled_video: StalledVideo,
    filler: AudioFiller,
    timestamps: TimestampMapper,
    /// Whether each track has had its first random access point.
    started: SmallVec<bool, 2>,
    /// The publisher is a standby. Its timestamps are mapped to path time only when it takes over.
    waits: bool,
    /// Its timestamps become the path time, unless that would take the path back.
    keeps_time: bool,
    /// The publisher's decode time of a keyframe that starts no segment.
    extra_keyframe: Option<i64>,
    /// Set while a standby that continues the stream has tracks without a new unit.
    crossing: Option<Box<SeamCrossing>>,
    /// The next leading unit starts a segment, also within a group.
    starts_segment: bool,
    messages: PublisherMessages,
}

impl Writer {
    /// Creates the writer of a path.
    pub fn new(epoch: Epoch, origin: TimeOrigin, cadence: Cadence) -> Self {
        Self {
            epoch,
            next_epoch: None,
            withheld: None,
            latest_epoch: Epoch::default(),
            handover: (Epoch::default(), Now::default()),
            next_seq: 0,
            group: 0,
            origin,
            generation: 0,
            publisher: 0,
            stamper: Stamper::new(cadence, FIRST_NUMBERS, false),
            first: FIRST_NUMBERS,
            dating: Dating::new(origin.skew_micros()),
            cadence,
            latest_micros: None,
            last_group_micros: None,
            session: None,
            lead_changes: false,
            restarts: 0,
            gate: MessageGate::default(),
        }
    }

    /// Starts a new publisher with these tracks and returns its generation.
    pub fn begin(&mut self, tracks: Tracks) -> u32 {
        self.dating.begin();
        self.begin_session(tracks)
    }

    fn begin_session(&mut self, tracks: Tracks) -> u32 {
        if let Some(epoch) = self.next_epoch {
            self.begin_epoch(epoch);
        }
        self.generation += 1;
        let leading = LeadingTrack::first_of(&tracks);
        let timestamps = TimestampMapper::new(tracks.len());
        let started = std::iter::repeat_n(false, tracks.len()).collect();
        let mut filler = AudioFiller::default();
        filler.set_tracks(&tracks);
        self.session = Some(PublisherState {
            filler,
            stalled_video: StalledVideo::default(),
            tracks,
            leading,
            timestamps,
            started,
            waits: false,
            keeps_time: false,
            extra_keyframe: None,
            crossing: None,
            starts_segment: false,
            messages: PublisherMessages::default(),
        });
        self.publisher = RandomState::new().hash_one(self.generation);
        let follows = self.latest_micros.is_some() || self.stamper.numbers() != self.first;
        self.stamper = Stamper::new(self.cadence, self.stamper.numbers(), follows);
        self.last_group_micros = None;
        self.group = self.next_seq;
        self.generation
    }

    /// Starts a publisher that continues the last one's stream with its next frame, and returns its generation.
    pub(super) fn begin_at_seam(&mut self, tracks: Tracks, seam: Seam) -> u32 {
        let publisher = self.publisher;
        let generation = self.begin_session(tracks);
        self.publisher = publisher;
        self.stamper = Stamper::new(self.cadence, self.stamper.numbers(), false);
        if let Some(session) = &mut self.session {
            session.started.fill(true);
            session.starts_segment = true;
            session.timestamps = TimestampMapper::continuing(&seam, &session.tracks);
            session.crossing = Some(Box::new(SeamCrossing::new(seam, &session.tracks)));
        }
        generation
    }

    /// Stops the publishers of earlier epochs, because the owner of `epoch` continues after the last unit. That includes
    /// one that has yet to start: two nodes can be granted the path within moments.
    pub(super) fn hand_over(&mut self, epoch: Epoch, now: Now) {
        self.handover = (epoch.max(self.handover.0), now.after(HANDOVER_PAUSE));
    }

    fn is_handed_over(&self, now: Now) -> bool {
        let (epoch, until) = self.handover;
        self.epoch < epoch && now < until
    }

    /// Starts a standby in its private log and returns its generation.
    pub(crate) fn begin_waiting(&mut self, tracks: Tracks) -> u32 {
        let generation = self.begin(tracks);
        if let Some(session) = &mut self.session {
            session.waits = true;
        }
        generation
    }

    /// Makes the present publisher's timestamps the path time.
    pub(super) const fn keep_timestamps(&mut self) {
        if let Some(session) = &mut self.session {
            session.keeps_time = true;
        }
    }

    /// Keeps the segment open at the present publisher's keyframe with this decode time.
    pub(super) const fn set_extra_keyframe(&mut self, dts: i64) {
        if let Some(session) = &mut self.session {
            session.extra_keyframe = Some(dts);
        }
    }

    /// Switches from local publishers to a relay and returns the new generation.
    pub(crate) fn begin_relay(&mut self) -> u32 {
        self.generation += 1;
        self.session = None;
        self.dating.begin();
        self.generation
    }

    /// Advances the state past a relayed entry.
    pub fn follow(&mut self, entry: &Entry) {
        self.next_epoch = None;
        self.epoch = entry.position.epoch;
        self.next_seq = entry.position.seq + 1;
        self.group = entry.group;
        self.latest_micros = Some(self.latest_micros.map_or(entry.dts_micros, |latest| latest.max(entry.dts_micros)));
        if let Some(marks) = entry.marks {
            self.stamper.follow(marks);
            self.publisher = marks.segment.and_then(|segment| segment.publisher.0).map_or(self.publisher, u64::from);
        }
    }

    /// Whether to drop a unit of another epoch because it would take readers back in time, or continues a log that this
    /// node does not have. That happens if one side kept its publisher during a partition. Readers resume at the first
    /// group after everything they have received.
    pub(super) fn withholds(&mut self, unit: &RelayedUnit, log: &Log, now: Now) -> bool {
        let (epoch, relayed) = (unit.position.epoch, &unit.relayed);
        self.latest_epoch = self.latest_epoch.max(epoch);
        let since = self.withheld.filter(|(of, _)| *of == epoch).map(|(_, since)| since);
        let continues = relayed.marks.and_then(|marks| marks.segment).is_some_and(|segment| !segment.discontinuity);
        // With B-frames, the next frame of the same stream may be shown before the last one.
        if epoch == self.epoch || continues && unit.position.seq == self.next_seq && since.is_none() {
            return false;
        }
        let track = relayed.unit.track;
        // Compare presentation times, because the reordering delay differs between publishers.
        let shown =
            |tracks: &Tracks, unit: &Unit| tracks.get(track).map_or(0, |track| track.clock_rate.to_micros(unit.pts));
        let of_track = log.from(log.first()).filter(|entry| entry.unit.track == track);
        let latest = of_track.map(|entry| shown(&entry.tracks, &entry.unit)).max();
        let own = shown(&relayed.tracks, &relayed.unit);
        let is_back =
            latest.is_some_and(|latest| own <= latest) && since.is_none_or(|since| now.since(since) < WITHHELD_MAX);
        let lacks_references = continues && latest.is_some() && !relayed.unit.random_access;
        if is_back || lacks_references || since.is_some() && !relayed.group_start {
            self.withheld = Some((epoch, since.unwrap_or(now)));
            return true;
        }
        self.withheld = None;
        false
    }

    /// Replaces the origin and returns true, unless the path has already had a unit.
    pub(crate) const fn set_origin(&mut self, origin: TimeOrigin) -> bool {
        let is_new = self.latest_micros.is_none();
        if is_new {
            self.origin = origin;
        }
        is_new
    }

    /// Assigns future positions to `epoch`; sequence numbers continue. If the publisher stays, the epoch starts with
    /// the next leading unit and a new segment, so that no segment has a gap.
    pub(crate) fn set_epoch(&mut self, epoch: Epoch) {
        if self.session.as_ref().is_some_and(|session| !session.waits && session.timestamps.is_tied()) {
            self.next_epoch = Some(epoch);
            self.stamper.divide();
        } else {
            self.begin_epoch(epoch);
        }
    }

    fn begin_epoch(&mut self, epoch: Epoch) {
        self.next_epoch = None;
        self.epoch = epoch;
        self.group = self.next_seq;
    }

    /// Changes the running publisher's tracks. Those that continue keep their state, and new ones share their clock.
    pub fn set_tracks(&mut self, tracks: Tracks) {
        let Some(session) = &mut self.session else { return };
        if session.tracks.iter().ne(&tracks) {
            self.stamper.parameters_changed();
            session.crossing = None;
        }
        let continued = tracks.predecessors_if(&session.tracks, Track::continues);
        session.started =
            continued.iter().map(|old| old.is_some_and(|old| session.started[usize::from(old.0)])).collect();
        session.timestamps.rearrange(&continued);
        session.leading = LeadingTrack::first_of(&tracks);
        session.filler.set_tracks(&tracks);
        session.tracks = tracks;
    }

    /// The current generation.
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// Leaves a hole in the positions for units that were lost on the way in.
    pub const fn lose(&mut self, units: u32) {
        self.next_seq += units as u64;
    }

    /// Returns the number of outlier timestamps since the last call. Those units are placed at their arrival time.
    pub(super) fn take_strays(&mut self) -> u32 {
        self.session.as_mut().map_or(0, |session| session.timestamps.take_strays())
    }

    /// Returns the number of timestamp jumps since the last call.
    pub(super) fn take_leaps(&mut self) -> u32 {
        self.session.as_mut().map_or(0, |session| session.timestamps.take_leaps())
    }

    /// Turns a unit into an entry, and passes that on after any silence that is due. A track's units are dropped until its
    /// first random access point.
    pub fn write(&mut self, unit: Unit, now: Now, mut push: impl FnMut(Entry)) {
        let is_handed_over = self.is_handed_over(now);
        let Some(session) = &mut self.session else { return };
        if is_handed_over {
            // If the publisher resumes, its next units lack their references.
            return session.started.fill(false);
        }
        let Some(crossing) = &mut session.crossing else { return self.write_now(unit, now, &mut push) };
        let units = crossing.pass(unit, now);
        session.crossing.take_if(|crossing| crossing.is_over());
        for (unit, arrived) in units {
            self.write_now(unit, arrived, &mut push);
        }
    }

    fn write_now(&mut self, mut unit: Unit, now: Now, push: &mut impl FnMut(Entry)) {
        let is_extra_keyframe = self.session.as_ref().is_some_and(|session| session.extra_keyframe == Some(unit.dts));
        let Some(silence) = self.place(&mut unit, now) else { return };
        for unit in silence.into_iter().chain([unit]) {
            if let Some(entry) = self.stamp(unit, is_extra_keyframe, now) {
                let messages = self.messages_after(&entry);
                push(entry);
                messages.into_iter().for_each(&mut *push);
            }
        }
    }

    /// Like [`Self::write`], and returns only the unit's own entry.
    pub fn admit(&mut self, unit: Unit, now: Now) -> Option<Entry> {
        let mut last = None;
        self.write(unit, now, |entry| last = Some(entry));
        last
    }

    /// Gives a unit its path time, and returns the silence before it. `None` drops the unit.
    fn place(&mut self, unit: &mut Unit, now: Now) -> Option<Vec<Unit>> {
        let session = self.session.as_mut()?;
        let track = session.tracks.get(unit.track)?;
        let index = usize::from(unit.track.0);
        let dependent = track.codec.has_dependent_units();
        let own_micros = session.keeps_time.then(|| track.clock_rate.to_micros(unit.dts));
        let overlap = own_micros.zip(self.latest_micros).map(|(own, latest)| latest.saturating_sub(own));
        let overlaps =
            !session.timestamps.is_tied() && overlap.is_some_and(|it| (0..KEPT_OVERLAP_MICROS_MAX).contains(&it));
        if overlaps || dependent && !session.started[index] && !unit.random_access {
            return None;
        }
        session.started[index] = true;
        if session.waits {
            return Some(Vec::new());
        }
        let latest = self.latest_micros;
        let first = || {
            let age = i64::try_from(self.origin.age(now).as_micros()).unwrap_or(i64::MAX);
            let kept = own_micros.filter(|own| Some(*own) > latest);
            kept.unwrap_or_else(|| latest.map_or(age, |latest| age.max(latest + SPLICE_GAP_MICROS)))
        };
        if session.keeps_time {
            // The audio comes from another path, which has filled it.
            let is_covered = unit.is_covered_audio(&session.tracks);
            session.timestamps.shift(unit, track.clock_rate, is_covered, first);
            return Some(Vec::new());
        }
        session.timestamps.place(unit, (track.clock_rate, track.kind() == Kind::Audio), now, first);
        session.filler.fill_before(unit, &session.tracks, now)
    }

    /// Gives a unit its position, group and marks.
    fn stamp(&mut self, unit: Unit, is_extra_keyframe: bool, now: Now) -> Option<Entry> {
        let session = self.session.as_mut()?;
        let tracks = session.tracks.clone();
        let track = tracks.get(unit.track)?;
        let inherits_dates = session.keeps_time;
        let dependent = track.codec.has_dependent_units();
        let dts_micros = track.clock_rate.to_micros(unit.dts);
        let is_covered = unit.is_covered_audio(&tracks);
        if self.lead_changes && dependent {
            session.leading.follow(&unit, dts_micros);
        }
        let leads = !is_covered && session.leading.is(unit.track);
        let first_audio = || tracks.iter().find(|(_, track)| track.kind() == Kind::Audio).map(|(id, _)| id);
        let mut role = match leads {
            true if dependent => session.stalled_video.video(dts_micros, now),
            true => MarkRole::Leads,
            false if !is_covered && first_audio() == Some(unit.track) => session.stalled_video.audio(dts_micros, now),
            false => MarkRole::Follows,
        };
        if role == MarkRole::Leads && std::mem::take(&mut session.starts_segment) {
            role = MarkRole::TakesLead;
        }
        if role != MarkRole::Follows
            && let Some(epoch) = self.next_epoch
        {
            self.begin_epoch(epoch);
        }
        let group_start = leads && self.begins_group(&unit, dependent, dts_micros);
        let random_access = if dependent { unit.random_access && !is_extra_keyframe } else { group_start || !leads };
        let marks = self.mark(role, Lead { dts_micros, random_access });
        self.latest_micros = Some(self.latest_micros.map_or(dts_micros, |latest| latest.max(dts_micros)));
        self.latest_epoch = self.latest_epoch.max(self.epoch);
        let position = Position { epoch: self.epoch, seq: self.next_seq };
        if group_start {
            self.group = self.next_seq;
        }
        self.next_seq += 1;
        let (group, generation, publication) = (self.group, self.generation, self.generation);
        let mut entry = Entry {
            position,
            unit,
            dts_micros,
            arrived: now,
            date: UnitDate::default(),
            marks,
            group_start,
            group,
            generation,
            publication,
            missed: false,
            omitted_bytes: 0,
            is_relayed: false,
            tracks,
        };
        self.dating.date(&mut entry, inherits_dates);
        Some(entry)
    }

    fn mark(&mut self, role: MarkRole, lead: Lead) -> Option<Marks> {
        if role == MarkRole::Follows {
            self.stamper.note_other(lead.dts_micros);
            return None;
        }
        let mut marks =
            if role == MarkRole::TakesLead { self.stamper.change_lead(lead) } else { self.stamper.stamp(lead)? };
        if let Some(segment) = &mut marks.segment {
            segment.spreads_audio = SpreadsAudio(true);
            segment.publisher = PublisherTag(NonZeroU64::new(self.publisher));
        }
        Some(marks)
    }

    fn begins_group(&mut self, unit: &Unit, dependent: bool, dts_micros: i64) -> bool {
        let due = if dependent {
            unit.random_access
        } else {
            self.last_group_micros.is_none_or(|last| dts_micros - last >= PLAIN_GROUP_MICROS)
        };
        if due {
            self.last_group_micros = Some(dts_micros);
        }
        due
    }
}

#[cfg(test)]
mod tests;
