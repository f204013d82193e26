//! Renders the timeline as SVG: faults at the top, leader and owners in the middle, reader gaps at the bottom.

use super::escape;
use super::timeline::{Interval, Timeline, TimelineRow};

const WIDTH: f64 = 1000.0;
/// Left edge of the time axis, where the row labels end.
const LEFT: f64 = 170.0;
const RIGHT: f64 = WIDTH - 24.0;
const ROW: f64 = 21.0;
/// Approximate width of a character.
const LETTER: f64 = 6.8;
/// Number of node colours in the style sheet: `node0`, `node1` and so on.
const NODE_COLOURS: usize = 7;
/// Minimum run length for the heap chart to be meaningful.
const HEAP_SECONDS_MIN: f64 = 60.0;

struct Picture<'a> {
    timeline: &'a Timeline,
    shapes: String,
    /// Top edge of the next row.
    y: f64,
}

pub(super) fn svg(timeline: &Timeline) -> String {
    let mut picture = Picture { timeline, shapes: String::new(), y: 14.0 };
    picture.section("Faults", "fault", &timeline.faults);
    picture.section("Cluster", "role", &timeline.roles);
    picture.section("Gaps of readers", "gap", &timeline.readers);
    picture.section("Mixed frames", "gap", &timeline.mixed);
    picture.section("Duplicate frames", "gap", &timeline.repeated);
    if timeline.seconds >= HEAP_SECONDS_MIN {
        picture.heap();
    }
    let (grid, height) = (picture.grid(), picture.y + 24.0);
    format!(r#"<svg viewBox="0 0 {WIDTH} {height}" role="img" aria-label="Timeline">{grid}{}</svg>"#, picture.shapes)
}

impl Picture<'_> {
    fn x(&self, seconds: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * seconds / self.timeline.seconds.max(0.001)
    }

    fn section(&mut self, title: &str, class: &str, rows: &[TimelineRow]) {
        if !rows.is_empty() {
            self.heading(title);
        }
        for row in rows {
            self.text(LEFT - 10.0, "name", &format!("{:.24}", row.name));
            if class == "gap" {
                self.shapes += &format!(r#"<path class="flow" d="M{LEFT} {}H{RIGHT}"/>"#, self.y + ROW / 2.0);
            }
            for (index, interval) in row.intervals.iter().enumerate() {
                self.bar(class, interval, row.intervals.get(index + 1).map_or(RIGHT, |next| self.x(next.from)));
            }
            for at in &row.marks {
                // Draw the mark on the gap's lower edge, so that it does not cover the label.
                let (x, y) = (self.x(*at), self.y + ROW - 2.0);
                self.shapes +=
                    &format!(r#"<circle cx="{x:.1}" cy="{y}" r="3"><title>disconnected at {at} s</title></circle>"#);
            }
            self.y += ROW;
        }
    }

    /// Draws a bar with its label inside or, if there is enough space before `next_x`, next to it.
    fn bar(&mut self, class: &str, Interval { from, to, label, detail, is_muted }: &Interval, next_x: f64) {
        let (x, y, height) = (self.x(*from), self.y + 2.0, ROW - 4.0);
        let width = (self.x(*to) - x).max(if class == "fault" { 2.0 } else { 0.5 });
        let class = match class {
            _ if *is_muted => "muted".into(),
            "role" => self.colour(label),
            class => class.into(),
        };
        let title = escape(&format!("{label} from {from} s to {to} s: {detail}"));
        self.shapes += &format!(
            r#"<rect class="{class}" x="{x:.1}" y="{y}" width="{width:.1}" height="{height}" rx="2"><title>{title}</title></rect>"#
        );
        let needed = label.chars().count() as f64 * LETTER + 8.0;
        if needed < width {
            self.text(x + width / 2.0, "inside", label);
        } else if x + width + needed < next_x && self.timeline.seconds < HEAP_SECONDS_MIN {
            self.text(x + width + 4.0, "beside", label);
        }
    }

    fn heap(&mut self) {
        let Some(most) = self.timeline.heap.values().flatten().map(|[_, megabytes]| megabytes.ceil()).reduce(f64::max)
        else {
            return;
        };
        self.heading("Live heap");
        self.text(LEFT - 10.0, "name", &format!("{most} MB"));
        self.y += 5.0 * ROW;
        for (node, curve) in &self.timeline.heap {
            let point = |[at, megabytes]: &[f64; 2]| {
                format!("{:.1},{:.1} ", self.x(*at), self.y + ROW * (0.5 - 5.0 * megabytes / most))
            };
            let (class, points, node) = (self.colour(node), curve.iter().map(point).collect::<String>(), escape(node));
            self.shapes += &format!(r#"<polyline class="{class}" points="{points}"><title>{node}</title></polyline>"#);
        }
        self.text(LEFT - 10.0, "name", "0");
        self.y += ROW;
    }

    fn grid(&self) -> String {
        let steps = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600];
        let step = steps.into_iter().find(|step| self.timeline.seconds <= f64::from(step * 12)).unwrap_or(86_400);
        let line = |at: u32| {
            let label = if step < 60 { format!("{at} s") } else { format!("{} min", at / 60) };
            let (x, y) = (self.x(at.into()), self.y + 4.0);
            let tick = |y: f64| format!(r#"<text class="tick" x="{x:.1}" y="{y}">{label}</text>"#);
            format!(r#"<path class="grid" d="M{x:.1} 20V{y}"/>{}{}"#, tick(14.0), tick(y + 15.0))
        };
        (0..=self.timeline.seconds as u32).step_by(step as usize).map(line).collect()
    }

    fn heading(&mut self, title: &str) {
        self.y += 6.0;
        self.text(LEFT - 10.0, "name heading", title);
        self.y += ROW;
    }

    fn text(&mut self, x: f64, class: &str, text: &str) {
        self.shapes +=
            &format!(r#"<text class="{class}" x="{x:.1}" y="{}">{}</text>"#, self.y + ROW - 6.0, escape(text));
    }

    fn colour(&self, node: &str) -> String {
        format!("node{}", self.timeline.heap.keys().position(|name| name == node).unwrap_or(0) % NODE_COLOURS)
    }
}
