# SPDX-License-Identifier: Apache-2.0
"""Trains one network, prints its validation loss after each epoch, and saves it."""

import argparse
import json
import random

from network import loss_and_accuracy, make_moons, predict

parser = argparse.ArgumentParser()
parser.add_argument("--rate", type=float, default=0.1)
parser.add_argument("--hidden", type=int, default=8)
parser.add_argument("--seed", type=int, default=0)
args = parser.parse_args()

rng = random.Random(args.seed)
network = [[rng.gauss(0, 0.7) for _ in range(4)] for _ in range(args.hidden)]
training, validation = make_moons("training", 200), make_moons("validation", 200)
for epoch in range(1, 21):
    rng.shuffle(training)
    for x, y, label in training:
        probability, hidden = predict(network, x, y)
        step = args.rate * (label - probability)
        for unit, h in zip(network, hidden):
            back = step * unit[3] * (1 - h * h)
            for i, change in enumerate((back * x, back * y, back, step * h)):
                unit[i] += change
    print(f"epoch {epoch} val_loss={loss_and_accuracy(network, validation)[0]:.4f}")

with open("model.json", "w") as file:
    json.dump(network, file)
