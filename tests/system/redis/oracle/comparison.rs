//! Sends the same commands to both sides, and compares replies and keys.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Instant;

use holdfast_tests::PATIENCE;
use holdfast_tests::{Frame, RedisConnection};
use rand::RngExt;
use tokio::runtime::Handle;

use super::blocking::WAITS;
use super::commands::{Generator, KEYS};
use super::scripts::{PROBES, random_eval};

const STEPS_PER_SEED: usize = 100;
/// The allowed difference between the two servers' remaining TTLs. Distinct deadlines are a day apart.
const TTL_TOLERANCE_S: u64 = 60;

pub(super) struct Comparison {
    ours: [Connection; 3],
    theirs: [Connection; 3],
    /// The commands sent since the databases were last empty, for failure messages.
    history: String,
    /// While forwarding, the Redis port queues unknown commands, because the upstream may support them. `EXEC` rejects them.
    pub(super) queues_unknown_commands: bool,
}

fn words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

impl Comparison {
    pub(super) fn new(mut ours: [Connection; 3], mut theirs: [Connection; 3], protocol: &str) -> Self {
        for connection in ours.iter_mut().chain(&mut theirs) {
            connection.pipeline(&[words(&format!("HELLO {protocol}"))]);
        }
        Self { ours, theirs, history: String::new(), queues_unknown_commands: false }
    }

    pub(super) fn run_probes(&mut self) {
        for probe in PROBES {
            self.compare(0, &[["EVAL", probe, "1", "s1", "token", "30000"].map(str::to_owned).into()]);
        }
    }

    pub(super) fn run_waits(&mut self) {
        for (wait, meanwhile) in WAITS {
            self.history = format!("2: {wait}\n");
            block(&mut self.ours, wait);
            block(&mut self.theirs, wait);
            for command in *meanwhile {
                self.compare(1, &[words(command)]);
            }
            assert_eq!(self.ours[2].read(), self.theirs[2].read(), "{}", self.history);
            self.compare_keys();
            self.compare(0, &[words("DEL l1 l2 s1")]);
        }
    }

    /// Runs one seed's commands on empty databases, and flushes them afterwards.
    pub(super) fn play(&mut self, seed: u64) {
        self.history = format!("seed {seed}\n");
        let generator = &mut Generator::new(seed);
        for _ in 0..STEPS_PER_SEED {
            let client = generator.random.random_range(0..2);
            match generator.random.random_range(0..10) {
                0 => self.transaction(client, generator),
                1 => self.compare(client, &some_commands(generator)),
                _ => self.compare(client, &[command_or_script(generator)]),
            }
        }
        self.compare(1, &[words("SELECT 0")]);
        for database in [1, 0] {
            self.compare(0, &[words(&format!("SELECT {database}"))]);
            self.compare_keys();
            self.compare(0, &[["DEL"].iter().chain(&KEYS).map(|&word| word.to_owned()).collect()]);
        }
    }

    fn transaction(&mut self, client: usize, generator: &mut Generator) {
        if generator.random.random() {
            self.compare(client, &[generator.fill("WATCH key key key key?")]);
            let writer = generator.random.random_range(0..2);
            self.compare(writer, &some_commands(generator));
        }
        let mut commands = [vec![words("MULTI")], some_commands(generator)].concat();
        if generator.random.random_ratio(1, 5) {
            let extra = generator.pick(&["MULTI", "WATCH key", "UNWATCH", "DISCARD", "EXEC"]);
            commands.push(generator.fill(extra));
        }
        if self.queues_unknown_commands {
            commands.retain(|command| !command[0].ends_with("NOT"));
        }
        commands.push(words("EXEC"));
        self.compare(client, &commands);
    }

    fn compare_keys(&mut self) {
        let reads =
            ["TYPE", "PTTL", "GET", "SMEMBERS", "LRANGE 0 -1", "ZRANGE 0 -1 WITHSCORES", "HKEYS", "HGETALL"];
        let read_of = |key: &str, read| {
            let mut command = words(read);
            command.insert(1, key.to_owned());
            command
        };
        for key in KEYS {
            self.compare(0, &reads.map(|read| read_of(key, read)));
        }
        self.compare(0, &["KEYS *", "KEYS [hl]?", "KEYS s1", "DBSIZE"].map(words));
        for options in ["COUNT 2", "MATCH [hz]?", "TYPE string MATCH s*"] {
            let (ours, theirs) = (scan(&mut self.ours[0], options), scan(&mut self.theirs[0], options));
            assert_eq!(ours, theirs, "{}SCAN {options}", self.history);
        }
    }

    fn compare(&mut self, client: usize, commands: &[Vec<String>]) {
        let (ours, theirs) = (self.ours[client].pipeline(commands), self.theirs[client].pipeline(commands));
        let has = |name: &str| commands.iter().flatten().any(|part| part.eq_ignore_ascii_case(name));
        let has_seconds = has("TTL") || has("EXPIRETIME");
        let tolerance =
            TTL_TOLERANCE_S * if has("PTTL") || has("PEXPIRETIME") { 1_000 } else { has_seconds.into() };
        for ((command, mut ours), mut theirs) in commands.iter().zip(ours).zip(theirs) {
            self.history += &format!("{client}: {command:?}\n");
            sort_fields(&command[0], &mut ours);
            sort_fields(&command[0], &mut theirs);
            assert!(
                are_equal(&ours, &theirs, tolerance),
                "{}ours:  {ours:?}\nRedis: {theirs:?}",
                self.history
            );
        }
    }
}

/// Sends a command on the third connection, and returns once it waits.
fn block([observer, _, waiter]: &mut [Connection; 3], command: &str) {
    waiter.send(&[words(command)]);
    let begun = Instant::now();
    while !format!("{:?}", observer.pipeline(&[words("INFO clients")])).contains("blocked_clients:1") {
        assert!(begun.elapsed() < PATIENCE, "{command} does not block");
    }
}

fn command_or_script(generator: &mut Generator) -> Vec<String> {
    if generator.random.random_ratio(1, 6) { random_eval(generator) } else { generator.command() }
}

fn some_commands(generator: &mut Generator) -> Vec<Vec<String>> {
    (0..generator.random.random_range(1..6)).map(|_| command_or_script(generator)).collect()
}

fn scan(connection: &mut Connection, options: &str) -> BTreeSet<Frame> {
    let (mut keys, mut cursor) = (BTreeSet::new(), "0".to_owned());
    loop {
        let reply = connection.pipeline(&[words(&format!("SCAN {cursor} {options}"))]).remove(0);
        let Frame::Nested('*', parts) = &reply else { panic!("{reply:?}") };
        let [Frame::Text('$', next), Frame::Nested('*', page)] = &parts[..] else { panic!("{reply:?}") };
        keys.extend(page.iter().cloned());
        cursor.clone_from(next);
        if cursor == "0" {
            return keys;
        }
    }
}

/// Redis promises no order of fields, members and keys.
fn sort_fields(command: &str, reply: &mut Frame) {
    match (command, reply) {
        ("HKEYS" | "SMEMBERS" | "KEYS", Frame::Nested(_, fields)) => fields.sort(),
        ("HGETALL", Frame::Nested(_, items)) => items.as_chunks_mut::<2>().0.sort(),
        _ => {}
    }
}

/// Integers that are large enough for a TTL may differ by `tolerance`.
fn are_equal(ours: &Frame, theirs: &Frame, tolerance: u64) -> bool {
    match (ours, theirs) {
        (Frame::Text(':', ours), Frame::Text(':', theirs)) => {
            let (ours, theirs): (i64, i64) = (ours.parse().unwrap(), theirs.parse().unwrap());
            ours.abs_diff(theirs) <= if ours.min(theirs) > 80_000 { tolerance } else { 0 }
        }
        (Frame::Nested(our_marker, ours), Frame::Nested(their_marker, theirs)) => {
            (our_marker, ours.len()) == (their_marker, theirs.len())
                && ours.iter().zip(theirs).all(|(ours, theirs)| are_equal(ours, theirs, tolerance))
        }
        (Frame::Text(marker, text), _) => Frame::Text(*marker, without_unknown_command(text)) == *theirs,
        _ => ours == theirs,
    }
}

/// Only Holdfast names the unknown command that a script has called.
fn without_unknown_command(text: &str) -> String {
    let Some((before, rest)) = text.split_once("from script: ") else { return text.to_owned() };
    format!("{before}from script{}", rest.splitn(3, '\'').last().unwrap())
}

/// A connection for a thread that may block.
pub(super) struct Connection(RedisConnection);

impl Connection {
    pub(super) fn open(address: SocketAddr) -> Self {
        Self(Handle::current().block_on(RedisConnection::open(address)))
    }

    fn pipeline(&mut self, commands: &[Vec<String>]) -> Vec<Frame> {
        self.send(commands);
        commands.iter().map(|_| self.read()).collect()
    }

    fn send(&mut self, commands: &[Vec<String>]) {
        Handle::current().block_on(self.0.send_parts(commands));
    }

    fn read(&mut self) -> Frame {
        Handle::current().block_on(self.0.frame()).expect("the connection stays open")
    }
}
