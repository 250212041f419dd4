// SPDX-License-Identifier: Apache-2.0

// Package wandb passes a point to a program as the sweep agent of Weights & Biases does: in the words of macros
// such as ${args}, and in the file from which wandb.init fills wandb.config. It does no I/O.
// Package jobfile translates the sweep files.
package wandb
