// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/job/reads"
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

// runTwoTrials returns the subjects of the warnings, without their folders. Trials that overlap are on two nodes, and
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
		k.spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 2}}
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
	var records []*volleyv1.Reads
	for _, o := range observers {
		o.End()
		records = append(records, o.Record())
	}
	noScores := func() trialfiles.Scores { return trialfiles.FewScores }
	for _, f := range trialfiles.Warnings(trialfiles.Job{Spec: job.spec, CompareScores: noScores}, records) {
		subjects = append(subjects, filepath.Base(f.GetSubject()))
	}
	return subjects
}

//test:system
func TestFilesOfTrials(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		python, shell string
		// old are the project's other files.
		old, want []string
	}{
		"open":           {python: `save(scratch + "/a.bin")`, want: []string{"a.bin"}},
		"rename":         {python: `save(scratch + "/" + own); os.replace(scratch + "/" + own, scratch + "/a.bin")`, want: []string{"a.bin"}},
		"shutil":         {python: `save("a"); shutil.copy("a", scratch + "/a.bin")`, want: []string{"a.bin"}},
		"link":           {python: `pathlib.Path("out/a.bin").resolve().write_text(own)`, want: []string{"a.bin"}},
		"native, loaded": {python: `native_save(scratch + "/best.pt"); open(scratch + "/best.pt")`, want: []string{"best.pt"}},
		"native, folder": {python: `os.makedirs(scratch + "/7", exist_ok=True); native_save(scratch + "/7/best.pt")`, want: []string{"best.pt"}},
		"second resumes": {python: `p = scratch + "/last.pt"; open(p) if os.path.exists(p) else save(p)`, want: []string{"last.pt"}},
		"shell":          {shell: `d=$SCRATCH/run; mkdir -p $d; echo $OWN > $d/best.pt`, want: []string{"best.pt"}},
		"own paths":      {python: `save("best.pt"); native_save(f"{scratch}/best{own}.pt"); save(tempfile.mkstemp(dir=scratch)[1])`},
		"own in a shell": {shell: `mkdir $SCRATCH/$OWN; echo $OWN | tee best.pt $SCRATCH/$OWN/best.pt $SCRATCH/best-$OWN.pt`},
		"shell appends":  {shell: `echo $OWN >> $SCRATCH/all.txt; echo $OWN > /dev/null; [ -f $SCRATCH/a.bin ] || echo a > $SCRATCH/a.bin`},
		"made to share": {python: `
save(scratch + "/all.txt", mode="a"), save(scratch + "/run.lock"), save(scratch + "/mutex", ""), save(os.devnull)
save(scratch + "/config.json"), save(scratch + "/mnist.zip", "digits")
if not os.path.exists(scratch + "/model.pt"): save(scratch + "/model.pt")
open(scratch + "/model.pt")
sqlite3.connect(scratch + "/store").execute(f"create table t{own} (x)")`},

		"save is continued":     {python: `open("run.pkl"); save("run.pkl")`, old: []string{"run.pkl"}, want: []string{"run.pkl"}},
		"natively continued":    {python: `open("model.pt"); native_save("model.pt")`, old: []string{"model.pt"}, want: []string{"model.pt"}},
		"next epoch is saved":   {python: `open("epoch9.pt"); save("epoch10.pt")`, old: []string{"epoch9.pt"}, want: []string{"epoch9.pt"}},
		"save is complete":      {python: `os.path.exists("last.pt") and open("last.pt")`, old: []string{"last.pt"}, want: []string{"last.pt"}},
		"shell resumes":         {shell: `cat last.txt`, old: []string{"last.txt"}, want: []string{"last.txt"}},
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
				if got := runTwoTrials(t, files, overlap); !slices.Equal(got, tt.want) {
					t.Errorf("overlap %t: warnings about %q, want %q", overlap, got, tt.want)
				}
			}
		})
	}
}

func TestContentDecidesForTrialsInARow(t *testing.T) {
	t.Parallel()
	for script, want := range map[string][]string{
		`echo same > $SCRATCH/model.pt`:                      nil,
		`seq $((OWN + 5)) $((OWN * 9 + 5)) > $SCRATCH/a.txt`: {"a.txt"},
	} {
		if got := runTwoTrials(t, map[string]string{"main.sh": script}, false); !slices.Equal(got, want) {
			t.Errorf("%s: warnings about %q, want %q", script, got, want)
		}
	}
}

func TestFilesOfOtherPointsAreLeftOut(t *testing.T) {
	t.Parallel()
	k := newTask(t, map[string]string{"a/adam/best.pt": "", "a/sgd/best.pt": "", "b/best.pt": "", "b/adamant.pt": "", "b/last-0.2.pt": ""})
	dir := withRealPath(k.dir)[1]
	k.spec.Provenance.Watched = []*volleyv1.WatchedPath{{Path: dir + "/b/last-0.2.pt", Tasks: []uint64{1, 1}}}
	for command, want := range map[string][]string{
		"--out=$D":                           {dir + "/b/adamant.pt", dir + "/b/best.pt"},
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

func TestNotesOfOwnPathsLeaveRoomForSharedOnes(t *testing.T) {
	t.Parallel()
	var notes trialNotes
	sent := &volleyv1.Reads{}
	for trial := range maxTrialProcesses {
		stamp := trialfiles.StampOfTrial([]byte{byte(trial)})
		path := "/s/" + strconv.Itoa(min(trial, maxTrialProcesses-2))
		sent.Paths = append(sent.Paths, notes.add([]*volleyv1.PathUse{trialfiles.WriteNote(path, stamp, trialfiles.Use{Replaced: 1})})...)
	}
	if len(sent.Paths) != maxSingleNotes+1 || sent.Paths[maxSingleNotes].GetEntriesStamp() != reads.Varies {
		t.Errorf("sent %v", sent)
	}
}
