//! Measures how long snapshots of 1080p take. Set `WEFT_BIN` to a release build.

use std::time::Instant;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{Figures, print_figure};
use weft_tests::urls::Urls as _;
use weft_tests::wait;

use super::{clip, get, get_when_live, publish};

/// The noise makes each keyframe large and different.
const INPUT: &str = "-f lavfi -i testsrc2=size=1920x1080:rate=2:duration=2,noise=alls=12:allf=t -pix_fmt yuv420p";

/// A keyframe every second, which is longer than another node reuses the owner's snapshot.
const ENCODERS: [(&str, &str); 2] = [
    ("h264", "-c:v libx264 -preset fast -profile:v high -g 2 -qp 28"),
    ("h265", "-c:v libx265 -preset ultrafast -x265-params keyint=2:open-gop=0:bframes=0:qp=28:log-level=error"),
];

#[test]
#[ignore = "a measurement, for a release build"]
fn snapshot_times() {
    let _limit = Deadline::seconds(600);
    let folder = tempfile::tempdir().unwrap();
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_all_protocols()));
    let [owner, other] = [0, 1].map(|node| cluster.nodes[node].hls_address());
    for (name, encoder) in ENCODERS {
        let clip = clip(folder.path(), name, &format!("{INPUT} {encoder}"));
        let _publisher = publish(&clip, &cluster.nodes[0].rtsp(name));
        let keyframe = format!("/{name}/snapshot.mp4");
        print_figure(&format!("{name}: a keyframe has {} KB", get_when_live(other, &keyframe).body.len() / 1000));
        for (place, node, query) in [("owner", owner, ""), ("owner", owner, "?width=480"), ("other node", other, "")] {
            let target = format!("/{name}/snapshot.jpg{query}");
            let mut figures = ["first", "repeated"].map(|kind| Figures::new(&format!("{target}, {place}, {kind}")));
            for _ in 0..9 {
                let old = get(owner, &keyframe).body;
                wait::until("a new keyframe", 30, || (get(owner, &keyframe).body != old).then_some(()));
                for figure in &mut figures {
                    let began = Instant::now();
                    assert_eq!(get(node, &target).status, 200);
                    figure.add(began.elapsed());
                }
            }
            figures.iter().for_each(Figures::print);
        }
    }
}
