//! Runs the guard tests on PostgreSQL.

use postgres::error::SqlState;
use postgres::types::ToSql;
use postgres::{Client, NoTls};
use private_databases::PrivatePostgres;

use crate::store::{Connection, Refusal, Store, TABLES, Value, assert_stale};
use crate::transaction_guard;

pub(crate) const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

#[test]
fn postgresql_passes_the_guard_tests_at_every_isolation_level() {
    let Some(server) = PrivatePostgres::start() else { return };
    for (number, level) in (0..).zip(LEVELS) {
        for (case_number, (name, case)) in (0..).zip(transaction_guard::ALL) {
            println!("{level}: {name}");
            let url = server.new_database(&format!("level_{number}_case_{case_number}"));
            case(&Postgresql::make(url, level));
        }
    }
}

/// Makes the guard behave as in version 0.2.0, which did not set its own `search_path`.
const UNBIND: &str = "ALTER FUNCTION holdfast_guard RESET search_path";

#[test]
fn a_guard_ignores_the_callers_search_path_also_after_an_upgrade() {
    let Some(server) = PrivatePostgres::start() else { return };
    for (database, after_install) in [("new", ""), ("upgraded", UNBIND)] {
        let store = Postgresql { url: server.new_database(database), level: LEVELS[0] };
        let (mut client, guards) = (store.open(), store.guards());
        for (schema, then) in [(r#""Bill's, $user""#, after_install), ("other", "")] {
            let install = format!("CREATE SCHEMA {schema}; SET search_path = {schema}; {guards}; {then}");
            client.batch_execute(&install).unwrap();
        }
        let guard = r#"SELECT "Bill's, $user".holdfast_guard('job', $1)"#;
        client.run(guard, &[Value::Number(8)]).unwrap();
        for setup in [
            r#"SET search_path = "Bill's, $user""#,
            "SET search_path = ''",
            "CREATE TEMP TABLE holdfast_fences (LIKE other.holdfast_fences INCLUDING ALL)",
        ] {
            client.batch_execute(setup).unwrap();
            assert_stale(client.run(guard, &[Value::Number(7)]));
        }
        assert_eq!(client.numbers("SELECT count(*) FROM other.holdfast_fences"), [0]);
    }
}

pub(crate) struct Postgresql {
    url: String,
    level: &'static str,
}

impl Postgresql {
    /// Uses a database as it is, without installing anything.
    pub(crate) fn at(url: &str) -> Self {
        Self { url: url.to_owned(), level: LEVELS[0] }
    }

    fn make(url: String, level: &'static str) -> Self {
        let store = Self { url, level };
        store.script(TABLES);
        store.script(store.guards());
        store
    }

    pub(crate) fn open(&self) -> Client {
        let mut client = Client::connect(&self.url, NoTls).unwrap();
        client.batch_execute(&format!("SET default_transaction_isolation = '{}'", self.level)).unwrap();
        client
    }
}

impl Store for Postgresql {
    fn connect(&self) -> Box<dyn Connection> {
        Box::new(self.open())
    }

    fn script(&self, sql: &str) {
        self.open().batch_execute(sql).unwrap();
    }

    fn guards(&self) -> &'static str {
        include_str!("../../../../guards/postgresql.sql")
    }

    fn begin(&self) -> &'static str {
        "BEGIN"
    }

    fn guard(&self) -> &'static str {
        "SELECT holdfast_guard($1, $2)"
    }
}

impl Connection for Client {
    fn run(&mut self, sql: &str, values: &[Value<'_>]) -> Result<u64, Refusal> {
        let values: Vec<&(dyn ToSql + Sync)> = values.iter().map(value).collect();
        self.execute(sql, &values).map_err(|error| refusal(&error))
    }

    fn numbers(&mut self, sql: &str) -> Vec<i64> {
        self.query(sql, &[]).unwrap().iter().map(|row| row.get(0)).collect()
    }
}

fn value<'a>(value: &'a Value<'_>) -> &'a (dyn ToSql + Sync) {
    match value {
        Value::Text(text) => text,
        Value::Number(number) => number,
    }
}

fn refusal(error: &postgres::Error) -> Refusal {
    match error.as_db_error() {
        Some(error) if error.code().code() == "STALE" => Refusal::Stale(error.message().to_owned()),
        Some(error) if *error.code() == SqlState::T_R_SERIALIZATION_FAILURE => Refusal::Again,
        _ => Refusal::Other(error.to_string()),
    }
}
