// SPDX-License-Identifier: Apache-2.0

package worker

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
)

// defaultCPU is the CPU, in thousandths, of a task whose spec names none.
const defaultCPU = 1000

// resources is an amount of a node's capacity: cpu and gpu in thousandths, memory in bytes. Tasks take gpu
// only for unnamed devices; package devices counts the others.
type resources struct{ cpu, memory, gpu int64 }

func resourcesOf(r *volleyv1.Resources) resources {
	n := resources{r.GetCpuMilli(), r.GetMemoryBytes(), r.GetGpu() * devices.Whole}
	if n.cpu == 0 {
		n.cpu = defaultCPU
	}
	return n
}

func (r resources) fits(n resources) bool {
	return n.cpu <= r.cpu && n.memory <= r.memory && n.gpu <= r.gpu
}

// count returns how many tasks that need n fit into r.
func (r resources) count(n resources) uint64 {
	fit := r.cpu / max(n.cpu, 1)
	if n.memory > 0 {
		fit = min(fit, r.memory/n.memory)
	}
	if n.gpu > 0 {
		fit = min(fit, r.gpu/n.gpu)
	}
	return uint64(max(fit, 0))
}

func (r *resources) subtract(n resources) { r.cpu -= n.cpu; r.memory -= n.memory; r.gpu -= n.gpu }

func (r *resources) add(n resources) { r.cpu += n.cpu; r.memory += n.memory; r.gpu += n.gpu }

// reserve subtracts n, but not below zero.
func (r *resources) reserve(n resources) {
	r.cpu = max(0, r.cpu-n.cpu)
	r.memory = max(0, r.memory-n.memory)
	r.gpu = max(0, r.gpu-n.gpu)
}
