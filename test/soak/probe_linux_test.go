// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// metricsAddr is on the loopback of each machine.
const metricsAddr = "127.0.0.1:7481"

// The names of the figures.
const (
	memoryMiB   = "memory, MiB"
	goroutines  = "goroutines"
	descriptors = "descriptors"
	diskMiB     = "disk, MiB"
	logsMiB     = "journal and audit, MiB"
	supervisors = "supervisor's "
)

// logFolders are shown, but not judged. Journal and events take hours to reach their bounds, and audit files are never deleted.
var logFolders = []string{"journal", "events", "audit"}

// sample has figures by name.
type sample map[string]float64

// printSample runs on the server's machine, where its process and its metrics can be reached.
func printSample(pid, dataDir string) error {
	s := sample{}
	err := errors.Join(s.addProcess("", pid), s.addGoroutines(), s.addDisk(dataDir))
	if supervisor, missing := os.ReadFile(dataDir + "/supervisor/pid"); missing == nil {
		err = errors.Join(err, s.addProcess(supervisors, strings.Fields(string(supervisor))[0]))
	}
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(s))
}

func (s sample) addProcess(prefix, pid string) error {
	open, err := os.ReadDir("/proc/" + pid + "/fd")
	if err != nil {
		return err
	}
	s[prefix+descriptors] = float64(len(open))
	status, err := os.ReadFile("/proc/" + pid + "/status")
	if err != nil {
		return err
	}
	kiB, err := numberAfter(status, "RssAnon:") // without the pages of the program and of mapped files
	s[prefix+memoryMiB] = kiB / 1024
	return err
}

func (s sample) addGoroutines() error {
	request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+metricsAddr+"/metrics", http.NoBody)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	s[goroutines], _ = numberAfter(page, "go_goroutines") // an older program lacks it, and reportCurves says so
	return nil
}

func (s sample) addDisk(dataDir string) error {
	return filepath.WalkDir(dataDir, func(path string, _ fs.DirEntry, _ error) error {
		if path == dataDir+"/bin" {
			return fs.SkipDir // a copy of the program, beside which a leak would look small
		}
		figure := diskMiB
		if top, _, _ := strings.Cut(strings.TrimPrefix(path, dataDir+"/"), "/"); slices.Contains(logFolders, top) {
			figure = logsMiB
		}
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil { // files come and go
			s[figure] += float64(stat.Blocks) * 512 / (1 << 20)
		}
		return nil
	})
}

// numberAfter returns the number in the line that begins with name.
func numberAfter(text []byte, name string) (n float64, err error) {
	_, rest, _ := strings.Cut(string(text), "\n"+name)
	if _, err := fmt.Sscan(rest, &n); err != nil {
		return 0, fmt.Errorf("read %s: %w", name, err)
	}
	return n, nil
}
