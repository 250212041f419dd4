"""Fits a line to y = 3x + 1 by gradient descent, and reports the mean squared error."""

import argparse
import json

parser = argparse.ArgumentParser()
parser.add_argument("--rate", type=float, required=True)
parser.add_argument("--epochs", type=int, default=3)
args = parser.parse_args()

data = [(x / 10, 3 * x / 10 + 1) for x in range(-10, 11)]
slope = offset = 0.0
for _ in range(args.epochs):
    for x, y in data:
        error = slope * x + offset - y
        slope -= 2 * args.rate * error * x
        offset -= 2 * args.rate * error

loss = sum((slope * x + offset - y) ** 2 for x, y in data) / len(data)
print(f"rate {args.rate:g}: y = {slope:.2f}x + {offset:.2f}")
with open("results.json", "w") as f:
    json.dump({"loss": loss}, f)
