CREATE TABLE item (
  id serial PRIMARY KEY, n integer, small smallint, big bigint, price numeric(10, 2), ratio numeric,
  score double precision, weight real, name text, code varchar(8), fixed char(4), flag boolean, day date, clock time,
  seen timestamp, at timestamptz, span interval, doc jsonb, numbers integer[], tags text[], key uuid, data bytea
);
INSERT INTO item (n, small, big, price, ratio, score, weight, name, code, fixed, flag, day, clock, seen, at, span, doc,
  numbers, tags, key, data) VALUES
(2, 1, 5000000000, 10.00, 0.125, 0.1, 1.5, 'ab', 'ab', 'ab', true, '2024-03-01', '10:00', '2024-03-01 10:00:00',
  '2024-03-01T10:00:00Z', '1 day', '{"a": 1, "b": {"c": [1, "x"]}}', '{1,2,3}', '{a,b}',
  'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '\x00ff'),
(-7, -3, -12, -2.25, 3, -2.5, 0.1, 'Ab', 'a_b', 'Ab', false, '2024-02-29', '23:59:59.5', '2024-03-01 10:00:00.5',
  '2024-03-01 12:00:00+05', '24 hours', '[1, 2.50, {"a": null}]', '{2,NULL}', '{"b c",NULL}',
  '00000000-0000-0000-0000-000000000001', ''),
(NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
  NULL),
(0, 0, 0, 0, 0, 0, 0, '', '', '', false, '1999-12-31', '00:00', '1969-12-31 23:59:59.999999', '2024-03-31 00:30:00+00',
  '0', '{}', '{}', '{}', 'ffffffff-ffff-ffff-ffff-ffffffffffff', 'abc'),
(1, 32000, 7, 2.50, 2.5, 1e15, 16777216, 'b,c 10', ' x ', 'b', true, '2024-01-31', '12:00:00.000001',
  '2024-03-31 02:30:00', '2024-10-27 00:30:00.25+00', '1 mon -1 day +02:00:01.5', '"x"', '{7}', '{"", "\"q\""}', NULL,
  '\x5c'),
(2, 2, 123456789012, 10.00, 1234.5678, 2.5, -0.25, 'é*[', 'b', 'ab  ', NULL, '2024-12-30', '10:00', '2024-03-01',
  '2024-03-01 10:00:00.5+00', '-1 year 3 mons', '{"a": "é", "c": true}', '{3,2,1}', '{a}',
  'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', NULL),
(1000, 10, -5000000000, 99999.99, -0.001, 1e-5, 3, 'a_b', '10', '10', true, '2024-03-01', '06:30', '2000-01-01 00:00:00',
  '1999-12-31 23:00:00-01', '36:00:00', 'null', NULL, '{é,A}', '12345678-1234-5678-1234-567812345678', '\x00');
CREATE TABLE part (item integer REFERENCES item, n integer, price numeric(6, 1));
INSERT INTO part VALUES (1, 1, 10.0), (1, 2, 2.5), (2, 2, NULL), (5, NULL, -1), (7, 10, 0.5);
CREATE INDEX ON item (price);
CREATE INDEX ON item (at);
CREATE INDEX ON item (name);
CREATE VIEW seen_item AS SELECT * FROM item WHERE id <> 4;
