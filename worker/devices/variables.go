// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/gpuname"
	"github.com/volley-batch/volley/worker/gpu"
)

// Variables from which a task learns its devices.
const (
	// CUDAVariable lists the devices that CUDA uses.
	CUDAVariable   = "CUDA_VISIBLE_DEVICES"
	orderVariable  = "CUDA_DEVICE_ORDER"
	nvidiaVariable = "NVIDIA_VISIBLE_DEVICES"
	shareVariable  = "VOLLEY_GPU_SHARE"
	memoryVariable = "VOLLEY_GPU_MEMORY"
	rankVariable   = "VOLLEY_RANK_GPUS"
)

// busOrder is the value of orderVariable with which CUDA counts GPUs as NVML does. By default it counts the
// fastest first (CUDA C++ Programming Guide 12, "CUDA Environment Variables").
const busOrder = "PCI_BUS_ID"

// ChoosesGPUs reports whether a variable decides which GPUs a task uses. byNumber is GpuRequest.by_number.
func ChoosesGPUs(name string, byNumber bool) bool {
	return name == CUDAVariable || name == nvidiaVariable || name == rocmVariable || byNumber && name == orderVariable
}

// Env is the environment of a task that is about to start.
type Env interface {
	Lookup(name string) (value string, ok bool)
	Set(name, value string)
}

// setDefault sets a variable that env does not have yet.
func setDefault(env Env, name, value string) {
	if _, ok := env.Lookup(name); !ok {
		env.Set(name, value)
	}
}

// numberDevices returns the numbers, separated by commas, by which CUDA knows the devices own in a process
// that can open the devices open. It sorts open.
//
// GPUs that a cgroup hides are not counted: a job that has only /dev/nvidia1 knows it as 0. Numbers follow
// the PCI bus, not the names of device nodes (both: Slurm, gres.html, "GPU Management"). The worker's own
// CUDA_VISIBLE_DEVICES plays no part: NVML ignores it, and tasks do not inherit it.
func numberDevices(open []gpu.Device, own []string) (string, error) {
	slices.SortStableFunc(open, func(a, b gpu.Device) int { return cmp.Compare(a.PCI, b.PCI) })
	isOwn := func(d gpu.Device) bool { return slices.Contains(own, d.UUID) }
	// Beside a MIG instance CUDA counts no other device before driver R570, and since then one instance of
	// each GPU instance, in no documented order (MIG User Guide, R590, "CUDA Device Enumeration").
	if slices.ContainsFunc(open, func(d gpu.Device) bool { return d.Parent != "" }) && slices.ContainsFunc(open, func(d gpu.Device) bool { return !isOwn(d) }) {
		return "", errors.New("beside MIG instances a number is certain only if the task cannot open other devices, and on this node it can: use UUIDs (hiding devices needs root, writable cgroups, and devices with files in /dev)")
	}
	numbers := make([]string, len(own))
	for i, uuid := range own {
		n := slices.IndexFunc(open, func(d gpu.Device) bool { return d.UUID == uuid })
		if n < 0 {
			return "", errors.New("the worker does not know which GPU the task has")
		}
		if gone := slices.IndexFunc(open[:n], func(d gpu.Device) bool { return d.Health == gpu.Gone && !isOwn(d) }); gone >= 0 {
			return "", fmt.Errorf("%s does not answer, so the numbers of the GPUs after it are not certain: repair it, or use UUIDs", open[gone].UUID)
		}
		numbers[i] = strconv.Itoa(n)
	}
	return strings.Join(numbers, ","), nil
}

// mayName reports whether a value of CUDA_VISIBLE_DEVICES may name the device. Any number may. A UUID can be
// abbreviated, and CUDA stops at an item that is not valid, such as -1 (CUDA C++ Programming Guide 12, "CUDA
// Environment Variables").
func mayName(value, uuid string) bool {
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		if _, err := strconv.ParseUint(item, 10, 32); err == nil {
			return true
		}
		if !strings.HasPrefix(item, "GPU-") && !strings.HasPrefix(item, "MIG-") {
			return false
		}
		if strings.HasPrefix(uuid, item) {
			return true
		}
	}
	return false
}

func identityOf(d gpu.Device) gpuname.Identity {
	return gpuname.Identity{Number: d.Index, UUID: d.UUID, Parent: d.Parent}
}

// listedPositions returns the positions of the devices that a value of CUDA_VISIBLE_DEVICES names.
func listedPositions(list string, all []gpu.Device) (positions []int) {
	identities := make([]gpuname.Identity, len(all))
	for i, d := range all {
		identities[i] = identityOf(d)
	}
	for i, isListed := range gpuname.ResolveList(list, identities) {
		if isListed {
			positions = append(positions, i)
		}
	}
	return positions
}
