// SPDX-License-Identifier: Apache-2.0

package pystack

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/proctree"
)

// maxTaskBytes is the size of a task's stacks from which its younger processes are left out.
const maxTaskBytes = 1 << 20

var errRefused = errors.New("the worker may not read its memory: that takes CAP_SYS_PTRACE, or a descendant with the same user and kernel.yama.ptrace_scope below 2")

// stateNames is by the letter in /proc/PID/status. Processes in other states have ended.
var stateNames = map[string]string{"R": "running", "S": "sleeping", "T": "stopped", "t": "stopped", "D": "waiting for a disk or device"}

// ReadTask returns the stacks of a task's processes, which proctree.ListTrees has found.
func ReadTask(processes []proctree.Process) *volleyv1.TaskStacks {
	task := &volleyv1.TaskStacks{}
	if runtime.GOOS != "linux" {
		task.Error = "stacks can be read only on Linux"
	}
	slices.SortFunc(processes, func(a, b proctree.Process) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
	size := 0
	for i, p := range processes {
		if size > maxTaskBytes {
			task.Error = fmt.Sprintf("only %d of its %d processes are shown", i, len(processes))
			break
		}
		if stacks := readProcess(p); stacks != nil {
			task.Processes = append(task.Processes, stacks)
			size += proto.Size(stacks)
		}
	}
	return task
}

// WasRefused reports whether the kernel has kept the reader from one of the processes.
func WasRefused(task *volleyv1.TaskStacks) bool {
	return slices.ContainsFunc(task.GetProcesses(), func(p *volleyv1.ProcessStacks) bool { return p.GetError() == errRefused.Error() })
}

// readProcess returns nil if the process has ended.
func readProcess(p proctree.Process) *volleyv1.ProcessStacks {
	dir := "/proc/" + strconv.Itoa(p.PID)
	state, _, _ := strings.Cut(readEntry(dir+"/status", "\n", "State:\t"), " ")
	if stateNames[state] == "" {
		return nil
	}
	stacks := &volleyv1.ProcessStacks{
		Pid: uint32(p.PID), ParentPid: uint32(p.Parent), State: stateNames[state], Name: strings.ToValidUTF8(readEntry(dir+"/status", "\n", "Name:\t"), "?"),
	}
	if rank, err := strconv.ParseUint(readEntry(dir+"/environ", "\x00", "RANK="), 10, 32); err == nil {
		stacks.Rank = new(uint32(rank))
	}
	if err := addPythonThreads(stacks, dir); errors.Is(err, fs.ErrPermission) {
		stacks.Error = errRefused.Error()
	} else if err != nil {
		stacks.Error = err.Error()
	}
	if now, exists := proctree.ReadProcess("/proc", p.PID); !exists || now.Start != p.Start {
		return nil // what was read may be of another process with its number
	}
	return stacks
}

// readEntry returns the rest of the first entry of a file that has a prefix, or "".
func readEntry(path, separator, prefix string) string {
	text, _ := os.ReadFile(path)
	_, rest, _ := strings.Cut(separator+string(text), separator+prefix)
	value, _, _ := strings.Cut(rest, separator)
	return value
}

func addPythonThreads(stacks *volleyv1.ProcessStacks, dir string) error {
	file, err := os.Open(dir + "/mem")
	if err != nil {
		return err
	}
	defer file.Close()
	maps, err := os.ReadFile(dir + "/maps")
	if err != nil {
		return err
	}
	program, _ := os.Readlink(dir + "/exe") // a library may still have the interpreter
	if python := findInterpreter(file, findInterpreterFiles(string(maps), program)); python != nil {
		stacks.PythonVersion = fmt.Sprintf("3.%d", python.minor)
		stacks.Threads, err = python.readThreads()
	}
	return err
}
