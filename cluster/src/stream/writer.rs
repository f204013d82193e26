//! The owner's side of a log. Assigns each unit its path time, position, group and marks. Pure.

use std::time::Duration;

use smallvec::SmallVec;
use weft_proto::id::{Epoch, Position};
use weft_proto::media::marks::{Cadence, Lead, Numbers, SpreadsAudio, Stamper, Zero};
use weft_proto::media::{Kind, Marks, Track, Tracks, Unit};
use weft_proto::time::Now;
use weft_proto::wire::relay::PathProgress;

use super::audio_filler::AudioFiller;
use super::entry::Entry;
use super::lead::LeadingTrack;
use super::log::Log;
use super::relayed::RelayedUnit;
use super::stalled_video::{MarkRole, StalledVideo};
use super::time_origin::{EARLIEST, TimeOrigin};
use super::timestamps::TimestampMapper;
use super::wall_clock::WallClockEstimator;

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

/// The shortest duration of a part, unless the configuration asks for less.
const PART_MIN: Duration = Duration::from_millis(100);

/// Turns the units of a path's publishers into entries of its log.
#[derive(Debug)]
pub struct Writer {
    epoch: Epoch,
    /// The epoch that starts with the next leading unit.
    next_epoch: Option<Epoch>,
    /// The epoch whose units are being withheld, and since when. It may resume at its next group.
    withheld: Option<(Epoch, Now)>,
    next_seq: u64,
    /// The sequence number of the current group's first unit.
    group: u64,
    origin: TimeOrigin,
    generation: u32,
    stamper: Stamper,
    /// The numbers that the path started with.
    first: Numbers,
    wall_estimator: WallClockEstimator,
    cadence: Cadence,
    /// The latest assigned path time.
    latest_micros: Option<i64>,
    last_group_micros: Option<i64>,
    session: Option<PublisherState>,
    /// Another video track leads while the first is silent.
    pub(super) lead_changes: bool,
    /// A node of a release before 0.5.0 may read the log, and must make the same segments of it.
    pub(super) has_older_peers: bool,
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
    started: SmallVec<[bool; 2]>,
    /// The publisher is a standby. Its timestamps are mapped to path time only when it takes over.
    waits: bool,
    /// Its timestamps become the path time, unless that would take the path back.
    keeps_time: bool,
    /// The publisher's decode time of a keyframe that starts no segment.
    extra_keyframe: Option<i64>,
}

impl Writer {
    /// Creates the writer of a path.
    pub fn new(epoch: Epoch, origin: TimeOrigin, cadence: Cadence) -> Self {
        Self {
            epoch,
            next_epoch: None,
            withheld: None,
            next_seq: 0,
            group: 0,
            origin,
            generation: 0,
            stamper: Stamper::new(cadence, FIRST_NUMBERS, false),
            first: FIRST_NUMBERS,
            wall_estimator: WallClockEstimator::new(origin.skew_micros()),
            cadence,
            latest_micros: None,
            last_group_micros: None,
            session: None,
            lead_changes: false,
            has_older_peers: false,
        }
    }

    /// Starts a new publisher with these tracks and returns its generation.
    pub fn begin(&mut self, tracks: Tracks) -> u32 {
        if let Some(epoch) = self.next_epoch {
            self.begin_epoch(epoch);
        }
        self.generation += 1;
        let leading = LeadingTrack::first_of(&tracks);
        let (timestamps, started) = (TimestampMapper::new(tracks.len()), SmallVec::from_elem(false, tracks.len()));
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
        });
        let follows = self.latest_micros.is_some() || self.stamper.numbers() != self.first;
        self.stamper = Stamper::new(self.cadence, self.stamper.numbers(), follows);
        self.wall_estimator.begin();
        self.last_group_micros = None;
        self.group = self.next_seq;
        self.generation
    }

    /// Starts a standby in its private log and returns its generation.
    pub fn begin_waiting(&mut self, tracks: Tracks) -> u32 {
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
    pub fn begin_relay(&mut self) -> u32 {
        self.generation += 1;
        self.session = None;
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
            if let Some(zero) = marks.segment.and_then(|segment| segment.zero.wall()) {
                self.wall_estimator.follow(zero, entry.dts_micros);
            }
        }
    }

    /// Whether to drop a unit of another epoch because it would take readers back in time. That happens if this node
    /// kept its publisher during a partition. Readers resume at the first group after everything they have received.
    pub(super) fn withholds(&mut self, unit: &RelayedUnit, log: &Log, now: Now) -> bool {
        let (epoch, relayed) = (unit.position.epoch, &unit.relayed);
        if epoch == self.epoch {
            return false;
        }
        let track = relayed.unit.track;
        // Compare presentation times, because the reordering delay differs between publishers.
        let shown =
            |tracks: &Tracks, unit: &Unit| tracks.get(track).map_or(0, |track| track.clock_rate.to_micros(unit.pts));
        let of_track = log.from(log.first()).filter(|entry| entry.unit.track == track);
        let latest = of_track.map(|entry| shown(&entry.tracks, &entry.unit)).max();
        let own = shown(&relayed.tracks, &relayed.unit);
        let since = self.withheld.filter(|(of, _)| *of == epoch).map(|(_, since)| since);
        let is_back =
            latest.is_some_and(|latest| own <= latest) && since.is_none_or(|since| now.since(since) < WITHHELD_MAX);
        if is_back || since.is_some() && !relayed.group_start {
            self.withheld = Some((epoch, since.unwrap_or(now)));
            return true;
        }
        self.withheld = None;
        false
    }

    /// Adopts another node's progress if it is further along.
    pub fn reached_elsewhere(&mut self, reached: &PathProgress) {
        if self.latest_micros.is_none_or(|latest| reached.path_micros > latest) {
            self.latest_micros = Some(reached.path_micros);
            self.stamper = Stamper::new(self.cadence, reached.numbers, true);
        }
    }

    /// Starts a path without known history. Players may still poll an earlier path of this name, so numbers start above
    /// any that it could have used. Has no effect once numbering has begun.
    pub fn begin_new(&mut self, now: Now) {
        if self.latest_micros.is_none() && self.stamper.numbers() == FIRST_NUMBERS {
            self.first = self.highest(now);
            self.stamper = Stamper::new(self.cadence, self.first, false);
        }
    }

    /// Resumes a path whose progress was lost, with numbers above any that it could have used. Has no effect if this
    /// node knows the progress.
    pub fn resume_without_progress(&mut self, now: Now) {
        if self.latest_micros.is_none() {
            self.stamper = Stamper::new(self.cadence, self.highest(now), true);
        }
    }

    /// Returns an upper bound for the segment and part numbers of any earlier path.
    fn highest(&self, now: Now) -> Numbers {
        let shortest = self.cadence.part.clamp(Duration::from_millis(1), PART_MIN);
        let longest = self.wall_estimator.wall(now).unix_micros().saturating_sub(EARLIEST.unix_micros());
        // The path's age is the fallback if the wall clock is unset.
        let longest = u128::try_from(longest).unwrap_or(0).max(self.origin.age(now).as_micros());
        let highest = u64::try_from(longest / shortest.as_micros()).unwrap_or(0);
        // Discontinuities restart, because hls.js 1.7.0 to 1.7.4 walk an array of that length at each reload. A window
        // that survives continues its own count.
        Numbers { segment: highest, part: highest, ..FIRST_NUMBERS }
    }

    /// The progress from which another node can continue, or `None` before the first unit.
    pub fn reached(&self) -> Option<PathProgress> {
        let path_micros = self.latest_micros?;
        Some(PathProgress { epoch: self.epoch, path_micros, numbers: self.stamper.numbers() })
    }

    /// Replaces the origin and returns true, unless the path has already had a unit.
    pub const fn set_origin(&mut self, origin: TimeOrigin) -> bool {
        let is_new = self.latest_micros.is_none();
        if is_new {
            self.origin = origin;
        }
        is_new
    }

    /// Assigns future positions to `epoch`; sequence numbers continue. If the publisher stays, the epoch starts with
    /// the next leading unit and a new segment, so that no segment has a gap.
    pub fn set_epoch(&mut self, epoch: Epoch) {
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
        }
        let continued = tracks.predecessors_if(&session.tracks, Track::continues);
        session.started =
            continued.iter().map(|old| old.is_some_and(|old| session.started[usize::from(old.0)])).collect();
        session.timestamps.rearrange(&continued);
        session.leading = LeadingTrack::first_of(&tracks);
        session.filler.set_tracks(&tracks);
        session.tracks = tracks;
    }

    /// Sets the difference between the wall clock and the monotonic clock, which dates the units.
    pub(super) const fn set_skew(&mut self, micros: i64) {
        self.wall_estimator.set_skew(micros);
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
    pub fn write(&mut self, mut unit: Unit, now: Now, mut push: impl FnMut(Entry)) {
        let is_extra_keyframe = self.session.as_ref().is_some_and(|session| session.extra_keyframe == Some(unit.dts));
        let Some(silence) = self.place(&mut unit, now) else { return };
        for unit in silence.into_iter().chain([unit]) {
            if let Some(entry) = self.stamp(unit, is_extra_keyframe, now) {
                push(entry);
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
        let own_micros = Some(track.clock_rate.to_micros(unit.dts)).filter(|_| session.keeps_time);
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
        let dependent = track.codec.has_dependent_units();
        let dts_micros = track.clock_rate.to_micros(unit.dts);
        let is_covered = unit.is_covered_audio(&tracks);
        if is_covered && self.has_older_peers {
            // They would mux it beside the silence.
            return None;
        }
        if self.lead_changes && dependent {
            session.leading.follow(&unit, dts_micros);
        }
        let leads = !is_covered && session.leading.is(unit.track);
        let first_audio = || tracks.iter().find(|(_, track)| track.kind() == Kind::Audio).map(|(id, _)| id);
        let role = match leads {
            true if dependent => session.stalled_video.video(dts_micros, now),
            true => MarkRole::Leads,
            false if !is_covered && first_audio() == Some(unit.track) => session.stalled_video.audio(dts_micros, now),
            false => MarkRole::Follows,
        };
        if let Some(epoch) = self.next_epoch.filter(|_| role != MarkRole::Follows) {
            self.begin_epoch(epoch);
        }
        let group_start = leads && self.begins_group(&unit, dependent, dts_micros);
        let random_access = if dependent { unit.random_access && !is_extra_keyframe } else { group_start || !leads };
        let marks = self.mark(role, Lead { dts_micros, random_access }, now);
        self.latest_micros = Some(self.latest_micros.map_or(dts_micros, |latest| latest.max(dts_micros)));
        let position = Position { epoch: self.epoch, seq: self.next_seq };
        if group_start {
            self.group = self.next_seq;
        }
        self.next_seq += 1;
        let (group, generation, publication) = (self.group, self.generation, self.generation);
        Some(Entry {
            position,
            unit,
            dts_micros,
            arrived: now,
            marks,
            group_start,
            group,
            generation,
            publication,
            missed: false,
            omitted_bytes: 0,
            is_relayed: false,
            tracks,
        })
    }

    fn mark(&mut self, role: MarkRole, lead: Lead, now: Now) -> Option<Marks> {
        if role == MarkRole::Follows {
            self.stamper.note_other(lead.dts_micros);
            return None;
        }
        self.wall_estimator.saw(lead.dts_micros, now);
        let mut marks =
            if role == MarkRole::TakesLead { self.stamper.change_lead(lead) } else { self.stamper.stamp(lead)? };
        if let Some(segment) = &mut marks.segment {
            segment.spreads_audio = SpreadsAudio(!self.has_older_peers);
            segment.zero = Zero::new(self.wall_estimator.stamp(lead.dts_micros));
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
mod tests {
    use weft_proto::media::{Codec, H264Config, TrackId};
    use weft_proto::time::WallClock;

    use super::super::testing::{at, tracks, unit};
    use super::*;

    fn origin() -> TimeOrigin {
        TimeOrigin::new(at(0), WallClock::default())
    }

    fn writer() -> Writer {
        let mut writer = Writer::new(Epoch(5), origin(), Cadence::default());
        writer.begin(tracks());
        writer
    }

    #[test]
    fn lost_progress_resumes_with_higher_numbers() {
        let mut lost = Writer::new(Epoch(5), origin(), Cadence::default());
        lost.resume_without_progress(at(180));
        lost.begin(tracks());
        let first = lost.admit(unit(0, 0, true, 10), at(181)).unwrap();
        let segment = first.marks.and_then(|marks| marks.segment).unwrap();
        assert_eq!((segment.number, segment.discontinuities, segment.discontinuity), (72, 1, true));
        assert_eq!(first.dts_micros, 7_240_000, "timestamps follow the path's age");
        // Known numbers simply continue.
        lost.resume_without_progress(at(225));
        lost.begin(tracks());
        let next = lost.admit(unit(0, 0, true, 10), at(225)).unwrap();
        assert_eq!(next.marks.and_then(|marks| marks.segment).map(|segment| segment.number), Some(73));
    }

    #[test]
    fn old_path_keeps_its_age() {
        let (hours, now) = (30 * 3_600_000_000_i64, at(0));
        let today = WallClock::from_unix_micros(1_800_000_000_000_000);
        let then = WallClock::from_unix_micros(today.unix_micros() - hours);
        let mut writer = Writer::new(Epoch(5), TimeOrigin::remembered(then, now, today), Cadence::default());
        writer.resume_without_progress(now);
        writer.begin(tracks());
        let first = writer.admit(unit(0, 0, true, 10), now).unwrap();
        assert_eq!(first.dts_micros, hours);
        let segment = first.marks.and_then(|marks| marks.segment).unwrap();
        assert!(segment.number >= 30 * 3_600 * 10, "above any earlier part number");
    }

    #[test]
    fn recreated_path_uses_higher_numbers() {
        let today = |n| WallClock::from_unix_micros(1_800_000_000_000_000 + n * 40_000);
        let begun = |frame: i64| {
            let now = at(frame as u64);
            let mut writer = Writer::new(Epoch(5), TimeOrigin::new(now, today(frame)), Cadence::default());
            writer.begin_new(now);
            writer.begin(tracks());
            writer
        };
        let segments = |writer: &mut Writer, frames: std::ops::Range<i64>| -> Vec<_> {
            let admit = |n: i64| writer.admit(unit(0, n * 3600, n % 25 == 0, 10), at(n as u64)).unwrap().marks?.segment;
            frames.filter_map(admit).collect()
        };
        let before = segments(&mut begun(0), 0..3_000);
        assert!(!before[0].discontinuity, "a new path has no discontinuity");
        let after = segments(&mut begun(3_000), 3_000..3_100);
        assert!(after[0].number > before[before.len() - 1].number);
        assert_eq!([before[0].discontinuities, after[0].discontinuities], [0, 0]);
    }

    #[test]
    fn new_epoch_starts_a_segment() {
        let mut writer = writer();
        let admit = |writer: &mut Writer, track: u8, n: i64| {
            let ticks = if track == 0 { n * 3600 } else { n * 1920 };
            writer.admit(unit(track, ticks, n == 0, 10), at(n as u64)).unwrap()
        };
        for n in 0..3 {
            admit(&mut writer, 0, n);
        }
        writer.set_epoch(Epoch(6));
        let audio = admit(&mut writer, 1, 3);
        assert_eq!(audio.position.epoch, Epoch(5), "audio stays in the open segment");
        let first = admit(&mut writer, 0, 3);
        assert_eq!((first.position.epoch, first.position.seq), (Epoch(6), 4));
        let segment = first.marks.and_then(|marks| marks.segment).unwrap();
        assert_eq!((segment.number, segment.independent, segment.discontinuity), (1, false, false));
        let next = writer.admit(unit(0, 4 * 3600, true, 10), at(4)).unwrap();
        assert_eq!(next.marks.and_then(|marks| marks.segment).map(|segment| segment.number), Some(2));
    }

    #[test]
    fn timestamps_start_at_path_age() {
        let mut writer = writer();
        let first = writer.admit(unit(0, 77_000_000, true, 10), at(25)).unwrap();
        let second = writer.admit(unit(0, 77_003_600, false, 10), at(26)).unwrap();
        assert_eq!(first.dts_micros, 1_000_000);
        assert_eq!(second.unit.dts - first.unit.dts, 3600);
        let audio = writer.admit(unit(1, 41_066_667, true, 10), at(26)).unwrap();
        assert!((audio.dts_micros - first.dts_micros).abs() <= 21, "the tracks keep their offset");
    }

    #[test]
    fn next_publisher_starts_with_discontinuity() {
        let mut writer = writer();
        writer.admit(unit(0, 0, true, 10), at(0)).unwrap();
        let last = writer.admit(unit(0, 90_000, false, 10), at(2)).unwrap();
        assert_eq!(writer.begin(tracks()), 2);
        let next = writer.admit(unit(0, 5, true, 10), at(3)).unwrap();
        assert!(next.dts_micros - last.dts_micros >= SPLICE_GAP_MICROS - 11);
        assert!(next.marks.unwrap().segment.unwrap().discontinuity);
        assert_eq!(next.marks.unwrap().segment.unwrap().number, 1);
        assert_eq!((next.generation, next.position), (2, Position { epoch: Epoch(5), seq: 2 }));
    }

    #[test]
    fn only_video_waits_for_keyframe() {
        let mut writer = writer();
        assert!(writer.admit(unit(0, 0, false, 10), at(0)).is_none());
        assert!(writer.admit(unit(1, 0, true, 10), at(0)).is_some());
        assert!(writer.admit(unit(0, 3600, true, 10), at(1)).unwrap().group_start);
    }

    #[test]
    fn backward_jump_stays_monotonic() {
        let mut writer = writer();
        writer.admit(unit(0, 900_000_000, true, 10), at(0)).unwrap();
        let before = writer.admit(unit(0, 900_003_600, false, 10), at(1)).unwrap();
        let after = writer.admit(unit(0, 0, true, 10), at(2)).unwrap();
        let later = writer.admit(unit(0, 3600, false, 10), at(3)).unwrap();
        assert_eq!((after.unit.dts - before.unit.dts, later.unit.dts - after.unit.dts), (3600, 3600));
        assert_eq!(after.marks.and_then(|marks| marks.segment), None, "nothing is missing, so no segment starts");
    }

    #[test]
    fn audio_only_groups_last_one_second() {
        let mut writer = Writer::new(Epoch(1), origin(), Cadence::default());
        let audio = tracks().get(TrackId(1)).unwrap().clone();
        writer.begin(Tracks::new(vec![audio]).unwrap());
        let groups = (0..150).filter(|n| writer.admit(unit(0, n * 960, true, 10), at(*n as u64)).unwrap().group_start);
        assert_eq!(groups.collect::<Vec<_>>(), [0, 50, 100]);
    }

    #[test]
    fn new_parameters_cause_discontinuity() {
        let mut writer = writer();
        writer.admit(unit(0, 0, true, 10), at(0)).unwrap();
        let changed =
            tracks().with_codec(TrackId(0), Codec::H264(H264Config { sps: vec![], pps: vec![b"x"[..].into()] }));
        writer.set_tracks(changed.clone());
        let next = writer.admit(unit(0, 3600, true, 10), at(1)).unwrap();
        assert!(next.marks.unwrap().segment.unwrap().discontinuity);
        writer.set_tracks(changed);
        assert_eq!(writer.admit(unit(0, 7200, true, 10), at(2)).unwrap().marks, None, "nothing changed");
    }

    #[test]
    fn other_tracks_flow_through_a_change() {
        let mut writer = writer();
        let (video, stereo) = (tracks().get(TrackId(0)).unwrap().clone(), tracks().get(TrackId(1)).unwrap().clone());
        let first = writer.admit(unit(0, 90_000, true, 10), at(0)).unwrap();
        writer.admit(unit(1, 48_000, true, 10), at(0)).unwrap();
        let slower = Track { clock_rate: weft_proto::time::ClockRate::new(8_000).unwrap(), ..stereo };
        writer.set_tracks(Tracks::new(vec![slower, video]).unwrap());
        let frame = writer.admit(unit(1, 93_600, false, 10), at(1)).unwrap();
        let audio = writer.admit(unit(0, 8_320, true, 10), at(1)).unwrap();
        assert_eq!([frame.dts_micros, audio.dts_micros], [first.dts_micros + 40_000; 2]);
        assert_eq!(frame.generation, first.generation);
    }

    /// The first track starts at 2 s, is silent from 4 s, and returns at 6 s.
    #[test]
    fn marks_continue_while_the_first_rendition_is_silent() {
        let mut writer = Writer { lead_changes: true, ..Writer::new(Epoch(5), origin(), Cadence::default()) };
        writer.begin(Tracks::new(vec![tracks().get(TrackId(0)).unwrap().clone(); 2]).unwrap());
        let frames = (0..200).flat_map(|n| [(0, n), (1, n)]).filter(|(track, n)| *track == 1 || n / 50 % 2 == 1);
        let admit = |(track, n): (u8, i64)| writer.admit(unit(track, n * 3600, n % 25 == 0, 10), at(n as u64));
        let marked: Vec<Entry> = frames.filter_map(admit).filter(|entry| entry.marks.is_some()).collect();
        assert!(marked.windows(2).all(|pair| (1..=800_000).contains(&(pair[1].dts_micros - pair[0].dts_micros))));
        let groups = marked.iter().filter(|entry| entry.group_start).map(|it| (it.unit.dts / 90_000, it.unit.track.0));
        assert_eq!(groups.collect::<Vec<_>>(), [(1, 1), (2, 0), (3, 0), (5, 1), (6, 0), (7, 0)]);
    }

    #[test]
    fn kept_timestamps_never_take_the_path_back() {
        let mut writer = Writer::new(Epoch(5), origin(), Cadence::default());
        let mut publish = |frames: &[i64]| {
            writer.begin(tracks());
            writer.keep_timestamps();
            let admit = |n: &i64| Some(writer.admit(unit(0, n * 3600, true, 10), at(0))?.unit.dts / 3600);
            frames.iter().map(admit).collect::<Vec<_>>()
        };
        assert_eq!(publish(&[9_000, 9_001]), [Some(9_000), Some(9_001)]);
        assert_eq!(publish(&[9_001, 9_002]), [None, Some(9_002)]);
        assert_eq!(publish(&[7]), [Some(9_007)], "the original has restarted");
        assert_eq!(publish(&[9_100, 9_400, 9_401]), [Some(9_100), Some(9_400), Some(9_401)], "a pause is kept");
    }

    #[test]
    fn lost_units_leave_a_hole_in_positions() {
        let mut writer = writer();
        writer.admit(unit(0, 0, true, 10), at(0)).unwrap();
        writer.lose(3);
        assert_eq!(writer.admit(unit(0, 3600, false, 10), at(1)).unwrap().position.seq, 4);
    }
}
