# SPDX-License-Identifier: Apache-2.0
"""Disturbs a training of examples/launchers, whose model.py the test makes import this.

Files in ~/signals are the signals to and from the test. A shell handles them, so that Volley takes none for an input.
"""

import functools
import os
import sys
import time

import torch


def has_signal(name: str) -> bool:
    return os.system(f"test -e ~/signals/{name}") == 0


def wait_for_signal(name: str) -> None:
    while not has_signal(name):
        print("waiting for", name, flush=True)
        time.sleep(1)


def hang_in_loader() -> None:
    os.system("touch ~/signals/hung")
    time.sleep(3600)  # the stack must name this line


@functools.cache
def note_first_step() -> None:
    os.system(f"echo {sys.modules['__main__'].step} >> ~/signals/first-steps")


def before_forward(module: torch.nn.Module, inputs: tuple) -> None:
    note_first_step()
    step = sys.modules["__main__"].step
    if step == 11:
        os.system("touch ~/signals/saved")
        wait_for_signal("stored")
    if step == 25 and IS_VICTIM and not has_signal("hung"):
        hang_in_loader()


def save_until_killed(*args: object, **options: object) -> None:
    if sys.modules["__main__"].step == 20 and not has_signal("saving"):
        time.sleep(15)  # the workers get several chances to store the half of the other host
        os.system("touch ~/signals/saving")
        wait_for_signal("the-end")
    real_save(*args, **options)


IS_VICTIM = os.environ.get("RANK") == "1"
torch.nn.modules.module.register_module_forward_pre_hook(before_forward)
real_save = torch.save  # both libraries write with it
if IS_VICTIM:
    torch.save = save_until_killed
