//! Segments are found by what is stored, not by today's configuration.

use weft_media::testing::cam;
use weft_proto::id::PathName;
use weft_proto::wire::recording::SegmentFile;

use crate::holder::Deletion;
use crate::testing::Disk;

async fn paths(disk: &Disk) -> Vec<String> {
    disk.holder.paths().await.unwrap().iter().map(PathName::to_string).collect()
}

#[actix::test]
async fn renamed_path_and_other_format_are_found() {
    let disk = Disk::new("paths: {door: {record: yes}}");
    let names = ["r/cam/1700000000.mp4", "r/cam/1700000001.ts", "r/door/1700000000.ts"];
    names.into_iter().for_each(|name| disk.touch(name));
    assert_eq!(paths(&disk).await, ["cam", "door"]);
    assert_eq!(disk.starts().await, [1_700_000_000_000_000, 1_700_000_001_000_000]);
    assert_eq!(disk.holder.delete(cam(), 1_700_000_001_000_000).await.unwrap(), Deletion::Deleted);
    assert_eq!(names.map(|name| disk.has(name)), [true, false, true]);
}

#[actix::test]
async fn file_has_one_path() {
    let disk = Disk::new("");
    disk.configure(
        "paths: {all_others: {recordPath: 'FOLDER/r/%path/%s'}, cam: {recordPath: 'FOLDER/r/site/%path/%s'}, \
         door: {recordPath: 'FOLDER/link/%path/%s'}}",
    );
    ["r/site/cam/1700000000.mp4", "r/yard/1700000000.mp4"].into_iter().for_each(|name| disk.touch(name));
    weft_base::sys::fs::symlink(disk.folder.path().join("r"), disk.folder.path().join("link")).unwrap();
    assert_eq!(paths(&disk).await, ["cam", "yard"]);
    assert_eq!(disk.starts().await.len(), 1);
    let name = format!("{}/r/site/cam/1700000000.mp4", disk.folder.path().display());
    assert!(disk.holder.read(SegmentFile { path: PathName::new("site/cam").unwrap(), name }, 0..1).await.is_err());
}
