// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"log/slog"
	"os"
	"runtime"
	"strconv"
	"syscall"
)

const (
	protectedOOMScore = "-500"
	oomScoreFile      = "/proc/self/oom_score_adj"
)

// originalOOMScore is what protectFromOOM has replaced; empty: it has changed nothing.
var originalOOMScore string

// protectFromOOM makes the kernel kill another process than this one when memory is short:
// without it all tasks would end.
func protectFromOOM(log *slog.Logger) {
	if runtime.GOOS != "linux" {
		return
	}
	before, err := os.ReadFile(oomScoreFile)
	if err == nil {
		err = os.WriteFile(oomScoreFile, []byte(protectedOOMScore), 0)
	}
	if err != nil {
		log.Debug("cannot protect the supervisor from the OOM killer", "error", err)
		return
	}
	originalOOMScore = string(before)
}

// unprotectFromOOM takes that protection from a task, which inherits it.
func unprotectFromOOM(pid int) {
	if originalOOMScore == "" {
		return
	}
	// Errors are ignored: the process has ended, or is another user's. This is done for each task,
	// so without an os.File.
	fd, err := syscall.Open("/proc/"+strconv.Itoa(pid)+"/oom_score_adj", syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err == nil {
		_, _ = syscall.Write(fd, []byte(originalOOMScore))
		_ = syscall.Close(fd)
	}
}
