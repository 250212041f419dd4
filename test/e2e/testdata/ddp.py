# SPDX-License-Identifier: Apache-2.0
"""A training step as scripts for torchrun make it. It knows nothing of Volley.

gloo stands in for NCCL, so the script does itself what NCCL does between the ranks of a node: it opens
their shared memory and sends to their abstract sockets. With a directory as its argument, the first rank
of each node writes there how both are named, and keeps them until the file "go" appears.
"""
import os
import socket
import sys
import time
from pathlib import Path

import torch
import torch.distributed as dist
from torch import nn

torch.set_num_threads(1)
dist.init_process_group("gloo")
rank, size = dist.get_rank(), dist.get_world_size()
local, local_size = int(os.environ["LOCAL_RANK"]), int(os.environ["LOCAL_WORLD_SIZE"])

# What torch.cuda.set_device(local) would choose.
visible = os.environ["CUDA_VISIBLE_DEVICES"].split(",")
assert len(visible) == local_size, visible
name = f"ddp-{socket.gethostname()}-{os.getpid()}"
memory = Path("/dev/shm", name)
inbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
inbox.bind("\0" + name)
memory.touch(mode=0o600)
memory.write_text(visible[local])

ranks: list[tuple[str, str]] = [("", "")] * size
dist.all_gather_object(ranks, (name, visible[local]))
assert len({gpu for _, gpu in ranks}) == size, ranks
neighbours = ranks[rank - local : rank - local + local_size]
assert [gpu for _, gpu in neighbours] == visible, (neighbours, visible)
for other, gpu in neighbours:
    assert Path("/dev/shm", other).read_text() == gpu
    inbox.sendto(bytes([local]), "\0" + other)
assert sorted(inbox.recv(1)[0] for _ in neighbours) == list(range(local_size))

if len(sys.argv) > 1 and local == 0:
    note = Path(sys.argv[1], socket.gethostname() + ".new")
    note.write_text(name)
    note.rename(note.with_suffix(".name"))
    while not Path(sys.argv[1], "go").exists():
        time.sleep(0.02)

model = nn.Linear(1, 1, bias=False)
parallel = nn.parallel.DistributedDataParallel(model)
parallel(torch.tensor([float(rank)])).backward()
assert model.weight.grad is not None
print(f"rank {rank} of {size}: gradient {model.weight.grad.item()}", flush=True)
dist.barrier()
memory.unlink()
