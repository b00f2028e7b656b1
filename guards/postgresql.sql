-- Fence guards for PostgreSQL. Run this file in the schema that contains the tables to protect:
--
--   psql -d DATABASE -f postgresql.sql
--
-- You can also use the file as a migration. See docs/guide/fencing.md for usage and guarantees. A stale fencing token raises
-- an error with SQLSTATE 'STALE'.
--
-- The file is a single statement, so it is atomic with or without a surrounding transaction. That matters because
-- CREATE OR REPLACE clears a function's search_path, and no caller may see the function before it is set again.

DO $install$
BEGIN

-- The highest fence seen for each lock. Fences of different locks are not comparable.
CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name text COLLATE "C" PRIMARY KEY,
    fence bigint NOT NULL CHECK (fence > 0)
);

-- Fails if a higher fence has been seen for this lock. Call it first in the transaction:
--
--   BEGIN;
--   SELECT holdfast_guard('nightly-invoices', 7);
--   ... the writes ...
--   COMMIT;
--
-- The lock's row stays locked until the transaction ends, so the writes either commit before a newer holder passes the guard,
-- or do not commit at all.
CREATE OR REPLACE FUNCTION holdfast_guard(guarded_lock text, claimed bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    newest bigint;
BEGIN
    INSERT INTO holdfast_fences AS known (lock_name, fence) VALUES (guarded_lock, claimed)
    ON CONFLICT (lock_name) DO UPDATE SET fence = excluded.fence WHERE known.fence <= excluded.fence;
    IF NOT FOUND THEN
        SELECT known.fence INTO newest FROM holdfast_fences AS known WHERE known.lock_name = guarded_lock;
        RAISE EXCEPTION 'stale fence: % is lower than %, the highest fence seen for this lock', claimed, newest
            USING ERRCODE = 'STALE';
    END IF;
END
$$;

-- Binds each guard to the table of its own schema, whatever the caller's search_path. This also repairs the guards that
-- an older version of this file made in other schemas.
DECLARE
    guard record;
BEGIN
    FOR guard IN
        SELECT nspname AS schema_name, pg_has_role(proowner, 'USAGE') AS is_ours
        FROM pg_proc
        JOIN pg_namespace ON pg_namespace.oid = pronamespace
        JOIN pg_class ON relnamespace = pronamespace AND relname = 'holdfast_fences'
        WHERE proname = 'holdfast_guard' AND oidvectortypes(proargtypes) = 'text, bigint'
    LOOP
        IF guard.is_ours AND has_schema_privilege(guard.schema_name, 'USAGE') THEN
            -- Unless pg_temp is named last, a temporary table would come first.
            EXECUTE format('ALTER FUNCTION %1$I.holdfast_guard(text, bigint) SET search_path = %1$I, pg_temp', guard.schema_name);
        END IF;
        IF guard.schema_name <> current_schema() THEN
            RAISE WARNING 'the schema % has another holdfast_guard, which tracks fences separately', guard.schema_name
                USING HINT = 'All writers of one lock must call the same guard: specify its schema in the call.';
        END IF;
    END LOOP;
END;

-- Alternative: store the fence in the protected row. Each row must belong to one lock and never be deleted.
-- Give the table a column and a trigger (here, as an example, the table `reports`):
--
--     ALTER TABLE reports ADD COLUMN fence bigint NOT NULL DEFAULT 0;
--     CREATE TRIGGER reports_fence BEFORE UPDATE ON reports FOR EACH ROW EXECUTE FUNCTION holdfast_guard_row();
--
-- Every update must set the fence. Without the trigger, check it in WHERE and treat zero updated rows as a rejection:
--
--   UPDATE reports SET body = $1, fence = $2 WHERE id = $3 AND fence <= $2;
CREATE OR REPLACE FUNCTION holdfast_guard_row() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF COALESCE(NEW.fence < OLD.fence, TRUE) THEN
        RAISE EXCEPTION 'stale fence: % is lower than %, the highest fence seen for this row', NEW.fence, OLD.fence
            USING ERRCODE = 'STALE';
    END IF;
    RETURN NEW;
END
$$;

END
$install$;
