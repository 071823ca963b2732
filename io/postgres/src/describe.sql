-- One row for each table, and a last one for their types. It reads only catalogs, so it follows the snapshot of its transaction.
, parts (oid, part) AS NOT MATERIALIZED (
    SELECT oid, typbasetype FROM pg_type
    UNION ALL SELECT oid, typelem FROM pg_type
    UNION ALL SELECT t.oid, a.atttypid FROM pg_type t JOIN pg_attribute a ON a.attrelid = t.typrelid AND a.attnum > 0
    UNION ALL SELECT unnest(ARRAY[rngtypid, rngmultitypid]), rngsubtype FROM pg_range
), types (oid) AS (
    SELECT a.atttypid FROM roots r JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum > 0
    UNION SELECT p.part FROM types t JOIN parts p USING (oid)
), trees AS (
    SELECT m.root, array_agg(m.oid) FILTER (WHERE c.relkind <> 'p') AS leaves, json_agg(json_build_object(
        'id', c.oid::int8,
        'is_leaf', c.relkind <> 'p',
        'is_logged', c.relkind <> 'f' AND c.relpersistence = 'p',
        'file', c.relfilenode || m.link,
        'rows', c.reltuples,
        'is_unused', CASE WHEN c.relispartition AND c.relfilenode = c.oid AND c.relpages = 0 THEN pg_relation_size(c.oid) END IS NOT DISTINCT FROM 0,
        'identity', c.relreplident,
        'key', ARRAY(
            SELECT a.attname FROM pg_index i, unnest(i.indkey) WITH ORDINALITY AS k (attnum, position), pg_attribute a
            WHERE i.indrelid = c.oid AND i.indimmediate AND i.indisvalid AND k.position <= i.indnkeyatts
                AND CASE c.relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END
                AND a.attrelid = c.oid AND a.attnum = k.attnum
            ORDER BY k.position))) AS members
    FROM members m JOIN pg_class c USING (oid) GROUP BY m.root
)
SELECT json_build_object(
    'id', r.oid::int8,
    'name', r.relname,
    'is_partitioned', r.relkind = 'p',
    'last_number', r.relnatts,
    'is_owner', pg_has_role(r.relowner, 'USAGE'),
    'is_readable', has_any_column_privilege(r.oid, 'SELECT') AND NOT row_security_active(r.oid),
    'members', t.members,
    'publication', (
        SELECT json_build_object(
            'is_own', p.is_own,
            -- Unless a table is listed, a rewrite may have been SET UNLOGGED and back.
            'version', CASE WHEN l.oid IS NOT NULL THEN concat_ws(' ', p.oid, p.version, l.oid)
                WHEN p.puballtables OR s.oid IS NOT NULL THEN concat_ws(' ', p.oid, p.version, s.oid, r.relfilenode) END,
            'is_complete', p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate
                AND coalesce(to_jsonb(l) ->> 'prqual', to_jsonb(l) ->> 'prattrs') IS NULL,
            'uses_root', p.pubviaroot)
        FROM publication p
        LEFT JOIN pg_publication_rel l ON l.prpubid = p.oid AND l.prrelid = r.oid
        LEFT JOIN published_schemas s ON s.namespace = r.relnamespace),
    'columns', ARRAY(
        SELECT json_build_object(
            'number', a.attnum,
            'name', a.attname,
            'type_id', a.atttypid::int8,
            'modifier', a.atttypmod,
            'dimensions', a.attndims,
            'version', a.xmin::text,
            'generated', a.attgenerated::text,
            'initial', ARRAY(
                SELECT DISTINCT CASE WHEN l.atthasmissing THEN array_to_string(l.attmissingval, '') END
                FROM pg_attribute l WHERE l.attrelid = ANY (t.leaves) AND l.attname = a.attname))
        FROM pg_attribute a WHERE a.attrelid = r.oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum)
)::text, r.relname
FROM roots r JOIN trees t ON t.root = r.oid
UNION ALL
SELECT coalesce(json_object_agg(t.oid::int8, json_build_object(
    'base', CASE WHEN t.typtype = 'd' THEN json_build_array(t.typbasetype::int8, t.typtypmod) END,
    'element', CASE WHEN t.typoutput = 'array_out'::regproc AND t.typdelim = ',' THEN t.typelem::int8 END,
    'parts', ARRAY(SELECT p.part::int8 FROM parts p WHERE p.oid = t.oid AND p.part <> 0),
    'labels', ARRAY(
        SELECT replace(t.typoutput::text, 'varchar', 'text')
        UNION ALL SELECT concat(e.oid, ' ', e.xmin) FROM pg_enum e WHERE e.enumtypid = t.oid
        UNION ALL SELECT concat(t.oid, ': ', string_agg(a.attnum::text, ' ' ORDER BY a.attnum))
        FROM pg_attribute a WHERE a.attrelid = t.typrelid AND a.attnum > 0 AND NOT a.attisdropped HAVING count(*) > 0)
))::text, '{}'), NULL
FROM types JOIN pg_type t USING (oid)
ORDER BY 2 NULLS LAST
