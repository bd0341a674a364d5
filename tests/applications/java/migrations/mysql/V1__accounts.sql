CREATE TABLE accounts (
    id bigint AUTO_INCREMENT PRIMARY KEY,
    name varchar(40) NOT NULL UNIQUE,
    plan enum('free', 'paid') NOT NULL DEFAULT 'free',
    balance decimal(10, 2) NOT NULL CHECK (balance >= 0)
) ENGINE = InnoDB COMMENT 'One row for each customer';
INSERT INTO accounts (name, balance) VALUES ('Ann', 10), ('Bob', 20);
