// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/text/finding"
)

// TestPipes: what a task writes is in the file, all of it and in order, and what
// was there before stays, whatever the task does.
func TestPipes(t *testing.T) {
	t.Parallel()
	const before = "of the task before\n"
	much := strings.Repeat("0123456789abcdef", 1<<16) // 1 MiB
	for name, tt := range map[string]struct {
		script, out, errs string
	}{
		"nothing":   {"true", "", ""},
		"both":      {"echo out; echo err >&2", "out\n", "err\n"},
		"much":      {"cat in; cat in >&2; cat in", much + much, much},
		"closes":    {"echo out; exec >&- 2>&-; sleep 0.05", "out\n", ""},
		"truncates": {"perl -e 'truncate(STDOUT, 0); seek(STDOUT, 0, 0); syswrite STDOUT, qq(x\\n)'; : > /proc/self/fd/2", "x\n", ""},
		"no appending": {
			"perl -MFcntl -e 'fcntl(STDOUT, F_SETFL, 0); sysseek(STDOUT, 0, 0); syswrite STDOUT, qq(x\\n)'", "x\n", "",
		},
		"opens again":          {"echo 1; echo 2 > /dev/stdout; echo 3; echo 4 > /dev/stderr; : > /dev/stdout; echo 5 | tee /dev/stderr", "1\n2\n3\n5\n", "4\n5\n"},
		"writes after the end": {"(sleep 0.1; echo late) & echo out", "out\nlate\n", ""},
		"leaves something":     {"echo out; setsid sh -c 'trap \"\" HUP; sleep 20; echo late' & true", "out\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "in"), []byte(much), 0o600); err != nil {
				t.Fatal(err)
			}
			var fds [2]int
			for i, name := range []string{"out", "err"} {
				f, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
				if err == nil {
					_, err = f.WriteString(before)
				}
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				fds[i] = int(f.Fd())
			}
			r := newRunner(t, Options{NoCgroups: true})
			done := make(chan Result, 1)
			go func() {
				s := r.NewSlot()
				defer s.Close()
				for range 2 { // the slot goes on with the same buffer, and pipes
					done <- s.Run(&Spec{Path: "/bin/sh", Args: []string{"sh", "-c", tt.script}, Env: os.Environ(), Dir: dir, Stdout: fds[0], Stderr: fds[1], Job: 1}, nil)
				}
			}()
			for range 2 {
				select {
				case res := <-done:
					if res.ExitCode != 0 || res.Duration > 15*time.Second || res.Reason != "" {
						t.Errorf("%+v", res)
					}
				case <-time.After(3 * time.Minute):
					t.Fatal("hangs")
				}
			}
			for name, want := range map[string]string{"out": tt.out, "err": tt.errs} {
				b, err := os.ReadFile(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(b, []byte(before+want+want)) {
					t.Errorf("%s: %d bytes, %.60q, want %d", name, len(b), b, len(before+want+want))
				}
			}
		})
	}
}

// TestWhoGetsThePipesOfTheLastTask: only a task of the same job, and only if nobody can still write to them.
// It is not parallel: a child of another test would have them open until its exec.
func TestWhoGetsThePipesOfTheLastTask(t *testing.T) {
	dir := t.TempDir()
	out, err := os.Create(filepath.Join(dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	s := newRunner(t, Options{NoCgroups: true}).NewSlot()
	defer s.Close()
	var last []byte
	for i, c := range []struct {
		job        uint64
		held, same bool // held: another process keeps its standard error open
	}{{job: 1}, {job: 1, same: true}, {job: 2}, {job: 2, held: true, same: true}, {job: 2}, {}, {}} {
		spec := shell("readlink /proc/self/fd/2 > name; echo printed >&2")
		spec.Dir, spec.Stdout, spec.Stderr, spec.Job = dir, int(out.Fd()), int(out.Fd()), c.job
		res := s.Run(spec, func(task *Task) {
			if c.held {
				fd, _ := reopenForWriting(s.pipes.streams[1].readFD)
				t.Cleanup(func() { closeFD(&fd) })
			}
			// The pipes of a task that is slower than firstGather may be read to their end, and closed.
			waittest.Until(t, "the task has exited", func() bool { return hasExited(task.PID()) })
		})
		name, _ := os.ReadFile(filepath.Join(dir, "name"))
		if res.ExitCode != 0 || !bytes.HasPrefix(name, []byte("pipe:")) || bytes.Equal(name, last) != c.same {
			t.Errorf("task %d has %q after %q: %+v", i, name, last, res)
		}
		last = name
	}
}

func TestShrunkPipeGrowsAgain(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	s := newRunner(t, Options{NoCgroups: true}).NewSlot()
	defer s.Close()
	for _, script := range []string{
		fmt.Sprintf("fcntl STDOUT, %d, 4096 or die", unix.F_SETPIPE_SZ),
		fmt.Sprintf("syswrite STDOUT, 'x' x 8192; fcntl(STDOUT, %d, 0) >= %d or die", unix.F_GETPIPE_SZ, pipeChunk),
	} {
		if res := s.Run(&Spec{Path: "/usr/bin/env", Args: []string{"env", "perl", "-e", script}, Env: os.Environ(), Stdout: int(out.Fd()), Job: 1}, nil); res.ExitCode != 0 {
			t.Errorf("%s: %+v", script, res)
		}
	}
}

// TestPipesFullDisk: a task goes on where its output is not taken, and that is said.
func TestPipesFullDisk(t *testing.T) {
	t.Parallel()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	res := newRunner(t, Options{NoCgroups: true}).Run(&Spec{
		Path: "/bin/sh", Args: []string{"sh", "-c", "echo out; echo error >&2"}, Stdout: int(full.Fd()), Stderr: int(full.Fd()),
	}, nil)
	if res.Outcome != succeeded || res.Reason != "output lost: 10 bytes were not stored: no space left on device" || !finding.LogIncomplete.IsIn(res.Findings.GetFindings()) {
		t.Errorf("%+v", res)
	}
}

// TestPipesLeaveNothingOpen: descriptors do not add up, also of tasks that do not
// start.
func TestPipesLeaveNothingOpen(t *testing.T) {
	count := func() int {
		list, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}
	r := newRunner(t, Options{NoCgroups: true})
	f, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	s := r.NewSlot()
	defer s.Close()
	run := func() {
		for _, path := range []string{"/bin/true", "/nonexistent"} {
			s.Run(&Spec{Path: path, Args: []string{path}, Stdout: int(f.Fd()), Stderr: int(f.Fd())}, nil)
		}
	}
	run()
	before := count()
	for range 50 {
		run()
	}
	if after := count(); after > before+5 { // other tests may run
		t.Errorf("%d descriptors are open after %d", after, before)
	}
}
