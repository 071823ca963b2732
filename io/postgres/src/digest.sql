-- Any change of a catalog row gives it a later xmin. This runs before every commit of a mirror.
SELECT pg_current_snapshot(), concat(count(*), ' ', sum(hashtextextended(version, 0)))
FROM (
    SELECT concat(c.oid, ' ', c.xmin, m.link) FROM members m JOIN pg_class c USING (oid)
    UNION ALL SELECT a.xmin::text FROM pg_attribute a WHERE a.attnum > 0
        AND a.attrelid = ANY (ARRAY(SELECT oid FROM roots UNION ALL SELECT oid FROM pg_class WHERE relkind = 'c'))
    UNION ALL SELECT i.xmin::text FROM members m JOIN pg_index i ON i.indrelid = m.oid
    UNION ALL SELECT xmin::text FROM pg_enum
    UNION ALL SELECT version FROM publication
    UNION ALL SELECT r.oid::text FROM publication p JOIN pg_publication_rel r ON r.prpubid = p.oid
    UNION ALL SELECT oid::text FROM published_schemas
) AS versions (version)
