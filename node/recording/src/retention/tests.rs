//! Rounds on files in a temporary folder.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use weft_base::sys::fs::symlink;
use weft_media::testing::cam;
use weft_problems::ProblemCode;

use super::clock::{ClockLog, ClockView, Opinion};
use super::rules::EvictionRank;
use super::scan::ScanGoal;
use super::*;
use crate::files::NOTES_FILE;
use crate::holder::{Deletion, OverlapQuery};
use crate::local::{Safety, UploadLedger};
use crate::problems;
use crate::testing::{Alone, Disk, START};
use crate::write::WriteError;

const LOCAL_TIME: &str = "%Y-%m-%d_%H-%M-%S-%f";
const HOUR: i64 = 3_600_000_000;
const DAY_SECONDS: u64 = 86_400;

/// A clock without a history, `seconds` after [`START`].
const fn clock(seconds: u64) -> ClockView {
    ClockView { log: ClockLog::new(START + seconds.cast_signed() * 1_000_000), opinion: Opinion::None }
}

impl Disk {
    /// The retention of a process that has just started.
    pub(super) fn retention(&self) -> Arc<Retention> {
        let files = self.context.files.clone();
        let buckets = Arc::new(Buckets::load(Arc::new(Alone), files.clone()));
        Arc::new(Retention::load(files, buckets, self.context.metrics.clone()))
    }

    /// Runs a round `seconds` after [`START`], in a process that has just started.
    pub(super) async fn clean(&self, seconds: u64) {
        self.retention().clean(clock(seconds)).await;
    }

    fn problem(&self, code: ProblemCode, subject: &str) -> Option<String> {
        let mut all = problems::current(&self.context.files.problems).into_iter();
        all.find(|it| Some(&*it.kind) == problems::kind_of(code) && it.subject == subject).map(|it| it.message)
    }

    /// The files that would be given up for space, in that order.
    pub(super) fn evictable(&self, seconds: u64) -> Vec<(String, EvictionRank)> {
        let device = weft_base::sys::fs::device(self.folder.path()).unwrap();
        let (mut candidates, ..) = self.retention().survey(&clock(seconds), ScanGoal::Space { device, bytes: 0 });
        candidates.sort_by_key(|file| (file.rank, -file.age));
        let prefix = format!("{}/", self.folder.path().display());
        candidates.into_iter().map(|file| (file.file.replace(&prefix, ""), file.rank)).collect()
    }
}

impl Retention {
    /// The first round after a change only announces what will be deleted.
    pub(super) async fn clean(self: &Arc<Self>, clock: ClockView) {
        while !self.clean_disks(clock.clone(), true, self.take_release(Tier::Disk)).await.unwrap() {}
    }
}

#[actix::test]
async fn header_overrides_local_name() {
    for zone_micros in [HOUR, -HOUR, 23 * HOUR / 4, -26 * HOUR] {
        let disk = Disk::named(LOCAL_TIME, "");
        let file = disk.record_in_zone(zone_micros);
        // These lie between the named time and the true one, and would hide the segment from a search by name.
        let decoys = [3, 4, 5, 6].map(|tenths| disk.name_at(START + zone_micros * tenths / 10));
        decoys.iter().for_each(|decoy| fs::write(decoy, "x").unwrap());
        let found = disk.holder.all_summaries(&OverlapQuery::new(&cam(), START + 1..START + 2)).await.unwrap();
        assert_eq!(found[0].start_micros, START);
        assert!(disk.starts().await.contains(&START));
        assert_eq!(disk.holder.delete(cam(), START).await.unwrap(), Deletion::Deleted);
        assert!(!Path::new(&file).exists());
    }
}

#[actix::test]
async fn renamed_segment_follows_its_name() {
    for (name, shift) in [(LOCAL_TIME, 48 * HOUR), (LOCAL_TIME, HOUR / 10), ("%s", HOUR)] {
        let disk = Disk::named(name, "");
        disk.record_in_zone(shift);
        assert_eq!((disk.starts().await, disk.summaries().await[0].start_micros), (vec![START + shift], START + shift));
    }
}

#[actix::test]
async fn cleaner_uses_the_true_start() {
    for zone_micros in [-9 * HOUR, 9 * HOUR] {
        let disk = Disk::named(LOCAL_TIME, "paths: {cam: {recordDeleteAfter: 2h}}");
        let file = disk.record_in_zone(zone_micros);
        disk.clean(7_000).await;
        assert!(Path::new(&file).exists(), "{zone_micros}");
        disk.clean(7_400).await;
        assert!(!Path::new(&file).exists(), "{zone_micros}");
    }
}

#[actix::test]
async fn segment_expires_by_its_end() {
    let disk = Disk::new("paths: {cam: {recordDeleteAfter: 10s}}");
    let file = disk.record_in_zone(0);
    for (seconds, is_kept) in [(12, true), (13, false)] {
        disk.clean(seconds).await;
        assert_eq!(Path::new(&file).exists(), is_kept, "{seconds} s after the start of 3 s");
    }
}

#[actix::test]
async fn second_camera_leaves_the_link_of_the_first() {
    let disk = Disk::new("paths: {cam: {record: yes}}");
    ["second/1800000000.mp4", "r/notes"].into_iter().for_each(|name| disk.touch(name));
    symlink(disk.folder.path().join("second"), disk.folder.path().join("r/cam")).unwrap();
    disk.clean(0).await;
    disk.configure(&format!("{DEFAULTS}paths: {{cam: , yard: }}"));
    disk.clean(2 * DAY_SECONDS).await;
    assert!(!disk.has("second/1800000000.mp4"));
}

#[actix::test]
async fn deletion_covers_an_old_disk_and_a_new_one() {
    let disk = with_month().await;
    disk.touch(&AGES[0].replacen('r', "new", 1));
    disk.configure("paths: {cam: {record: yes, recordDeleteAfter: 30d, recordPath: 'FOLDER/new/%path/%s'}}");
    assert_eq!(disk.holder.delete(cam(), 1_798_272_000_000_000).await.unwrap(), Deletion::Deleted);
    assert_eq!(disk.starts().await, [1_799_136_000_000_000]);
}

#[actix::test]
async fn creation_time_dates_mpegts() {
    let disk = Disk::named(LOCAL_TIME, "paths: {cam: {recordFormat: mpegts}}");
    let now = SystemTime::now();
    let start = now.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_micros() as i64;
    disk.touch("r/cam/other");
    let file = fs::File::create(disk.name_at(start - HOUR)).unwrap();
    assert_eq!(disk.starts().await, [start - HOUR], "a file that was written at once is a copy");
    file.set_modified(now + Duration::from_secs(30)).unwrap();
    let has_creation_time = file.metadata().unwrap().created().is_ok();
    assert_eq!(disk.starts().await, [if has_creation_time { start } else { start - HOUR }]);
}

#[actix::test]
async fn clock_step_expires_no_fresh_segment() {
    let disk = Disk::new("paths: {cam: {record: yes}}");
    let (fresh, old) = ("r/cam/1800000005.mp4", "r/cam/1799990000.mp4");
    [fresh, old].into_iter().for_each(|name| disk.touch(name));
    let day = 24 * HOUR;
    let mut clock = clock(0);
    clock.log.advance(START + 2 * day, 60_000_000);
    for opinion in [Opinion::None, Opinion::Confirms] {
        clock.log.hear(opinion);
        disk.retention().clean(clock.clone()).await;
        assert_eq!([fresh, old].map(|name| disk.has(name)), [true, opinion == Opinion::None]);
    }
    clock.log.advance(START + 3 * day, day);
    disk.retention().clean(clock).await;
    assert!(!disk.has(fresh));
}

#[actix::test]
async fn default_retention_needs_opt_in() {
    let disk = Disk::new("paths: {cam: {recordDeleteAfter: 24h}, yard: {recordDeleteWhenOff: yes}}");
    let names = ["r/cam/1700000000.mp4", "r/yard/1700000000.mp4", "r/yard/1800000000.mp4"];
    names.into_iter().for_each(|name| disk.touch(name));
    disk.clean(60).await;
    assert_eq!(names.map(|name| disk.has(name)), [true, false, true]);
    assert!(disk.problem(ProblemCode::FootageKept, "recordDeleteWhenOff").unwrap().ends_with("1 segment (1 B) of cam"));
}

#[actix::test]
async fn linked_folder_is_listed_and_cleaned_on_request() {
    for opt_in in [false, true] {
        let disk = Disk::new(&format!("paths: {{all_others: {{record: yes, recordDeleteThroughLinks: {opt_in}}}}}"));
        ["second/1700000000.mp4", "r/notes"].into_iter().for_each(|name| disk.touch(name));
        for (link, target) in [("r/cam", "second"), ("r/loop", "r"), ("second/back", "r"), ("r/broken", "gone")] {
            symlink(disk.folder.path().join(target), disk.folder.path().join(link)).unwrap();
        }
        assert_eq!(disk.holder.paths().await.unwrap(), [cam()]);
        disk.clean(0).await;
        let is_reported = disk.problem(ProblemCode::FootageKept, "recordDeleteThroughLinks").is_some();
        assert_eq!((disk.has("second/1700000000.mp4"), is_reported, disk.has("r/cam")), (!opt_in, !opt_in, true));
    }
}

#[actix::test]
async fn unreachable_reserve_deletes_nothing() {
    let disk = Disk::new("paths: {cam: {recordMinFree: 100%, recordWhenFull: deleteOldest}}");
    disk.touch("r/cam/1700000000.mp4");
    actix_rt::Arbiter::new().spawn(disk.retention().free_space(disk.context.space_requests.clone()));
    assert!(matches!(disk.write(&mut disk.writer(), &disk.events()), Err(WriteError::Full { .. })));
    assert_eq!(disk.starts().await, [1_700_000_000_000_000]);
}

#[actix::test]
async fn protected_segment_is_not_evicted() {
    let disk = Disk::new("paths: {cam: {recordWhenFull: deleteOldest}}");
    let names = ["r/cam/1700000000.mp4", "r/cam/1700000000.mp4.protected", "r/cam/1700000001.mp4"];
    names.into_iter().for_each(|name| disk.touch(name));
    assert_eq!(disk.evictable(0), [(names[2].to_owned(), EvictionRank::Oldest)]);
}

#[actix::test]
async fn publisher_dates_do_not_decide_retention() {
    let disk = Disk::named(LOCAL_TIME, "paths: {cam: {recordDeleteAfter: 2h, useAbsoluteTimestamp: yes}}");
    disk.record_in_zone(0);
    let now = SystemTime::now();
    let files = [48 * HOUR, 900_000 * HOUR].map(|micros| disk.name_at(micros));
    files.iter().for_each(|file| fs::write(file, "x").unwrap());
    for (hours, is_kept) in [(1, true), (3, false)] {
        let log = ClockLog::new(unix_micros(now) + hours * HOUR);
        disk.retention().clean(ClockView { log, opinion: Opinion::None }).await;
        assert_eq!(files.each_ref().map(|file| Path::new(file).exists()), [is_kept; 2], "{hours}");
    }
}

#[actix::test]
async fn files_keep_their_way_of_dating() {
    let disk = Disk::new("paths: {cam: {record: yes, recordDeleteAfter: 2h, useAbsoluteTimestamp: yes}}");
    // The camera's clock is years behind.
    let file = "r/cam/1500000000.mp4";
    disk.touch(file);
    let after = |hours| {
        let log = ClockLog::new(unix_micros(SystemTime::now()) + hours * HOUR);
        ClockView { log, opinion: Opinion::None }
    };
    disk.retention().clean(after(0)).await;
    disk.configure(&format!("{DEFAULTS}paths: {{cam: {{recordDeleteAfter: 2h}}}}"));
    for (hours, is_kept) in [(0, true), (1, true), (3, false)] {
        disk.retention().clean(after(hours)).await;
        assert_eq!(disk.has(file), is_kept, "after {hours} hours");
    }
}

#[actix::test]
async fn cleaner_deletes_only_closed_expired_segments() {
    let disk = Disk::new(
        "paths: {cam: {record: yes}, kept: {record: yes, recordDeleteAfter: 0s}, unasked: {recordDeleteAfter: 1d}, \
         '~^yard/': {recordDeleteAfter: 2d}}",
    );
    let expired = ["r/cam/1700000000.mp4", "r/yard/a/1700000000.mp4"];
    let others = [
        "r/cam/1800090000.mp4",
        "r/cam/1700000000.mp4.bak",
        "r/kept/1700000000.mp4",
        "r/unasked/1700000000.mp4",
        "r/unknown/1700000000.mp4",
        "elsewhere/1700000000.mp4",
    ];
    expired.iter().chain(&others).for_each(|name| disk.touch(name));
    symlink(disk.folder.path().join("elsewhere"), disk.folder.path().join("r/yard/link")).unwrap();
    let mut writer = disk.writer();
    disk.write(&mut writer, &disk.events()[..2]).unwrap();

    disk.clean(100_000).await;
    assert!(expired.iter().all(|name| !disk.has(name)) && !disk.has("r/yard/a"));
    assert!(others.iter().all(|name| disk.has(name)) && disk.has("r/cam/1800000000.mp4"));
}

/// Files of `cam` that are 20 days and 10 days old at [`START`], and one that begins a minute after it.
const AGES: [&str; 3] = ["r/cam/1798272000.mp4", "r/cam/1799136000.mp4", "r/cam/1800000060.mp4"];

/// A node that has kept the first two of [`AGES`] for 30 days.
async fn with_month() -> Disk {
    let disk = Disk::new("paths: {cam: {record: yes, recordDeleteAfter: 30d}}");
    AGES[..2].iter().for_each(|name| disk.touch(name));
    disk.clean(0).await;
    disk
}

const DEFAULTS: &str = "pathDefaults: {record: yes, recordPath: 'FOLDER/r/%path/%s'}\n";

#[actix::test]
async fn footage_keeps_its_retention_across_a_restart() {
    for paths in ["paths: {cam: }", "paths: {all_others: }"] {
        let disk = with_month().await;
        disk.configure(&format!("{DEFAULTS}{paths}"));
        disk.clean(0).await;
        disk.touch(AGES[2]);
        assert!(disk.problem(ProblemCode::FootageHeld, "disks").unwrap().contains("2 segments (2 B) of cam"));
        assert_eq!(disk.evictable(60), [0, 1].map(|index| (AGES[index].to_owned(), EvictionRank::Oldest)));
        for (days, kept) in [(2, [true, true, false]), (11, [false, true, false]), (21, [false; 3])] {
            disk.clean(days * DAY_SECONDS).await;
            assert_eq!(AGES.map(|name| disk.has(name)), kept, "{paths} after {days} days");
        }
        assert_eq!(disk.problem(ProblemCode::FootageHeld, "disks"), None);
    }
}

#[actix::test]
async fn change_before_the_first_round_is_noticed() {
    let disk = Disk::new("paths: {cam: {record: yes, recordDeleteAfter: 30d}}");
    let retention = disk.retention();
    disk.touch(AGES[0]);
    disk.configure(&format!("{DEFAULTS}paths: {{cam: }}"));
    retention.clean(clock(0)).await;
    assert!(disk.has(AGES[0]));
    retention.release(Some(&cam()));
    retention.clean(clock(0)).await;
    assert!(!disk.has(AGES[0]));
}

#[actix::test]
async fn stated_value_is_announced_first() {
    let disk = with_month().await;
    disk.configure(&format!("{DEFAULTS}paths: {{cam: {{recordDeleteAfter: 15d}}}}"));
    let retention = disk.retention();
    for (is_settled, kept) in [(false, [true, true]), (true, [false, true])] {
        assert_eq!(retention.clean_disks(clock(0), true, None).await.unwrap(), is_settled);
        assert_eq!([0, 1].map(|index| disk.has(AGES[index])), kept);
    }
}

#[actix::test]
async fn earlier_places_expire_only_by_what_they_remember() {
    let other_place = "paths: {cam: {record: yes, recordPath: 'FOLDER/new/%path/%s'}}".to_owned();
    let other_format = format!("{DEFAULTS}paths: {{cam: {{recordFormat: mpegts}}}}");
    for yaml in [format!("{DEFAULTS}paths: {{door: }}"), other_format, other_place] {
        let disk = with_month().await;
        disk.touch("r/yard/1700000000.mp4");
        disk.configure(&yaml);
        disk.clean(11 * DAY_SECONDS).await;
        assert_eq!(disk.starts().await, [1_799_136_000_000_000], "{yaml}");
        assert!(disk.has("r/yard/1700000000.mp4"), "{yaml}");
    }
}

#[actix::test]
async fn notes_lead_to_an_earlier_layout() {
    let daily = "pathDefaults: {record: yes, recordDeleteAfter: 30d, recordPath: 'FOLDER/r/%path/%Y-%m-%d/%s'}";
    // Without the camera, the notes may be those of another installation that shares the folder.
    for (paths, is_own) in [("{cam: }", true), ("{yard: }", false), ("{all_others: }", false)] {
        let disk = with_month().await;
        disk.configure(&format!("{daily}\npaths: {paths}"));
        // The data folder is new.
        disk.context.files.memory.change(|known| known.record_paths.clear());
        disk.clean(11 * DAY_SECONDS).await;
        assert_eq!(disk.has(AGES[0]), !is_own, "{paths}");
        assert_eq!(disk.starts().await.len(), usize::from(is_own), "{paths}");
    }
}

#[actix::test]
async fn damaged_notes_hold_all_footage() {
    let disk = with_month().await;
    fs::write(disk.folder.path().join("r").join(NOTES_FILE), "").unwrap();
    disk.configure(&format!("{DEFAULTS}paths: {{cam: }}"));
    for _ in 0..2 {
        disk.clean(100 * DAY_SECONDS).await;
        assert!(disk.has(AGES[0]) && disk.problem(ProblemCode::FootageHeld, "disks").is_some());
    }
}

#[actix::test]
async fn unreadable_notes_are_not_overwritten() {
    let disk = with_month().await;
    disk.configure(&format!("{DEFAULTS}paths: {{cam: }}"));
    disk.clean(0).await;
    let (file, aside) = (disk.folder.path().join("r").join(NOTES_FILE), disk.folder.path().join("aside"));
    let notes = fs::read(&file).unwrap();

    // A folder cannot be read as a file, not even by root.
    fs::rename(&file, &aside).unwrap();
    fs::create_dir(&file).unwrap();
    let retention = disk.retention();
    retention.clean(clock(0)).await;
    fs::remove_dir(&file).unwrap();
    fs::rename(&aside, &file).unwrap();
    retention.clean(clock(0)).await;
    assert_eq!(String::from_utf8(fs::read(&file).unwrap()), String::from_utf8(notes));
    retention.clean(clock(11 * DAY_SECONDS)).await;
    assert_eq!([AGES[0], AGES[1]].map(|name| disk.has(name)), [false, true], "the 30 days still hold");
}

#[actix::test]
async fn file_that_awaits_its_upload_needs_a_key() {
    for (keys, ranks) in [("", &[][..]), (", recordDeleteBeforeUpload: yes", &[EvictionRank::Oldest])] {
        let disk = Disk::new(&format!(
            "paths: {{cam: {{record: yes, recordUploadPath: /nas, recordWhenFull: deleteOldest{keys}}}}}"
        ));
        disk.touch(AGES[0]);
        disk.clean(0).await;
        assert_eq!(disk.evictable(0).len(), 1, "the storage has never confirmed a file");
        disk.context.files.memory.change(|known| known.uploaded_to.insert("/nas".to_owned()));
        assert!(disk.has(AGES[0]) && disk.evictable(0).iter().map(|(_, rank)| rank).eq(ranks));
    }
}

#[actix::test]
async fn released_file_is_not_uploaded_again() {
    // The storage's own round deletes the released objects meanwhile, so a check would find them missing.
    for (stored_for, is_checked) in [("", false), ("recordUploadDeleteAfter: 30d", true)] {
        let keys = "record: yes, recordUploadPath: /nas";
        let disk =
            Disk::new(&format!("paths: {{cam: {{{keys}, recordDeleteAfter: 30d, recordUploadDeleteAfter: 30d}}}}"));
        disk.touch(AGES[0]);
        disk.clean(0).await;
        let file = disk.folder.path().join(AGES[0]);
        // The second confirmation ends the wait for the object to become visible.
        for _ in 0..2 {
            disk.context.files.ledger.set(UploadLedger::id("/nas", file.to_str().unwrap()), Some(Safety::Stored));
        }
        let defaults = "pathDefaults: {recordPath: 'FOLDER/r/%path/%s', recordUploadDeleteAfter: 1d}";
        disk.configure(&format!("{defaults}\npaths: {{cam: {{{keys}, {stored_for}}}}}"));
        let retention = disk.retention();
        retention.release(Some(&cam()));
        let (expired, ..) = retention.survey(&clock(0), ScanGoal::Expired(retention.take_release(Tier::Disk).as_ref()));
        assert_eq!(Vec::from_iter(expired.iter().map(|file| file.confirmed_by.is_some())), [is_checked]);
    }
}

#[test]
fn dropped_storage_gets_no_later_footage() {
    let [previous, config] =
        ["{recordUploadPath: /nas}", ""].map(|keys| weft_config::testing::config(&format!("paths: {{cam: {keys}}}")));
    let history = notes::ConfigHistory { previous: &previous, config: &config, revision: 0, removed: &[] };
    let mut notes = RetentionNotes::default();
    notes.apply((&cam(), ""), Tier::Disk, history, |_, _| true);
    notes.settle((&cam(), ""), START - HOUR, START, 0..0);
    let upload = notes.paths["cam"][""].upload.as_ref().unwrap();
    assert_eq!([HOUR, START - HOUR, START].map(|date| upload.covers(date)), [false, true, false]);
}

#[test]
fn moved_footage_keeps_its_age() {
    let mut rules = SeriesRules::fresh(&weft_config::testing::config("paths: {cam: {record: yes}}"), &cam()).unwrap();
    SegmentTerms { rules: Some(rules.clone()), date: 0, age: HOUR, is_misdated: false }.impose(
        &mut rules,
        0,
        &clock(0),
    );
    let is_deleted =
        |hours: u64| rules.judge(&SegmentFacts::default(), &clock(hours * 3600)) == rules::SegmentFate::Delete;
    assert_eq!([22, 48].map(is_deleted), [false, true]);
}

#[actix::test]
async fn fallback_footage_goes_in_its_turn_under_stop() {
    let disk = Disk::new("paths: {cam: {recordDeleteAfter: 2d}, yard: {record: yes, recordWhenFull: deleteOldest}}");
    let [old, clip, extra, kept] =
        ["r/yard/1799990000.mp4", "r/cam/1799990000.mp4", "r/cam/1800000000.mp4", "r/cam/1800000001.mp4"];
    let marks = [format!("{extra}.fallback"), format!("{kept}.fallback"), format!("{kept}.protected")];
    [old, clip, extra, kept].into_iter().for_each(|name| disk.touch(name));
    marks.iter().for_each(|name| disk.touch(name));
    assert_eq!(disk.evictable(60), [old, extra].map(|name| (name.into(), EvictionRank::Oldest)));
    disk.clean(60).await;
    assert!(disk.has(extra), "it has its path's retention");
    disk.clean(3 * DAY_SECONDS).await;
    assert!(!disk.has(extra) && !disk.has(&marks[0]) && disk.has(kept));
}

#[test]
fn backlog_outside_the_scope_stays_under_stop() {
    let config = weft_config::testing::config("paths: {cam: {record: yes, recordUploadPath: /nas}}");
    let mut rules = SeriesRules::fresh(&config, &cam()).unwrap();
    rules.direct_to(None, &["/nas".to_owned()].into());
    let expired = SegmentFacts { date: START - 48 * HOUR, ..Default::default() };
    assert_eq!(rules.eviction_rank(&expired, &clock(0)), None);
}
