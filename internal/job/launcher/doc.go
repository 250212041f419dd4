// SPDX-License-Identifier: Apache-2.0

// Package launcher compares the calls of torchrun, accelerate and DeepSpeed in a multi-node job with its multiNode.
//
// [Review] reads the job's command and the shell scripts that it names, and runs nothing. The client prints the
// conflicts as warnings. A worker asks whether torchrun may get the job's nodes as its defaults: a launcher that was told
// to stay on one node would wait for the others in vain.
//
// The rules follow torch/distributed/run.py of PyTorch 2.16 and commands/launch.py of accelerate 1.16.
package launcher
