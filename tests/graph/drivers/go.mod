module orion-bolt-client

go 1.27.0

require github.com/neo4j/neo4j-go-driver/v6 v6.4.0
