//! The bars of the charts agree with their numbers.

use holdfast_tests::Cluster;
use serde_json::{Value, json};

use super::browser::Browser;

/// Gives one step of every timeline known values. Real requests could fall into two steps.
const FILL_ONE_STEP: &str = "(send => {
    const durations = { count: 2, total_ms: 10000, longest_ms: 8000 };
    const step = { grants: 11, refusals: 5, losses: 2, waited: durations, held: durations };
    window.fetch = async (url, options) => {
        const response = await send(url, options);
        if (url.pathname !== '/v1/overview') return response;
        const overview = await response.json();
        overview.timeline.steps.splice(-30, 1, step);
        return Response.json(overview);
    };
})(fetch)";

/// A function that lists the pixels of a chart that have the color of a CSS variable.
const PIXELS: &str = "((figure, variable) => {
    const canvas = figure.querySelector('canvas');
    const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
    const color = getComputedStyle(canvas).getPropertyValue(variable).slice(1) + 'ff';
    return Array.from({ length: data.length / 4 }, (_, at) => at)
        .filter(at => new Uint8Array(data.buffer, 4 * at, 4).toHex() === color)
        .map(at => ({ x: at % canvas.width, y: Math.floor(at / canvas.width) }));
})";

/// The different readouts that a chart shows while the pointer crosses its bar.
async fn readouts_across_the_bar(page: &Browser, chart: usize) -> Value {
    let script = format!(
        "(figure => {{
            const pixels = ['--chart', '--chart-pale'].flatMap(color => {PIXELS}(figure, color));
            const [{{ left }}, {{ top }}] = ['canvas', '.u-over'].map(it => figure.querySelector(it).getBoundingClientRect());
            const readouts = pixels.map(({{ x }}) => {{
                const move = new MouseEvent('mousemove', {{ clientX: Math.round(left + x), clientY: top + 20 }});
                figure.querySelector('.u-over').dispatchEvent(move);
                return [...figure.querySelectorAll('.u-value')].slice(1).map(it => it.textContent).join(' ').trim();
            }});
            return [...new Set(readouts)];
        }})(document.querySelectorAll('figure')[{chart}])"
    );
    page.value(&script).await
}

/// Opens the overview in a window that is so narrow that each chart has its whole width.
async fn charts_with_one_bar() -> (Cluster, Browser) {
    let page = Browser::open("about:blank").await;
    let cluster = Cluster::start(1).await;
    page.set_width(560).await;
    page.visit(cluster.client(1).url()).await;
    page.shows("#charts", &["0 grants"]).await;
    page.value(FILL_ONE_STEP).await;
    page.shows("#charts", &["11 grants", "5 refusals, 2 losses"]).await;
    (cluster, page)
}

#[tokio::test]
async fn every_part_of_a_bar_shows_that_bars_values() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let (_cluster, page) = charts_with_one_bar().await;
    for (chart, readout) in ["11", "5 2", "8s 5s", "8s 5s"].into_iter().enumerate() {
        assert_eq!(readouts_across_the_bar(&page, chart).await, json!([readout]), "chart {chart}");
    }
    page.assert_no_errors().await;
}

#[tokio::test]
async fn losses_do_not_hide_refusals() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let (_cluster, page) = charts_with_one_bar().await;
    let height = async |color: &str| {
        let pixels = format!("{PIXELS}(document.querySelectorAll('figure')[1], '{color}')");
        page.value(&format!("new Set({pixels}.map(({{ y }}) => y)).size")).await.as_f64().unwrap()
    };
    let (refusals, losses) = (height("--chart-pale").await, height("--bad").await);
    assert!((refusals / losses - 5.0 / 2.0).abs() < 0.2, "{refusals} and {losses} pixels");
    page.assert_no_errors().await;
}
