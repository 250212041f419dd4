# SPDX-License-Identifier: Apache-2.0
"""What both trainings share: a small network that learns a sine from random points."""

import argparse

import torch

STEPS = 40
SAVE_EVERY = 10


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    parser.add_argument("--resume", help="a folder such as out/step-10")
    return parser.parse_args()


def build_model() -> torch.nn.Module:
    torch.manual_seed(0)
    return torch.nn.Sequential(torch.nn.Linear(1, 64), torch.nn.Tanh(), torch.nn.Linear(64, 1))


def compute_loss(model: torch.nn.Module) -> torch.Tensor:
    """Each rank draws its own batch, so a resumed run needs the random state of every rank."""
    points = torch.randn(32, 1)
    return torch.nn.functional.mse_loss(model(points), points.sin())
