//! The tables of the graph, which are a stored format. Users may read and change them with SQL.

/// The statements that create the tables. Triggers keep `cypher_labels` in step with the nodes.
pub const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS cypher_nodes (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  labels TEXT NOT NULL DEFAULT '[]',
  properties TEXT NOT NULL DEFAULT '{}'
)",
    "CREATE TABLE IF NOT EXISTS cypher_relationships (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  source INTEGER NOT NULL REFERENCES cypher_nodes DEFERRABLE INITIALLY DEFERRED,
  target INTEGER NOT NULL REFERENCES cypher_nodes DEFERRABLE INITIALLY DEFERRED,
  type TEXT NOT NULL,
  properties TEXT NOT NULL DEFAULT '{}'
)",
    "CREATE INDEX IF NOT EXISTS cypher_relationships_out ON cypher_relationships (source, type, target)",
    "CREATE INDEX IF NOT EXISTS cypher_relationships_in ON cypher_relationships (target, type, source)",
    "CREATE TABLE IF NOT EXISTS cypher_labels (
  label TEXT NOT NULL,
  node INTEGER NOT NULL,
  PRIMARY KEY (label, node)
) WITHOUT ROWID",
    "CREATE TRIGGER IF NOT EXISTS cypher_nodes_insert AFTER INSERT ON cypher_nodes BEGIN
  INSERT OR IGNORE INTO cypher_labels SELECT value, new.id FROM json_each(new.labels);
END",
    "CREATE TRIGGER IF NOT EXISTS cypher_nodes_update AFTER UPDATE OF id, labels ON cypher_nodes
WHEN new.id != old.id OR new.labels != old.labels BEGIN
  DELETE FROM cypher_labels WHERE node = old.id AND label IN (SELECT value FROM json_each(old.labels));
  INSERT OR IGNORE INTO cypher_labels SELECT value, new.id FROM json_each(new.labels);
END",
    "CREATE TRIGGER IF NOT EXISTS cypher_nodes_delete AFTER DELETE ON cypher_nodes BEGIN
  DELETE FROM cypher_labels WHERE node = old.id AND label IN (SELECT value FROM json_each(old.labels));
END",
    "CREATE TABLE IF NOT EXISTS cypher_indexes (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  name TEXT NOT NULL UNIQUE,
  definition TEXT NOT NULL
)",
];
