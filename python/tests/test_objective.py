# SPDX-License-Identifier: Apache-2.0
"""volley.optimize with an objective that was written for Optuna."""

import os
import signal
import sys
from pathlib import Path

import optuna
import pytest
from processes import running, wait_until

import volley
from volley._trial_guard import _OWNER, _name_machine, guard_trials


def make_objective():
    def objective(trial):
        assert isinstance(trial, optuna.Trial) and trial.study.direction.name == "MINIMIZE"
        is_wide = trial.suggest_categorical("wide", [True, False])
        loss = trial.suggest_float("x", 0, 9) if is_wide else trial.suggest_int("n", 0, 9)
        trial.set_user_attr("number", trial.number)
        trial.report(loss, 0)
        if trial.should_prune():
            raise optuna.TrialPruned
        return loss

    return objective


def make_study():
    sampler = optuna.samplers.TPESampler(seed=1, n_startup_trials=3)
    return optuna.create_study(sampler=sampler, pruner=optuna.pruners.MedianPruner(n_startup_trials=1))


def describe_trials(study):
    return [(trial.state.name, trial.value, trial.params, trial.user_attrs, trial.intermediate_values) for trial in study.trials]


@pytest.mark.parametrize(("needs", "trials"), [({}, 8), ({"timeout": 600}, 2)])
def test_study_equals_that_of_optuna(needs, trials):
    ours, theirs = make_study(), make_study()
    for study in ours, theirs:
        study.enqueue_trial({"wide": True, "x": 5.0})
        study.enqueue_trial({"wide": False, "n": 9})
    volley.optimize(ours, make_objective(), trials=trials, workers=1, **needs)
    theirs.optimize(make_objective(), trials)
    assert describe_trials(ours) == describe_trials(theirs)
    assert ours.trials[1].state.name == "PRUNED"


def test_exception_ends_the_other_trials():
    def objective(trial):
        return signal.pause() if trial.number else trial.suggest_int("n", 2, 1)

    study = optuna.create_study()
    with pytest.raises(ValueError, match="low"):
        volley.optimize(study, objective, trials=9, workers=2, cpu=0.1)
    assert {trial.state.name for trial in study.trials} == {"FAIL"}


KILLED = """
import signal, optuna, volley
def objective(trial):
    open("started", "w").close()
    signal.pause()
volley.optimize(optuna.load_study(study_name="s", storage="sqlite:///s.db"), objective, trials=1, workers=2)
"""


@pytest.mark.parametrize("number", [signal.SIGKILL, pytest.param(signal.SIGINT, marks=pytest.mark.long)])
def test_killed_script_leaves_no_trial_running(number):
    study = optuna.create_study(study_name="s", storage="sqlite:///s.db")
    study.ask()  # of somebody else
    with running(sys.executable, "-c", KILLED) as script:
        wait_until(Path("started").exists)
        script.send_signal(number)
        wait_until(lambda: [trial.state.name for trial in study.trials] == ["RUNNING", "FAIL"])


def test_next_search_fails_the_trials_of_dead_processes():
    study, no_pid = optuna.create_study(storage="sqlite:///s.db"), 2**30
    for owner in [_name_machine(), no_pid, ""], [_name_machine(), os.getpid(), ""], ["elsewhere", no_pid, ""]:
        study._storage.set_trial_system_attr(study.ask()._trial_id, _OWNER, owner)
    with guard_trials(study):
        assert [trial.state.name for trial in study.trials] == ["FAIL", "RUNNING", "RUNNING"]
