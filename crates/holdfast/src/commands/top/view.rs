//! The view: from the model to the cells of a screen, and to plain text.

mod columns;

use holdfast_api::{LockSummary, LockTotals};
use holdfast_core::format_bytes;
use ratatui_core::buffer::Buffer;
use ratatui_core::layout::Rect;
use ratatui_core::style::{Color, Modifier, Style};
use ratatui_core::text::Span;

use self::columns::{NameAndOwner, widest};
use super::model::{FsyncTime, Model, Order, Rate};
use crate::output::{contention, duration, print};

/// A screen of this height has room for empty lines and for all members.
const HIGH: u16 = 30;
/// The maximum number of rows in each section.
const MEMBERS_MAX: usize = 7;
const GROUPS_MAX: usize = 6;
const HOSTS_MAX: usize = 3;
const REASONS_MAX: usize = 5;
const HINTS_MAX: usize = 2;
const HOUR_MS: u64 = 3_600_000;
const KEYS: &str = "q quit  p pause  sort: h hold time, l time left, n name  up/down select";

/// Draws everything.
pub(super) fn draw(model: &Model, buffer: &mut Buffer, area: Rect) {
    buffer.reset();
    let gap = if area.height < HIGH { 0 } else { 1 };
    let mut page = Page { buffer, area, y: area.top(), gap };
    page.header(model);
    page.members(model);
    page.groups(model);
    // Each of the three lists has a heading.
    let entries = page.room().saturating_sub(3 + 2 * gap);
    page.contended(model, (entries / 3).max(2));
    page.held(model, entries / 3);
    page.events(model);
    page.last_line(model);
}

/// The same as lines of text, without the line of keys.
pub(super) fn plain(model: &Model, width: u16, height: u16) -> String {
    let area = Rect::new(0, 0, width, height);
    let mut buffer = Buffer::empty(area);
    draw(model, &mut buffer, area);
    let mut lines: Vec<_> = (0..height.saturating_sub(1)).map(|y| line(&buffer, y)).collect();
    while lines.last().is_some_and(String::is_empty) {
        lines.pop();
    }
    lines.join("\n")
}

/// Returns one line of a buffer, skipping the extra cells that wide characters cover.
pub(super) fn line(buffer: &Buffer, y: u16) -> String {
    let (mut text, mut x) = (String::new(), 0);
    while x < buffer.area.width {
        let symbol = buffer[(x, y)].symbol();
        text.push_str(symbol);
        x += cells(Span::raw(symbol).width().max(1));
    }
    text.trim_end().to_owned()
}

struct Page<'a> {
    buffer: &'a mut Buffer,
    area: Rect,
    /// The next line.
    y: u16,
    /// Empty lines between two parts.
    gap: u16,
}

/// How wide a column is; the last one takes what is left.
type Widths<'a> = &'a [u16];

impl Page<'_> {
    /// The number of free lines above the last one.
    fn room(&self) -> u16 {
        self.area.bottom().saturating_sub(self.y + 1)
    }

    fn text(&mut self, text: &str, style: Style) {
        if self.room() > 0 {
            put(self.buffer, self.area.x, self.y, text, self.area.width, style);
            self.y += 1;
        }
    }

    fn heading(&mut self, columns: &[&str], widths: Widths<'_>) {
        let line = Rect { y: self.y, height: 1, ..self.area };
        if self.room() > 0 {
            self.buffer.set_style(line, Style::new().add_modifier(Modifier::REVERSED));
        }
        self.row(columns, widths, Style::new().add_modifier(Modifier::REVERSED));
    }

    fn row(&mut self, columns: &[&str], widths: Widths<'_>, style: Style) {
        if self.room() == 0 {
            return;
        }
        let mut x = self.area.x;
        for (at, column) in columns.iter().enumerate() {
            let left = self.area.right().saturating_sub(x);
            let width = widths.get(at).copied().unwrap_or(left).min(left);
            put(self.buffer, x, self.y, column, width, style);
            x = x.saturating_add(width + 1);
        }
        self.y += 1;
    }

    fn header(&mut self, model: &Model) {
        let bold = Style::new().add_modifier(Modifier::BOLD);
        let cluster = match model.cluster() {
            Ok(cluster) => cluster,
            Err(why) => {
                self.text("holdfast top  no node is responding", bold.fg(Color::Red));
                self.text(why, Style::new());
                self.y += self.gap;
                return;
            }
        };
        let leader = cluster.leader_id.map_or_else(|| "none".into(), |id| id.to_string());
        let id = cluster.cluster_id.as_deref().unwrap_or("not formed yet");
        let health = &cluster.health;
        self.text(&format!("holdfast top  cluster {id}"), bold);
        let status = format!(
            "health {}  leader {leader}  term {}  answered by {}",
            health.status, cluster.term, cluster.node_id
        );
        let colour = match health.status.as_str() {
            "ok" => Color::Green,
            "degraded" => Color::Yellow,
            _ => Color::Red,
        };
        self.text(&status, Style::new().fg(colour));
        for reason in health.reasons.iter().take(REASONS_MAX) {
            self.text(reason, Style::new().fg(colour));
        }
        self.more(health.reasons.len(), REASONS_MAX, "problems");
        if health.status == "down" {
            self.text(
                "locks cannot be granted or renewed: holders must stop within one TTL",
                Style::new().fg(colour),
            );
        }
        for hint in cluster.hints.iter().take(HINTS_MAX) {
            self.text(&format!("hint: {hint}"), Style::new());
        }
        self.more(cluster.hints.len(), HINTS_MAX, "hints");
        let totals = model.totals();
        let causes: Vec<_> = totals
            .causes
            .iter()
            .map(|(cause, rate)| format!("{cause} {}", per_second(Some(*rate))))
            .collect();
        let causes = if causes.is_empty() { String::new() } else { format!(" ({})", causes.join(", ")) };
        let counts = match model.overview() {
            Ok(overview) => {
                let (LockTotals { held, waiting, refused, lost, .. }, sessions) =
                    (overview.totals, overview.sessions);
                let covers_ms = overview.timeline.covers_ms;
                let period = if covers_ms < HOUR_MS { duration::text(covers_ms) } else { "hour".into() };
                format!(
                    "held {held}  waiting {waiting}  sessions {sessions}  last {period}: refused {refused}  lost {lost}"
                )
            }
            Err(_)
                if model
                    .cluster()
                    .is_ok_and(|it| it.members.iter().any(|it| model.metrics(it.id).is_some())) =>
            {
                format!("held {}  waiting {}  sessions {}", totals.held, totals.waiting, totals.sessions)
            }
            Err(_) => "held -  waiting -  sessions -".into(),
        };
        self.text(&counts, Style::new());
        let (grants, endings) = (per_second(totals.grants), per_second(totals.endings));
        self.text(&format!("grants/s {grants}  endings/s {endings}{causes}"), Style::new());
        if let Some(memory) = print::table_memory(cluster) {
            self.text(&format!("lock table {memory}"), Style::new());
        }
        self.redis(model);
        self.attention(model);
        self.y += self.gap;
    }

    fn redis(&mut self, model: &Model) {
        let Some((port, connections, errors)) = model.redis() else { return };
        let memory = format!(
            "{} of {} ({}%)",
            format_bytes(port.bytes),
            format_bytes(port.bytes_max),
            port.bytes * 100 / port.bytes_max
        );
        let line = format!(
            "Redis {memory}  keys {}  clients {connections}  errors/s {}",
            port.keys,
            per_second(errors)
        );
        self.text(&line, Style::new());
    }

    fn attention(&mut self, model: &Model) {
        let Ok(overview) = model.overview() else { return };
        let LockTotals { stuck, overdue, .. } = overview.totals;
        if stuck + overdue > 0 {
            self.text(
                &format!("needs attention: stuck locks {stuck}  overdue holds {overdue}"),
                Style::new().fg(Color::Red),
            );
        }
        for host in overview.hosts.iter().take(HOSTS_MAX) {
            self.text(&contention::host(host), Style::new().fg(Color::Yellow));
        }
        self.more(usize::try_from(overview.hosts_total).unwrap_or(usize::MAX), HOSTS_MAX, "hosts");
    }

    fn members(&mut self, model: &Model) {
        let Ok(cluster) = model.cluster() else { return };
        let widths = [5, 9, 12, 7, 7, 5, 8, 10, 9];
        let heading = ["NODE", "ROLE", "APPLIED", "LAG", "SEEN", "READY", "OPS/S", "SYNC", "DISK FREE"];
        self.heading(&heading, &widths);
        let shown = if self.area.height < HIGH { MEMBERS_MAX } else { usize::MAX };
        for member in cluster.members.iter().take(shown) {
            let metrics = model.metrics(member.id);
            let count = |number: Option<u64>| number.map_or_else(|| "-".into(), |number| number.to_string());
            let seen = member.last_seen_ms.map_or_else(|| "-".into(), duration::text);
            let ready = metrics.map_or("-", |metrics| if metrics.is_ready { "yes" } else { "no" });
            let free = metrics.map_or_else(|| "-".into(), |metrics| format_bytes(metrics.free_bytes));
            let columns = [
                member.id.to_string(),
                member.role.clone(),
                count(member.applied_index),
                count(member.lag),
                seen,
                ready.into(),
                per_second(model.requests(member.id)),
                sync(model.fsync_time(member.id)),
                free,
            ];
            let style = match (member.role.as_str(), &member.version) {
                ("leader", _) => Style::new().add_modifier(Modifier::BOLD),
                (_, None) => Style::new().fg(Color::Red), // It did not answer.
                _ => Style::new(),
            };
            self.row(&columns.each_ref().map(String::as_str), &widths, style);
        }
        self.more(cluster.members.len(), shown, "members");
        self.y += self.gap;
    }

    fn groups(&mut self, model: &Model) {
        let groups = model.groups();
        if groups.is_empty() {
            return;
        }
        let names = widest(groups.iter().map(|(name, ..)| name));
        let widths = [names.min(self.area.width.saturating_sub(31)).max(28), 9, 9, 10];
        self.heading(&["GROUP", "HOLDS", "WAITING", "ENDINGS/S"], &widths);
        let shown = if self.area.height < HIGH { GROUPS_MAX } else { usize::MAX };
        for (name, holds, waiting, endings) in groups.iter().take(shown) {
            let columns = [name, &*format!("{holds}"), &*format!("{waiting}"), &*per_second(*endings)];
            self.row(&columns, &widths, Style::new());
        }
        self.more(groups.len(), shown, "groups");
        self.y += self.gap;
    }

    fn more(&mut self, all: usize, shown: usize, what: &str) {
        if all > shown {
            self.text(&format!("… {} more {what}", all - shown), Style::new());
        }
    }

    /// Lock names and owners share what the other columns leave.
    fn share<'a>(&self, others: u16, locks: impl Iterator<Item = &'a LockSummary>) -> NameAndOwner {
        let rows: Vec<_> = locks.map(|lock| (&lock.name, contention::holder(lock))).collect();
        NameAndOwner::share(self.area.width.saturating_sub(others), &rows)
    }

    fn held(&mut self, model: &Model, entries: u16) {
        let held = model.held();
        let by = match model.order() {
            Order::Held => "HELD LONGEST",
            Order::Left => "LEAST LEFT",
            Order::Name => "HELD, BY NAME",
        };
        let shared = self.share(34, held.iter().copied());
        let widths = [shared.name, shared.owner, 16, 7, 7];
        self.heading(&[by, "OWNER", "FENCE", "HELD", "LEFT"], &widths);
        let end = usize::from(entries).max(1);
        let from = model.selected.map_or(0, |at| (at + 1).saturating_sub(end));
        for (at, lock) in held.iter().enumerate().skip(from).take(entries.into()) {
            let mut style = Style::new();
            if model.selected == Some(at) {
                style = style.add_modifier(Modifier::REVERSED);
            }
            let [fence, held, left] = holding(lock);
            self.row(&[&lock.name, &shared.holder_cell(lock), &fence, &held, &left], &widths, style);
        }
        if held.is_empty() && entries > 0 {
            let why = match model.overview().map(|overview| overview.totals.held) {
                Ok(0) => "no lock is held",
                Ok(_) => "none of the locks on the first page is held",
                Err(_) => "unknown",
            };
            self.text(why, Style::new().add_modifier(Modifier::DIM));
        }
        self.y += self.gap;
    }

    fn contended(&mut self, model: &Model, lines: u16) {
        let shared = self.share(38, model.overview().into_iter().flat_map(|overview| &overview.contended));
        let widths = [shared.name, 7, 7, 11, 8, shared.owner];
        self.heading(&[&["MOST CONTENDED"][..], &contention::HEADINGS].concat(), &widths);
        match model.overview() {
            Ok(overview) => {
                let fits = |shown| {
                    shown + usize::from(contention::verdict(overview, shown).is_some()) <= lines.into()
                };
                let shown = (0..=overview.contended.len()).rfind(|shown| fits(*shown)).unwrap_or(0);
                for lock in &overview.contended[..shown] {
                    let style = if lock.stuck { Style::new().fg(Color::Red) } else { Style::new() };
                    let [name, waiting, refused, no_progress, held_for, _] = contention::cells(lock);
                    let holder = shared.holder_cell(lock);
                    self.row(&[&name, &waiting, &refused, &no_progress, &held_for, &holder], &widths, style);
                }
                if let Some(verdict) = contention::verdict(overview, shown) {
                    self.text(&verdict, Style::new().add_modifier(Modifier::DIM));
                }
            }
            Err(why) => self.text(&format!("unknown: {why}"), Style::new().fg(Color::Yellow)),
        }
        self.y += self.gap;
    }

    /// Events fill the rest of the screen.
    fn events(&mut self, model: &Model) {
        let rows: Vec<_> = model.events.iter().map(|event| (&event.name, &event.owner)).collect();
        let shared = NameAndOwner::share(self.area.width.saturating_sub(40), &rows);
        let widths = [9, 11, shared.name, shared.owner, 16];
        self.heading(&["EVENT", "WHAT", "LOCK", "OWNER", "FENCE"], &widths);
        for event in model.events.iter().take(self.room().into()) {
            let fence = event.fence.map_or_else(|| "-".into(), |fence| fence.to_string());
            let owner = shared.owner_cell(&event.owner);
            let columns = [&*event.seq.to_string(), &event.kind, &event.name, &owner, &fence];
            self.row(&columns, &widths, Style::new());
        }
    }

    /// The chosen lock in full, or the keys.
    fn last_line(&mut self, model: &Model) {
        let y = self.area.bottom().saturating_sub(1);
        let held = model.held();
        let chosen = model
            .selected
            .and_then(|at| held.get(at))
            .map(|lock| format!("{}  {}", lock.name, contention::holder(lock)));
        let text = chosen.unwrap_or_else(|| KEYS.into());
        let text = if model.is_paused { format!("PAUSED  {text}") } else { text };
        put(self.buffer, self.area.x, y, &text, self.area.width, Style::new().add_modifier(Modifier::BOLD));
    }
}

/// The fence, hold time and remaining time.
fn holding(lock: &LockSummary) -> [String; 3] {
    let Some(hold) = &lock.hold else { return Default::default() };
    // A node of 0.14.0 sends only the expiry of `hold`.
    let left = lock.expires_in_ms.or(hold.expires_in_ms).map_or_else(|| "no TTL".into(), duration::text);
    [hold.fence.to_string(), duration::text(hold.held_ms), left]
}

/// Writes a string into a number of cells, and marks a truncation.
fn put(buffer: &mut Buffer, x: u16, y: u16, text: &str, width: u16, style: Style) {
    if width == 0 || !buffer.area.contains((x, y).into()) {
        return;
    }
    if Span::raw(text).width() <= usize::from(width) {
        buffer.set_stringn(x, y, text, width.into(), style);
        return;
    }
    let (end, _) = buffer.set_stringn(x, y, text, usize::from(width) - 1, style);
    buffer.set_stringn(end, y, "…", 1, style);
}

fn cells(width: usize) -> u16 {
    u16::try_from(width).unwrap_or(u16::MAX)
}

fn per_second(rate: Rate) -> String {
    match rate {
        None => "-".into(),
        Some(rate) if rate < 100.0 => format!("{rate:.1}"),
        Some(rate) => format!("{rate:.0}"),
    }
}

fn sync(time: Option<FsyncTime>) -> String {
    let shown = |seconds: f64| match seconds {
        seconds if seconds < 0.01 => format!("{:.2}ms", seconds * 1e3),
        seconds => format!("{:.0}ms", seconds * 1e3),
    };
    match time {
        None => "-".into(),
        Some(FsyncTime::P99(seconds)) => format!("p99 {}", shown(seconds)),
        Some(FsyncTime::Mean(seconds)) => format!("~{}", shown(seconds)),
    }
}

#[cfg(test)]
mod tests;
