CREATE SEQUENCE tickets START WITH 100 INCREMENT BY 5;
CREATE TABLE typed (
    id UUID PRIMARY KEY,
    n INT NOT NULL CHECK (n > 0),
    doc JSON,
    numbers INT[],
    words TEXT[],
    point STRUCT(x INT, y TEXT),
    counts MAP(TEXT, INT),
    mood ENUM('sad', 'it''s ok', 'happy') DEFAULT 'happy',
    span INTERVAL,
    seen TIMESTAMPTZ,
    price DECIMAL(9,2) DEFAULT 1.50,
    bytes BLOB,
    twice BIGINT AS (n * 2)
);
INSERT INTO typed (id, n, doc, numbers, words, point, counts, mood, span, seen, bytes) VALUES
    ('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 1, '{"a": [1, null], "b": "é"}', [10, NULL, 30], ['x', 'y"z'], {'x': 1, 'y': 'one'},
     '{"k": 2}', 'it''s ok', INTERVAL '1 month 2 days 3 hours', '2024-03-31 01:30:00+02', X'00ff'),
    ('B1FFCD00-0000-4000-8000-000000000002', 2, 'null', [], NULL, NULL, NULL, 'sad', INTERVAL '-90 minutes', '1969-12-31 23:59:59.5Z', NULL);
INSERT INTO typed (id, n) SELECT CAST('00000000-0000-4000-8000-0000000000' || i AS UUID), i FROM generate_series(10, 19) g(i);
CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, ticket BIGINT DEFAULT nextval('tickets'), note TEXT, size INT, gone INT);
INSERT INTO orders (note, size) VALUES ('first', 1), ('second', 2), ('deleted', 3);
ALTER TABLE orders DROP COLUMN gone;
ALTER TABLE orders ADD COLUMN added INT DEFAULT 7;
ALTER TABLE orders ALTER size TYPE BIGINT;
DELETE FROM orders WHERE note = 'deleted';
CREATE REFERENCE TABLE sizes (size BIGINT PRIMARY KEY, name TEXT);
INSERT INTO sizes VALUES (1, 'small'), (2, 'large');
CREATE VIEW labelled AS SELECT * FROM orders JOIN sizes USING (size);
CREATE DATABASE shop;
CREATE DATABASE unused;
CREATE TABLE shop.items (id SERIAL, name VARCHAR(10));
INSERT INTO shop.items (name) VALUES ('pen');
