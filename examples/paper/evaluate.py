# SPDX-License-Identifier: Apache-2.0
"""Scores a saved network on samples that neither training nor its selection has seen."""

import json
import sys

from network import loss_and_accuracy, make_moons

with open(sys.argv[1]) as file:
    loss, accuracy = loss_and_accuracy(json.load(file), make_moons("test", 2000))
with open("results.json", "w") as file:
    json.dump({"test_loss": round(loss, 4), "test_accuracy": accuracy}, file)
