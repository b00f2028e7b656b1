//! Tests `holdfast_protect` on PostgreSQL.

use std::io::Write;

use postgres::{Client, NoTls};
use private_databases::{PrivatePgbouncer, PrivatePostgres};

use crate::postgresql::{LEVELS, Postgresql};
use crate::programs::{GUIDE, TABLES_GUIDE, example, run_sqlalchemy_app, run_with_input, succeeded, text};
use crate::store::{Connection, template};

pub(crate) const OK: &str = "ok";
pub(crate) const UNGUARDED: &str = "GUARD";
pub(crate) const GUARD: &str = "SELECT holdfast_guard('nightly-invoices', 7)";
pub(crate) const INSERT: &str =
    "INSERT INTO invoices VALUES (1) ON CONFLICT (customer) DO UPDATE SET paid = true";

/// Creates a database with the two tables that the guide protects.
pub(crate) fn shop(server: &PrivatePostgres) -> (String, Client) {
    let url = server.new_database("shop");
    let mut client = Postgresql::at(&url).open();
    let tables = "
        CREATE TABLE customers (id int PRIMARY KEY);
        CREATE TABLE invoices (customer int PRIMARY KEY REFERENCES customers ON DELETE CASCADE, paid boolean);
        CREATE TABLE stock (sku text COLLATE \"POSIX\", count int);
        INSERT INTO customers VALUES (1), (2), (42);
        INSERT INTO invoices VALUES (42);
        INSERT INTO stock VALUES ('a', 1), ('b', 1)";
    for sql in [&text("guards/postgresql.sql"), tables, &example(GUIDE, "holdfast_protect")] {
        client.batch_execute(sql).unwrap();
    }
    (url, client)
}

/// Sends statements in one message, which outside a transaction makes them one. Checks their SQLSTATE, or `OK`.
#[track_caller]
pub(crate) fn expect(client: &mut Client, expected: &str, sql: &str) {
    let result = client.batch_execute(sql);
    let code = result.as_ref().map_or_else(|error| error.code().unwrap().code(), |()| OK);
    assert_eq!(code, expected, "{sql}: {result:?}");
}

/// Like `expect`, in a transaction that first guards these locks and is rolled back afterwards.
#[track_caller]
pub(crate) fn expect_under(client: &mut Client, locks: &[&str], expected: &str, sql: &str) {
    expect(client, OK, "BEGIN");
    for lock in locks {
        client.execute("SELECT holdfast_guard($1, 7)", &[lock]).unwrap();
    }
    expect(client, expected, sql);
    expect(client, OK, "ROLLBACK");
}

/// Asserts that a write needs each of these locks, and no other.
#[track_caller]
pub(crate) fn assert_needs(client: &mut Client, locks: &[&str], sql: &str) {
    for missing in locks {
        let others: Vec<_> = locks.iter().copied().filter(|lock| lock != missing).chain(["other"]).collect();
        expect_under(client, &others, UNGUARDED, sql);
    }
    expect_under(client, locks, OK, sql);
}

#[test]
fn every_kind_of_write_to_a_protected_table_needs_the_guard() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(client, OK, GUARD);
    for level in LEVELS {
        expect(client, OK, &format!("SET default_transaction_isolation = '{level}'"));
        for write in [
            "INSERT INTO invoices VALUES (1)",
            "INSERT INTO invoices VALUES (42) ON CONFLICT (customer) DO UPDATE SET paid = true",
            "UPDATE invoices SET paid = true",
            "DELETE FROM invoices",
            "TRUNCATE invoices",
            "MERGE INTO invoices USING customers ON id = customer WHEN MATCHED THEN DELETE",
            "WITH gone AS (DELETE FROM invoices RETURNING 1) SELECT 1",
            "CREATE VIEW bills AS SELECT * FROM invoices; DELETE FROM bills",
            "DELETE FROM customers",
            "TRUNCATE customers CASCADE",
        ] {
            assert_needs(client, &["nightly-invoices"], write);
        }
    }
    expect(client, OK, "DELETE FROM customers WHERE id = 2"); // The cascade finds no invoice.

    let copy = |client: &mut Client| {
        let mut rows = client.copy_in("COPY invoices (customer) FROM STDIN").unwrap();
        rows.write_all(b"1\n").unwrap();
        rows.finish()
    };
    let error = copy(client).unwrap_err();
    assert_eq!(error.as_db_error().unwrap().message(), example(GUIDE, "unguarded write to").trim());
    expect(client, OK, &format!("BEGIN; {GUARD}"));
    assert_eq!(copy(client).unwrap(), 1);
    expect(client, OK, "COMMIT");
    assert_eq!(client.numbers("SELECT count(*) FROM invoices"), [2]);
}

#[test]
fn only_a_guard_that_passed_in_the_same_transaction_counts() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (url, client) = &mut shop(&server);
    let swallowed = "DO $$ BEGIN PERFORM holdfast_guard('nightly-invoices', 6);
                     EXCEPTION WHEN SQLSTATE 'STALE' THEN NULL; END $$";
    expect(client, OK, GUARD);
    for (expected, before) in [
        (UNGUARDED, "SELECT 1".to_owned()),
        (UNGUARDED, "SELECT holdfast_guard('Nightly-invoices', 7)".to_owned()),
        (UNGUARDED, "SELECT FROM holdfast_fences FOR UPDATE".to_owned()),
        (UNGUARDED, swallowed.to_owned()),
        (UNGUARDED, format!("SAVEPOINT a; {GUARD}; ROLLBACK TO a")),
        (UNGUARDED, format!("SAVEPOINT a; SAVEPOINT b; {GUARD}; RELEASE b; ROLLBACK TO a")),
        (UNGUARDED, format!("{GUARD}; COMMIT AND CHAIN")),
        (OK, format!("SAVEPOINT a; {GUARD}")),
        (OK, format!("SAVEPOINT a; {GUARD}; RELEASE a; SAVEPOINT b")),
        (OK, format!("{GUARD}; SAVEPOINT a; {GUARD}; ROLLBACK TO a")),
        // PostgreSQL caches only 64 subtransaction ids for each session.
        (OK, format!("SAVEPOINT a; {GUARD}; RELEASE a;").repeat(100)),
    ] {
        expect_under(client, &[], expected, &format!("{before}; {INSERT}"));
    }
    expect(client, OK, &format!("WITH guard AS ({GUARD}) INSERT INTO invoices SELECT 2 FROM guard"));

    // The other transaction has a later id, like a savepoint of ours.
    let other = &mut Postgresql::at(url).open();
    for (then, finally) in
        [("SELECT 1", "COMMIT"), ("COMMIT", "SELECT 1"), ("PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'")]
    {
        expect(client, OK, "BEGIN; SELECT pg_current_xact_id()");
        expect(other, OK, &format!("BEGIN; {GUARD}; {INSERT}; {then}"));
        expect(client, UNGUARDED, "UPDATE invoices SET paid = true WHERE customer = 42");
        expect(client, OK, "ROLLBACK");
        expect(other, OK, finally);
    }
}

#[test]
fn a_lock_per_row_covers_the_old_and_the_new_value() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    assert_needs(client, &["stock/c"], "INSERT INTO stock VALUES ('c')");
    assert_needs(client, &["stock/a"], "UPDATE stock SET count = 2 WHERE sku = 'a'");
    assert_needs(client, &["stock/a", "stock/c"], "UPDATE stock SET sku = 'c' WHERE sku = 'a'");
    assert_needs(client, &["stock/a", "stock/b"], "DELETE FROM stock");
    for write in ["TRUNCATE stock", "INSERT INTO stock VALUES (NULL)", "UPDATE stock SET sku = NULL"] {
        expect_under(client, &["stock/", "stock/a", "stock/b"], UNGUARDED, write);
    }

    expect(
        client,
        OK,
        "CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.sku = upper(NEW.sku); RETURN NEW; END $$;
         CREATE TRIGGER z_last BEFORE INSERT ON stock FOR EACH ROW EXECUTE FUNCTION shout()",
    );
    expect_under(client, &["stock/c"], UNGUARDED, "INSERT INTO stock VALUES ('c')");
    expect_under(client, &["stock/C"], OK, "INSERT INTO stock VALUES ('c')");

    expect(client, OK, "ALTER TABLE stock RENAME sku TO item; ALTER TABLE stock RENAME TO items");
    assert_needs(client, &["stock/a"], "DELETE FROM items WHERE item = 'a'");
    expect(client, "2BP01", "ALTER TABLE items DROP item");
}

#[test]
fn lock_names_do_not_depend_on_quoting_or_on_session_settings() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(client, OK, "SET DateStyle = German; SET TimeZone = 'Asia/Tokyo'; SET bytea_output = escape");
    let uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";
    for (column_type, value, name) in [
        ("bigint", "9007199254740993", "9007199254740993"),
        ("uuid", uuid, uuid),
        ("char(5)", "é", "é"),
        ("date", "2030-01-02", "2030-01-02"),
        ("timestamptz", "2030-01-02 09:00", "2030-01-02 00:00:00+00"),
        ("bytea", "A", "\\x41"),
    ] {
        let table = r#""It's a ""%s"".Table""#;
        expect(client, OK, &format!(r#"CREATE TABLE {table} ("Key's ""%I" {column_type})"#));
        expect(client, OK, &format!(r#"SELECT holdfast_protect($${table}$$, $$it's\%L/$$, $$Key's "%I$$)"#));
        assert_needs(
            client,
            &[&format!("it's\\%L/{name}")],
            &format!("INSERT INTO {table} VALUES ('{value}')"),
        );
        expect(client, OK, &format!("DROP TABLE {table}"));
    }
}

#[test]
fn lock_names_do_not_depend_on_the_collation_of_their_column() {
    let Some(mut server) = PrivatePostgres::start() else { return };
    let (url, mut client) = shop(&server);
    expect(
        &mut client,
        OK,
        "CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
         CREATE TABLE jobs (name text COLLATE any_case);
         INSERT INTO jobs VALUES ('a');
         SELECT holdfast_protect('jobs', '', 'name')",
    );
    let check = |client: &mut Client| {
        let write = "SELECT holdfast_guard(name, 7) FROM jobs; UPDATE jobs SET name = name";
        expect(client, OK, write);
        expect(client, "STALE", "SELECT holdfast_guard(name, 6) FROM jobs");
        expect(client, UNGUARDED, &format!("{write}; INSERT INTO jobs VALUES ('A')"));
    };
    check(&mut client);
    expect(&mut client, OK, "VACUUM FREEZE");
    server.restart_at_transaction((1 << 32) + 100_000);
    check(&mut Postgresql::at(&url).open());
}

#[test]
fn partitions_and_inheritance_children_are_protected() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(
        client,
        OK,
        "CREATE TABLE parts (id int, note text) PARTITION BY RANGE (id);
         CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10) PARTITION BY RANGE (id);
         CREATE TABLE lowest PARTITION OF low DEFAULT;
         CREATE TABLE child () INHERITS (stock);
         INSERT INTO parts VALUES (1);
         INSERT INTO child VALUES ('c');
         SELECT holdfast_protect('lowest', 'replaced'), holdfast_protect('parts', 'job');
         CREATE TABLE later (note text, id int);
         ALTER TABLE parts ATTACH PARTITION later FOR VALUES FROM (10) TO (20)",
    );
    for write in
        ["DELETE FROM lowest", "TRUNCATE lowest", "TRUNCATE parts", "INSERT INTO later (id) VALUES (11)"]
    {
        assert_needs(client, &["job"], write);
    }
    expect(
        client,
        OK,
        "SELECT holdfast_protect('parts', 'part/', 'id'), holdfast_protect('stock', 'stock/', 'sku')",
    );
    assert_needs(client, &["part/1", "part/11"], "UPDATE parts SET id = 11");
    assert_needs(client, &["part/11"], "INSERT INTO later (id) VALUES (11)");
    assert_needs(client, &["stock/c"], "DELETE FROM child");
    assert_needs(client, &["stock/c"], "DELETE FROM stock WHERE sku = 'c'");
    for table in ["later", "lowest", "child"] {
        expect(client, UNGUARDED, &format!("TRUNCATE {table}"));
    }
    expect_under(client, &[], OK, "ALTER TABLE parts DISABLE TRIGGER holdfast_delete; DELETE FROM parts");
    expect(client, "2BP01", "SELECT holdfast_unprotect('later')");
    expect(client, OK, "ALTER TABLE parts DETACH PARTITION later; INSERT INTO later (id) VALUES (11)");
    expect(client, UNGUARDED, "TRUNCATE later");
    expect(client, OK, "SELECT holdfast_unprotect('later'); TRUNCATE later");
    expect(client, OK, "SELECT holdfast_unprotect('parts'); DELETE FROM lowest; TRUNCATE parts");
}

#[test]
fn a_table_accepts_only_the_guard_of_the_schema_that_protected_it() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    let install = |schema: &str| {
        format!("CREATE SCHEMA {schema}; SET search_path = {schema}; {}", text("guards/postgresql.sql"))
    };
    expect(client, OK, &install("billing"));
    expect(client, OK, "SELECT holdfast_protect('public.invoices', 'job')");
    // A new schema takes over the name, so a function that was still bound to that name would use the wrong fences.
    expect(client, OK, &format!(r#"ALTER SCHEMA billing RENAME TO "Bill's"; {}"#, install("billing")));
    expect(
        client,
        OK,
        r#"CREATE ROLE writer;
           GRANT USAGE ON SCHEMA billing, "Bill's" TO writer;
           GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA public, billing, "Bill's" TO writer;
           REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA "Bill's" FROM PUBLIC;
           GRANT EXECUTE ON FUNCTION "Bill's".holdfast_guard, "Bill's".holdfast_require_guard TO writer;
           SET ROLE writer;
           CREATE TEMP TABLE holdfast_fences (lock_name text, fence bigint)"#,
    );
    let write = "UPDATE public.invoices SET paid = true";
    for search_path in ["''", "public", "billing"] {
        expect(client, OK, &format!("SET search_path = {search_path}"));
        for (expected, before) in [
            (UNGUARDED, "SELECT public.holdfast_guard('job', 7), billing.holdfast_guard('job', 7)"),
            (UNGUARDED, "INSERT INTO holdfast_fences VALUES ('job', 7)"),
            (OK, r#"SELECT "Bill's".holdfast_guard('job', 7)"#),
        ] {
            expect(client, expected, &format!("{before}; {write}"));
        }
    }
    expect(client, "42501", "SELECT public.holdfast_unprotect('public.invoices')");
}

#[test]
fn a_cascade_needs_the_permissions_of_the_tables_owner() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(client, OK, "CREATE ROLE migrator; ALTER TABLE invoices OWNER TO migrator");
    expect_under(client, &["nightly-invoices"], "42501", "DELETE FROM customers");
    expect(client, OK, "GRANT SELECT, INSERT, UPDATE ON holdfast_fences TO migrator");
    assert_needs(client, &["nightly-invoices"], "DELETE FROM customers");
}

#[test]
fn protection_survives_maintenance_and_a_restore() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (url, client) = &mut shop(&server);
    for (code, arguments) in [
        ("22023", "'stock', NULL"),
        ("22023", "'stock', ''"),
        ("22023", "NULL, 'job'"),
        ("42703", "'stock', 'stock/', 'SKU'"),
        ("42P01", "'missing', 'job'"),
    ] {
        expect(client, code, &format!("SELECT holdfast_protect({arguments})"));
    }
    expect(client, OK, &example(TABLES_GUIDE, "DISABLE TRIGGER"));
    expect(client, OK, "SELECT holdfast_unprotect('stock'); ALTER TABLE stock ALTER sku TYPE varchar(9)");
    expect(client, OK, &example(GUIDE, "holdfast_protect"));
    expect(client, OK, &text("guards/postgresql.sql"));
    expect(client, OK, GUARD);

    let dump = succeeded(server.program("pg_dump").arg(&*url).output().unwrap());
    let copy = server.new_database("copy");
    succeeded(run_with_input(server.program("psql").args(["-X", "-v", "ON_ERROR_STOP=1", &copy]), &dump));
    for client in [client, &mut Postgresql::at(&copy).open()] {
        assert_eq!(client.numbers("SELECT count(*) FROM invoices WHERE paid"), [1]);
        assert_needs(client, &["nightly-invoices"], "UPDATE invoices SET paid = false");
        assert_needs(client, &["stock/a", "stock/b"], "DELETE FROM stock");
    }
}

#[test]
fn the_recipe_for_a_manual_change_works_with_deferred_constraints() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    // Django declares all of its foreign keys like this.
    let deferred = "ALTER TABLE invoices ADD payer int REFERENCES customers DEFERRABLE INITIALLY DEFERRED";
    expect(client, OK, deferred);
    expect(client, OK, &example(TABLES_GUIDE, "DISABLE TRIGGER").replace("paid = true", "payer = 1"));
    assert_eq!(client.numbers("SELECT count(*) FROM invoices WHERE payer = 1"), [1]);
    expect(client, UNGUARDED, "UPDATE invoices SET payer = 2");
}

#[test]
fn a_frozen_fence_from_before_a_wraparound_is_not_mistaken_for_a_guard() {
    let Some(mut server) = PrivatePostgres::start() else { return };
    let (url, mut client) = shop(&server);
    expect(&mut client, OK, GUARD);
    let frozen = client.numbers("SELECT xmin::text::bigint FROM holdfast_fences")[0];
    expect(&mut client, OK, "VACUUM FREEZE");
    let next_epoch = (1 << 32) + frozen;
    server.restart_at_transaction(u64::try_from(next_epoch - 2).unwrap());
    let open = || Postgresql::at(&url).open();
    let begin = |client: &mut Client, id: i64| {
        expect(client, OK, "BEGIN");
        assert_eq!(client.numbers("SELECT pg_current_xact_id()::text::bigint"), [id]);
    };

    // The row's xmin looks like a future id, then like that of another open transaction, and then like our own.
    let (mut first, mut second, mut same_id) = (open(), open(), open());
    begin(&mut first, next_epoch - 2);
    expect(&mut first, UNGUARDED, INSERT);
    begin(&mut second, next_epoch - 1);
    begin(&mut same_id, next_epoch);
    for (client, other_lock) in [(&mut second, "nightly"), (&mut same_id, "Nightly-invoices")] {
        for before in [
            "SELECT 1".to_owned(),
            "SET track_counts = off".to_owned(),
            format!("SELECT holdfast_guard('{other_lock}', 7)"),
            format!("SAVEPOINT b; {GUARD}; ROLLBACK TO b"),
        ] {
            expect(client, UNGUARDED, &format!("SAVEPOINT a; {before}; {INSERT}"));
            expect(client, OK, "ROLLBACK TO a");
        }
        expect(client, OK, &format!("{GUARD}; {INSERT}; ROLLBACK TO a"));
    }

    for before in ["", "SAVEPOINT a;", "SET track_counts = off;"] {
        expect_under(&mut open(), &[], OK, &format!("{before} {GUARD}; {INSERT}"));
    }
    let grants = "CREATE ROLE writer; GRANT SELECT, INSERT, UPDATE ON holdfast_fences, stock TO writer";
    let guards = "SELECT holdfast_guard('stock/' || sku, 7) FROM generate_series(1, 1000) AS sku";
    let writes = "INSERT INTO stock SELECT generate_series(1, 1000)";
    expect(&mut open(), OK, &format!("{grants}; SET ROLE writer; {guards}; {guards}; {writes}"));
}

#[test]
fn a_guard_counts_in_a_savepoint_whose_id_has_wrapped_around() {
    let Some(mut server) = PrivatePostgres::start() else { return };
    let (url, mut client) = shop(&server);
    expect(&mut client, OK, "VACUUM FREEZE");
    server.restart_at_transaction((1 << 32) - 1);
    let client = &mut Postgresql::at(&url).open();
    expect(client, OK, &format!("BEGIN; SAVEPOINT a; {GUARD}; RELEASE a; {INSERT}; COMMIT"));
    assert_eq!(client.numbers("SELECT xmin::text::bigint FROM holdfast_fences"), [3]);
    expect(client, UNGUARDED, INSERT);
}

#[test]
fn checking_many_locks_never_scans_the_table_of_fences() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(client, OK, GUARD);
    expect(client, OK, "ANALYZE holdfast_fences");
    let scans = "SELECT pg_stat_get_xact_numscans('holdfast_fences'::regclass)";
    expect(client, OK, "BEGIN");
    let before = client.numbers(scans);
    expect(client, OK, "SELECT holdfast_guard('stock/' || sku, 7) FROM generate_series(1, 100) AS sku");
    expect(client, OK, "INSERT INTO stock SELECT generate_series(1, 100)");
    assert_eq!(client.numbers(scans), before);
}

#[test]
fn clients_that_share_a_connection_through_pgbouncer_do_not_share_a_guard() {
    let Some(server) = PrivatePostgres::start() else { return };
    shop(&server);
    let Some(pool) = PrivatePgbouncer::start(&server) else { return };
    let [holder, other] = &mut [(); 2].map(|()| Client::connect(&pool.url("shop"), NoTls).unwrap());
    for statement in ["BEGIN", GUARD, INSERT, "COMMIT", GUARD] {
        expect(holder, OK, statement);
    }
    expect(other, UNGUARDED, INSERT);
    expect(holder, UNGUARDED, INSERT);
    expect(other, OK, &format!("{}; {INSERT}", GUARD.replace('7', "8")));
    expect(holder, "STALE", &format!("{GUARD}; {INSERT}"));
}

#[test]
fn a_protected_table_rejects_the_stale_update_from_which_an_orm_omits_the_fence() {
    let Some(server) = PrivatePostgres::start() else { return };
    let (_, client) = &mut shop(&server);
    expect(
        client,
        OK,
        "CREATE TABLE reports (id bigint PRIMARY KEY, body text); INSERT INTO reports VALUES (1, 'first')",
    );
    expect(client, OK, &template(&text("guards/postgresql.sql")));
    expect(client, OK, "SELECT holdfast_protect('reports', 'job')");
    let url = format!("postgresql+psycopg2://tests@/shop?host={}", server.socket_directory().display());
    run_sqlalchemy_app("write_twice", &url, &[]);
}
