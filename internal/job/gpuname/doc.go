// SPDX-License-Identifier: Apache-2.0

// Package gpuname has the names of GPUs that scheduler, providers and workers must agree on: how a job's model is
// compared with a device, which devices a CUDA_VISIBLE_DEVICES names, and what
// stands for the driver's answers where a worker only counts its GPUs.
package gpuname
