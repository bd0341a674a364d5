CREATE TYPE plan AS ENUM ('free', 'paid');
CREATE DOMAIN cash AS numeric(10, 2) CHECK (VALUE >= 0);
CREATE SEQUENCE account_numbers START 100;
CREATE TABLE accounts (
    id bigint PRIMARY KEY DEFAULT nextval('account_numbers'),
    name varchar(40) NOT NULL UNIQUE,
    plan plan NOT NULL DEFAULT 'free',
    balance cash NOT NULL
);
COMMENT ON TABLE accounts IS 'One row for each customer';
INSERT INTO accounts (name, balance) VALUES ('Ann', 10), ('Bob', 20);
