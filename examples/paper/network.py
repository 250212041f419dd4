# SPDX-License-Identifier: Apache-2.0
"""Two noisy half moons, and a network with one hidden layer that tells them apart."""

import math
import random

Sample = tuple[float, float, int]
# Each hidden unit is [weight of x, weight of y, bias, weight in the output].
Network = list[list[float]]


def make_moons(split: str, count: int) -> list[Sample]:
    """The same samples for the same split, whatever the seed of a run."""
    rng = random.Random(split)
    samples = []
    for i in range(count):
        label, angle = i % 2, rng.uniform(0, math.pi)
        sign = 1 - 2 * label
        x, y = sign * (math.cos(angle) - 0.5), sign * (math.sin(angle) - 0.25)
        samples.append((rng.gauss(x, 0.2), rng.gauss(y, 0.2), label))
    return samples


def predict(network: Network, x: float, y: float) -> tuple[float, list[float]]:
    """The probability of label 1, and the activations of the hidden units."""
    hidden = [math.tanh(u[0] * x + u[1] * y + u[2]) for u in network]
    logit = sum(u[3] * h for u, h in zip(network, hidden))
    return (1 + math.tanh(logit / 2)) / 2, hidden


def loss_and_accuracy(network: Network, samples: list[Sample]) -> tuple[float, float]:
    right = [1 - abs(label - predict(network, x, y)[0]) for x, y, label in samples]
    loss = -sum(math.log(max(p, 1e-12)) for p in right)
    return loss / len(right), sum(p > 0.5 for p in right) / len(right)
