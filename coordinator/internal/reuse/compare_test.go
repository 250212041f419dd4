// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Times in these tests are seconds.
const second = 1000

type path = volleyv1.WatchedPath

// folder is /data with some content, whose first file was made and whose last change was at these times.
func folder(content string, created, changed int64) *path {
	return &path{Path: "/data", Digest: []byte(content), CreatedAt: created * second, ChangedAt: changed * second}
}

func mayWrite(w *path) *path { w.MayWrite = true; return w }

func alwaysInput(w *path) *path { w.AlwaysInput = true; return w }

// ran is a job that was submitted at a time, started 10 s and succeeded 20 s later.
func ran(id uint64, at int64, watched ...*path) *Job {
	return &Job{
		ID: id, Created: at * second, Started: (at + 10) * second, Stopped: (at + 20) * second, Succeeded: true, HasResults: true,
		Spec: &volleyv1.JobSpec{Run: "train", Provenance: &volleyv1.Provenance{WatchedAt: at * second, Watched: watched}},
	}
}

// reused makes it a job that has run nothing.
func reused(j *Job) *Job {
	j.Started, j.Stopped, j.Reuses = Never, j.Created, true
	return j
}

// unrecorded makes it the job of a client without provenance.
func unrecorded(j *Job) *Job {
	j.Spec.Provenance = nil
	return j
}

func dependingOn(j *Job, digest string, completeAt int64) *Job {
	j.Dependencies = []Dependency{{ID: 9, Spec: &volleyv1.JobSpec{Name: "up"}, WholeJob: true, Digest: []byte(digest), Stopped: completeAt, CompleteAt: completeAt}}
	return j
}

func TestCompare(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		earlier []*Job // the newest first
		now     *Job
		// want has for each of earlier + if its results count, o if only its own do, and - if none do.
		want, hint string
	}{
		{"untouched", []*Job{ran(1, 100, folder("a", 1, 1))}, ran(0, 200, folder("a", 1, 1)), "+", ""},
		{"edited afterwards", []*Job{ran(1, 100, folder("a", 1, 1))}, ran(0, 200, folder("b", 1, 150)), "-", ""},
		{"edited while it ran", []*Job{ran(1, 100, folder("a", 1, 1))}, ran(0, 200, folder("b", 1, 115)), "-", "ignore"},
		{"edited while it waited", []*Job{ran(1, 100, folder("a", 1, 1))}, ran(0, 200, folder("b", 1, 105)), "+", ""},
		{"swapped for an old folder", []*Job{ran(1, 100, folder("a", 50, 50))}, ran(0, 200, folder("b", 1, 1)), "-", ""},
		{"removed", []*Job{ran(1, 100, folder("a", 1, 1))}, ran(0, 200, folder("", 0, 0)), "-", ""},
		{"filled afterwards", []*Job{ran(1, 100, folder("", 0, 0))}, ran(0, 200, folder("a", 150, 150)), "-", ""},
		{"filled while it ran", []*Job{ran(1, 100, folder("", 0, 0))}, ran(0, 200, folder("a", 112, 118)), "+", "watch"},
		{"--out, filled while it ran", []*Job{ran(1, 100, folder("", 0, 0))}, ran(0, 200, mayWrite(folder("a", 112, 118))), "+", ""},
		{"an output that others add to", []*Job{ran(1, 100, folder("", 0, 0))}, ran(0, 200, folder("a", 112, 150)), "+", "watch"},
		{"old files in --out, overwritten", []*Job{ran(1, 100, mayWrite(folder("a", 1, 1)))}, ran(0, 200, mayWrite(folder("b", 1, 115))), "+", "watch"},
		{"--results that another job fills", []*Job{ran(1, 100, mayWrite(folder("a", 1, 1)))}, ran(0, 200, mayWrite(folder("b", 1, 150))), "-", ""},
		{
			"edited during two runs in a row",
			[]*Job{ran(2, 200, folder("b", 1, 115)), ran(1, 100, folder("a", 1, 1))},
			ran(0, 300, folder("c", 1, 215)), "--", "ignore",
		},
		{
			"restored",
			[]*Job{ran(2, 200, folder("b", 1, 150)), ran(1, 100, folder("a", 1, 1))},
			ran(0, 300, folder("a", 1, 250)), "-+", "",
		},
		{
			"restored, but the job had read the edit",
			[]*Job{ran(2, 200, folder("b", 1, 105)), ran(1, 100, folder("a", 1, 1))},
			ran(0, 300, folder("a", 1, 250)), "--", "",
		},
		{
			"watched only now, and edited before it was reused",
			[]*Job{reused(ran(2, 200)), ran(1, 100)},
			ran(0, 300, alwaysInput(folder("a", 1, 150))), "o-", "",
		},
		{"no record, untouched", []*Job{unrecorded(ran(1, 100))}, ran(0, 200, folder("a", 1, 1)), "+", ""},
		{"no record, edited afterwards", []*Job{unrecorded(ran(1, 100))}, ran(0, 200, folder("a", 1, 150)), "-", ""},
		{"no record, its own output", []*Job{unrecorded(ran(1, 100))}, ran(0, 200, folder("a", 112, 118)), "+", "watch"},
		{
			"no record, reused what was stale",
			[]*Job{unrecorded(reused(ran(2, 200))), unrecorded(ran(1, 100))},
			ran(0, 300, folder("a", 1, 150)), "o-", "",
		},
		{"the same results upstream", []*Job{dependingOn(ran(1, 100), "x", 0)}, dependingOn(ran(0, 200), "x", 90*second), "+", ""},
		{"other results upstream", []*Job{dependingOn(ran(1, 100), "x", 0)}, dependingOn(ran(0, 200), "y", 90*second), "-", ""},
		{"upstream was run again", []*Job{dependingOn(ran(1, 100), "x", 0)}, dependingOn(ran(0, 200), "x", 150*second), "-", ""},
		{"upstream has yet to run", []*Job{dependingOn(ran(1, 100), "x", 0)}, dependingOn(ran(0, 200), "x", Never), "-", ""},
		{"a new dependency on old results", []*Job{ran(1, 100)}, dependingOn(ran(0, 200), "x", 90*second), "+", ""},
		{"a new dependency on new results", []*Job{ran(1, 100)}, dependingOn(ran(0, 200), "x", 150*second), "-", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.now.Spec.Provenance.Outputs = FindOutputs(tt.now, tt.earlier)
			verdicts, got := Compare(tt.now, tt.earlier), ""
			for _, v := range verdicts {
				switch {
				case !v.Same:
					got += "-"
				case v.OwnResultsOnly:
					got += "o"
				default:
					got += "+"
				}
			}
			found := append(verdicts[0].Warnings, OutputHints(tt.now, tt.earlier)...)
			if tt.hint == "watch" {
				findingtest.WantKind(t, finding.CountsAsOutput, found...)
			}
			hints := findingtest.Lines(found...)
			if changes := strings.Join(verdicts[0].Changes, ""); strings.Contains(changes, "while it ran") {
				hints += changes
			}
			if got != tt.want || (hints == "") != (tt.hint == "") || !strings.Contains(hints, tt.hint) {
				t.Errorf("got %s with hints %q, want %s with %q: %+v", got, hints, tt.want, tt.hint, verdicts)
			}
		})
	}
}

func TestDownloadBecomesAnInput(t *testing.T) {
	t.Parallel()
	first, second := ran(1, 100, folder("", 0, 0)), ran(2, 200, folder("a", 112, 118))
	if second.Spec.Provenance.Outputs = FindOutputs(second, []*Job{first}); len(second.Spec.Provenance.Outputs) != 1 {
		t.Fatal("what the first job has made is no output")
	}
	if outputs := FindOutputs(ran(0, 300, folder("a", 112, 118)), []*Job{second, first}); len(outputs) > 0 {
		t.Errorf("%v is still an output after a run that has left it as it was", outputs)
	}
}

func TestAcceptHoldsForLaterJobs(t *testing.T) {
	t.Parallel()
	version := func(j *Job, text string) *Job { j.Spec.Provenance.Version = text; return j }
	earlier := []*Job{version(ran(3, 300), "b"), version(ran(2, 200), "b"), version(ran(1, 100), "a")}
	accepting := version(ran(4, 400), "c")
	ids := JobsToAccept(earlier, Compare(accepting, earlier), func(*Job) bool { return false })
	if accepting.Spec.Provenance.AcceptedJobs = ids; !slices.Equal(ids, []uint64{3, 2}) {
		t.Fatalf("accepted %v, want the jobs of the last version", ids)
	}
	earlier = slices.Insert(earlier, 0, accepting)
	for text, want := range map[string][]bool{"c": {true, true, true, false}, "d": {false, false, false, false}} {
		var got []bool
		for _, v := range Compare(version(ran(0, 500), text), earlier) {
			got = append(got, v.Same)
		}
		if !slices.Equal(got, want) {
			t.Errorf("version %s: jobs count %v, want %v", text, got, want)
		}
	}
	later := version(ran(0, 500), "c")
	if ids := JobsToAccept(earlier, Compare(later, earlier), func(*Job) bool { return false }); ids != nil {
		t.Errorf("accepted %v although nothing has changed", ids)
	}
}

func TestAcceptCoversWhatWasKept(t *testing.T) {
	t.Parallel()
	for version, want := range map[string][]uint64{"c": {2}, "d": {3, 2}} {
		keeping := with(withVersion(ran(3, 300), "c", ""), func(j *Job) { j.KeptDone = true })
		earlier := jobs(keeping, withVersion(ran(2, 200), "b", ""), withVersion(ran(1, 100), "a", ""))
		verdicts := Compare(withVersion(ran(0, 400), version, ""), earlier)
		if ids := JobsToAccept(earlier, verdicts, func(*Job) bool { return false }); !slices.Equal(ids, want) {
			t.Errorf("version %s: accepted %v, want %v", version, ids, want)
		}
	}
}

func TestMovedEnvironment(t *testing.T) {
	t.Parallel()
	with := func(j *Job, identity string) *Job {
		j.Spec.Inputs = []*volleyv1.Input{{Path: ".venv", Archive: true, Identity: []byte(identity)}}
		return j
	}
	now := with(ran(0, 400, &path{Path: ".venv", Digest: []byte("before"), AlwaysInput: true}), "after")
	earlier := []*Job{with(ran(3, 300), "before"), with(unrecorded(ran(2, 200)), "after"), with(ran(1, 100), "other")}
	if IdentityBeforeMove(now.Spec) != sharding.JobIdentity(earlier[0].Spec) {
		t.Error("the job does not have the identity from before the move")
	}
	for i, v := range Compare(now, earlier) {
		if want := i < 2; v.Same != want {
			t.Errorf("job %d: the same is %t, want %t: %q", earlier[i].ID, v.Same, want, v.Changes)
		}
	}
}
