//! Installs the guards with the database shells and with migration tools, and over the files of earlier releases.

use std::fs;
use std::process::{Command, Output};

use private_databases::{PrivateMariadb, PrivatePostgres};
use test_support::require_program;

use crate::mariadb::Mariadb;
use crate::postgresql::Postgresql;
use crate::programs::{
    TOOLS_GUIDE, assert_failed, example, path, run_sqlalchemy_app, run_with_input, succeeded, text,
};
use crate::sqlite::Sqlite;
use crate::store::{Refusal, Store, Value, assert_stale};

/// The releases whose statements are in `tests/databases/released`. Those in between are the same as one of
/// these, apart from the wording of messages.
const RELEASED: [&str; 2] = ["224809f", "2fc52f9"];

#[test]
fn the_two_mysql_files_differ_only_in_their_delimiters() {
    let without_header = |file| text(file).split_once("\n\n").unwrap().1.to_owned();
    let for_client = without_header("guards/mysql.sql");
    let converted = for_client.replace("DELIMITER //\n\n", "").replace("DELIMITER ;\n\n", "");
    assert_eq!(converted.replace("END//", "END;"), without_header("guards/mysql-migration.sql"));
}

#[test]
fn postgresql_guards_install_as_a_migration() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (sql, host) = (text("guards/postgresql.sql"), server.socket_directory().display());
    let store = Postgresql::at(&server.new_database("dbmate"));
    let url = format!("postgres://tests@/dbmate?socket={host}");
    assert_dbmate_rolls_back(&url, &sql, &store, "pg_class WHERE relname = 'holdfast_fences'");
    assert_dbmate_installs(&url, &sql, &store);
    let store = Postgresql::at(&server.new_database("alembic"));
    let url = format!("postgresql+psycopg2://tests@/alembic?host={host}");
    assert_alembic_installs(&url, &sql, "op.execute(sql)", &store);
}

#[test]
fn mariadb_guards_install_as_a_migration() {
    let Some(server) = PrivateMariadb::start() else { return };
    let (sql, socket) = (text("guards/mysql-migration.sql"), server.socket());
    let url = format!("mysql://root@/dbmate?socket={}", socket.display());
    assert_dbmate_installs(&url, &sql, &Mariadb::empty(&server, "dbmate"));
    let url = format!("mysql+pymysql://root@/alembic?unix_socket={}", socket.display());
    assert_alembic_installs(
        &url,
        &sql,
        &example(TOOLS_GUIDE, "op.execute"),
        &Mariadb::empty(&server, "alembic"),
    );
}

#[test]
fn sqlite_guards_install_as_a_migration() {
    let (sql, directory) = (text("guards/sqlite.sql"), tempfile::tempdir().unwrap());
    let file = directory.path().join("dbmate.db");
    let (url, store) = (format!("sqlite:{}", file.display()), Sqlite::at(&file));
    assert_dbmate_rolls_back(&url, &sql, &store, "sqlite_master WHERE name LIKE 'holdfast%'");
    assert_dbmate_installs(&url, &sql, &store);
    let file = directory.path().join("alembic.db");
    let url = format!("sqlite:///{}", file.display());
    assert_alembic_installs(&url, &sql, &example(TOOLS_GUIDE, "op.execute"), &Sqlite::at(&file));
}

#[test]
fn psql_installs_all_of_the_file_or_nothing() {
    let Some(server) = PrivatePostgres::start() else { return };
    let url = server.new_database("shop");
    let install = || {
        server
            .program("psql")
            .args(["-X", "-d", &url, "-f"])
            .arg(path("guards/postgresql.sql"))
            .output()
            .unwrap()
    };
    succeeded(install());
    let store = Postgresql::at(&url);
    guard(&store, 8).unwrap();
    // The second run fails after it has replaced the guard, and before it has set the guard's search_path.
    store.script(
        "CREATE FUNCTION fail() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'interrupted'; END $$;
         CREATE EVENT TRIGGER fail ON ddl_command_start WHEN TAG IN ('ALTER FUNCTION') EXECUTE FUNCTION fail()",
    );
    assert!(String::from_utf8_lossy(&install().stderr).contains("interrupted"));
    let connection = &mut *store.connect();
    connection.run("CREATE TEMP TABLE holdfast_fences (LIKE holdfast_fences INCLUDING ALL)", &[]).unwrap();
    assert_stale(connection.run("SELECT holdfast_guard('job', 7)", &[]));
}

#[test]
fn the_sqlite_shell_installs_the_guard_and_can_do_so_again() {
    let Some(sqlite3) = require_program("sqlite3") else { return };
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("shop.db");
    for _ in 0..2 {
        succeeded(run_with_input(Command::new(&sqlite3).arg(&file), &text("guards/sqlite.sql")));
        assert_guards(&Sqlite::at(&file));
    }
}

#[test]
fn installing_over_a_released_version_keeps_its_fences() {
    let (Some(postgres), Some(mariadb)) = (PrivatePostgres::start(), PrivateMariadb::start()) else { return };
    let directory = tempfile::tempdir().unwrap();
    for commit in RELEASED {
        let name = format!("from_{commit}");
        let postgresql = Postgresql::at(&postgres.new_database(&name));
        let stores: [(&str, &dyn Store); 3] = [
            ("postgresql", &postgresql),
            ("mysql", &Mariadb::empty(&mariadb, &name)),
            ("sqlite", &Sqlite::at(&directory.path().join(&name))),
        ];
        for (file, store) in stores {
            store.script(&text(&format!("tests/databases/released/{commit}/{file}.sql")));
            store.script("CREATE TABLE invoices (id BIGINT)");
            guard(store, 8).unwrap();
            store.script(store.guards());
            assert_stale(guard(store, 7));
            guard(store, 8).unwrap();
            store.script("INSERT INTO invoices VALUES (1)"); // No table becomes protected by itself.
        }
        postgresql.script("SELECT holdfast_protect('invoices', 'job')");
        postgresql.script("SELECT holdfast_guard('job', 8); DELETE FROM invoices");
    }
}

fn guard(store: &dyn Store, fence: i64) -> Result<u64, Refusal> {
    store.connect().run(store.guard(), &[Value::Text("job"), Value::Number(fence)])
}

fn assert_guards(store: &dyn Store) {
    guard(store, 8).unwrap();
    assert_stale(guard(store, 7));
}

/// Applies these migrations with dbmate. Returns `None` if it is not installed.
fn dbmate(url: &str, migrations: &[&str]) -> Option<Output> {
    let program = require_program("dbmate")?;
    let directory = tempfile::tempdir().unwrap();
    for (number, sql) in (1..).zip(migrations) {
        let file = directory.path().join(format!("{number}_holdfast.sql"));
        fs::write(file, format!("-- migrate:up\n{sql}-- migrate:down\n")).unwrap();
    }
    let mut command = Command::new(program);
    command.current_dir(&directory).args(["--url", url, "--no-dump-schema", "--migrations-dir"]);
    Some(command.args([".", "migrate"]).output().unwrap())
}

fn assert_dbmate_installs(url: &str, sql: &str, store: &dyn Store) {
    let Some(output) = dbmate(url, &[sql, sql]) else { return };
    succeeded(output);
    assert_guards(store);
    assert_eq!(store.connect().numbers("SELECT count(*) FROM schema_migrations"), [2]);
}

/// A migration that fails after the guards must leave nothing behind, so the file must not have committed.
fn assert_dbmate_rolls_back(url: &str, sql: &str, store: &dyn Store, installed_objects: &str) {
    let Some(output) = dbmate(url, &[&format!("{sql}DROP TABLE no_such_table;\n")]) else { return };
    assert_failed(&output, "no_such_table");
    assert_eq!(store.connect().numbers(&format!("SELECT count(*) FROM {installed_objects}")), [0]);
}

fn assert_alembic_installs(url: &str, sql: &str, upgrade: &str, store: &dyn Store) {
    if run_sqlalchemy_app("migrate", url, &[sql, upgrade, &example(TOOLS_GUIDE, "def include_name")]) {
        assert_guards(store);
    }
}
