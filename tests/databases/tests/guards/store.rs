//! The database interface that the guard tests use.

/// A database with the guards and the test tables installed.
pub(crate) trait Store: Sync {
    /// Opens a connection of its own.
    fn connect(&self) -> Box<dyn Connection>;

    /// Runs a file of statements as a user would.
    fn script(&self, sql: &str);

    /// The SQL source of the guards.
    fn guards(&self) -> &'static str;

    /// The statement that begins a transaction.
    fn begin(&self) -> &'static str;

    /// The statement that checks and raises the fence `$2` of the lock `$1`.
    fn guard(&self) -> &'static str;
}

/// A connection: one transaction at a time.
pub(crate) trait Connection: Send {
    /// Runs one statement with values for `$1`, `$2`, …, and returns the number of affected rows.
    fn run(&mut self, sql: &str, values: &[Value<'_>]) -> Result<u64, Refusal>;

    /// Runs a query and returns its first column.
    fn numbers(&mut self, sql: &str) -> Vec<i64>;
}

/// A statement parameter.
#[derive(Clone, Copy)]
pub(crate) enum Value<'a> {
    Text(&'a str),
    Number(i64),
}

/// Why a statement was not carried out.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// A guard rejected the fence with this message.
    Stale(String),
    /// The transaction conflicted with another, and must be rolled back and retried.
    Again,
    /// Any other error.
    Other(String),
}

/// The tables that the tests write to.
pub(crate) const TABLES: &str = "
    CREATE TABLE written (round BIGINT NOT NULL, fence BIGINT NOT NULL);
    CREATE TABLE last_writes (round BIGINT PRIMARY KEY, fence BIGINT NOT NULL);
    CREATE TABLE reports (id BIGINT PRIMARY KEY, body VARCHAR(100) NOT NULL);";

/// Extracts the template statements from a guard file: its most deeply indented comment lines.
pub(crate) fn template(sql: &str) -> String {
    let lines = sql.lines().filter_map(|line| line.strip_prefix("--     "));
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Runs one holder's transaction (guard, write, commit), and retries on conflicts.
pub(crate) fn write(
    store: &dyn Store,
    connection: &mut dyn Connection,
    pass: (&str, i64),
    round: i64,
) -> Result<(), Refusal> {
    loop {
        let written = try_write(store, connection, pass, round);
        if written.is_err() {
            connection.run("ROLLBACK", &[]).unwrap();
        }
        if written != Err(Refusal::Again) {
            return written;
        }
    }
}

fn try_write(
    store: &dyn Store,
    connection: &mut dyn Connection,
    (lock, fence): (&str, i64),
    round: i64,
) -> Result<(), Refusal> {
    let values = [Value::Number(round), Value::Number(fence)];
    connection.run(store.begin(), &[])?;
    connection.run(store.guard(), &[Value::Text(lock), Value::Number(fence)])?;
    connection.run("INSERT INTO written (round, fence) VALUES ($1, $2)", &values)?;
    connection.run("UPDATE last_writes SET fence = $2 WHERE round = $1", &values)?;
    connection.run("COMMIT", &[])?;
    Ok(())
}

/// Asserts that a guard rejected the fence as stale.
#[track_caller]
pub(crate) fn assert_stale<T: std::fmt::Debug>(ruling: Result<T, Refusal>) {
    match ruling {
        Err(Refusal::Stale(message)) => assert!(message.starts_with("stale fence"), "{message}"),
        other => panic!("not refused by the guard: {other:?}"),
    }
}
