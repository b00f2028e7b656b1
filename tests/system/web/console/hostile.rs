//! Names, owners, metadata and reasons are untrusted text.

use std::process::Command;

use holdfast_tests::{Cluster, holdfast};
use serde_json::json;

use super::browser::{Browser, ENTER, ESCAPE};
use super::{END_HOLD, attempt, hold, queue};

const TEXTS: [&str; 8] = [
    "</bdi>\"><img src=/ran onerror=window.ran=1><script>window.ran=1</script>",
    "javascript:window.ran=1//${window.ran=1}{{7*7}}",
    "$(echo ran)`echo ran`'; echo ran \\'; echo ran #!! \\",
    "gpj.\u{202e}exe\u{200b}",
    "..",
    "__proto__",
    "a/../b?c=%41+d&lock=e#f",
    "--help",
];

fn marked(text: &str) -> String {
    text.replace('\u{202e}', "U+202E").replace('\u{200b}', "U+200B")
}

/// The arguments that a shell parses from a copied command.
fn arguments(shell: &str, command: &str) -> Vec<String> {
    let line = command.replacen("holdfast", r"printf '%s\n'", 1);
    let output = Command::new(shell).args(["-c", &line]).env("LC_ALL", "C.UTF-8").output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[tokio::test]
async fn hostile_names_cause_no_xss_and_can_be_force_released() {
    let Some(_) = test_support::require_program("chromedriver") else { return };
    let cluster = Cluster::start(1).await;
    let client = cluster.client(1);
    let page = Browser::open(client.url()).await;
    page.become_a_phone().await;
    page.value("performance.setResourceTimingBufferSize(100000)").await;
    page.go("page=locks&filter=waiting").await;
    let long = "W".repeat(512);
    for text in [long.as_str()].into_iter().chain(TEXTS) {
        let (owner, shown) = (&text[..text.len().min(256)], marked(text));
        let metadata = json!({owner: text});
        hold(&client, &attempt(text, owner).metadata(metadata.clone())).await;
        let next = queue(&client, attempt(text, "next")).await;
        page.shows("#list", &[&shown, &marked(owner)]).await;
        assert!(!page.overflows().await, "{text}");
        page.activate("#list a").await;
        page.shows("#detail:focus", &[&shown, "Holder", &marked(owner), &marked(&metadata.to_string())])
            .await;
        page.activate(END_HOLD).await;
        page.focus("#reason").await;
        page.write(text).await;
        assert!(!page.overflows().await, "{text}");

        let command = page.text("#command").await;
        for shell in
            ["sh", "bash", "zsh", "fish"].into_iter().filter(|it| test_support::require_program(it).is_some())
        {
            let arguments = arguments(shell, &command);
            let exact = arguments.iter().filter(|it| it.trim_start_matches("--reason=") == text).count();
            assert_eq!((arguments.len(), exact), (8, 2), "{shell}: {command}: {arguments:?}");
        }
        if text.starts_with('-') {
            page.press(ESCAPE).await;
            assert!(Command::new(holdfast()).args(arguments("sh", &command)).status().unwrap().success());
        } else {
            page.press(ENTER).await;
        }
        page.shows("#detail", &["held by next", "History", &format!("“{shown}”")]).await;
        page.command("/back", json!({})).await;
        page.shows("#list", &["No matching locks"]).await;
        next.await.unwrap().unwrap().ok();
    }
    assert_eq!(page.value("typeof window.ran").await, "undefined");
    assert_eq!(page.count("body :is(img, script, a:not([href^='#']))").await, 0);
    assert!(!page.text("body").await.contains('\u{202e}'));
    for url in
        page.value("performance.getEntriesByType('resource').map(it => it.name)").await.as_array().unwrap()
    {
        let path = url.as_str().unwrap().strip_prefix(client.url()).unwrap();
        assert!(["/v1/", "/ui/", "/favicon.ico"].iter().any(|known| path.starts_with(known)), "{url}");
    }
    page.assert_no_errors().await;
    assert_another_site_gets_nothing(&page, client.url()).await;
}

/// A node of another cluster acts as the cross-origin site.
async fn assert_another_site_gets_nothing(page: &Browser, url: &str) {
    let other = Cluster::start(1).await;
    page.visit(&format!("{}/livez", other.client(1).url())).await;
    assert_eq!(
        page.value(&format!("fetch('{url}/v1/locks').then(() => 'read', () => 'refused')")).await,
        "refused"
    );
    let frame =
        format!("Object.assign(document.createElement('iframe'), {{src: '{url}/ui', onload: () => done()}})");
    page.value(&format!("new Promise(done => document.body.append({frame}))")).await;
    page.command("/frame", json!({"id": 0})).await;
    assert_eq!(page.count("#board").await, 0);
}
