// SPDX-License-Identifier: Apache-2.0

package inherited

import (
	"os"

	"golang.org/x/sys/unix"
)

// Linux keeps both settings for each thread. The first thread has those with which the process was started.

func readNiceness() int {
	const offset = 20 // the system call returns this minus the niceness, which is never negative
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, os.Getpid())
	if err != nil {
		return 0
	}
	return offset - priority
}

func readCPUs() (cpus []int) {
	var set unix.CPUSet
	if unix.SchedGetaffinity(os.Getpid(), &set) != nil {
		return nil
	}
	for cpu := 0; len(cpus) < set.Count(); cpu++ {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}
