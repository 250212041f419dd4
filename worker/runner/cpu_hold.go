// SPDX-License-Identifier: Apache-2.0

package runner

import "time"

const (
	// A slot holds its CPU while its tasks take less than shortTask each, with the time between them.
	shortTask = 2 * time.Millisecond
	// maxHeldTasks is after how many the kernel may choose a better CPU.
	maxHeldTasks = 32
)

// cpuHold decides when the thread of a slot stays on its CPU: see holdCPU. Only that thread calls it.
type cpuHold struct {
	tasks     int // since it has begun to hold; 0: it does not
	lastStart time.Time
}

// beforeStart is called for each task, and reports whether the thread holds its CPU. If the task turns out to
// be long, it calls LeaveCPU itself.
func (h *cpuHold) beforeStart(now time.Time, mayHold bool) bool {
	switch {
	case mayHold && now.Sub(h.lastStart) < shortTask && h.tasks < maxHeldTasks && (h.tasks > 0 || holdCPU()):
		h.tasks++
	case h.tasks > 0:
		h.tasks = 0
		LeaveCPU()
	}
	h.lastStart = now
	return h.tasks > 0
}
