// SPDX-License-Identifier: Apache-2.0

package proctree

import (
	"bytes"
	"os"
	"strconv"
	"syscall"
)

// SignalHandlers sends a signal to those processes of a task that have a handler for it, and returns
// their number. It would kill the others: the shell that waits for the program, and the program itself
// before it has installed its handler.
func SignalHandlers(rootPID int, sig syscall.Signal) (signalled int) {
	table := Table{Dir: "/proc"}
	for _, p := range table.Scan([]int{rootPID}) {
		// Opened before the check, so that the PID cannot pass to another process in between.
		handle, err := os.FindProcess(p.PID)
		if err != nil {
			continue
		}
		if hasHandler(p.PID, sig) && handle.Signal(sig) == nil {
			signalled++
		}
		_ = handle.Release()
	}
	return signalled
}

func hasHandler(pid int, sig syscall.Signal) bool { return readHandlers(pid).has(sig) }

// signalSet has bit n-1 for signal n.
type signalSet uint64

func (s signalSet) has(sig syscall.Signal) bool { return sig > 0 && s&(1<<(sig-1)) != 0 }

// readHandlers returns the signals that a process handles: none if it has ended.
func readHandlers(pid int) signalSet {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	_, text, _ = bytes.Cut(text, []byte("\nSigCgt:"))
	text, _, _ = bytes.Cut(text, []byte("\n"))
	mask, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 16, 64)
	if err != nil {
		return 0
	}
	return signalSet(mask)
}
