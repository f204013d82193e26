//! A folder that a symbolic link gives a second name, such as `cam` for `disk2/cam`.

use std::fs;

use weft_base::sys::fs::symlink;
use weft_proto::id::PathName;

use super::rules::EvictionRank;
use crate::holder::Deletion;
use crate::testing::Disk;

/// Files that are 40, 20 and 2 days old when the tests begin, and one that is an hour old.
const FILES: [&str; 4] = ["1796544000.mp4", "1798272000.mp4", "1799827200.mp4", "1799996400.mp4"];
const DAY_SECONDS: u64 = 86_400;

/// A node with [`FILES`] in a folder, and a link. Paths record, and keep a day unless `paths` says otherwise.
fn linked(folder: &str, (link, target): (&str, &str), defaults: &str, paths: &str) -> Disk {
    let disk = Disk::new("");
    let defaults = format!("pathDefaults: {{record: yes, recordPath: 'FOLDER/r/%path/%s', {defaults}}}");
    disk.configure(&format!("{defaults}\npaths: {{{paths}}}"));
    FILES.iter().for_each(|file| disk.touch(&format!("r/{folder}/{file}")));
    let root = disk.folder.path().join("r");
    symlink(root.join(target), root.join(link)).unwrap();
    disk
}

fn count(disk: &Disk, folder: &str) -> usize {
    FILES.iter().filter(|file| disk.has(&format!("r/{folder}/{file}"))).count()
}

#[actix::test]
async fn footage_keeps_the_retention_of_either_name() {
    let layouts = [
        ("cam", "disk2/cam", ("cam", "disk2/cam")),
        ("shop/door", "disk2/shop/door", ("shop", "disk2/shop")),
        ("new", "new", ("old", "new")),
    ];
    let keys = ["recordDeleteAfter: 30d", "recordDeleteAfter: 30d, record: no"];
    for (path, folder, link) in layouts {
        for entry in [path.to_owned(), format!("'~^{path}$'")] {
            for (keys, through_links) in keys.into_iter().flat_map(|keys| [(keys, false), (keys, true)]) {
                let paths = format!("{entry}: {{{keys}}}, all_others: {{}}");
                let disk = linked(folder, link, &format!("recordDeleteThroughLinks: {through_links}"), &paths);
                disk.clean(0).await;
                assert_eq!(count(&disk, folder), 3, "{paths}, through links: {through_links}");
                assert_eq!(disk.evictable(0), [], "{paths}");
                assert!(disk.holder.paths().await.unwrap().contains(&PathName::new(path).unwrap()));

                disk.clean(60 * DAY_SECONDS).await;
                assert_eq!(count(&disk, folder), 0, "{paths}");
                assert!(disk.has(&format!("r/{}", link.0)), "the link leads nowhere: {paths}");
            }
        }
    }
}

#[actix::test]
async fn unused_name_keeps_nothing() {
    let cases = [
        ("new", ("old", "new"), "old: {}, all_others: {}"),
        ("new", ("old", "new"), "new: {}, all_others: {recordDeleteAfter: 0s}"),
        ("disk2/cam", ("cam", "disk2/cam"), "cam: {}, all_others: {recordDeleteAfter: 0s}"),
        ("disk2/cam", ("cam", "disk2/cam"), "'~^cam': {}, all_others: {record: no}"),
    ];
    for (folder, link, paths) in cases {
        let disk = linked(folder, link, &format!("recordDeleteThroughLinks: {}", folder != "new"), paths);
        disk.clean(0).await;
        assert_eq!(count(&disk, folder), 1, "{paths}");
    }
}

#[actix::test]
async fn footage_keeps_its_retention_when_the_link_is_gone() {
    let disk = linked("disk2/cam", ("cam", "disk2/cam"), "", "cam: {recordDeleteAfter: 30d}, all_others: {}");
    disk.clean(0).await;
    let link = disk.folder.path().join("r/cam");
    fs::remove_file(&link).or_else(|_| fs::remove_dir(&link)).unwrap();
    disk.clean(0).await;
    assert_eq!(count(&disk, "disk2/cam"), 3);

    // This is a day later, and was never `cam`'s.
    let later = "r/disk2/cam/1800086400.mp4";
    disk.touch(later);
    disk.clean(15 * DAY_SECONDS).await;
    assert_eq!((count(&disk, "disk2/cam"), disk.has(later)), (2, false));
}

#[actix::test]
async fn full_disk_follows_both_names_and_spares_the_open_segment() {
    let paths = "cam: {recordDeleteAfter: 30d}, all_others: {}";
    let disk = linked("disk2/cam", ("cam", "disk2/cam"), "recordWhenFull: deleteOldest", paths);
    let mut writer = disk.writer();
    disk.write(&mut writer, &disk.events()[..2]).unwrap();
    fs::remove_file(disk.folder.path().join("r/cam").join(FILES[1])).unwrap();
    assert_eq!(disk.evictable(0)[0], (format!("r/disk2/cam/{}", FILES[0]), EvictionRank::Expired));

    disk.clean(0).await;
    assert_eq!(disk.evictable(0)[0], (format!("r/disk2/cam/{}", FILES[2]), EvictionRank::Oldest));
    disk.clean(60 * DAY_SECONDS).await;
    assert_eq!(disk.evictable(60 * DAY_SECONDS), []);
    assert!(disk.has("r/cam/1800000000.mp4"));
}

#[actix::test]
async fn recording_continues_after_a_request_has_emptied_the_target() {
    let disk = linked("disk2/cam", ("cam", "disk2/cam"), "", "all_others: {}");
    for start in disk.starts().await {
        let deletion = disk.holder.delete(PathName::new("disk2/cam").unwrap(), start).await;
        assert_eq!(deletion.unwrap(), Deletion::Deleted);
    }
    assert_eq!(count(&disk, "disk2/cam"), 0);
    disk.write(&mut disk.writer(), &disk.events()).unwrap();
    assert!(disk.has("r/disk2/cam/1800000000.mp4"));
}
