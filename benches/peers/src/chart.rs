//! Draws throughput against latency: a line for each variant, a point for each number of clients.

use std::fmt::Write;

use holdfast_bench::{Placement, Workload};

use crate::record::Record;
use crate::variant::Variant;

const WIDTH: f64 = 860.0;
const HEIGHT: f64 = 480.0;
/// The frame of the plot.
const LEFT: f64 = 70.0;
const RIGHT: f64 = 640.0;
const TOP: f64 = 50.0;
const BOTTOM: f64 = 420.0;
const LEGEND: f64 = 665.0;
const LEGEND_STEP: f64 = 26.0;

/// The chart has its own background, so it is legible on any page.
const STYLE: &str = "\
text{font:13px system-ui,sans-serif;fill:#24292f}.small{font-size:12px;fill:#57606a}\
.card{fill:#ffffff;stroke:#d0d7de}.grid{stroke:#d8dee4}\
path{fill:none;stroke-width:2.2;stroke-linejoin:round}\
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.small{fill:#9198a1}.card{fill:#0d1117;stroke:#3d444d}\
.grid{stroke:#2a313c}}";

/// A variant's points: pairs a second, and p99 in ms.
struct Series {
    variant: Variant,
    points: Vec<(f64, f64)>,
}

/// One axis with a logarithmic scale, from one power of ten to another.
struct Axis {
    low: i32,
    high: i32,
    from: f64,
    to: f64,
}

impl Axis {
    fn new(values: impl Iterator<Item = f64> + Clone, from: f64, to: f64) -> Self {
        let low = values.clone().fold(f64::INFINITY, f64::min).log10().floor() as i32;
        let high = values.fold(f64::MIN_POSITIVE, f64::max).log10().ceil() as i32;
        Self { low, high: high.max(low + 1), from, to }
    }

    fn at(&self, value: f64) -> f64 {
        let part = (value.log10() - f64::from(self.low)) / f64::from(self.high - self.low);
        self.from + part * (self.to - self.from)
    }

    fn ticks(&self) -> impl Iterator<Item = f64> {
        (self.low..=self.high).map(|power| 10f64.powi(power))
    }
}

/// None if no variant has pairs for two numbers of clients.
pub(crate) fn draw(record: &Record) -> Option<String> {
    let all = series(record);
    if all.is_empty() {
        return None;
    }
    let points = || all.iter().flat_map(|series| series.points.iter());
    let x = Axis::new(points().map(|point| point.0), LEFT, RIGHT);
    let y = Axis::new(points().map(|point| point.1), BOTTOM, TOP);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\">\n\
         <title>Throughput against p99 latency of acquiring and releasing locks</title>\n<style>{STYLE}</style>\n\
         <rect class=\"card\" x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"8\"/>\n",
        WIDTH - 1.0,
        HEIGHT - 1.0,
    );
    let mut add = |text: String| writeln!(svg, "{text}").expect("writing to a string cannot fail");
    add(label(
        LEFT,
        28.0,
        "start",
        "",
        "Each client acquires and releases a lock of its own; further right and lower is better",
    ));
    for tick in x.ticks() {
        let at = x.at(tick);
        add(format!("<line class=\"grid\" x1=\"{at:.1}\" y1=\"{TOP}\" x2=\"{at:.1}\" y2=\"{BOTTOM}\"/>"));
        add(label(at, BOTTOM + 18.0, "middle", "small", &tick.to_string()));
    }
    for tick in y.ticks() {
        let at = y.at(tick);
        add(format!("<line class=\"grid\" x1=\"{LEFT}\" y1=\"{at:.1}\" x2=\"{RIGHT}\" y2=\"{at:.1}\"/>"));
        add(label(LEFT - 8.0, at + 4.0, "end", "small", &format!("{tick} ms")));
    }
    add(label((LEFT + RIGHT) / 2.0, BOTTOM + 40.0, "middle", "small", "pairs a second"));
    add(label(LEFT + 6.0, TOP + 14.0, "start", "small", "p99 of the acquire"));
    for (at, series) in all.iter().enumerate() {
        let row = TOP + 10.0 + LEGEND_STEP * at as f64;
        let (color, dashes) = line_style(series.variant);
        let path: Vec<String> =
            series.points.iter().map(|point| format!("{:.1} {:.1}", x.at(point.0), y.at(point.1))).collect();
        add(format!("<g stroke=\"{color}\" fill=\"{color}\">"));
        add(format!("<path d=\"M{}\"{dashes}/>", path.join("L")));
        add(format!("<path d=\"M{LEGEND} {row}h22\"{dashes}/>"));
        for point in &series.points {
            add(format!("<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"3.5\"/>", x.at(point.0), y.at(point.1)));
        }
        add("</g>".into());
        add(label(LEGEND + 30.0, row + 4.0, "start", "", &series.variant.to_string()));
    }
    let clients = label(LEGEND, BOTTOM, "start", "small", &format!("points: {} clients", clients(record)));
    add(clients);
    add("</svg>".into());
    Some(svg)
}

/// Leaves out the bare disk, whose rate would distort the scale.
fn series(record: &Record) -> Vec<Series> {
    let servers = Variant::ALL.into_iter().filter(|&variant| variant != Variant::Disk);
    let all = servers.map(|variant| Series { variant, points: points(record, variant) });
    all.filter(|series| series.points.len() > 1).collect()
}

/// Sorted by the number of clients.
fn points(record: &Record, variant: Variant) -> Vec<(f64, f64)> {
    let mut points: Vec<(usize, (f64, f64))> = Vec::new();
    for line in &record.lines {
        let plan = line.report.plan;
        let is_pairs = matches!(plan.workload, Workload::Single | Workload::Pairs);
        if line.variant == variant
            && line.placement == Placement::Leader
            && is_pairs
            && let Some(latency) = line.report.latency()
        {
            points.push((plan.clients, (line.report.per_second(), latency.p99_us as f64 / 1_000.0)));
        }
    }
    points.sort_by_key(|point| point.0);
    points.into_iter().map(|(_, point)| point).collect()
}

fn clients(record: &Record) -> String {
    let plans =
        record.lines.iter().filter(|line| line.placement == Placement::Leader).map(|line| line.report.plan);
    let pairs = plans.filter(|plan| matches!(plan.workload, Workload::Single | Workload::Pairs));
    let mut all: Vec<usize> = pairs.map(|plan| plan.clients).collect();
    all.sort_unstable();
    all.dedup();
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The colours suit colour-blind readers and both themes. The limits are dashed.
fn line_style(variant: Variant) -> (&'static str, &'static str) {
    const DASHES: &str = " stroke-dasharray=\"5 5\"";
    match variant {
        Variant::Holdfast => ("#d55e00", " style=\"stroke-width:4\""),
        Variant::HoldfastTls => ("#d55e00", ""),
        Variant::Baseline
        | Variant::FiveNodes
        | Variant::Link10ms
        | Variant::Link50ms
        | Variant::Fsync10ms => ("#e6a57e", ""),
        Variant::EtcdTransactions => ("#0072b2", ""),
        Variant::EtcdLockApi | Variant::EtcdGo => ("#56b4e9", ""),
        Variant::ZookeeperNode => ("#009e73", ""),
        Variant::ZookeeperRecipe | Variant::ZookeeperCurator => ("#7fbf3f", ""),
        Variant::Redis => ("#cc79a7", ""),
        Variant::Redlock => ("#9467bd", ""),
        Variant::OneNode => ("#b58900", DASHES),
        Variant::TwoNodes => ("#dc7633", DASHES),
        Variant::Echo => ("#808080", DASHES),
        Variant::Disk => ("#a0724a", DASHES),
    }
}

fn label(x: f64, y: f64, anchor: &str, class: &str, text: &str) -> String {
    format!("<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" class=\"{class}\">{text}</text>")
}
