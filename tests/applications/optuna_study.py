"""Runs a study with two workers in Optuna's SQL storage, and loads it again: optuna_study.py URL"""

import math
import sys

import optuna
from optuna.trial import TrialState


def objective(trial):
    x = trial.suggest_float("x", -5, 5)
    trial.suggest_categorical("kind", ["a", "b", None])
    trial.set_user_attr("note", {"number": trial.number})
    trial.report(math.inf, 0)
    trial.report(x, 1)
    if trial.number % 5 == 4:
        raise optuna.TrialPruned
    return (x - 2) ** 2


storage = optuna.storages.RDBStorage(sys.argv[1], heartbeat_interval=1)
storage.upgrade()
assert storage.get_current_version() == storage.get_head_version()
study = optuna.create_study(storage=storage, study_name="parabola")
study.set_user_attr("owner", "first")
study.set_user_attr("owner", "second")
study.enqueue_trial({"x": 2})
study.optimize(objective, n_trials=1)
study.optimize(objective, n_trials=19, n_jobs=2)

study = optuna.create_study(storage=sys.argv[1], study_name="parabola", load_if_exists=True)
assert [trial.number for trial in study.trials] == list(range(20))
assert len(study.get_trials(states=[TrialState.PRUNED])) == 4
assert (study.best_value, study.best_params["x"], study.user_attrs) == (0, 2, {"owner": "second"})
assert study.best_trial.intermediate_values == {0: math.inf, 1: 2}

optuna.copy_study(from_study_name="parabola", from_storage=storage, to_storage=storage, to_study_name="copy")
optuna.delete_study(study_name="parabola", storage=storage)
assert [(found.study_name, found.n_trials) for found in optuna.get_all_study_summaries(storage)] == [("copy", 20)]
