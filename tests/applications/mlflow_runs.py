"""Tracks runs and traces, and registers a model, in MLflow's SQL store: mlflow_runs.py URL"""

import math
import sys

import mlflow
import mlflow.db

mlflow.set_tracking_uri(sys.argv[1])
client = mlflow.MlflowClient()
experiment = mlflow.set_experiment("digits").experiment_id
mlflow.db.commands.main(["upgrade", sys.argv[1]], standalone_mode=False)

for depth in [1, 2, 3]:
    with mlflow.start_run(run_name=f"depth {depth}", tags={"team": "Vision"}) as run:
        mlflow.log_params({"depth": depth, "kind": "tree"})
        for step in range(3):
            mlflow.log_metrics({"loss": 1 / (depth + step), "odd": math.nan}, step=step)
last = run.info.run_id


def names(condition, *order):
    return [run.info.run_name for run in client.search_runs([experiment], condition, order_by=list(order))]


assert names("metrics.loss < 0.3 AND params.kind = 'tree'", "metrics.loss") == ["depth 3", "depth 2"]
assert names("tags.team ILIKE 'vis%'", "params.depth DESC") == ["depth 3", "depth 2", "depth 1"]
assert names("tags.team LIKE 'vis%'") == []
assert sorted(metric.value for metric in client.get_metric_history(last, "loss")) == [1 / 5, 1 / 4, 1 / 3]
assert math.isnan(client.get_run(last).data.metrics["odd"])
assert [found.name for found in client.search_experiments(filter_string="name LIKE 'dig%'")] == ["digits"]

client.create_registered_model("reader", tags={"task": "digits"})
for _ in range(2):
    version = client.create_model_version("reader", f"{run.info.artifact_uri}/model", last)
client.set_registered_model_alias("reader", "best", version.version)
assert int(client.get_model_version_by_alias("reader", "best").version) == 2
assert len(client.search_model_versions("name = 'reader'")) == 2
assert [model.name for model in client.search_registered_models("tags.task = 'digits'")] == ["reader"]

with mlflow.start_span("predict") as span:
    span.set_inputs({"pixels": [0, 1]})
mlflow.flush_trace_async_logging()
(trace,) = client.search_traces(locations=[experiment])
assert trace.data.spans[0].inputs == {"pixels": [0, 1]}

client.delete_run(last)
assert names("", "params.depth") == ["depth 1", "depth 2"]
client.delete_registered_model("reader")
assert client.search_model_versions() == []
