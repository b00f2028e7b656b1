//! A headless Chromium, driven over WebDriver.

use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use holdfast_tests::{Client, PATIENCE, encode_segment, eventually, let_pass};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(super) const TAB: &str = "\u{e004}";
pub(super) const ENTER: &str = "\u{e007}";
pub(super) const ESCAPE: &str = "\u{e00c}";

const LOOK_AGAIN: Duration = Duration::from_millis(150);
const ARGUMENTS: [&str; 9] = [
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-component-update",
    "--remote-debugging-pipe",
    "--window-size=1280,900",
    // The browser reaches loopback only.
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*",
];

/// One window. Its processes end when it is dropped.
pub(super) struct Browser {
    driver: Child,
    client: Client,
    session: String,
    _directory: TempDir,
}

impl Browser {
    pub(super) async fn open(url: &str) -> Self {
        let directory = TempDir::new().unwrap();
        // With port 0 the driver picks a port that is free for IPv6, and exits if IPv4 uses it.
        let address = test_support::reserve_port(Ipv4Addr::LOCALHOST);
        let driver = Command::new("chromedriver")
            .arg(format!("--port={}", address.port()))
            .envs([("TMPDIR", directory.path()), ("HOME", directory.path())])
            .process_group(0)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("chromium-driver is installed, as scripts/install-deps does it");
        let client = Client::new(format!("http://{address}"));
        let mut browser = Self { driver, client, session: "/session".into(), _directory: directory };
        eventually(PATIENCE, "chromedriver listens", async || browser.client.get("/status").await.ok()).await;
        let wanted = json!({"acceptInsecureCerts": true, "goog:chromeOptions": {"args": ARGUMENTS},
            "goog:loggingPrefs": {"browser": "ALL"}});
        let session = browser.command("", json!({"capabilities": {"alwaysMatch": wanted}})).await;
        browser.session = format!("/session/{}", session["sessionId"].as_str().unwrap());
        browser.visit(url).await;
        browser
    }

    pub(super) async fn command(&self, path: &str, body: Value) -> Value {
        let path = format!("{}{path}", self.session);
        self.client.post(&path, &body, 2 * PATIENCE).await.unwrap().ok().body["value"].take()
    }

    pub(super) async fn visit(&self, url: &str) {
        self.command("/url", json!({"url": url})).await;
    }

    pub(super) async fn devtools(&self, method: &str, parameters: Value) -> Value {
        self.command("/goog/cdp/execute", json!({"cmd": method, "params": parameters})).await
    }

    /// The value of a JavaScript expression.
    pub(super) async fn value(&self, expression: &str) -> Value {
        self.command("/execute/sync", json!({"script": format!("return {expression}"), "args": []})).await
    }

    pub(super) async fn count(&self, selector: &str) -> u64 {
        self.value(&format!("document.querySelectorAll({}).length", json!(selector))).await.as_u64().unwrap()
    }

    /// The text of an element; empty if it is not visible.
    pub(super) async fn text(&self, selector: &str) -> String {
        let visible = "element => element?.checkVisibility() ? element.innerText : ''";
        let text = self.value(&format!("({visible})(document.querySelector({}))", json!(selector))).await;
        text.as_str().unwrap().to_owned()
    }

    /// Waits until an element shows these texts in this order.
    pub(super) async fn shows(&self, selector: &str, texts: &[&str]) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let shown = self.text(selector).await;
            if texts.iter().try_fold(&*shown, |rest, text| Some(rest.split_once(text)?.1)).is_some() {
                return;
            }
            if Instant::now() > deadline {
                let (header, log) = (self.text("header").await, self.log().await);
                panic!("{selector} does not show {texts:?}:\n{shown}\n{header}\n{log:?}");
            }
            let_pass(LOOK_AGAIN).await;
        }
    }

    /// Follows a link to a lock, and waits until its details show these texts.
    pub(super) async fn shows_lock(&self, name: &str, texts: &[&str]) {
        self.go(&format!("lock={}", encode_segment(name))).await;
        self.shows("#detail", texts).await;
    }

    /// Follows a link to another address of the console.
    pub(super) async fn go(&self, fragment: &str) {
        let follow = format!("location.hash = '#{fragment}'");
        self.value(&format!(
            "new Promise(done => {{ addEventListener('hashchange', () => done()); {follow} }})"
        ))
        .await;
    }

    /// Activates a button or a link by keyboard. Unlike a click, this cannot miss a row that moves.
    pub(super) async fn activate(&self, selector: &str) {
        self.focus(selector).await;
        self.press(ENTER).await;
    }

    pub(super) async fn focus(&self, selector: &str) {
        eventually(PATIENCE, selector, async || (self.count(selector).await > 0).then_some(())).await;
        self.value(&format!("document.querySelector({}).focus()", json!(selector))).await;
    }

    pub(super) async fn press(&self, key: &str) {
        let actions = json!([{"type": "keyDown", "value": key}, {"type": "keyUp", "value": key}]);
        self.command("/actions", json!({"actions": [{"type": "key", "id": "keyboard", "actions": actions}]}))
            .await;
    }

    /// Enters text into the field that has the focus.
    pub(super) async fn write(&self, text: &str) {
        self.devtools("Input.insertText", json!({"text": text})).await;
    }

    pub(super) async fn become_a_phone(&self) {
        self.set_width(360).await;
    }

    pub(super) async fn set_width(&self, pixels: u32) {
        self.set_size(pixels, 740).await;
    }

    pub(super) async fn set_size(&self, width: u32, height: u32) {
        let screen = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", screen).await;
    }

    /// Whether anything has to be scrolled sideways.
    pub(super) async fn overflows(&self) -> bool {
        let overflows = "[...document.querySelectorAll('html, dialog, #tree, #list, #events')]
            .some(element => element.scrollWidth > element.clientWidth)";
        self.value(overflows).await.as_bool().unwrap()
    }

    /// Whether the top and the bottom of an element are on the screen, and neither cut off nor covered.
    pub(super) async fn is_in_view(&self, selector: &str) -> bool {
        let is_in_view = "element => {
            const { left, width, top, bottom } = element.getBoundingClientRect();
            return [top + 1, bottom - 1].every(y => element.contains(document.elementFromPoint(left + width / 2, y)));
        }";
        self.value(&format!("({is_in_view})(document.querySelector({}))", json!(selector))).await == true
    }

    /// Fails on script errors and on violations of the content policy.
    pub(super) async fn assert_no_errors(&self) {
        let mut log = self.log().await;
        let is_refused_request = |entry: &Value| entry["message"].as_str().unwrap().contains("CORS policy");
        log.retain(|entry| {
            entry["level"] == "SEVERE" && entry["source"] != "network" && !is_refused_request(entry)
        });
        assert!(log.is_empty(), "{log:#?}");
    }

    async fn log(&self) -> Vec<Value> {
        serde_json::from_value(self.command("/se/log", json!({"type": "browser"})).await).unwrap()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // SAFETY: the call touches no memory. The driver has not been waited for, so the group is still its own.
        unsafe { libc::killpg(self.driver.id().cast_signed(), libc::SIGKILL) };
        let _ = self.driver.wait();
    }
}
