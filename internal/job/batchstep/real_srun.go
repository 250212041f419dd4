// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// signalRealSruns sends a signal to each srun of a real Slurm that the script has started, which passes it on to its
// ranks. `scancel --signal` would also reach the other tasks in the allocation.
func signalRealSruns(number syscall.Signal) {
	entries, _ := os.ReadDir("/proc") // Slurm runs on Linux
	parents := map[int]int{}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // it has just ended
		_, rest, _ := strings.Cut(string(stat), " (srun) ")
		if fields := strings.Fields(rest); len(fields) > 2 && fields[2] == strconv.Itoa(syscall.Getpgrp()) { // state, parent, group
			parents[pid], _ = strconv.Atoi(fields[1])
		}
	}
	for pid, parent := range parents {
		if _, isWatcher := parents[parent]; !isWatcher { // each srun forks one, which a signal would kill
			_ = syscall.Kill(pid, number)
		}
	}
}
