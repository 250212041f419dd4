# SPDX-License-Identifier: Apache-2.0
"""What the samplers minimize: test functions whose minimum is 0, and scikit-learn's models on the data that it ships."""

import dataclasses
import functools
import itertools
import math
import warnings
from collections.abc import Callable
from typing import Any

from sklearn import (
    datasets,
    ensemble,
    metrics,
    model_selection,
    neural_network,
    preprocessing,
    svm,
)

# The parameters of a sweep, as in a job file.
Params = dict[str, dict[str, Any]]
Point = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Problem:
    params: Params
    loss: Callable[[Point], float]


def make_cube(dimensions: int, low: float, high: float) -> Params:
    return {f"x{i}": {"float": [low, high]} for i in range(dimensions)}


def list_coordinates(point: Point) -> list[float]:
    return [point[f"x{i}"] for i in range(len(point))]


def branin(point: Point) -> float:
    x, y = list_coordinates(point)
    return (y - 0.12918451 * x**2 + 1.59154943 * x - 6) ** 2 + 9.60211264 * (math.cos(x) + 1)


def rosenbrock(point: Point) -> float:
    return sum(100 * (y - x**2) ** 2 + (1 - x) ** 2 for x, y in itertools.pairwise(list_coordinates(point)))


def rastrigin(point: Point) -> float:
    return sum(10 + x**2 - 10 * math.cos(math.tau * x) for x in list_coordinates(point))


def styblinski_tang(point: Point) -> float:
    return sum(39.16617 + (x**4 - 16 * x**2 + 5 * x) / 2 for x in list_coordinates(point))


def mixed(point: Point) -> float:
    best_log_rate = -4 if point["opt"] == "b" else -7
    numbers = (math.log(point["lr"]) - best_log_rate) ** 2 / 4 + (point["depth"] - 9) ** 2 / 20
    return float(numbers + (point["opt"] != "b") + (point["act"] != "c") / 2)


@functools.cache
def split_data(name: str, rows: int) -> list[Any]:
    """Returns the features to train and to validate with, and then their targets. So many rows are for training."""
    features, targets = getattr(datasets, f"load_{name}")(return_X_y=True)
    return list(model_selection.train_test_split(preprocessing.scale(features), targets, train_size=rows, random_state=0))


def validate(model: Any, data: str, rows: int) -> float:
    """Returns the log loss of a classifier or the mean squared error of a regressor, and NaN if its training diverges."""
    features, held_features, targets, held_targets = split_data(data, rows)
    with warnings.catch_warnings(action="ignore"):
        try:
            model.fit(features, targets)
            if hasattr(model, "predict_proba"):
                return float(metrics.log_loss(held_targets, model.predict_proba(held_features)))
            return float(metrics.mean_squared_error(held_targets, model.predict(held_features)))
        except ValueError as error:
            if "finite" not in str(error) and "NaN" not in str(error):
                raise
            return math.nan


def train_svr(point: Point) -> float:
    return validate(svm.SVR(max_iter=5000, **point), "diabetes", 250)


def train_boosting(point: Point) -> float:
    return validate(ensemble.GradientBoostingClassifier(n_estimators=20, random_state=0, **point), "breast_cancer", 250)


def train_mlp(point: Point) -> float:
    return validate(neural_network.MLPClassifier(max_iter=5, random_state=0, **point), "digits", 600)


PROBLEMS = {
    "Branin, 2 parameters": Problem({"x0": {"float": [-5, 10]}, "x1": {"float": [0, 15]}}, branin),
    "Rosenbrock, 4": Problem(make_cube(4, -2, 2), rosenbrock),
    "Rastrigin, 5": Problem(make_cube(5, -5.12, 5.12), rastrigin),
    "Styblinski-Tang, 8": Problem(make_cube(8, -5, 5), styblinski_tang),
    "log, integer and 2 categorical": Problem(
        {"lr": {"log": [1e-6, 1]}, "depth": {"int": [1, 32]}, "opt": {"values": list("abc")}, "act": {"values": list("abcde")}},
        mixed,
    ),
    "SVR on diabetes, 4": Problem(
        {
            "C": {"log": [1e-2, 1e4]},
            "gamma": {"log": [1e-5, 10]},
            "epsilon": {"log": [0.1, 100]},
            "kernel": {"values": ["rbf", "poly", "sigmoid"]},
        },
        train_svr,
    ),
    "gradient boosting on breast cancer, 5": Problem(
        {
            "learning_rate": {"log": [1e-3, 3]},
            "max_depth": {"int": [1, 8]},
            "min_samples_leaf": {"int": [1, 60]},
            "subsample": {"float": [0.2, 1]},
            "max_features": {"float": [0.05, 1]},
        },
        train_boosting,
    ),
    "MLP on digits, 6": Problem(
        {
            "learning_rate_init": {"log": [1e-5, 3]},
            "alpha": {"log": [1e-6, 10]},
            "hidden_layer_sizes": {"int": [8, 96]},
            "batch_size": {"int": [24, 256]},
            "activation": {"values": ["relu", "tanh", "logistic"]},
            "solver": {"values": ["adam", "sgd"]},
        },
        train_mlp,
    ),
}
