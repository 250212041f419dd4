# SPDX-License-Identifier: Apache-2.0
"""Prints the validation loss of the model in out/best.ckpt."""

from train import Classifier, make_loaders

model = Classifier.load_from_checkpoint("out/best.ckpt", map_location="cpu")
(batch,) = make_loaders()[1]
print(model.loss(batch).item())
