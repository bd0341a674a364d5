ALTER TABLE accounts ADD COLUMN created timestamptz NOT NULL DEFAULT now();
CREATE TABLE changes (id serial PRIMARY KEY, account bigint REFERENCES accounts, amount numeric(10, 2));
CREATE INDEX ON changes (account);
CREATE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO changes (account, amount) VALUES (NEW.id, NEW.balance - OLD.balance);
    RETURN NEW;
END $$;
CREATE TRIGGER record_change AFTER UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION record_change();
UPDATE accounts SET balance = 100.50, plan = 'paid' WHERE name = 'Ann';
