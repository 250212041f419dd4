# SPDX-License-Identifier: Apache-2.0
"""A training for torchrun. Each rank saves its shard with torch.distributed.checkpoint."""

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from model import SAVE_EVERY, STEPS, build_model, compute_loss, parse_options
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict

options = parse_options()
dist.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(build_model())
optimizer = torch.optim.SGD(model.parameters(), lr=0.02, momentum=0.9)
torch.manual_seed(1 + dist.get_rank())
random_key = f"random-{dist.get_rank()}"


def collect_state(step: int) -> dict:
    weights, momentum = get_state_dict(model, optimizer)
    return {"model": weights, "optimizer": momentum, "step": step, random_key: torch.get_rng_state()}


state = collect_state(0)
if options.resume:
    dcp.load(state, checkpoint_id=options.resume)
    set_state_dict(model, optimizer, model_state_dict=state["model"], optim_state_dict=state["optimizer"])
    torch.set_rng_state(state[random_key])

for step in range(state["step"] + 1, STEPS + 1):
    loss = compute_loss(model)
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    print(f"step {step} loss {loss.item():.4f}", flush=True)
    if step % SAVE_EVERY == 0:
        dcp.save(collect_state(step), checkpoint_id=f"out/step-{step}")

dcp.save(model.module.state_dict(), checkpoint_id="final")
dist.destroy_process_group()
