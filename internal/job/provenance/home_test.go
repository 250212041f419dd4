// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func submittedIn(dir string, marks ...string) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{SubmitDir: dir, Provenance: &volleyv1.Provenance{Project: marks, Folder: marks, WatchedAt: 150}}
}

func TestJobsOfTasksShareTheirProject(t *testing.T) {
	t.Parallel()
	outer := map[uint64]OuterJob{
		1: {Spec: submittedIn("/p", "p")},
		2: {Spec: submittedIn("/moved", "p"), CreatedAt: 100, StoppedAt: 200},
		3: {Spec: submittedIn("/q", "q")},
		4: {Spec: submittedIn("/n/work/1/0.1/sub")},
		5: {Spec: submittedIn("/p/jobs", "jobs"), StartSubdir: "jobs"},
		6: {Spec: submittedIn("/p", "p"), CreatedAt: 10, StoppedAt: 20},
		7: {Spec: submittedIn("/n/work/7/0.1")},
	}
	homes := HomeFinder{FindJob: func(id uint64) OuterJob { return outer[id] }}
	for _, tc := range []struct {
		name, a, b string
		want       bool
	}{
		{"by hand", "/n/work/1/0.1", "/p", true},
		{"large array, repeated attempt", "/n/work/1/2/2017.1.2", "/p", true},
		{"training that a later job continues", "/n/work/6.stable/0.0", "/p", true},
		{"another node, after a move", "/n/work/1/0.1", "/m/work/2/0.1", true},
		{"subfolder after a move", "/n/work/1/0.1/sub", "/n/work/2/0.1/sub", true},
		{"subfolder by hand", "/n/work/1/0.1/sub", "/p/sub", true},
		{"subfolder and top", "/n/work/1/0.1/sub", "/n/work/2/0.1", false},
		{"another project in the same slot", "/n/work/1/0.1", "/n/work/3/0.1", false},
		{"two tasks deep", "/n/work/4/0.1", "/p/sub", true},
		{"copy of the folder above", "/n/work/5/0.1/jobs", "/p/jobs", true},
		{"number of another coordinator", "/n/work/6/0.1", "/p", false},
		{"job in its own task's folder", "/n/work/7/0.1", "/p", false},
		{"aged job and a task", "/n/work/99/0.1", "/m/work/1/0.1", true},
		{"aged job and its folder", "/p/.volley/worker/work/99/0.1/sub", "/p/sub", true},
		{"aged job and another folder", "/p/.volley/worker/work/99/0.1", "/q", false},
		{"aged job and another folder's task", "/p/.volley/worker/work/99/0.1", "/q/.volley/worker/work/3/0.1", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			a := submittedIn(tc.a, "inode")
			b := submittedIn(tc.b, "inode")
			if homes.ShareProject(a, b) != tc.want || homes.ShareProject(b, a) != tc.want {
				t.Errorf("want %t for the homes %+v and %+v", tc.want, homes.HomeOf(a), homes.HomeOf(b))
			}
			if SameProject(a, b) || SameFolder(a, b) {
				t.Error("one job could take the other over")
			}
		})
	}
}

func TestUsersFoldersAreNoTaskFolders(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"", "/work/p", "/work/2025/10", "/work/1/0.1b", "/homework/1/0.1", "/work/0/0.1", "/work/99999999999999999999/0.1"} {
		if IsInTaskFolder(dir) {
			t.Errorf("%q is taken for a task's folder", dir)
		}
	}
}

func TestFreshRunReachesJobsOfItsTasks(t *testing.T) {
	t.Parallel()
	outer := map[uint64]OuterJob{
		1: {Spec: submittedIn("/p")},
		2: {Spec: submittedIn("/p"), FreshRun: 2},
		3: {Spec: submittedIn("/n/work/2/0.1")},
		4: {Spec: submittedIn("/n/work/2/0.1"), FreshRun: 4},
	}
	homes := HomeFinder{FindJob: func(id uint64) OuterJob { return outer[id] }}
	for dir, want := range map[string]uint64{"/p": 0, "/n/work/1/0.1": 0, "/n/work/2/0.1": 2, "/n/work/3/0.1": 2, "/n/work/4/0.1": 4} {
		if got := homes.HomeOf(submittedIn(dir)).FreshRun; got != want {
			t.Errorf("%s: the fresh run is %d, want %d", dir, got, want)
		}
	}
}
