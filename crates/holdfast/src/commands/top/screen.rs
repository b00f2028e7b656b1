//! Sets up the terminal, and restores it on every exit.

use std::io::{self, Stdout, Write};

use ratatui_core::terminal::Terminal;
use ratatui_crossterm::CrosstermBackend;
use ratatui_crossterm::crossterm::cursor::{Hide, Show};
use ratatui_crossterm::crossterm::execute;
use ratatui_crossterm::crossterm::terminal::{
    Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode,
};

use super::model::Model;
use super::view;

/// The full-screen terminal. Dropping it restores the terminal.
pub(super) struct Screen {
    terminal: Terminal<CrosstermBackend<Stdout>>,
}

impl Screen {
    /// Enters full-screen mode. A panic restores the terminal before its message is printed.
    pub(super) fn enter() -> io::Result<Self> {
        let sender = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            leave();
            sender(panic);
        }));
        take()?;
        Ok(Self { terminal: Terminal::new(CrosstermBackend::new(io::stdout()))? })
    }

    pub(super) fn draw(&mut self, model: &Model) -> io::Result<()> {
        self.terminal.draw(|frame| {
            let area = frame.area();
            view::draw(model, frame.buffer_mut(), area);
        })?;
        Ok(())
    }

    /// Restores the terminal, stops this process, and enters full-screen mode again after SIGCONT.
    pub(super) fn suspend(&mut self) -> io::Result<()> {
        leave();
        // SAFETY: a signal to this very process, which it cannot handle.
        unsafe { libc::raise(libc::SIGSTOP) };
        take()?;
        self.invalidate()
    }

    /// Makes the next draw repaint everything.
    pub(super) fn invalidate(&mut self) -> io::Result<()> {
        execute!(io::stdout(), Clear(ClearType::All))?;
        self.terminal = Terminal::new(CrosstermBackend::new(io::stdout()))?;
        Ok(())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        leave();
    }
}

fn take() -> io::Result<()> {
    enable_raw_mode()?;
    execute!(io::stdout(), EnterAlternateScreen, Hide)
}

/// Restores the terminal. A failed step does not skip the others.
fn leave() {
    let _ = execute!(io::stdout(), LeaveAlternateScreen, Show);
    let _ = disable_raw_mode();
    let _ = io::stdout().flush();
}
