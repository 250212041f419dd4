// SPDX-License-Identifier: Apache-2.0

package inherited

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

// limits are named by their option of ulimit.
var limits = []struct {
	option   string
	resource int
	// unit is how many of the system's units ulimit counts as one.
	unit uint64
	// enough is the value from which a difference is not worth a word, because shells and services differ there.
	enough uint64
}{
	{"-d", unix.RLIMIT_DATA, 1 << 10, math.MaxUint64},
	{"-f", unix.RLIMIT_FSIZE, 1 << 10, math.MaxUint64},
	{"-n", unix.RLIMIT_NOFILE, 1, 65536},
	{"-s", unix.RLIMIT_STACK, 1 << 10, math.MaxUint64},
	{"-t", unix.RLIMIT_CPU, 1, math.MaxUint64},
	{"-u", unix.RLIMIT_NPROC, 1, 4096},
	{"-v", unix.RLIMIT_AS, 1 << 10, math.MaxUint64},
}

// Settings are what the children of one process inherit.
type Settings struct {
	PID      int `json:"pid"`
	Niceness int `json:"niceness"`
	// CPUs are the numbers of the CPUs that it may use, in order. They are empty where the system has no such setting.
	CPUs  []int `json:"cpus"`
	Umask int   `json:"umask"`
	UID   int   `json:"uid"`
	// Limits are the soft limits by their option of ulimit, in the system's units.
	Limits map[string]uint64 `json:"limits"`
}

// startUmask is read before any goroutine can create a file, because the only way to read a umask is to set it.
var startUmask = func() int {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return mask
}()

// Current returns the settings of this process.
func Current() Settings {
	s := Settings{PID: os.Getpid(), Niceness: readNiceness(), CPUs: readCPUs(), Umask: startUmask, UID: os.Geteuid(), Limits: map[string]uint64{}}
	for _, limit := range limits {
		var value unix.Rlimit
		_ = unix.Getrlimit(limit.resource, &value) // it fails only for an unknown resource
		s.Limits[limit.option] = value.Cur
		if limit.resource == unix.RLIMIT_NOFILE {
			s.Limits[limit.option] = value.Max // Go has raised the soft limit of this process
		}
	}
	return s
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
	if s.UID != wanted.UID {
		differences = append(differences, fmt.Sprintf("user %d instead of %d", s.UID, wanted.UID))
	}
	for _, limit := range limits {
		got, isKnown := s.Limits[limit.option]
		if isKnown && got < min(wanted.Limits[limit.option], limit.enough) {
			differences = append(differences, fmt.Sprintf("`ulimit %s %d`", limit.option, got/limit.unit))
		}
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
