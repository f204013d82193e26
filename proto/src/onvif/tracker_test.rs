use super::super::events::read_notifications;
use super::super::tests::response;
use super::*;

const MOTION: &str = "tns1:VideoSource/MotionAlarm";
const FIELD: &str = "RuleEngine/FieldDetector/ObjectsInside";

const fn at(seconds: u64) -> Now {
    Now::from_micros(seconds * 1_000_000)
}

/// `items` is `Name=value,…`. Those after a `;` are the key.
fn notification(topic: &str, operation: &str, items: &str) -> Notification {
    let (data, key) = items.split_once(';').unwrap_or((items, ""));
    let [source, key, data] = ["VideoSourceToken=a", key, data].map(|list| {
        let pairs = list.split(',').filter_map(|item| item.split_once('='));
        pairs.map(|(name, value)| format!("<SimpleItem Name='{name}' Value='{value}'/>")).collect::<String>()
    });
    let message = format!(
        "<NotificationMessage><Topic>{topic}</Topic><Message><tt:Message PropertyOperation='{operation}'>\
         <Source>{source}</Source><Key>{key}</Key><Data>{data}</Data></tt:Message></Message></NotificationMessage>"
    );
    read_notifications(&response(&message)).remove(0)
}

impl EventTracker {
    /// Returns the changes as text.
    fn hear(&mut self, seconds: u64, topic: &str, operation: &str, items: &str) -> String {
        let changes = self.push(&notification(topic, operation, items), at(seconds));
        changes.iter().map(|it| format!("{} {:?}", it.kind, it.phase)).collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn topics_have_their_kind_whatever_the_prefix() {
    for (topic, items, expected) in [
        (MOTION, "State=true", "motion Start"),
        ("ns7:RuleEngine/CellMotionDetector/Motion", "IsMotion=1", "motion Start"),
        ("RuleEngine/MotionRegionDetector/Motion//.", "State=True", "motion Start"),
        ("tns1:VideoAnalytics/tnssamsung:MotionDetection", "Motion=1", "motion Start"),
        ("tnsaxis:CameraApplicationPlatform/VMD/Camera1ProfileANY", "active=1", "motion Start"),
        ("tns1:RuleEngine/CellMotionDetector/People", "IsPeople=true", "person Start"),
        ("tns1:RuleEngine/TPSmartEventDetector/TPSmartEvent", "IsPeople=false,IsVehicle=true", "vehicle Start"),
        ("tns1:RuleEngine/MyRuleDetector/Visitor", "State=true", "doorbell Start"),
        ("tns1:VideoSource/Alarm", "Type=CameraBellButton", "doorbell Momentary"),
        ("tns1:Device/Trigger/DigitalInput", "LogicalState=active", "input Start"),
        (FIELD, "IsInside=true,RuleName=Vehicle gate", "rule Start"),
        ("tns1:Monitoring/ProcessorUsage", "Value=1", "other Momentary"),
        ("tnsaxis:CameraApplicationPlatform/VMD/xinternal_data", "svgframe=x", "other Momentary"),
        ("tns1:Media/ConfigurationChanged/MotionConfiguration", "State=true", "other Start"),
    ] {
        assert_eq!(EventTracker::default().hear(0, topic, "Changed", items), expected, "{topic}");
    }
}

#[test]
fn classes_start_and_end_their_kinds() {
    let mut tracker = EventTracker::default();
    let hear =
        |classes| tracker.hear(0, "RuleEngine/ObjectDetection/Object", "Changed", &format!("ClassTypes={classes}"));
    assert_eq!(
        ["Human", "Human Car", "Box", "", ""].map(hear),
        ["person Start", "vehicle Start", "person End, vehicle End, rule Start", "rule End", ""]
    );
}

#[test]
fn event_lasts_while_any_object_is_inside() {
    let mut tracker = EventTracker::default();
    for (operation, items, expected) in [
        ("Changed", "IsInside=true;ObjectId=5", "rule Start"),
        ("Initialized", "IsInside=false;ObjectId=6", ""),
        ("Changed", "IsInside=true;ObjectId=6", ""),
        ("Changed", "IsInside=false;ObjectId=5", ""),
        ("Deleted", ";ObjectId=6", "rule End"),
    ] {
        assert_eq!(tracker.hear(0, FIELD, operation, items), expected, "{items}");
    }
}

#[test]
fn lost_end_of_motion_times_out() {
    let mut tracker = EventTracker::default();
    assert_eq!([0, 20].map(|seconds| tracker.hear(seconds, MOTION, "Changed", "State=true")), ["motion Start", ""]);
    assert_eq!([49, 50].map(|seconds| tracker.expire(at(seconds)).len()), [0, 1]);
    // A camera that reports ends gets longer, also after it has reconnected.
    let states = ["State=true", "State=false", "State=false"];
    assert_eq!(states.map(|state| tracker.hear(60, MOTION, "Changed", state)), ["motion Start", "motion End", ""]);
    tracker.reset();
    tracker.hear(100, MOTION, "Changed", "State=true");
    assert_eq!([399, 400].map(|seconds| tracker.expire(at(seconds)).len()), [0, 1]);
}

#[test]
fn motion_lasts_while_the_camera_confirms_it() {
    for answered in [EventInquiry::Synchronize, EventInquiry::Resubscribe] {
        let mut tracker = EventTracker::default();
        tracker.hear(0, MOTION, "Changed", "State=true");
        for second in 0..1000 {
            let inquiry = tracker.take_inquiry(|_| true, at(second));
            assert!(inquiry <= Some(answered));
            if inquiry == Some(answered) {
                tracker.expect_replay(at(second));
                assert_eq!(tracker.hear(second, MOTION, "Initialized", "State=true"), "");
            }
            assert_eq!(tracker.expire(at(second)), []);
        }
        assert_eq!(tracker.expire(at(1030)).len(), 1);
    }
}

#[test]
fn only_the_first_messages_are_old_state() {
    for (topic, items, expected) in [
        (MOTION, "State=true", ["motion Start"; 2]),
        ("Device/Trigger/DigitalInput", "LogicalState=true", ["", "input Start"]),
        ("RuleEngine/TamperDetector/Tamper", "IsTamper=true", ["", "tamper Start"]),
        ("RuleEngine/LineDetector/Crossed", "ObjectId=1", ["", "rule Momentary"]),
    ] {
        let heard = [1, 10].map(|seconds| {
            let mut tracker = EventTracker::default();
            tracker.expect_replay(at(0));
            tracker.hear(seconds, topic, "Initialized", items)
        });
        assert_eq!(heard, expected);
    }
}

#[test]
fn events_are_bounded() {
    let mut tracker = EventTracker::default();
    let crossed = |seconds| tracker.hear(seconds, "RuleEngine/LineDetector/Crossed", "Changed", "ObjectId=0");
    assert_eq!([0, 0, 1].map(crossed), ["rule Momentary", "", "rule Momentary"]);
    for number in 0..1000 {
        tracker.hear(2, &format!("RuleEngine/{number}"), "Changed", "State=true");
        tracker.hear(2, FIELD, "Changed", &format!("IsInside=true;ObjectId={number}"));
    }
    assert_eq!(tracker.running().count(), CAMERA_EVENTS_MAX);
    assert_eq!(tracker.events.values().map(|event| event.objects.len()).max(), Some(CAMERA_EVENT_OBJECTS_MAX));
}

#[test]
fn other_kinds_and_lenses_are_filtered() {
    let start = EventTracker::default().push(&notification(MOTION, "Changed", "State=true"), at(0)).remove(0);
    let accepts = |kind: &str, foreign: &str| {
        EventFilter { kinds: vec![kind.into()], foreign_tokens: vec![foreign.into()] }.accepts(&start)
    };
    assert!(accepts("motion", "b") && !accepts("motion", "a") && !accepts("rule", "b"));
}
