CREATE TABLE item (
    id INT AUTO_INCREMENT PRIMARY KEY,
    n INT, small TINYINT, stock INT UNSIGNED, big BIGINT, flag BOOLEAN,
    price DECIMAL(8,2), ratio DECIMAL(10,4), score DOUBLE, weight FLOAT,
    name VARCHAR(40), code CHAR(5), note TEXT, exact VARCHAR(20) COLLATE utf8mb4_0900_bin,
    size ENUM('small', 'medium', 'large'),
    day DATE, seen DATETIME, at DATETIME(3), stamp TIMESTAMP NULL, clock TIME,
    doc JSON, data VARBINARY(10),
    KEY (name), KEY (price), KEY (day), KEY (seen)
);
INSERT INTO item VALUES
    (1, 1, 1, 10, 5000000000, TRUE, 10.00, 0.3333, 0.5, 1.5, 'Apple', 'ab', 'first note', 'Ab', 'large',
     '2024-03-01', '2024-03-01 10:00:00', '2024-03-01 10:00:00.500', '2024-03-01 00:00:00', '10:00:00', '{"a": 1, "b": {"c": [true, 2.5]}}', x'00ff'),
    (2, 2, -5, 0, -3, FALSE, 2.50, 1.5000, -1.25, 0.1, 'éclair', 'B', 'it''s 50% off', 'ab', 'small',
     '2024-01-31', '2024-01-31 23:59:59', '2023-12-31 23:59:59.999', '2030-06-15 12:30:00', '23:59:59', '[1, "x", null]', 'abc'),
    (3, 7, 127, 3, 12, TRUE, -7.35, -0.0001, 1e10, -2.25, '10 eggs', '10', ' padded ', 'é', 'medium',
     '1999-12-31', '1999-12-31 00:00:00', '2024-02-29 12:00:00', '1999-12-31 08:00:00', '00:00:00', '{"a": "x", "aa": null}', ''),
    (4, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
    (5, -4, 0, 4000000000, 9007199254740, FALSE, 0.00, 12345.6789, 2.5, 100, 'banana_b', '', 'Straße', 'B', 'small',
     '2024-02-29', '2024-03-01 00:00:00', '2024-03-01 00:00:00', '2024-03-01 10:00:00', '12:30:45', '"text"', x'41'),
    (6, 2, 3, 7, 7, TRUE, 2.50, 2.5000, 0.1, 3, 'Zebra', 'x y', 'a,b,c', '', 'large',
     '2024-03-01', '2024-12-30 05:06:07', '2021-01-03 01:02:03.040', '2021-01-03 01:02:03', '05:06:07', '{"a": 2.5, "b": [1, 2]}', 'ab');
CREATE VIEW seen_item AS SELECT * FROM item WHERE id > 1;
