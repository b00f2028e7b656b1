DO $install$
BEGIN

CREATE TABLE IF NOT EXISTS holdfast_fences (
    lock_name text COLLATE "C" PRIMARY KEY,
    fence bigint NOT NULL CHECK (fence > 0)
);

CREATE OR REPLACE FUNCTION holdfast_guard(guarded_lock text, claimed bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    newest bigint;
    digest text COLLATE "C";
    setting text;
BEGIN
    INSERT INTO holdfast_fences AS known (lock_name, fence) VALUES (guarded_lock, claimed)
    ON CONFLICT (lock_name) DO UPDATE SET fence = excluded.fence WHERE known.fence <= excluded.fence;
    IF NOT FOUND THEN
        SELECT known.fence INTO newest FROM holdfast_fences AS known WHERE known.lock_name = guarded_lock;
        RAISE EXCEPTION 'stale fence: % is lower than %, the highest fence seen for this lock', claimed, newest
            USING ERRCODE = 'STALE';
    END IF;

    IF txid_current() > 2147483647 AND current_setting('server_version_num')::int >= 130000 THEN
        digest := encode(sha256(convert_to(format('%I.%s', current_schema(), guarded_lock), getdatabaseencoding())), 'hex');
        setting := 'holdfast.guarded_' || left(digest, 2);
        PERFORM set_config(setting, concat(replace(current_setting(setting, true), digest, ''), digest), true);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION holdfast_require_guard(written_table regclass, lock_prefix text, lock_suffix anyelement)
RETURNS boolean LANGUAGE plpgsql
SET DateStyle = 'ISO' SET TimeZone = 'GMT' SET bytea_output = 'hex'
SET enable_seqscan = off
AS $$
DECLARE
    required_lock text := lock_prefix || lock_suffix::text;
    own_xid bigint := pg_current_xact_id()::text::bigint;
    distance bigint;
    is_guarded boolean;
    digest text COLLATE "C";
BEGIN
    IF required_lock IS NULL THEN
        RAISE EXCEPTION 'unguarded write to %: the row has no lock, because its lock column is NULL', written_table
            USING ERRCODE = 'GUARD', HINT = 'Set the column, and call holdfast_guard for the lock of that value.';
    END IF;

    SELECT (known.xmin::text::bigint - own_xid) & 4294967295 INTO distance
    FROM holdfast_fences AS known WHERE known.lock_name = required_lock COLLATE "C";
    is_guarded := distance = 0;

    IF distance BETWEEN 1 AND 2147483647 THEN
        BEGIN
            is_guarded := pg_xact_status((own_xid + distance)::text::xid8) = 'in progress';
        EXCEPTION WHEN invalid_parameter_value THEN
            is_guarded := false; -- The id has not been issued yet, so this is a frozen row from long ago.
        END;
    END IF;

    IF is_guarded AND own_xid > 2147483647 THEN
        digest := encode(sha256(convert_to(format('%I.%s', current_schema(), required_lock), getdatabaseencoding())), 'hex');
        is_guarded := strpos(current_setting('holdfast.guarded_' || left(digest, 2), true), digest) > 0;
    END IF;

    IF is_guarded THEN
        RETURN true;
    END IF;
    RAISE EXCEPTION 'unguarded write to %: call %.holdfast_guard(%, fence) first, in the same transaction',
        written_table, quote_ident(current_schema()), quote_literal(required_lock)
        USING ERRCODE = 'GUARD',
            HINT = 'Pass the fencing token of your hold on that lock. A call does not count if it ran with autocommit, '
                'failed, or was rolled back to a savepoint.';
END
$$;

CREATE OR REPLACE FUNCTION holdfast_reject_write() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'unguarded write to %: % cannot check a lock per row, so call holdfast_guard for each row and use DELETE',
        TG_RELID::regclass, TG_OP USING ERRCODE = 'GUARD';
END
$$;

CREATE OR REPLACE FUNCTION holdfast_table_tree(root regclass) RETURNS SETOF regclass
LANGUAGE sql STABLE AS $$
    WITH RECURSIVE tree (member) AS (
        SELECT root::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = member
    )
    SELECT member::regclass FROM tree
$$;

CREATE OR REPLACE FUNCTION holdfast_unprotect(protected_table regclass) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    existing record;
BEGIN
    FOR existing IN
        SELECT tgname, member
        FROM holdfast_table_tree(protected_table) AS member
        JOIN pg_trigger ON tgrelid = member
        JOIN pg_proc ON pg_proc.oid = tgfoid AND proname = 'holdfast_reject_write'
        WHERE tgparentid = 0 OR member = protected_table
    LOOP
        EXECUTE format('DROP TRIGGER %I ON %s', existing.tgname, existing.member);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION holdfast_protect(protected_table regclass, lock_name text, lock_column text DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    member regclass;
    event text;
    row_versions text[];
    condition text;
BEGIN
    IF current_setting('server_version_num')::int < 130000 THEN
        RAISE EXCEPTION 'holdfast_protect needs PostgreSQL 13 or later' USING ERRCODE = 'feature_not_supported';
    END IF;
    IF protected_table IS NULL OR lock_name IS NULL OR (lock_name = '' AND lock_column IS NULL) THEN
        RAISE EXCEPTION 'holdfast_protect needs a table and a lock name' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF lock_column IS NOT NULL AND NOT EXISTS (
        SELECT FROM pg_attribute WHERE attrelid = protected_table AND attname = lock_column::name AND attnum > 0
    ) THEN
        RAISE EXCEPTION 'the table % has no column %', protected_table, quote_ident(lock_column)
            USING ERRCODE = 'undefined_column', HINT = 'Pass the exact name of the column, without double quotes.';
    END IF;

    PERFORM holdfast_unprotect(protected_table);
    FOR member IN SELECT holdfast_table_tree(protected_table) LOOP
        FOREACH event IN ARRAY ARRAY['insert', 'update', 'delete', 'truncate'] LOOP
            CONTINUE WHEN event <> 'truncate' AND member <> protected_table
                AND (SELECT relispartition FROM pg_class WHERE oid = member);

            IF lock_column IS NULL THEN
                condition := format('holdfast_require_guard(%L, %L, text %L)', member, lock_name, '');
            ELSIF event = 'truncate' THEN
                condition := 'false';
            ELSE
                row_versions := CASE event WHEN 'insert' THEN '{NEW}' WHEN 'update' THEN '{OLD,NEW}' ELSE '{OLD}' END;
                SELECT string_agg(format('holdfast_require_guard(%L, %L, %s.%I)', member, lock_name, version, lock_column), ' AND ')
                INTO condition FROM unnest(row_versions) AS version;
            END IF;
            EXECUTE format(
                'CREATE TRIGGER %I %s %s ON %s FOR EACH %s WHEN (NOT (%s)) EXECUTE FUNCTION holdfast_reject_write()',
                'holdfast_' || event, CASE event WHEN 'truncate' THEN 'BEFORE' ELSE 'AFTER' END, event, member,
                CASE event WHEN 'truncate' THEN 'STATEMENT' ELSE 'ROW' END, condition
            );
        END LOOP;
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

DECLARE
    routine record;
BEGIN
    FOR routine IN
        SELECT nspname AS schema_name, proname, signature, pg_has_role(proowner, 'USAGE') AS is_ours
        FROM pg_proc
        JOIN pg_namespace ON pg_namespace.oid = pronamespace
        JOIN pg_class ON relnamespace = pronamespace AND relname = 'holdfast_fences'
        JOIN unnest(ARRAY[
            'holdfast_guard(text, bigint)', 'holdfast_require_guard(regclass, text, anyelement)', 'holdfast_reject_write()',
            'holdfast_table_tree(regclass)', 'holdfast_unprotect(regclass)', 'holdfast_protect(regclass, text, text)'
        ]) AS signature ON signature = format('%s(%s)', proname, oidvectortypes(proargtypes))
    LOOP
        IF routine.is_ours AND has_schema_privilege(routine.schema_name, 'USAGE') THEN
            EXECUTE format('ALTER FUNCTION %1$I.%2$s SET search_path = %1$I, pg_temp', routine.schema_name, routine.signature);
        END IF;
        IF routine.proname = 'holdfast_guard' AND routine.schema_name <> current_schema() THEN
            RAISE WARNING 'the schema % has another holdfast_guard, which tracks fences separately', routine.schema_name
                USING HINT = 'All writers of one lock must call the same guard: specify its schema in the call.';
        END IF;
    END LOOP;
END;

END
$install$;
