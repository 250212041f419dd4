// SPDX-License-Identifier: Apache-2.0

package gpuname

import (
	"strconv"
	"strings"
)

// maxListBytes has room for the UUIDs of a hundred devices.
const maxListBytes = 4096

// ReadVisibleList returns the CUDA_VISIBLE_DEVICES by which a user has chosen GPUs, or nil. In a task of Volley or a job
// of Slurm the variable is a scheduler's: a job that kept to the GPU of the task that waits for it would never start.
func ReadVisibleList(lookupEnv func(string) (string, bool)) *string {
	for _, name := range []string{"VOLLEY_JOB_ID", "SLURM_JOB_ID"} {
		if id, _ := lookupEnv(name); id != "" {
			return nil
		}
	}
	list, isSet := lookupEnv("CUDA_VISIBLE_DEVICES")
	if !isSet {
		return nil
	}
	return new(strings.ToValidUTF8(list[:min(len(list), maxListBytes)], "?"))
}

// Identity is how a list can name a device.
type Identity struct {
	// Number is that of its GPU in nvidia-smi; -1: no list names it.
	Number int
	// Parent is the UUID of a MIG instance's GPU.
	UUID, Parent string
}

// IsNamedBy reports whether an item of a list names the device, or the GPU of which it is an instance.
func (d Identity) IsNamedBy(item string) bool {
	if d.Number < 0 {
		return false
	}
	if isUUIDPrefix(item) {
		return strings.HasPrefix(d.UUID, item) || strings.HasPrefix(d.Parent, item)
	}
	n, err := strconv.Atoi(item)
	return err == nil && n == d.Number
}

func isUUIDPrefix(item string) bool {
	return len(item) > len("GPU-") && (strings.HasPrefix(item, "GPU-") || strings.HasPrefix(item, "MIG-"))
}

// ResolveList says for each device whether a value of CUDA_VISIBLE_DEVICES names it. As in CUDA, the list ends before
// an item such as -1. One that names no single GPU is only passed over: a GPU that has failed must not void the rest.
func ResolveList(list string, devices []Identity) (isListed []bool) {
	isListed = make([]bool, len(devices))
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		if _, err := strconv.ParseUint(item, 10, 32); err != nil && !isUUIDPrefix(item) {
			break
		}
		if !namesOneGPU(item, devices) {
			continue
		}
		for i, d := range devices {
			isListed[i] = isListed[i] || d.IsNamedBy(item)
		}
	}
	return isListed
}

func namesOneGPU(item string, devices []Identity) bool {
	number := -1
	for _, d := range devices {
		if !d.IsNamedBy(item) {
			continue
		}
		if number >= 0 && number != d.Number {
			return false
		}
		number = d.Number
	}
	return number >= 0
}
