# SPDX-License-Identifier: Apache-2.0
"""Prints the validation loss of the model in the folder model."""

from train import make_trainer

print(make_trainer("model").evaluate()["eval_loss"])
