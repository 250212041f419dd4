# SPDX-License-Identifier: Apache-2.0
"""Trains a support vector machine on train.csv and scores it on test.csv. The last column is the label."""

import argparse
import json
import pickle
from pathlib import Path

import numpy as np
from sklearn.svm import SVC

parser = argparse.ArgumentParser()
parser.add_argument("--data", type=Path, required=True)
parser.add_argument("--gamma", type=float, default=0.001)
parser.add_argument("--cost", type=float, default=1)
args = parser.parse_args()

train, test = (np.loadtxt(args.data / name, delimiter=",") for name in ("train.csv", "test.csv"))
model = SVC(gamma=args.gamma, C=args.cost).fit(train[:, :-1], train[:, -1])
Path("model.pkl").write_bytes(pickle.dumps(model))
Path("results.json").write_text(json.dumps({"accuracy": model.score(test[:, :-1], test[:, -1])}))
