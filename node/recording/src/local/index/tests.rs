//! The index against files in a temporary folder.

use std::fs::{self, File};
use std::time::SystemTime;

use tempfile::TempDir;
use weft_base::sys::time_zone::offset_seconds;
use weft_media::testing::cam;
use weft_proto::time::WallClock;

use super::folder::SMALL_ENTRIES_MAX;
use super::*;

const START: i64 = 1_800_000_000_000_000;
const SECOND: i64 = 1_000_000;
const HOUR: i64 = 3_600 * SECOND;
const LOCAL_TIME: &str = "%path/%Y-%m-%d_%H-%M-%S-%f";

struct Indexed {
    folder: TempDir,
    template: FileTemplate,
    index: SegmentIndex,
}

impl Indexed {
    fn new(template: &str, starts: impl IntoIterator<Item = i64>) -> Self {
        let folder = TempDir::new().unwrap();
        let template = FileTemplate::new(&format!("{}/{template}", folder.path().display()), "mp4").unwrap();
        let indexed = Self { folder, template, index: SegmentIndex::default() };
        starts.into_iter().for_each(|start| indexed.create(start).unwrap());
        indexed
    }

    /// A large folder with one segment per second, which has been read.
    fn large() -> Self {
        let indexed = Self::new("%path/%s", (0..=SMALL_ENTRIES_MAX as i64 + 9).map(|second| START + second * SECOND));
        indexed.reset_folder_time();
        assert_eq!(indexed.starts(START..START + SECOND), [START]);
        indexed
    }

    fn name(&self, start: i64) -> String {
        let start = WallClock::from_unix_micros(start);
        self.template.format(&cam(), start, offset_seconds(start))
    }

    fn create(&self, start: i64) -> io::Result<()> {
        let name = self.name(start);
        fs::create_dir_all(std::path::Path::new(&name).parent().unwrap())?;
        File::create(name)?.set_modified(SystemTime::UNIX_EPOCH)
    }

    /// Hides changes from the index, as a file system without folder times does.
    fn reset_folder_time(&self) {
        File::open(self.folder.path().join("cam")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }

    fn page(&self, selection: &SegmentSelection) -> (Vec<i64>, Option<i64>) {
        let SegmentPage { segments, next } = self.index.page(&self.template, &cam(), selection).unwrap();
        (segments.iter().map(|segment| segment.start.unix_micros()).collect(), next)
    }

    fn starts(&self, starts: Range<i64>) -> Vec<i64> {
        self.page(&SegmentSelection::all(starts)).0
    }

    fn folders(&self) -> usize {
        self.index.folders.lock().values().map(HashMap::len).sum()
    }
}

#[test]
fn changes_by_hand_are_noticed_at_once() {
    for indexed in [Indexed::new("%path/%s", [START]), Indexed::large()] {
        let starts = || indexed.starts(0..START + SECOND);
        for earlier in (1..10).map(|seconds| START - seconds * SECOND) {
            indexed.create(earlier).unwrap();
            assert_eq!(starts(), [earlier, START]);
            fs::remove_file(indexed.name(earlier)).unwrap();
            assert_eq!(starts(), [START]);
        }
        fs::remove_dir_all(indexed.folder.path().join("cam")).unwrap();
        assert!(starts().is_empty());
    }
}

#[test]
fn large_folder_is_read_only_by_the_audit() {
    let indexed = Indexed::large();
    let (starts, change) = (|| indexed.starts(0..START + 3 * SECOND), FileChange::Create);
    // If a query read the folder, it would notice this.
    fs::remove_file(indexed.name(START + SECOND)).unwrap();
    indexed.reset_folder_time();
    let (new, old) = (START - SECOND, indexed.name(START));
    indexed.index.change(&indexed.template, &indexed.name(new), change, || indexed.create(new)).unwrap();
    indexed.index.change(&indexed.template, &old, FileChange::Remove, || fs::remove_file(&old)).unwrap();
    assert_eq!(starts(), [new, START + SECOND, START + 2 * SECOND]);
    indexed.index.audit();
    assert_eq!(starts(), [new, START + 2 * SECOND]);
}

#[test]
fn own_change_does_not_hide_another() {
    let indexed = Indexed::large();
    fs::remove_file(indexed.name(START)).unwrap();
    let new = START - SECOND;
    indexed.index.change(&indexed.template, &indexed.name(new), FileChange::Create, || indexed.create(new)).unwrap();
    assert_eq!(indexed.starts(0..START + SECOND), [new]);
}

#[test]
fn pages_cover_every_segment_once() {
    let all: Vec<i64> = (0..60).map(|step| START + step * 7 * HOUR).collect();
    for template in ["%path/%s", LOCAL_TIME, "%Y/%m/%d/%path/%H%M%S", "%path/%d/%m/%Y/%H%M%S%z", "%path-%s"] {
        let indexed = Indexed::new(template, all.iter().copied());
        for limit in [1, 7, 60] {
            let (mut listed, mut next) = (Vec::new(), Some(i64::MIN));
            while let Some(from) = next {
                let page = indexed.page(&SegmentSelection { limit, ..SegmentSelection::all(from..i64::MAX) });
                assert!((1..=limit).contains(&page.0.len()), "{template}");
                listed.extend(page.0);
                next = page.1;
            }
            assert_eq!(listed, all, "{template}");
        }
        let selection = SegmentSelection { earlier: 2, ..SegmentSelection::all(all[30]..all[32]) };
        assert_eq!(indexed.page(&selection), (all[28..32].to_vec(), None), "{template}");
    }
}

#[test]
fn query_visits_only_nearby_folders() {
    let indexed = Indexed::new("%path/%Y-%m-%d/%H%M%S", (0..100).map(|day| START + day * 24 * HOUR));
    let start = START + 50 * 24 * HOUR;
    assert_eq!(indexed.starts(start..start + HOUR), [start]);
    assert_eq!(indexed.page(&SegmentSelection { limit: 1, ..SegmentSelection::all(0..i64::MAX) }).0, [START]);
    assert!(indexed.folders() < 20, "{}", indexed.folders());
    indexed.index.forget_unvisited(Instant::now() + Duration::from_secs(1));
    assert_eq!(indexed.folders(), 0);
}

#[test]
fn expired_deadline_still_makes_progress() {
    let indexed = Indexed::new(LOCAL_TIME, (0..200).map(|second| START + second * SECOND));
    let selection = SegmentSelection { deadline: Some(Instant::now()), ..SegmentSelection::all(START..i64::MAX) };
    let pages = [(); 4].map(|()| indexed.page(&selection)).map(|(starts, next)| (starts.len(), next));
    assert_eq!(pages, [(0, Some(START)), (0, Some(START)), (0, Some(START)), (200, None)]);
}

#[test]
fn short_query_dates_few_files() {
    let indexed = Indexed::new(LOCAL_TIME, (0..1800).map(|number| START + number * 2 * SECOND));
    let from = START + HOUR / 2;
    // After its deadline, a query that has many files to date returns nothing.
    let selection = SegmentSelection::all(from..from + 4 * SECOND);
    let selection = SegmentSelection { earlier: 1, deadline: Some(Instant::now()), ..selection };
    assert_eq!(indexed.page(&selection), (vec![from - 2 * SECOND, from, from + 2 * SECOND], None));
}
