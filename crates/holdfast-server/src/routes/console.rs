//! Serves the console's files. They need no authentication and are not part of the OpenAPI description.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::{
    ACCEPT, CONTENT_SECURITY_POLICY, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use axum::http::request::Parts;
use axum::http::{HeaderName, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};

use crate::http::{App, AppState, typed};

/// Pairs the path of each file under `ui/` with its text.
macro_rules! embedded {
    ($($name:literal),* $(,)?) => {
        &[$((concat!("/ui/", $name), include_str!(concat!("../../ui/", $name)))),*]
    };
}

const HTML: &str = include_str!("../../ui/page.html");
const STYLES: &[(&str, &str)] =
    embedded!["page.css", "parts.css", "tables.css", "vendor/uplot/uPlot.min.css"];
const LIBRARIES: &[(&str, &str)] = embedded!["vendor/uplot/uPlot.iife.min.js"];
/// The entry point and the modules that it imports.
const SCRIPTS: &[(&str, &str)] = embedded![
    "page.js",
    "js/actions.js",
    "js/api.js",
    "js/connection.js",
    "js/consequences.js",
    "js/dom.js",
    "js/endings.js",
    "js/links.js",
    "js/liveness.js",
    "js/reads.js",
    "js/render.js",
    "js/state.js",
    "js/text.js",
    "js/views/attention.js",
    "js/views/charts.js",
    "js/views/controls.js",
    "js/views/detail.js",
    "js/views/end_form.js",
    "js/views/events.js",
    "js/views/header.js",
    "js/views/members.js",
    "js/views/problems.js",
    "js/views/redis.js",
    "js/views/sessions.js",
    "js/views/table.js",
    "js/words.js",
];

/// The path and the handler of each file.
pub(super) fn files() -> impl Iterator<Item = (&'static str, MethodRouter<Arc<App>>)> {
    let pages = ["/ui", "/ui/"].map(|path| (path, file("text/html; charset=utf-8", HTML)));
    let styles = STYLES.iter().map(|&(path, text)| (path, file("text/css; charset=utf-8", text)));
    let scripts = SCRIPTS
        .iter()
        .chain(LIBRARIES)
        .map(|&(path, text)| (path, file("text/javascript; charset=utf-8", text)));
    pages.into_iter().chain(styles).chain(scripts)
}

/// Sends a browser that opens `/` to the console.
pub(super) fn redirect(head: &Parts) -> Option<Response> {
    let mut ranges =
        head.headers.get_all(ACCEPT).iter().flat_map(|it| it.to_str()).flat_map(|it| it.split(','));
    let opens_root = head.uri.path() == "/" && matches!(head.method, Method::GET | Method::HEAD);
    (opens_root && ranges.any(accepts_html)).then(|| (StatusCode::FOUND, [(LOCATION, "/ui")]).into_response())
}

fn accepts_html(range: &str) -> bool {
    let mut parts = range.split(';').map(str::trim);
    parts.next().is_some_and(|media_type| media_type.eq_ignore_ascii_case("text/html"))
        && !parts.any(|part| part.strip_prefix("q=").is_some_and(|weight| weight.parse() == Ok(0.0_f32)))
}

fn file(content_type: &'static str, text: &'static str) -> MethodRouter<Arc<App>> {
    get(move |State(app): AppState, head: Parts| async move {
        if content_type.starts_with("text/html") {
            app.service.wait_for_member_urls().await;
        }
        let policy = content_policy(&app, &head);
        let headers = [
            (CONTENT_SECURITY_POLICY, policy.as_str()),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (X_FRAME_OPTIONS, "DENY"),
            (REFERRER_POLICY, "no-referrer"),
            (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
        ];
        (headers, typed(content_type, text)).into_response()
    })
}

/// The console may connect to its own node and to the other members, and load nothing but its own files.
fn content_policy(app: &App, head: &Parts) -> String {
    let origins = app.page_origins(head);
    let members: String = origins.iter().filter(|it| it.fits_policy()).map(|it| format!(" {it}")).collect();
    format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'{members}; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_has_no_way_to_turn_text_into_code_or_to_store_a_key() {
        let sinks =
            ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval", "Function(", "srcdoc"];
        let others = ["style=", "<style", "<script>", "://", "@import", "url(", "Storage", "cookie"];
        for text in SCRIPTS.iter().chain(STYLES).map(|(_, text)| *text).chain([HTML]) {
            for word in sinks.iter().chain(&others) {
                assert!(!text.contains(word), "{word}");
            }
            let handler = text.split_whitespace().find(|word| word.starts_with("on") && word.contains('='));
            assert_eq!(handler, None);
        }
    }

    /// Durations come from the node and the monotonic clock. The browser's wall clock may be wrong.
    #[test]
    fn the_console_reads_the_wall_clock_only_to_show_clock_times() {
        let lines = SCRIPTS.iter().flat_map(|(_, text)| text.lines());
        let readers: Vec<_> = lines.filter(|line| line.contains("Date.now")).collect();
        assert!(matches!(readers[..], [only] if only.contains("const unixMsOf")), "{readers:?}");
    }

    #[test]
    fn the_console_has_a_label_for_every_end_cause() {
        for cause in holdfast_core::Cause::ALL {
            let entry = format!("\n    {}: '", cause.as_str());
            assert!(SCRIPTS.iter().any(|(_, text)| text.contains(&entry)), "{cause:?}");
        }
    }

    #[test]
    fn every_imported_module_is_served() {
        let mut imported = std::collections::BTreeSet::from(["/ui/page.js".to_owned()]);
        for (path, text) in SCRIPTS {
            let base = reqwest::Url::parse("http://node").unwrap().join(path).unwrap();
            let imports = text.lines().filter_map(|line| line.split_once("} from '")?.1.strip_suffix("';"));
            imported.extend(imports.map(|import| base.join(import).unwrap().path().to_owned()));
        }
        assert_eq!(imported, SCRIPTS.iter().map(|(path, _)| (*path).to_owned()).collect());
    }
}
