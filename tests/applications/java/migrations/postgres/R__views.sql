CREATE OR REPLACE VIEW rich_accounts AS SELECT id, name FROM accounts WHERE balance > 100;
