"""Random graphs in Orion and in networkx."""

import networkx as nx
import pytest

ARGUMENTS = "'e', 'a', 'b'"


def load(db, rng, label):
    """A graph with groups of nodes, loops and repeated edges."""
    nodes = rng.randint(2, 200)
    edges = []
    for _ in range(rng.randint(1, 4 * nodes)):
        a = rng.randrange(nodes)
        b = rng.randrange(nodes) if rng.random() < 0.15 else a // 15 * 15 + rng.randrange(15)
        edges.append((label(a), label(b), rng.choice([0, 1, 2.5, rng.uniform(0, 10)])))
    db.script("DROP TABLE IF EXISTS e; CREATE TABLE e (a, b, w)")
    db.script(";".join(rng.sample(["CREATE INDEX ea ON e (a)", "CREATE INDEX eb ON e (b)"], rng.randrange(3))))
    db.insert("e", edges)
    graph = nx.MultiDiGraph()
    graph.add_weighted_edges_from(edges)
    undirected = nx.MultiGraph()
    undirected.add_weighted_edges_from(edges)
    return {"out": graph, "in": graph.reverse(), "both": undirected}


def groups(rows):
    return sorted(sorted(node for node, it in rows if it == number) for number in {number for _, number in rows})


@pytest.mark.parametrize("label", [int, "n{}".format])
def test_random_graphs(db, rng, label):
    for _ in range(25):
        graphs = load(db, rng, label)
        graph = graphs["out"]
        for direction, view in graphs.items():
            start, end, hops = rng.choice(list(graph)), rng.choice(list(graph)), rng.randrange(5)
            found = db.rows(f"SELECT * FROM graph_neighbors({ARGUMENTS}, ?, ?, ?)", start, hops, direction)
            assert sorted(found) == sorted(nx.single_source_shortest_path_length(view, start, hops).items())
            path = db.rows(f"SELECT * FROM graph_shortest_path({ARGUMENTS}, ?, ?, 'w', ?)", start, end, direction)
            assert bool(path) == nx.has_path(view, start, end)
            if path:
                steps, nodes, costs = zip(*path, strict=True)
                assert (list(steps), nodes[0], nodes[-1]) == (list(range(len(path))), start, end)
                assert costs[-1] == pytest.approx(nx.shortest_path_length(view, start, end, "weight"))
                assert costs[-1] == pytest.approx(nx.path_weight(view, nodes, "weight"))
        for kind, find in [("weak", nx.weakly_connected_components), ("strong", nx.strongly_connected_components)]:
            found = db.rows(f"SELECT * FROM graph_components({ARGUMENTS}, ?)", kind)
            assert groups(found) == sorted(map(sorted, find(graph)))
        for column, weight in [(None, None), ("w", "weight")]:
            ranks = dict(db.rows(f"SELECT * FROM graph_pagerank({ARGUMENTS}, ?)", column))
            assert ranks == pytest.approx(nx.pagerank(graph, weight=weight, tol=1e-12, max_iter=1000), abs=1e-7)
            if graph.size(weight) > 0:
                ours = groups(db.rows(f"SELECT * FROM graph_communities({ARGUMENTS}, ?)", column))
                theirs = nx.community.louvain_communities(graphs["both"], weight, seed=1)
                ours, theirs = (nx.community.modularity(graphs["both"], it, weight) for it in (ours, theirs))
                assert ours >= theirs - 0.03


def test_the_dialect_of_postgres(both):
    ours, _ = both
    ours.execute("CREATE TABLE e (a int, b int, w numeric); INSERT INTO e VALUES (1, 2, 1.5), (2, 3, 1), (5, 6, 1)")
    for query, expected in [
        (f"node + 1, hops FROM graph_neighbors({ARGUMENTS}, %s, 1)", [(2, 0), (3, 1)]),
        (f"* FROM graph_shortest_path({ARGUMENTS}, %s, 3, 'w') WHERE step > 1", [(2, 3, 2.5)]),
        (f"component FROM graph_components({ARGUMENTS}) WHERE node::int = %s", [(1,)]),
        (f"node FROM graph_pagerank({ARGUMENTS}) ORDER BY rank DESC LIMIT %s", [("3",)]),
        (f"count(DISTINCT community) - %s FROM graph_communities({ARGUMENTS}, 'w', 1)", [(1,)]),
    ]:
        assert ours.execute(f"SELECT {query}", [1]).fetchall() == expected
