// SPDX-License-Identifier: Apache-2.0

package inherited

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// enoughOpenFiles is the limit from which a difference is not worth a word. Shells and services differ above it.
const enoughOpenFiles = 65536

// Settings are what the children of one process inherit.
type Settings struct {
	PID      int `json:"pid"`
	Niceness int `json:"niceness"`
	// CPUs are the numbers of the CPUs that it may use, in order. They are empty where the system has no such setting.
	CPUs  []int `json:"cpus"`
	Umask int   `json:"umask"`
	// OpenFiles is the hard limit.
	OpenFiles uint64 `json:"openFiles"`
}

// startUmask is read before any goroutine can create a file, because the only way to read a umask is to set it.
var startUmask = func() int {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return mask
}()

// Current returns the settings of this process.
func Current() Settings {
	var files syscall.Rlimit
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) // it fails only for an unknown resource
	return Settings{PID: os.Getpid(), Niceness: readNiceness(), CPUs: readCPUs(), Umask: startUmask, OpenFiles: files.Max}
}

// Record writes the settings of this process to a file.
func Record(path string) error {
	text, err := json.Marshal(Current())
	if err != nil {
		return err
	}
	return atomicfile.WriteNoSync(path, append(text, '\n'), 0o600)
}

// Read returns what Record has written, and false if there is no such file or its process has ended.
func Read(path string) (Settings, bool) {
	var s Settings
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil || s.PID <= 0 {
		return Settings{}, false
	}
	return s, !errors.Is(syscall.Kill(s.PID, 0), syscall.ESRCH)
}

// Differences names what a child of s gets in place of wanted, as in "niceness 10 instead of 0".
func (s Settings) Differences(wanted Settings) (differences []string) {
	if s.Niceness != wanted.Niceness {
		differences = append(differences, fmt.Sprintf("niceness %d instead of %d", s.Niceness, wanted.Niceness))
	}
	if !slices.Equal(s.CPUs, wanted.CPUs) {
		differences = append(differences, fmt.Sprintf("CPUs %s instead of %s", formatCPUs(s.CPUs), formatCPUs(wanted.CPUs)))
	}
	if s.Umask != wanted.Umask {
		differences = append(differences, fmt.Sprintf("umask %03o instead of %03o", s.Umask, wanted.Umask))
	}
	if s.OpenFiles < min(wanted.OpenFiles, enoughOpenFiles) {
		differences = append(differences, fmt.Sprintf("at most %d open files instead of %d", s.OpenFiles, wanted.OpenFiles))
	}
	return differences
}

// formatCPUs writes a list as taskset does: 0-3,8.
func formatCPUs(cpus []int) string {
	var ranges []string
	for len(cpus) > 0 {
		last := 0
		for last+1 < len(cpus) && cpus[last+1] == cpus[last]+1 {
			last++
		}
		text := strconv.Itoa(cpus[0])
		if last > 0 {
			text += "-" + strconv.Itoa(cpus[last])
		}
		ranges = append(ranges, text)
		cpus = cpus[last+1:]
	}
	return strings.Join(ranges, ",")
}
