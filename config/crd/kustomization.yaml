resources:
- orion-db.dev_databases.yaml
- orion-db.dev_fleets.yaml
- orion-db.dev_migrationrollouts.yaml
- orion-db.dev_placementmoves.yaml
- orion-db.dev_replicationgroups.yaml
