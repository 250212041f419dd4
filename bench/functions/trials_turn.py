# SPDX-License-Identifier: Apache-2.0
"""One turn of short_trials.py: `trials_turn.py SYSTEM` prints the best accuracy of a sweep."""

import os
import sys

PENALTIES = [step / 4 for step in range(1, 41)]


def accuracy(penalty: float) -> float:
    from sklearn import datasets, model_selection, svm

    images, digits = datasets.load_digits(return_X_y=True)
    return float(model_selection.cross_val_score(svm.SVC(C=penalty), images, digits, cv=3).mean())


def best_accuracy(system: str) -> float:
    if system == "volley":
        import volley

        job = volley.sweep(accuracy, {"penalty": PENALTIES}, metric="max accuracy")
        return float(job.results().best()[0]["accuracy"])
    import joblib

    return float(max(joblib.Parallel(os.cpu_count())(joblib.delayed(accuracy)(penalty) for penalty in PENALTIES)))


if __name__ == "__main__":
    print(f"{best_accuracy(sys.argv[1]):.6f}")
