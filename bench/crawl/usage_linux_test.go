// SPDX-License-Identifier: Apache-2.0

package crawl

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	sampleEvery = time.Second
	// clockTick is the unit of the times in /proc.
	clockTick = 10 * time.Millisecond
)

// usage is what a command has used with all its processes, and what its own process has.
type usage struct {
	took, cpu, ownCPU time.Duration
	peakKiB, ownKiB   int
	mostProcesses     int
}

// measureCommand runs a command to its end.
func measureCommand(b *testing.B, cmd *exec.Cmd) (u usage) {
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	began := time.Now()
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	pid := cmd.Process.Pid
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		for unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
			continue
		}
	}()
	for u.took == 0 {
		select {
		case <-exited:
			u.took = time.Since(began)
		case <-time.After(sampleEvery):
			u.sampleMemory(pid)
		}
	}
	u.ownCPU = readOwnCPU(pid) // while it is not reaped
	if err := cmd.Wait(); err != nil {
		b.Fatalf("%s: %v\n%s", cmd, err, &output)
	}
	u.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return u
}

func (u *usage) sampleMemory(root int) {
	tree := []int{root}
	sum := 0
	for n := 0; n < len(tree); n++ {
		tree = append(tree, listChildren(tree[n])...)
		sum += readProportionalKiB(tree[n])
	}
	u.peakKiB = max(u.peakKiB, sum)
	u.ownKiB = max(u.ownKiB, readProportionalKiB(root))
	u.mostProcesses = max(u.mostProcesses, len(tree))
}

// readProcFile returns nothing of a process that has ended.
func readProcFile(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func listChildren(pid int) (children []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, list := range lists {
		for field := range strings.FieldsSeq(readProcFile(list)) {
			child, _ := strconv.Atoi(field)
			children = append(children, child)
		}
	}
	return children
}

func readProportionalKiB(pid int) (size int) {
	_, rest, _ := strings.Cut(readProcFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid)), "\nPss:")
	_, _ = fmt.Sscan(rest, &size)
	return size
}

func readOwnCPU(pid int) time.Duration {
	const userField = 11   // after the name
	const systemField = 12 // after the name
	stat := readProcFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	user, _ := strconv.Atoi(fields[userField])
	system, _ := strconv.Atoi(fields[systemField])
	return time.Duration(user+system) * clockTick
}
