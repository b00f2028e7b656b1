//! A pseudo-terminal and screen emulator for a program under test.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};

/// The master side of a pseudo-terminal. The reader thread exits once the program has exited and this value is dropped.
pub(crate) struct Terminal {
    outside: File,
    inside: File,
    output: Arc<Mutex<Vec<u8>>>,
    screen: Arc<Mutex<Screen>>,
}

/// The terminal settings that a full-screen program changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Modes {
    input: libc::tcflag_t,
    output: libc::tcflag_t,
    local: libc::tcflag_t,
}

impl Modes {
    pub(crate) fn is_raw(self) -> bool {
        self.local & (libc::ICANON | libc::ECHO) == 0
    }
}

impl Terminal {
    pub(crate) fn open(columns: u16, rows: u16) -> Self {
        let (mut outside, mut inside) = (-1, -1);
        let nothing = std::ptr::null_mut();
        // SAFETY: the pointers are to integers of our own; the others may be null.
        let status = unsafe {
            libc::openpty(&raw mut outside, &raw mut inside, nothing, nothing.cast(), nothing.cast())
        };
        assert_eq!(status, 0, "{}", std::io::Error::last_os_error());
        // SAFETY: openpty has just made these descriptors, and nobody else has them.
        let (outside, inside) = unsafe { (File::from_raw_fd(outside), File::from_raw_fd(inside)) };
        let screen = Arc::new(Mutex::new(Screen::of(columns, rows)));
        let terminal = Self { outside, inside, output: Arc::default(), screen };
        terminal.set_size(columns, rows);
        terminal.spawn_reader();
        terminal
    }

    fn spawn_reader(&self) {
        let (mut outside, output, screen) =
            (self.outside.try_clone().unwrap(), self.output.clone(), self.screen.clone());
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            // Reading stops once all descriptors of the slave side are closed.
            while let Ok(len @ 1..) = outside.read(&mut bytes) {
                output.lock().unwrap().extend_from_slice(&bytes[..len]);
                screen.lock().unwrap().take(&bytes[..len]);
            }
        });
    }

    fn set_size(&self, columns: u16, rows: u16) {
        let size = libc::winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        // SAFETY: the descriptor is open, and the pointer valid for the call.
        let status = unsafe { libc::ioctl(self.outside.as_raw_fd(), libc::TIOCSWINSZ, &raw const size) };
        assert_eq!(status, 0);
    }

    pub(crate) fn resize(&self, columns: u16, rows: u16) {
        self.screen.lock().unwrap().resize(columns, rows);
        self.set_size(columns, rows);
    }

    /// Starts a program in a session of its own, which this terminal controls.
    pub(crate) fn spawn(&self, mut command: Command) -> Child {
        let inside = || self.inside.try_clone().unwrap();
        command.stdin(inside()).stdout(inside()).stderr(inside());
        let descriptor = self.inside.as_raw_fd();
        let steps = move || {
            // SAFETY: both are async-signal-safe, and the descriptor is open.
            let status = unsafe { libc::setsid() | libc::ioctl(descriptor, libc::TIOCSCTTY, 0) };
            if status < 0 { Err(std::io::Error::last_os_error()) } else { Ok(()) }
        };
        // SAFETY: the steps are system calls only.
        unsafe { command.pre_exec(steps) };
        command.spawn().unwrap()
    }

    pub(crate) fn type_in(&mut self, keys: &str) {
        self.outside.write_all(keys.as_bytes()).unwrap();
    }

    pub(crate) fn modes(&self) -> Modes {
        let mut modes = std::mem::MaybeUninit::uninit();
        // SAFETY: the descriptor is open, and the pointer valid for the call, which fills it in if it succeeds.
        let modes = unsafe {
            assert_eq!(libc::tcgetattr(self.inside.as_raw_fd(), modes.as_mut_ptr()), 0);
            modes.assume_init()
        };
        Modes { input: modes.c_iflag, output: modes.c_oflag, local: modes.c_lflag }
    }

    /// What is on the screen now.
    pub(crate) fn shows(&self) -> String {
        self.screen.lock().unwrap().text()
    }

    /// The raw output written to the terminal so far.
    pub(crate) fn output(&self) -> String {
        String::from_utf8_lossy(&self.output.lock().unwrap()).into_owned()
    }
}

/// Interprets the escape sequences of a full-screen program, ignoring colours and modes.
struct Screen {
    cells: Vec<Vec<char>>,
    row: usize,
    column: usize,
    /// An incomplete escape sequence or character.
    pending: Vec<u8>,
}

impl Screen {
    fn of(columns: u16, rows: u16) -> Self {
        let cells = vec![vec![' '; columns.into()]; rows.into()];
        Self { cells, row: 0, column: 0, pending: Vec::new() }
    }

    fn resize(&mut self, columns: u16, rows: u16) {
        self.cells.resize(rows.into(), Vec::new());
        self.cells.iter_mut().for_each(|row| row.resize(columns.into(), ' '));
    }

    fn text(&self) -> String {
        let lines = self.cells.iter().map(|row| row.iter().collect::<String>().trim_end().to_owned());
        lines.collect::<Vec<_>>().join("\n")
    }

    fn take(&mut self, bytes: &[u8]) {
        self.pending.extend_from_slice(bytes);
        while let Some(len) = self.take_one() {
            self.pending.drain(..len);
        }
    }

    /// Processes the next character or escape sequence. Returns its length if it is complete.
    fn take_one(&mut self) -> Option<usize> {
        match *self.pending.first()? {
            0x1b => self.take_sequence(),
            b'\r' => {
                self.column = 0;
                Some(1)
            }
            b'\n' => {
                self.row += 1;
                Some(1)
            }
            first => {
                let len = match first {
                    0..0x80 => 1,
                    0x80..0xe0 => 2,
                    0xe0..0xf0 => 3,
                    _ => 4,
                };
                let letter = String::from_utf8_lossy(self.pending.get(..len)?).chars().next()?;
                if let Some(cell) = self.cells.get_mut(self.row).and_then(|row| row.get_mut(self.column)) {
                    *cell = letter;
                }
                self.column += 1;
                Some(len)
            }
        }
    }

    fn take_sequence(&mut self) -> Option<usize> {
        if *self.pending.get(1)? != b'[' {
            return Some(2);
        }
        let last = 2 + self.pending[2..].iter().position(|byte| (0x40..0x7f).contains(byte))?;
        let numbers = String::from_utf8_lossy(&self.pending[2..last]).into_owned();
        match self.pending[last] {
            b'H' => {
                let number = |text: Option<&str>| text.and_then(|text| text.parse().ok()).unwrap_or(1);
                let mut numbers = numbers.split(';');
                self.row = number(numbers.next()) - 1;
                self.column = number(numbers.next()) - 1;
            }
            b'J' => self.cells.iter_mut().for_each(|row| row.fill(' ')),
            _ => {}
        }
        Some(last + 1)
    }
}
