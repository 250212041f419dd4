// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type variables map[string]string

func (v variables) Lookup(name string) (string, bool) { return v[name], v[name] != "" }

func (v variables) Set(name, value string) { v[name] = value }

// task is a folder with files, all of which are inputs.
type task struct {
	t    *testing.T
	dir  string
	spec *volleyv1.JobSpec
	env  variables
}

func newTask(t *testing.T, files map[string]string, command ...string) *task {
	t.Helper()
	tracked := &volleyv1.Provenance{Tracking: &volleyv1.ReadTracking{Python: true}}
	k := &task{t, t.TempDir(), &volleyv1.JobSpec{Command: command, SubmitDir: "/project", Provenance: tracked}, variables{}}
	for name, text := range files {
		abs := filepath.Join(k.dir, name)
		if err := os.MkdirAll(filepath.Dir(abs), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(abs, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		k.spec.Inputs = append(k.spec.Inputs, &volleyv1.Input{Path: name})
	}
	return k
}

func (k *task) runCommand() string {
	k.t.Helper()
	cmd := waittest.Command(k.t, k.spec.Command[0], k.spec.Command[1:]...)
	cmd.Dir, cmd.Env = k.dir, os.Environ()
	for name, value := range k.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		k.t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

func (k *task) beginObserving() *Observer {
	m, job := &Monitor{Dir: k.t.TempDir()}, NewRecorder(k.spec)
	job.beganAt = time.Now() // the files are not the job's, however new
	o := m.NewObserver(job)
	k.t.Cleanup(func() { o.Close(); m.Close() })
	o.Begin(k.dir, true, k.env)
	return o
}

func (k *task) wantRecord(gaps uint32, want map[string]uint32) *volleyv1.Reads {
	k.t.Helper()
	o := k.beginObserving()
	k.runCommand()
	o.End()
	_, _ = os.ReadFile(filepath.Join(k.dir, "README.md")) // as a worker may
	record := reads.Merge(nil, o.Record())
	if record.GetGaps() != gaps {
		k.t.Errorf("%q: gaps %d, want %d", k.spec.Command, record.GetGaps(), gaps)
	}
	for name, uses := range want {
		if reads.FindUse(record, name).GetUses() != uses {
			k.t.Errorf("%s: %v, want uses %d", name, reads.FindUse(record, name), uses)
		}
	}
	return record
}

func TestOpensOfAnyProgram(t *testing.T) {
	t.Parallel()
	files := map[string]string{"README.md": "", "a/read": "", "a/moved": "", "b/listed": "", "m.py": "", "__pycache__/m.cpython-311.pyc": ""}
	newTask(t, files, "sh", "-c", "cat a/read __pycache__/*; mv a/moved new; ls b").wantRecord(reads.LookupsUnknown,
		map[string]uint32{"README.md": 0, "a": 0, "a/read": reads.Read, "a/moved": reads.Read, "b": reads.Listed, "b/listed": 0, "m.py": reads.Read, "new": 0})
}

func TestUsesOfPython(t *testing.T) {
	t.Parallel()
	files := map[string]string{"README.md": "", "sized": "", "forked": "", "listed/a": "", "native/a.csv": "", "main.py": `
import ctypes, importlib.util, os, pathlib
os.path.exists("absent"), pathlib.Path("gone").is_file(), os.path.getsize("sized"), os.listdir("listed")
importlib.util.find_spec("Optional")
if not os.path.exists("made"): open("made", "w")
ctypes.CDLL(None).opendir(b"native"), ctypes.CDLL(None).open(b"native/a.csv", 0)
if os.fork() == 0: os.stat("forked"), os._exit(0)
os.wait()
`}
	newTask(t, files, "python3", "main.py").wantRecord(0, map[string]uint32{
		"README.md": 0, "absent": reads.Missed, "gone": reads.Missed, "sized": reads.Read, "forked": reads.Read, "listed": reads.Listed,
		"optional": reads.Module, "made": reads.Missed | reads.Written, "native/a.csv": reads.Read, "native/*.csv": reads.Listed,
	})
}

// The hook and the submitter's probe must agree on one Python.
func TestFactsOfPython(t *testing.T) {
	t.Parallel()
	k := newTask(t, map[string]string{"site-packages/scorer.py": "", "site-packages/scorer-2.dist-info/RECORD": ""}, "python3", "-c", "import json, scorer")
	k.env["PYTHONPATH"] = k.dir + "/site-packages"
	k.spec.Provenance.NodeCheck = &volleyv1.NodeCheck{Remote: true, Submitter: nodefacts.ProbePython(t.Context(), "python3")}
	o := k.beginObserving()
	o.job.Node = nodefacts.NewRecorder(t.Context(), k.spec, func(f func()) { f() })
	k.runCommand()
	facts := o.Record().GetNodeFacts()
	if len(facts) < 3 || facts[1].GetDiffers() || facts[len(facts)-1].GetText() != "scorer 2" || !facts[len(facts)-1].GetDiffers() {
		t.Errorf("got %v", facts)
	}
}

func TestUnobservedLookupsAreGaps(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{
		{"python3", "-I", "-c", ""},
		{"sh", "-c", "python3 -c ''"},
		{"python3", "-c", "import os; os.system('true')"},
		{"python3", "-c", "import subprocess, sys; subprocess.run([sys.executable, '-E', '-c', ''])"},
		{"python3", "-c", "import os; os.truncate(os.environ['VOLLEY_READS'], 0)"},
	} {
		newTask(t, nil, command...).wantRecord(reads.LookupsUnknown, nil)
	}
}

func TestCrowdedFolder(t *testing.T) {
	t.Parallel()
	files := map[string]string{}
	for i := range maxNamesInFolder + 1 {
		files[fmt.Sprint("data/", i)] = ""
	}
	newTask(t, files, "sh", "-c", "cat data/*").wantRecord(reads.LookupsUnknown, map[string]uint32{"data": reads.Crowded | reads.Listed})
}

// Litter counts only by a use of its own name, so that must mean an open, and must not get lost in a crowd.
func TestLitterIsRecordedIfItIsOpened(t *testing.T) {
	t.Parallel()
	files := map[string]string{"data/z~": "", "data/.DS_Store": ""}
	newTask(t, files, "python3", "-c", "import os; os.path.isfile('data/.DS_Store'), open('data/z~')").wantRecord(0, map[string]uint32{"data/z~": reads.Read, "data/.DS_Store": 0})
	for i := range maxNamesInFolder + 1 {
		files[fmt.Sprint("data/", i)] = ""
	}
	newTask(t, files, "sh", "-c", "cat data/*").wantRecord(reads.LookupsUnknown, map[string]uint32{"data/z~": reads.Read, "data/.DS_Store": 0})
}

func TestReadsInPlaceHaveStamps(t *testing.T) {
	t.Parallel()
	k := newTask(t, map[string]string{"data/a": "1", "data/b": "22"}, "python3", "-c",
		"import os; open('data/a'), open('own', 'w'), open('own'), os.system('cat data/b')")
	k.spec.Inputs, k.spec.Workdir, k.spec.SubmitDir = nil, k.dir, k.dir
	record := k.wantRecord(reads.LookupsUnknown, map[string]uint32{"data/a": reads.Read, "data/b": reads.Read, "own": 0})
	for _, name := range []string{"data/a", "data/b"} {
		info, err := os.Stat(filepath.Join(k.dir, name))
		if err != nil || reads.FindUse(record, name).GetStamp() != reads.StampOf(info.Size(), info.ModTime().UnixNano()) {
			t.Errorf("%s has another stamp than its file: %v", name, err)
		}
	}
}

func TestReadsOfRecordsAreLeftOut(t *testing.T) {
	t.Parallel()
	reader, err := os.ReadFile("../../../python/src/volley/_batches/record_file.py")
	if err != nil {
		t.Fatal(err)
	}
	data := newTask(t, map[string]string{"record": "1", "model": "2"}).dir
	program := "import sys; from volley._batches.record_file import *; read_record_file(sys.argv[1]), open(sys.argv[2])"
	record := filepath.Join(data, "record")
	model := filepath.Join(data, "model")
	files := map[string]string{"volley/__init__.py": "", "volley/_batches/record_file.py": string(reader)}
	newTask(t, files, "python3", "-c", program, record, model).wantRecord(0, map[string]uint32{record: 0, model: reads.Read})
}

func TestDataOutsideTheProject(t *testing.T) {
	t.Parallel()
	data := newTask(t, map[string]string{"set/a.csv": "", "set/a.txt": "", "v1/a": "", "linked/a": "", "lines": "", "a b.db": ""}).dir
	if err := os.Symlink("v1", data+"/latest"); err != nil {
		t.Fatal(err)
	}
	record := newTask(t, nil, "python3", "-c", `
import glob, linecache, os, sqlite3, sys
os.symlink(sys.argv[1] + "/linked", "own"), open("own/a")
os.chdir(sys.argv[1])
os.path.exists("set/optional"), os.path.exists("elsewhere/optional")
list(map(open, glob.glob("set/*"))), open("set/cache.txt", "w")
open(os.path.realpath("latest/a")), linecache.getline("lines", 1), sqlite3.connect("file:a%20b.db?mode=ro", uri=True)
`, data).wantRecord(0, map[string]uint32{
		data + "/linked/a": reads.Read, data + "/latest/a": reads.Read, data + "/lines": reads.Read, data + "/a b.db": reads.Read,
		data + "/set/optional": reads.Missed, data + "/elsewhere/optional": 0, data + "/set/*.csv": reads.Listed, data + "/set/*.txt": reads.Written,
	})
	_, stamp := reads.ListSiblings(data + "/set/*.csv")
	if reads.FindUse(record, data+"/set/*.csv").GetStamp() != stamp {
		t.Error("the pattern has another stamp than its files")
	}
}

func TestHookLeavesProgramsAlone(t *testing.T) {
	t.Parallel()
	files := map[string]string{"own/sitecustomize.py": "print('customized')", "main.py": `
import os, pickle, shutil, sys, traceback
class Accessor: stat = os.stat
print(sys.path, sys.modules.get("sitecustomize"), os.stat, os.listdir("/proc/self/fd"), shutil.rmtree.avoids_symlink_attacks)
print(Accessor().stat(path="main.py").st_size, pickle.loads(pickle.dumps(os.stat)) is os.stat)
for bad in "absent", None, "a\0", b"\xff":
    try: open(bad)
    except Exception: traceback.print_exc()
    try: os.stat(bad)
    except Exception: traceback.print_exc()
`}
	for _, own := range []string{"", "own"} {
		k := newTask(t, files, "python3", "main.py")
		k.env["PYTHONPATH"] = own
		want := k.runCommand()
		o := k.beginObserving()
		got := k.runCommand()
		if got != want || o.Record().GetGaps() != 0 {
			t.Errorf("with the hook, and gaps %d:\n%s\nwithout:\n%s", o.Record().GetGaps(), got, want)
		}
	}
}

// TestLooksOfTheWorker: they count only where the kernel does not name the process, and never hide a task's.
func TestLooksOfTheWorker(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"copy", "workdir"} {
		for _, source := range []string{"best", "inotify"} {
			t.Run(place+"/"+source, func(t *testing.T) {
				t.Parallel()
				k := newTask(t, map[string]string{"unused/a.csv": "", "used/a.csv": "", "used/b.csv": ""}, "sh", "-c", "ls used empty; cat used/a.csv")
				if err := os.Mkdir(k.dir+"/empty", 0o700); err != nil {
					t.Fatal(err)
				}
				k.spec.Inputs = append(k.spec.Inputs, &volleyv1.Input{Path: "empty", Directory: true})
				if place == "workdir" {
					k.spec.Workdir = k.dir
					k.spec.SubmitDir = k.dir
				}
				m := &Monitor{Dir: t.TempDir()}
				defer m.Close()
				m.watch.open()
				if source == "inotify" && m.watch.fanotify != nil {
					m.watch.fanotify.close()
					m.watch.fanotify = nil
				}
				o := m.NewObserver(NewRecorder(k.spec))
				defer o.Close()
				o.Begin(k.dir, true, k.env)
				stop := readAllFiles(k.dir)
				k.runCommand()
				stop()
				o.End()

				want := map[string]uint32{"used": reads.Listed, "empty": reads.Listed, "used/a.csv": reads.Read, ".": 0, "unused": 0, "unused/a.csv": 0, "used/b.csv": 0}
				if m.watch.inotify > 0 {
					maps.Copy(want, map[string]uint32{".": reads.Listed, "unused": reads.Listed, "unused/a.csv": reads.Read, "used/b.csv": reads.Read})
				}
				record := reads.Merge(nil, o.Record())
				for name, uses := range want {
					if got := reads.FindUse(record, name).GetUses(); got != uses {
						t.Errorf("%s has uses %d, want %d", name, got, uses)
					}
				}
			})
		}
	}
}

// readAllFiles lists and reads what is in dir, some hundred times or until stop is called.
func readAllFiles(dir string) (stop func()) {
	var isStopped atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for range 300 { // too few to fill the kernel's queue
			_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
				_, _ = os.ReadFile(path)
				return nil
			})
			if isStopped.Load() {
				return
			}
		}
	})
	return func() {
		isStopped.Store(true)
		wg.Wait()
	}
}

func TestImportedGPULibraries(t *testing.T) {
	t.Parallel()
	files := map[string]string{"trainer.py": "import torch", "torch/__init__.py": "", "jax/__init__.py": "", "other/cupy/__init__.py": ""}
	k := newTask(t, files, "python3", "-c", "import importlib.util, trainer, other.cupy; importlib.util.find_spec('jax')")
	o := k.beginObserving()
	k.runCommand()
	if got := o.NewGPULibraries(); len(got) != 1 || got[0] != k.dir+"/torch" {
		t.Errorf("got %q, want only torch", got)
	}
	if got := o.NewGPULibraries(); got != nil {
		t.Errorf("got %q again", got)
	}
}
