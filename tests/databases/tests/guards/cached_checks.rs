//! A protected table caches its last successful check. The cache must save work, and never admit an unguarded write.

use postgres::Client;
use private_databases::PrivatePostgres;

use crate::postgresql::Postgresql;
use crate::programs::text;
use crate::protected_tables::{GUARD, INSERT, OK, UNGUARDED, assert_needs, expect, expect_under, shop};
use crate::store::Connection;

/// Lists the `name` and `value` of every cached check.
const CACHE: &str = "(SELECT name, value
    FROM generate_series(0, 255) AS slot, concat('holdfast.checked_', slot) AS name, current_setting(name, true) AS value
    WHERE value <> '') AS cache";

/// The work that the triggers do for some writes.
#[derive(Debug, PartialEq)]
struct Cost {
    /// Calls of `holdfast_require_guard`.
    calls: i64,
    /// Lookups in `holdfast_fences`, which get slower while an old snapshot keeps dead rows.
    lookups: i64,
}

fn cost(client: &mut Client, writes: &str) -> Cost {
    let counters = "VALUES (coalesce(pg_stat_get_xact_function_calls('holdfast_require_guard'::regproc), 0)),
                           (pg_stat_get_xact_numscans('holdfast_fences_pkey'::regclass))";
    expect(
        client,
        OK,
        "BEGIN; SET track_functions = pl; SELECT holdfast_guard('a', 7), holdfast_guard('b', 7)",
    );
    let before = client.numbers(counters);
    expect(client, OK, writes);
    let after = client.numbers(counters);
    expect(client, OK, "ROLLBACK");
    Cost { calls: after[0] - before[0], lookups: after[1] - before[1] }
}

#[test]
fn a_transaction_looks_up_the_lock_once_for_each_table() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(
        client,
        OK,
        "CREATE TABLE plain (id int);
         CREATE TABLE parts (id int) PARTITION BY LIST (id);
         CREATE TABLE one PARTITION OF parts FOR VALUES IN (1);
         CREATE TABLE two PARTITION OF parts FOR VALUES IN (2);
         SELECT holdfast_protect('plain', 'a'), holdfast_protect('parts', 'b'), holdfast_protect('stock', '', 'sku')",
    );
    let bulk = "INSERT INTO plain SELECT generate_series(1, 100); UPDATE plain SET id = 0; DELETE FROM plain";
    assert_eq!(cost(client, bulk), Cost { calls: 1, lookups: 1 });
    let alternating = "INSERT INTO plain VALUES (1); INSERT INTO parts VALUES (1), (2);".repeat(10);
    assert_eq!(cost(client, &alternating), Cost { calls: 2, lookups: 2 });
    let lock_per_row = "INSERT INTO stock VALUES ('a'), ('a'), ('b'), ('b')";
    assert_eq!(cost(client, lock_per_row), Cost { calls: 4, lookups: 2 });
}

#[test]
fn a_cached_check_does_not_outlive_its_guard() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    for (guard, write) in
        [(GUARD, INSERT), ("SELECT holdfast_guard('stock/a', 7)", "INSERT INTO stock VALUES ('a')")]
    {
        let performed = guard.replace("SELECT", "PERFORM");
        for (expected, before) in [
            (UNGUARDED, format!("SAVEPOINT a; {guard}; {write}; ROLLBACK TO a")),
            (UNGUARDED, format!("SAVEPOINT a; {guard}; SAVEPOINT b; {write}; RELEASE b; ROLLBACK TO a")),
            (
                UNGUARDED,
                format!(
                    "DO $$ BEGIN {performed}; {write}; RAISE 'undo'; EXCEPTION WHEN raise_exception THEN END $$"
                ),
            ),
            (UNGUARDED, format!("{guard}; {write}; COMMIT AND CHAIN")),
            (UNGUARDED, format!("{guard}; {write}; ROLLBACK AND CHAIN")),
            (OK, format!("{guard}; SAVEPOINT a; {write}; ROLLBACK TO a")),
            (OK, format!("{guard}; {write}; RESET ALL")),
        ] {
            expect(client, OK, &format!("BEGIN; {before}"));
            expect(client, expected, write);
            expect(client, OK, "ROLLBACK");
        }

        // A prepared statement must not keep the result, and a session-level SET must not extend it.
        expect(
            client,
            OK,
            &format!("BEGIN; PREPARE again AS {write}; {guard}; EXECUTE again; EXECUTE again"),
        );
        assert_eq!(
            client.numbers(&format!("SELECT count(set_config(name, value, false)) FROM {CACHE}")),
            [1]
        );
        expect(client, OK, "COMMIT");
        expect(client, UNGUARDED, "EXECUTE again");
        expect(client, UNGUARDED, write);
        expect(client, OK, "DEALLOCATE again; RESET ALL");
    }
}

#[test]
fn a_cached_check_does_not_cover_another_lock_table_or_guard() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    let both_tables = format!("{INSERT}; INSERT INTO stock VALUES ('a'), ('a'), ('b'); {INSERT}");
    assert_needs(client, &["nightly-invoices", "stock/a", "stock/b"], &both_tables);

    let guards = text("guards/postgresql.sql");
    expect(client, OK, &format!("CREATE SCHEMA billing; SET LOCAL search_path = billing; {guards}"));
    expect(client, OK, "SELECT billing.holdfast_protect('stock', 'nightly-invoices')");
    for then in [
        format!("SELECT holdfast_protect('invoices', 'other'); {INSERT}"),
        format!("SELECT billing.holdfast_protect('invoices', 'nightly-invoices'); {INSERT}"),
        // As if the two tables shared a setting.
        format!(
            "SELECT set_config('holdfast.checked_' || 'stock'::regclass::bigint % 256, value, true) FROM {CACHE};
             DELETE FROM stock"
        ),
    ] {
        expect_under(client, &["nightly-invoices"], UNGUARDED, &format!("{INSERT}; {then}"));
    }
}

#[test]
fn tables_stay_protected_through_an_upgrade_and_a_downgrade() {
    let Some(server) = PrivatePostgres::start() else { return };
    upgrade_and_downgrade(&server, "d9f1218", Cost { calls: 10, lookups: 10 });
    upgrade_and_downgrade(&server, "ed79157", Cost { calls: 1, lookups: 1 });
}

/// `released_cost` is the cost of deleting ten rows with the guards of that commit.
fn upgrade_and_downgrade(server: &PrivatePostgres, commit: &str, released_cost: Cost) {
    let client = &mut Postgresql::at(&server.new_database(&format!("from_{commit}"))).open();
    let released = text(&format!("tests/databases/released/{commit}/postgresql.sql"));
    let protect = "SELECT holdfast_protect('plain', 'a'), holdfast_protect('parts', '', 'name')";
    let tables = "
        CREATE TABLE plain AS SELECT generate_series(1, 10) AS id;
        CREATE TABLE parts (name text) PARTITION BY LIST (name);
        CREATE TABLE rest PARTITION OF parts DEFAULT";
    expect(client, OK, &format!("{released}; {tables}; {protect}; SELECT holdfast_guard('a', 7)"));

    for (step, expected) in [
        (text("guards/postgresql.sql").as_str(), Cost { calls: released_cost.calls, lookups: 1 }),
        (protect, Cost { calls: 1, lookups: 1 }),
        (released.as_str(), released_cost),
    ] {
        expect(client, OK, step);
        expect(client, "STALE", "SELECT holdfast_guard('a', 6)");
        for write in
            ["INSERT INTO plain VALUES (1)", "UPDATE plain SET id = 0", "DELETE FROM plain", "TRUNCATE plain"]
        {
            assert_needs(client, &["a"], write);
        }
        assert_needs(client, &["a", "b"], "INSERT INTO rest VALUES ('a'), ('b')");
        assert_eq!(cost(client, "DELETE FROM plain"), expected);
    }
}
