//! Runs the manual's recipes with the real shells and servers.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use private_databases::{PrivateMariadb, PrivatePostgres};
use test_support::require_program;

use crate::mariadb::Mariadb;
use crate::postgresql::Postgresql;
use crate::programs::{GUIDE, TOOLS_GUIDE, assert_failed, example, succeeded, text};
use crate::sqlite::Sqlite;
use crate::store::{Store, Value, assert_stale};

/// A name that a client with the wrong character set would store in a different row.
const LOCK: &str = "nächtlich-🔒";

#[test]
fn the_psql_script_stops_at_a_stale_fence() {
    let Some(server) = PrivatePostgres::start() else { return };
    let url = server.new_database("shop");
    let script =
        example(GUIDE, "ON_ERROR_STOP").replace("DATABASE", &format!("{url} -X -v ON_ERROR_ROLLBACK=on"));
    assert_script_is_fenced(&Postgresql::at(&url), &script);
}

#[test]
fn the_mariadb_script_stops_at_a_stale_fence() {
    let Some(server) = PrivateMariadb::start() else { return };
    // An option file could also set `force`.
    let client = format!("mariadb --no-defaults --force --user=root --socket={} ", server.socket().display());
    let script = example(GUIDE, "--skip-force").replace("mariadb ", &client).replace("DATABASE", "shop");
    assert_script_is_fenced(&Mariadb::empty(&server, "shop"), &script);
}

#[test]
fn the_sqlite3_script_stops_at_a_stale_fence() {
    let Some(_) = require_program("sqlite3") else { return };
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("shop.db");
    let script = example(GUIDE, "sqlite3 -bail").replace("FILE", file.to_str().unwrap());
    assert_script_is_fenced(&Sqlite::at(&file), &script);
}

/// Runs a script in the C locale, as cron does, after a driver has recorded a fence. Then resets the fences of a copy.
fn assert_script_is_fenced(store: &dyn Store, script: &str) {
    store.script(store.guards());
    store.script("CREATE TABLE invoices (fence BIGINT)");
    let connection = &mut *store.connect();
    connection.run(store.guard(), &[Value::Text(LOCK), Value::Number(8)]).unwrap();
    let script = script.replace('…', "VALUES ($HOLDFAST_FENCE)").replace("nightly-invoices", LOCK);
    let run = |fence| {
        Command::new("sh")
            .args(["-c", &script])
            .env("LC_ALL", "C")
            .env("HOLDFAST_FENCE", fence)
            .output()
            .unwrap()
    };
    assert_failed(&run("7"), "stale fence");
    succeeded(run("9"));
    assert_eq!(connection.numbers("SELECT fence FROM invoices"), [9]);

    store.script(&example(GUIDE, "DELETE FROM holdfast_fences"));
    succeeded(run("2"));
    assert_failed(&run("1"), "stale fence");
}

/// The guide's timeout statement for a database, shortened to one second.
fn idle_timeout(database: &str) -> String {
    let guide = text(GUIDE);
    let row = guide.lines().find(|line| line.starts_with(&format!("| {database} | `SET"))).unwrap();
    row.split('`').nth(1).unwrap().replace("60", "1")
}

#[test]
fn postgresql_ends_the_transaction_of_a_frozen_holder() {
    let Some(server) = PrivatePostgres::start() else { return };
    let store = Postgresql::at(&server.new_database("shop"));
    store.script(store.guards());
    let mut frozen = store.open();
    let timeout = idle_timeout("PostgreSQL");
    frozen.batch_execute(&format!("BEGIN; {timeout}; SELECT holdfast_guard('job', 7)")).unwrap();
    store.script("SET lock_timeout = '60s'; SELECT holdfast_guard('job', 8)");
    assert!(frozen.batch_execute("COMMIT").is_err());
}

#[test]
fn mariadb_ends_the_transaction_of_a_frozen_holder() {
    let Some(server) = PrivateMariadb::start() else { return };
    let store = Mariadb::empty(&server, "shop");
    store.script(store.guards());
    for database in ["MariaDB", "MySQL"] {
        let mut client = server.client("shop");
        client.args(["--unbuffered", "--skip-column-names"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut frozen = client.spawn().unwrap();
        let mut input = frozen.stdin.take().unwrap();
        // The timeout comes last, so that a slow machine cannot reach it before the guard has passed.
        let timeout = idle_timeout(database);
        writeln!(
            input,
            "START TRANSACTION; CALL holdfast_guard('{database}', 7); SELECT 'guarded'; {timeout};"
        )
        .unwrap();
        let mut lines = BufReader::new(frozen.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "guarded");
        store.script(&format!("CALL holdfast_guard('{database}', 8)"));
        writeln!(input, "COMMIT;").unwrap();
        drop(input);
        assert!(!frozen.wait().unwrap().success());
    }
}

#[test]
fn mariadb_guards_outlive_their_installer_with_the_callers_privileges() {
    let Some(server) = PrivateMariadb::start() else { return };
    let store = Mariadb::empty(&server, "shop");
    store.script(
        "CREATE USER installer@localhost, writer@localhost;
         GRANT ALL ON shop.* TO installer@localhost;
         GRANT EXECUTE ON shop.* TO writer@localhost;",
    );
    let run = |user, sql: &str| server.client("shop").args(["--user", user, "-e", sql]).output().unwrap();
    let calls = "CALL holdfast_guard('job', 7); CALL holdfast_guard_row(7, 8)";
    succeeded(run("installer", store.guards()));
    succeeded(run("writer", calls));
    store.script("DROP USER installer@localhost");
    assert_failed(&run("writer", calls), "ERROR 1449");
    store.script(&example(TOOLS_GUIDE, "SQL SECURITY INVOKER"));
    store.script("GRANT SELECT, INSERT, UPDATE ON holdfast_fences TO writer@localhost");
    succeeded(run("writer", calls));
}

#[test]
fn the_trigger_for_redis_clients_checks_only_writes_that_set_the_fence() {
    let Some(server) = PrivatePostgres::start() else { return };
    let store = Postgresql::at(&server.new_database("billing"));
    store.script(store.guards());
    store.script(&example("docs/clients/redis-fences.md", "CREATE TRIGGER"));
    store.script(
        "ALTER TABLE invoices ADD paid boolean;
         INSERT INTO invoices VALUES (1, '2030-01-01', 7), (1, '2030-02-01', 8)",
    );
    let connection = &mut *store.connect();
    assert_eq!(connection.run("UPDATE invoices SET paid = true WHERE fence = 7", &[]), Ok(1));
    assert_stale(connection.run("INSERT INTO invoices VALUES (2, '2030-01-01', 7)", &[]));
    assert_stale(connection.run("UPDATE invoices SET paid = false, fence = 7 WHERE fence = 7", &[]));
}
