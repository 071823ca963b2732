SELECT * FROM typed ORDER BY n;
SELECT n FROM typed WHERE id = 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11';
SELECT n FROM typed WHERE id = '00000000-0000-4000-8000-000000000013';
SELECT numbers[1] AS head, point.y AS y, doc ->> 'b' AS b, seen + span AS later FROM typed WHERE n = 1;
SELECT * FROM labelled ORDER BY id;
SELECT * FROM shop.items;
DESCRIBE typed;
