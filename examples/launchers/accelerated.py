# SPDX-License-Identifier: Apache-2.0
"""A training for `accelerate launch`. Rank 0 saves the model, and each rank its random state."""

import torch
from accelerate import Accelerator
from model import SAVE_EVERY, STEPS, build_model, compute_loss, parse_options

options = parse_options()
accelerator = Accelerator()
model = build_model()
model, optimizer = accelerator.prepare(model, torch.optim.SGD(model.parameters(), lr=0.02, momentum=0.9))
torch.manual_seed(1 + accelerator.process_index)

done = 0
if options.resume:
    accelerator.load_state(options.resume)
    done = int(options.resume.rpartition("-")[2])

for step in range(done + 1, STEPS + 1):
    loss = compute_loss(model)
    accelerator.backward(loss)
    optimizer.step()
    optimizer.zero_grad()
    print(f"step {step} loss {loss.item():.4f}", flush=True)
    if step % SAVE_EVERY == 0:
        accelerator.save_state(f"out/step-{step}")

accelerator.save_model(model, "final")
accelerator.end_training()
