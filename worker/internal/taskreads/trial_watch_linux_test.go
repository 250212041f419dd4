// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/job/trialfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// pythonPrelude has native_save, which writes as torch.save does, unseen by the hook.
const pythonPrelude = `
import ctypes, os, pathlib, shutil, sqlite3, sys, tempfile
scratch, own = os.environ["SCRATCH"], os.environ["OWN"]
def save(path: str, text: str = own, mode: str = "w") -> None:
    with open(path, mode) as f: f.write(text)
def native_save(path: str) -> None:
    c = ctypes.CDLL(None)
    c.write(c.creat(path.encode(), 0o600), own.encode(), len(own))
`

// runTwoTrials returns the files of the verdicts, without their folders. Trials that overlap have two workers, and
// both begin before the first process and end after the second. $SCRATCH is a folder that they share, and so is the link `out`.
func runTwoTrials(t *testing.T, files map[string]string, overlap bool) (subjects []string) {
	t.Helper()
	command := []string{"sh", "main.sh"}
	if files["main.py"] != "" {
		command = []string{"python3", "main.py"}
	}
	scratch := t.TempDir()
	sent := time.Now().Add(-time.Hour)
	var job *Recorder
	var observers []*Observer
	var runs []func()
	for index := range uint64(2) {
		k := newTask(t, files, command...)
		k.spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{}}}
		for _, in := range k.spec.Inputs {
			in.Size = int64(len(files[in.Path]))
			in.ModifiedMs = sent.UnixMilli()
			if err := os.Chtimes(filepath.Join(k.dir, in.Path), sent, sent); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Symlink(scratch, filepath.Join(k.dir, "out")); err != nil {
			t.Fatal(err)
		}
		k.env = variables{"SCRATCH": scratch, "OWN": strings.Repeat("1", int(index)+1)} // two writes may have one time, but not one size
		if job == nil || overlap {
			job = NewRecorder(k.spec)
		}
		m := &Monitor{Dir: t.TempDir()}
		o := m.NewObserver(job)
		t.Cleanup(func() { o.Close(); m.Close() })
		o.Begin(k.dir, true, k.env)
		o.BeginTrial(func() Trial { return Trial{Index: index, Command: command, Env: []string{"SCRATCH=" + scratch}} })
		observers = append(observers, o)
		if overlap {
			runs = append(runs, func() { k.runCommand() })
		} else {
			k.runCommand()
			o.End()
		}
	}
	for _, run := range runs {
		run()
	}
	judge := trialfiles.NewJudge(job.spec)
	for _, o := range observers {
		o.End()
		for _, use := range o.TakeSharedFiles() {
			for _, v := range judge.Add(trialfiles.Attempt{Trial: use.GetIndex()}, use) {
				subjects = append(subjects, filepath.Base(v.Finding.GetSubject()))
			}
		}
	}
	return slices.Compact(subjects)
}

//test:system
func TestFilesOfTrials(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		python, shell string
		// old are the project's other files.
		old []string
		// want is the file that spoils trials. With ifOverlapping it spoils none that run in turn.
		want          string
		ifOverlapping bool
	}{
		"read back": {python: `save(scratch + "/a.bin"); open(scratch + "/a.bin")`, want: "a.bin", ifOverlapping: true},
		"rename": {
			python: `save(scratch + "/" + own); os.replace(scratch + "/" + own, scratch + "/preds.csv"); open(scratch + "/preds.csv")`,
			want:   "preds.csv", ifOverlapping: true,
		},
		"link":           {python: `pathlib.Path("out/a.bin").write_text(own); open("out/a.bin")`, want: "a.bin", ifOverlapping: true},
		"native, loaded": {python: `native_save(scratch + "/best.pt"); open(scratch + "/best.pt")`, want: "best.pt", ifOverlapping: true},
		"second resumes": {python: `p = scratch + "/last.pt"; open(p) if os.path.exists(p) else save(p)`, want: "last.pt"},
		"each epoch":     {python: `p = scratch + "/run.pkl"; os.path.exists(p) and open(p); save(p); save(p)`, want: "run.pkl"},
		"shell": {
			shell: `d=$SCRATCH/run; mkdir -p $d; echo $OWN > $SCRATCH/run/best.pt; touch -a -d tomorrow $d/best.pt`,
			want:  "best.pt", ifOverlapping: true,
		},
		"never loaded":   {python: `save(scratch + "/best.pt"); native_save(scratch + "/last.pt")`},
		"own paths":      {python: `save("best.pt"); p = f"{scratch}/best{own}.pt"; native_save(p); open(p); save(tempfile.mkstemp(dir=scratch)[1])`},
		"own in a shell": {shell: `mkdir $SCRATCH/$OWN; echo $OWN | tee best.pt $SCRATCH/$OWN/best.pt $SCRATCH/best-$OWN.pt; cat $SCRATCH/$OWN/best.pt`},
		"shell appends":  {shell: `echo $OWN >> $SCRATCH/all.txt; cat $SCRATCH/all.txt; [ -f $SCRATCH/a.bin ] || echo a > $SCRATCH/a.bin`},
		"made to share": {python: `
save(scratch + "/all.txt", mode="a"), save(scratch + "/run.lock"), save(scratch + "/mutex", ""), save(os.devnull)
save(scratch + "/config.json"), save(scratch + "/mnist.zip", "digits"), open(scratch + "/mnist.zip")
if not os.path.exists(scratch + "/model.pt"): save(scratch + "/model.pt")
open(scratch + "/model.pt")
if not os.path.exists(scratch + "/summary.json"): save(scratch + "/summary.json", "")
save(scratch + "/summary.json", open(scratch + "/summary.json").read() + own)
sqlite3.connect(scratch + "/store").execute(f"create table t{own} (x)")`},
		"fetched checkpoint": {python: `save("a"); p = scratch + "/checkpoint.pth"; os.path.exists(p) or shutil.copyfile("a", p); open(p)`},

		"save is continued":     {python: `os.path.exists("run.pkl") and open("run.pkl"); save("run.pkl"); save("run.pkl")`, old: []string{"run.pkl"}, want: "run.pkl"},
		"natively continued":    {python: `open("last.pt"); native_save("last.pt")`, old: []string{"last.pt"}, want: "last.pt"},
		"next epoch is saved":   {python: `open("epoch9.pt"); save("epoch10.pt")`, old: []string{"epoch9.pt"}, want: "epoch9.pt"},
		"save is evaluated":     {python: `os.path.exists("last.pt") and open("last.pt")`, old: []string{"last.pt"}},
		"model is fine-tuned":   {python: `open("model.pt"); native_save("model.pt")`, old: []string{"model.pt"}},
		"save is only replaced": {python: `native_save("last.pt"); open("last.pt")`, old: []string{"last.pt"}},
		"inputs": {
			python: `os.path.exists("model.pt") and open("model.pt"); open("train.pkl"); open("config.json"); save("config.json")`,
			old:    []string{"model.pt", "train.pkl", "config.json"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := map[string]string{"main.sh": tt.shell}
			if tt.python != "" {
				files = map[string]string{"main.py": pythonPrelude + tt.python}
			}
			for _, name := range tt.old {
				files[name] = "old"
			}
			for _, overlap := range []bool{false, true} {
				want := tt.want
				if tt.ifOverlapping && !overlap {
					want = ""
				}
				if got := strings.Join(runTwoTrials(t, files, overlap), " "); got != want {
					t.Errorf("overlap %t: verdicts about %q, want %q", overlap, got, want)
				}
			}
		})
	}
}

func TestFilesOfOtherPointsAreLeftOut(t *testing.T) {
	t.Parallel()
	k := newTask(t, map[string]string{"a/adam/best.pt": "", "a/sgd/best.pt": "", "b/best.pt": "", "b/adamant.pt": "", "b/last-0.2.pt": ""})
	dir := withRealPath(k.dir)[1]
	k.spec.Provenance.Watched = []*volleyv1.WatchedPath{{Path: dir + "/b/last-0.2.pt", Tasks: []uint64{1, 1}}}
	for command, want := range map[string][]string{
		"--out=$D b best.pt":                 {dir + "/b/best.pt"},
		"--out=$D best.pt":                   nil,
		"$D/a/adam/best.pt $D/a/sgd/best.pt": {dir + "/a/adam/best.pt"},
		"$UNSET" + dir:                       nil,
	} {
		p := newNamedPlaces(NewRecorder(k.spec), Trial{Command: []string{command}, Env: []string{"D=" + dir}})
		p.ownValues = []string{"adam"}
		found := p.findChanged(nil, func(string) bool { return false }, func(os.FileInfo) bool { return true })
		if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, want) {
			t.Errorf("%s: found %q, want %q", command, got, want)
		}
	}
}
