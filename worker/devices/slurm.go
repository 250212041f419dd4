// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/worker/gpu"
)

// slurmDevices returns the positions of the devices that Slurm has given to the job in which this process
// runs. limited is false outside of a job, and if Slurm does not say. For a launched worker, PBS or the
// setup of its pool may say it in the same way.
//
// Slurm names them in CUDA_VISIBLE_DEVICES, by NVML's numbers or by UUID. Only with ConstrainDevices does it
// hide the others, and then the numbers count from 0 (Slurm 23.02, gres.html, "GPU Management").
func slurmDevices(all []gpu.Device, lookupEnv func(string) (string, bool), launched bool, log *slog.Logger) (positions []int, limited bool) {
	value, ok := lookupEnv(CUDAVariable)
	if job, _ := lookupEnv("SLURM_JOB_ID"); job == "" && (!launched || !ok) {
		return nil, false
	}
	if !ok {
		// So it is also on clusters that do not count GPUs, and CUDA would use all.
		log.Warn("this Slurm job has no CUDA_VISIBLE_DEVICES, so all GPUs are offered: if they are not the job's, ask Slurm for some or give --gpus 0", "devices", len(all))
		return nil, false
	}
	items := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ' ' })
	// As many numbers as GPUs: the others are hidden, whichever way the numbers count.
	gpus, numbers := map[int]bool{}, map[uint64]bool{}
	for _, d := range all {
		gpus[d.Index] = true
	}
	for _, item := range items {
		if n, err := strconv.ParseUint(item, 10, 32); err == nil {
			numbers[n] = true
		}
	}
	if len(numbers) == len(gpus) {
		return nil, false
	}
	for i, d := range all {
		if slices.ContainsFunc(items, func(item string) bool { return identityOf(d).IsNamedBy(item) }) {
			positions = append(positions, i)
		}
	}
	for _, item := range items {
		if !slices.ContainsFunc(all, func(d gpu.Device) bool { return identityOf(d).IsNamedBy(item) }) {
			log.Warn("an item of CUDA_VISIBLE_DEVICES names no GPU of the node", "item", item)
		}
	}
	log.Info("only the GPUs in CUDA_VISIBLE_DEVICES are offered", "value", value, "offered", len(positions), "devices", len(all))
	return positions, true
}
