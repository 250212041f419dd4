// SPDX-License-Identifier: Apache-2.0

package growth

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/projecttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// Folders in a project.
const (
	journalDir = ".volley/coordinator/journal"
	eventsDir  = ".volley/coordinator/events"
)

// programDir is removed when the tests end.
var programDir string

var buildProgram = sync.OnceValues(func() (string, error) {
	var err error
	if programDir, err = os.MkdirTemp("", "volley-growth-"); err != nil {
		return "", err
	}
	path := filepath.Join(programDir, "volley")
	return path, buildtest.BuildPrintingHashSizes(context.Background(), path, "cmd/volley")
})

func TestMain(m *testing.M) {
	code := buildtest.Run(m)
	os.RemoveAll(programDir)
	os.Exit(code)
}

// hashSizeLines are what the program prints beside its messages.
var hashSizeLines = regexp.MustCompile(`(?m)^\d*\n`)

// project is a git project in which volley runs.
type project struct {
	*projecttest.Project
	t       *testing.T
	program string
	// costs are those of the commands that were counted, by the names that the test has given them.
	costs map[string]counts
}

func newProject(t *testing.T) *project {
	t.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		envtest.Missing(t, "strace, which counts system calls here, is missing (make deps installs it)")
	}
	program, err := buildProgram()
	must(t, err)
	return &project{Project: projecttest.New(t), t: t, program: program, costs: map[string]counts{}}
}

// volley runs a command that does not count.
func (p *project) volley(command string) {
	p.t.Helper()
	p.runQuietly(p.Command(p.program, strings.Fields(command)...))
}

// count runs a command, and keeps its costs under a name. Its stateBytes are what it has added.
func (p *project) count(name, command string) {
	p.t.Helper()
	dir := p.t.TempDir()
	stateBefore := p.measureState()
	p.runQuietly(p.Command("strace", slices.Concat(straceFlags, []string{"-o", dir + "/thread", p.program}, strings.Fields(command))...))
	p.costs[name] = readTrace(p.t, dir).count(p.program, p.Root, p.Dir)
	p.costs[name][stateBytes] = p.measureState() - stateBefore
}

// runQuietly shows the output of a command only if it fails.
func (p *project) runQuietly(cmd *exec.Cmd) {
	p.t.Helper()
	out, err := cmd.CombinedOutput()
	if err == nil {
		return
	}
	if bytes.Contains(out, []byte("PTRACE_")) {
		envtest.Missing(p.t, "processes may not be traced here:", string(out))
	}
	p.t.Fatalf("%v: %v\n%s", cmd, err, hashSizeLines.ReplaceAll(out, nil))
}

// measureState returns the bytes of a snapshot of the coordinator's state, and of all other files in .volley and in the caches.
// The journal and the events are left out: their files change in steps, whenever a snapshot happens to be due.
func (p *project) measureState() float64 {
	p.t.Helper()
	if _, err := os.Stat(filepath.Join(p.Dir, journalDir)); err != nil {
		return 0
	}
	size := int64(len(takeSnapshot(p.t, filepath.Join(p.Dir, journalDir))))
	for _, dir := range []string{filepath.Join(p.Dir, ".volley"), filepath.Join(p.Root, "cache")} {
		must(p.t, os.MkdirAll(dir, 0o700))
		must(p.t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if strings.HasSuffix(path, journalDir) || strings.HasSuffix(path, eventsDir) {
				return fs.SkipDir
			}
			if err == nil && info.Mode().IsRegular() {
				size += info.Size()
			}
			return err
		}))
	}
	return float64(size)
}

// takeSnapshot replays a journal, and returns the snapshot of its state.
func takeSnapshot(t *testing.T, dir string) []byte {
	t.Helper()
	j, err := journal.OpenRaft(journal.RaftConfig{Dir: dir, Formats: journal.Formats{Min: state.MinStamp, Max: state.MaxFormat()}})
	must(t, err)
	defer func() { must(t, j.Close()) }()
	core := engine.NewCore(j, "", engine.Options{}, nil)
	waittest.Until(t, "the end of the replay", func() bool {
		for event, ok := j.Next(); ok; event, ok = j.Next() {
			if event.Kind == journal.EventLeading {
				return true
			}
			must(t, core.HandleJournalEvent(time.Now(), event))
		}
		return false
	})
	var snapshot bytes.Buffer
	must(t, core.State().Freeze().Write(&snapshot))
	return snapshot.Bytes()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
