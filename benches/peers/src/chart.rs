//! The chart of `docs/reference/performance.md`: the pairs of 64 clients that are spread over the nodes, as bars in SVG.

use holdfast_bench::{Placement, Workload};

use crate::load::Load;
use crate::markdown::two_digits;
use crate::record::{Line, Record};
use crate::system::System;

const WIDTH: usize = 680;
const ROW_HEIGHT: usize = 26;
const LABEL_WIDTH: usize = 190;
const BAR_WIDTH_MAX: f64 = 420.0;

/// One bar for each variant that sends one command at a time, the fastest first.
pub(crate) fn render(record: &Record) -> String {
    let lines = record.lines.iter().filter(|line| is_drawn(line));
    let mut bars: Vec<_> = lines.map(|line| (line.variant, line.report.per_second())).collect();
    bars.sort_by(|a, b| b.1.total_cmp(&a.1));
    let fastest = bars.first().map_or(0.0, |bar| bar.1).max(1.0);
    let height = (bars.len() + 2) * ROW_HEIGHT;
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{WIDTH}' height='{height}' font-family='sans-serif' font-size='14'>\n\
         <rect width='100%' height='100%' fill='white'/>\n\
         <text x='10' y='22' font-weight='bold'>Acquire-and-release pairs a second, 64 clients spread over the nodes</text>\n"
    );
    for (row, (variant, rate)) in bars.into_iter().enumerate() {
        let is_ours =
            matches!(variant.system(), System::Holdfast | System::HoldfastTls | System::HoldfastRedis);
        let color = if is_ours { "#1f6feb" } else { "#9aa4af" };
        let (top, width) = ((row + 1) * ROW_HEIGHT + 12, (rate / fastest * BAR_WIDTH_MAX).round() as usize);
        let (baseline, end) = (top + 14, LABEL_WIDTH + width + 6);
        svg += &format!(
            "<text x='10' y='{baseline}'>{variant}</text>\
             <rect x='{LABEL_WIDTH}' y='{top}' width='{width}' height='18' fill='{color}'/>\
             <text x='{end}' y='{baseline}'>{}</text>\n",
            two_digits(rate)
        );
    }
    svg + "</svg>"
}

fn is_drawn(line: &Line) -> bool {
    let placement = if line.variant.has_placements() { Placement::All } else { Placement::Leader };
    line.load() == Load::new(Workload::Pairs, 64, placement) && line.variant.locks_per_call() == 1
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use holdfast_bench::Measurement;

    use super::*;
    use crate::variant::Variant;

    #[test]
    fn the_chart_prefers_runs_across_all_nodes_and_omits_pipelined_runs() {
        let second = Duration::from_secs(1);
        let mut record = Record::default();
        for (variant, placement, operations) in [
            (Variant::HoldfastRedis, Placement::Leader, 7_000),
            (Variant::HoldfastRedis, Placement::All, 5_100),
            (Variant::HoldfastRedisPipelined, Placement::All, 1_500),
            (Variant::Redlock, Placement::Leader, 6_900),
        ] {
            let run = Measurement {
                operations,
                elapsed: second,
                latency: None,
                served: Default::default(),
                failures: Default::default(),
                cpu: Default::default(),
            };
            record.add_run(
                variant,
                placement,
                Load::new(Workload::Pairs, 64, placement).plan(second, second),
                1,
                run,
            );
        }
        let chart = render(&record);
        let texts = [">Holdfast, Redis port<", ">5,100<", ">6,900<", ">7,000<", "pipelines"];
        assert_eq!(texts.map(|text| chart.contains(text)), [true, true, true, false, false], "{chart}");
    }
}
