//! Time zones, clock steps, links and the free-space limit.

use weft_base::sys::fs::symlink;
use weft_base::sys::time_zone::offset_seconds;

use super::*;

const LOCAL_TIME: &str = "%Y-%m-%d_%H-%M-%S-%f";
const HOUR: i64 = 3_600_000_000;

impl Disk {
    /// The name of a segment of `cam` that starts at `micros`, in this machine's time zone.
    fn name_at(&self, micros: i64) -> String {
        let (config, at) = (self.node.services.config.load(), WallClock::from_unix_micros(micros));
        template_of(&config, &cam()).unwrap().format(&cam(), at, offset_seconds(at))
    }

    /// Records a segment at [`START`], with the name that a writer `zone_micros` east of us would give it.
    fn record_in_zone(&self, zone_micros: i64) -> String {
        self.write(&mut self.writer(), &self.events()).unwrap();
        fs::rename(self.name_at(START), self.name_at(START + zone_micros)).unwrap();
        self.name_at(START + zone_micros)
    }

    async fn starts(&self) -> Vec<i64> {
        let paths = self.holder.all_starts(&cam(), &cam()).await.unwrap();
        paths.into_iter().flat_map(|(_, starts)| starts).map(|start| start.micros).collect()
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
        disk.clean(7_000);
        assert!(Path::new(&file).exists(), "{zone_micros}");
        disk.clean(7_400);
        assert!(!Path::new(&file).exists(), "{zone_micros}");
    }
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
    let (started, day) = (from_unix_micros(START), Duration::from_secs(86_400));
    let cleaner = disk.retention(started);
    cleaner.clean(started + 2 * day, Duration::from_secs(60));
    assert_eq!([fresh, old].map(|name| disk.has(name)), [true, false]);
    cleaner.clean(started + 3 * day, day);
    assert!(!disk.has(fresh));
}

#[actix::test]
async fn default_retention_needs_opt_in() {
    let disk = Disk::new("paths: {cam: {recordDeleteAfter: 24h}, yard: {recordDeleteWhenOff: yes}}");
    let names = ["r/cam/1700000000.mp4", "r/yard/1700000000.mp4", "r/yard/1800000000.mp4"];
    names.into_iter().for_each(|name| disk.touch(name));
    let kept = disk.clean(60);
    assert_eq!(names.map(|name| disk.has(name)), [true, false, true]);
    assert!(kept.len() == 1 && kept["recordDeleteWhenOff"].0 == 1, "{kept:?}");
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
        let is_reported = disk.clean(0).contains_key("recordDeleteThroughLinks");
        assert_eq!((disk.has("second/1700000000.mp4"), is_reported, disk.has("r/cam")), (!opt_in, !opt_in, true));
    }
}

#[actix::test]
async fn unreachable_reserve_deletes_nothing() {
    let disk = Disk::new("paths: {cam: {recordMinFree: 100%, recordWhenFull: deleteOldest}}");
    disk.touch("r/cam/1700000000.mp4");
    let retention = Arc::new(disk.retention(SystemTime::now()));
    actix_rt::Arbiter::new().spawn(retention.free_space(disk.context.space_requests.clone()));
    assert!(matches!(disk.write(&mut disk.writer(), &disk.events()), Err(WriteError::Full { .. })));
    assert_eq!(disk.starts().await, [1_700_000_000_000_000]);
}

#[actix::test]
async fn protected_segment_is_not_evicted() {
    let disk = Disk::new("paths: {cam: {recordWhenFull: deleteOldest}}");
    let names = ["r/cam/1700000000.mp4", "r/cam/1700000000.mp4.protected", "r/cam/1700000001.mp4"];
    names.into_iter().for_each(|name| disk.touch(name));
    let device = weft_base::sys::fs::device(disk.folder.path()).unwrap();
    let candidates = disk.retention(SystemTime::now()).candidates(&disk.node.services.config.load(), device);
    assert!(matches!(&candidates[..], [(only, ..)] if only.file.ends_with("1700000001.mp4")), "{candidates:?}");
}

#[actix::test]
async fn publisher_dates_do_not_decide_retention() {
    let disk = Disk::named(LOCAL_TIME, "paths: {cam: {recordDeleteAfter: 2h, useAbsoluteTimestamp: yes}}");
    disk.record_in_zone(0);
    let now = SystemTime::now();
    let files = [48 * HOUR, 900_000 * HOUR].map(|micros| disk.name_at(micros));
    files.iter().for_each(|file| fs::write(file, "x").unwrap());
    for (hours, is_kept) in [(1, true), (3, false)] {
        let age = Duration::from_secs(hours * 3_600);
        disk.retention(now).clean(now + age, age);
        assert_eq!(files.each_ref().map(|file| Path::new(file).exists()), [is_kept; 2], "{hours}");
    }
}
