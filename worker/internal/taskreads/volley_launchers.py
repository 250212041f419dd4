# SPDX-License-Identifier: Apache-2.0
"""Settles what a worker cannot know when it gives torchrun the nodes of a job: see TorchrunDefaults in package multinode."""

import os
import sys

TORCHRUN_NAMES = ("torchrun", "torch.distributed.run", "torch.distributed.launch")


def asks_for_one_node(words: "list[str]") -> bool:
    """Looks at the options up to the script or module, whose own options follow."""
    previous = ""
    for word in words:
        is_value = previous.startswith("--") and "=" not in previous
        if word.endswith(".py") or not (is_value or word.startswith("-")):
            break
        option = previous + "=" + word if previous == "--nnodes" else word
        if option in ("--standalone", "--nnodes=1", "--nnodes=1:1"):
            return True
        previous = word
    return False


def report_lone_torchrun() -> None:
    """Says it in the task's log at once, and leaves a record from which the worker makes a finding."""
    sys.stderr.write("volley: torchrun has --standalone or --nnodes=1, so each node runs a training of its own\n")
    try:
        with open(os.open(os.environ["VOLLEY_READS"], os.O_WRONLY | os.O_APPEND), "wb") as log:
            log.write(b"n 0 0 torchrun\0")
    except (KeyError, OSError):
        pass  # the training goes on without the finding


def adjust_launcher() -> None:
    program, *words = getattr(sys, "argv", None) or [""]
    if program == "-m" and hasattr(sys, "orig_argv"):
        program = sys.orig_argv[-len(sys.argv)]
    program = os.path.basename(program)
    if program in TORCHRUN_NAMES and asks_for_one_node(words):  # it would wait for the other nodes in vain
        for name in ("PET_NNODES", "PET_NODE_RANK", "PET_MASTER_ADDR", "PET_MASTER_PORT"):
            os.environ.pop(name, None)
        report_lone_torchrun()
    has_several_gpus = "," in os.environ.get("CUDA_VISIBLE_DEVICES", "")
    if program == "accelerate" and words[:1] == ["launch"] and has_several_gpus:
        # It would give torchrun the port 29500 in every job. The user's own option comes later, and wins.
        sys.argv.insert(2, "--main_process_port=" + os.environ["MASTER_PORT"])


if os.environ["PET_MASTER_PORT"] == os.environ.get("MASTER_PORT"):  # otherwise the variables are the user's
    adjust_launcher()
