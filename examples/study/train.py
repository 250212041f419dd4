# SPDX-License-Identifier: Apache-2.0
"""Trains a small network on the digits of scikit-learn, with the settings in config.toml."""

import csv
import pickle
import tomllib
from pathlib import Path

import numpy
from sklearn.datasets import load_digits
from sklearn.metrics import log_loss
from sklearn.neural_network import MLPClassifier


def main() -> None:
    config = tomllib.loads(Path("config.toml").read_text())
    settings = config["train"]
    images, labels = load_digits(return_X_y=True)
    if settings["scale"]:
        images = images / 16
    train, val, test = numpy.split(numpy.random.default_rng(0).permutation(len(labels)), [300, 1000])
    noise = numpy.random.default_rng(config["seed"])
    model = MLPClassifier([config["model"]["width"]], learning_rate_init=settings["rate"], batch_size=32, random_state=config["seed"])
    best_loss = numpy.inf
    with Path("metrics.csv").open("w", newline="") as file:
        log = csv.writer(file)
        log.writerow(["epoch", "val_loss", "test_accuracy"])
        for epoch in range(1, settings["epochs"] + 1):
            noisy = images[train] + noise.normal(0, settings["noise"] * images.max(), images[train].shape)
            model.partial_fit(noisy, labels[train], classes=range(10))
            loss = log_loss(labels[val], model.predict_proba(images[val]))
            log.writerow([epoch, f"{loss:.5f}", f"{model.score(images[test], labels[test]):.4f}"])
            if loss < best_loss:
                best_loss = loss
                Path("model.pkl").write_bytes(pickle.dumps(model))


if __name__ == "__main__":
    main()
