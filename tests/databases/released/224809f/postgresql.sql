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
        RAISE EXCEPTION 'stale fence: % is older than %, which has been here since', claimed, newest
            USING ERRCODE = 'STALE';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION holdfast_guard_row() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF COALESCE(NEW.fence < OLD.fence, TRUE) THEN
        RAISE EXCEPTION 'stale fence: % is older than %, which has been here since', NEW.fence, OLD.fence
            USING ERRCODE = 'STALE';
    END IF;
    RETURN NEW;
END
$$;

COMMIT;
