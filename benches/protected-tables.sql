-- Compares the server's CPU time for writes to protected and unprotected tables. Run it as a superuser, in an empty
-- database of a PostgreSQL server on Linux. It leaves nothing behind.
--
--   psql -q -d DATABASE -f benches/protected-tables.sql

\set ON_ERROR_STOP on
BEGIN;
\ir ../guards/postgresql.sql

-- The kernel updates this counter when the process sleeps.
CREATE FUNCTION cpu_ns() RETURNS bigint LANGUAGE sql AS $$
    SELECT pg_sleep(0.001);
    SELECT split_part(pg_read_file('/proc/self/schedstat', 0, 100), ' ', 1)::bigint;
$$;

CREATE FUNCTION cost_ns(writes text, is_protected boolean) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    started_ns bigint;
    spent_ns bigint;
BEGIN
    CREATE TABLE a (id int PRIMARY KEY, name text);
    CREATE TABLE b (LIKE a INCLUDING ALL);
    CREATE TABLE per_row (LIKE a INCLUDING ALL);
    CREATE TABLE no_index (LIKE a);
    IF is_protected THEN
        PERFORM holdfast_protect('a', '1'), holdfast_protect('b', '2'), holdfast_protect('no_index', '1'),
            holdfast_protect('per_row', '', 'name');
    END IF;
    started_ns := cpu_ns();
    EXECUTE writes;
    spent_ns := cpu_ns() - started_ns;
    DROP TABLE a, b, per_row, no_index;
    RETURN spent_ns;
END
$$;

DO $$ BEGIN PERFORM holdfast_guard(name::text, 1) FROM generate_series(0, 99) AS name; END $$;

SELECT workload, round(sum(cost_ns(writes, true)) / sum(cost_ns(writes, false)), 1) AS ratio
FROM generate_series(1, 20) AS run, (VALUES
    ('bulk', 'INSERT INTO a SELECT generate_series(1, 20000), 1'),
    ('bulk, no index', 'INSERT INTO no_index SELECT generate_series(1, 20000), 1'),
    ('bulk, two tables',
        'WITH added AS (INSERT INTO a SELECT generate_series(1, 10000), 1 RETURNING *) INSERT INTO b TABLE added'),
    ('single rows, two tables', (
        SELECT string_agg(format('INSERT INTO a VALUES (%1$s, 1); INSERT INTO b VALUES (%1$s, 1)', id), ';')
        FROM generate_series(1, 500) AS id)),
    ('lock per row, same lock', 'INSERT INTO per_row SELECT generate_series(1, 10000), 1'),
    ('lock per row, changing locks', 'INSERT INTO per_row SELECT id, id % 100 FROM generate_series(1, 10000) AS id')
) AS workloads (workload, writes)
GROUP BY workload ORDER BY workload;

ROLLBACK;
