BEGIN;

CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name text COLLATE "C" PRIMARY KEY,
    fence bigint NOT NULL CHECK (fence > 0)
);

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

DO $$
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
END
$$;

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

COMMIT;
