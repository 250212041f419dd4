// SPDX-License-Identifier: Apache-2.0

package hostspace

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// fakeSSH runs a script in a home of the test. All hosts share that home, and each has its own temporary folder in it.
// The script sees neither this machine's /tmp nor its processes.
const fakeSSH = `#!/bin/sh
case " $* " in *" -G "*) exit ;; esac
while [ "$1" != -- ]; do shift; done
[ "$2" != down ] || { echo "no route to host" >&2; exit 255; }
printf 'welcome'
{ echo "uname() { echo $2; }"; sed 's|; survey_host$|; survey_home; survey_temporary "$TMPDIR"|'; } |
	env -i PATH="$PATH" HOME="$HOST_HOME" TMPDIR="$HOST_HOME/tmp-$2" /bin/sh
`

type testHome struct {
	t   *testing.T
	dir string
}

func newTestHome(t *testing.T) testHome {
	bin := testHome{t, t.TempDir()}
	bin.must(os.WriteFile(bin.dir+"/ssh", []byte(fakeSSH), 0o700))
	home := testHome{t, t.TempDir() + "/ann's [home]"}
	t.Setenv("PATH", bin.dir+":"+os.Getenv("PATH"))
	t.Setenv("HOST_HOME", home.dir)
	return home
}

func (h testHome) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h testHome) writeFiles(names ...string) {
	for _, name := range names {
		path := filepath.Join(h.dir, name)
		h.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("x"), 0o600)))
	}
}

func (h testHome) listPaths() (paths []string) {
	h.must(filepath.WalkDir(h.dir, func(path string, _ os.DirEntry, err error) error {
		paths = append(paths, strings.TrimPrefix(path, h.dir))
		return err
	}))
	return paths
}

func (h testHome) wantPaths(want []string) {
	h.t.Helper()
	if diff := cmp.Diff(want, h.listPaths()); diff != "" {
		h.t.Fatal(diff)
	}
}

// addProject leaves what a project leaves that has run on gpu1 and gpu2, and has been recalled.
func (h testHome) addProject(name, cacheDir string) Project {
	state := ".local/state/volley/" + name + "-0123abcd"
	h.writeFiles(state+"/lock", cacheDir+"/host-cache/files/0123456789abcdef-444", ".cache/volley/bin/0123456789abcdef01234567/volley")
	_, err := pki.CreateCA(filepath.Join(h.dir, state, "coordinator/launched"), pki.NewClusterID())
	h.must(err)
	p := ReadProject(filepath.Join(h.dir, state))
	env := map[string]string{"HOME": h.dir, "VOLLEY_CACHE_DIR": cacheDir}
	for _, host := range []string{"gpu1", "gpu2"} {
		h.must(NoteUse(func(key string) string { return env[key] }, p.ID, host, h.dir+"/scratch/worker"))
		h.writeFiles("tmp-" + host + "/volley-kept-" + p.ID + "-abcdefghijkl/summary.json")
	}
	return p
}

func (h testHome) clean(c Cleaner, hosts ...Host) []Outcome {
	h.t.Helper()
	outcomes, err := c.Clean(h.t.Context(), hosts)
	h.must(err)
	return outcomes
}

var (
	gpu1 = Host{Name: "gpu1"}
	gpu2 = Host{Name: "gpu2"}
)

//test:system
func TestSharedFilesGoWithTheLastProject(t *testing.T) {
	home := newTestHome(t)
	home.writeFiles(".cache/uv/wheel", ".local/state/volley/workers/head_7480/0/lock", "scratch/mine",
		"tmp-gpu1/volley-20270101/notes", "tmp-gpu1/volley-kept-models/a", "tmp-gpu2/volley-1234", "tmp-gpu2/volley-0123456789-build/a")
	ofUser := home.listPaths()
	first := home.addProject("first", ".cache/volley")
	home.must(os.Chmod(home.dir+"/.cache/volley/host-cache/files", 0o500))
	ofFirst := home.listPaths()
	second := home.addProject("second", "scratch")
	ofBoth := home.listPaths()

	planned := home.clean(Cleaner{Project: second, IsDryRun: true}, gpu1, gpu2)
	home.wantPaths(ofBoth)
	done := home.clean(Cleaner{Project: second}, gpu1, gpu2)
	home.wantPaths(ofFirst)
	if diff := cmp.Diff(planned, done, cmp.AllowUnexported(Item{})); diff != "" {
		t.Error("the dry run differs:", diff)
	}

	done = home.clean(Cleaner{Project: first}, gpu1, Host{Name: "down"})
	if !strings.Contains(strings.Join(done[0].Reasons, ""), "same home") || done[1].Err == nil {
		t.Errorf("without gpu2: %+v", done)
	}
	home.writeFiles("tmp-gpu2/volley-0123456789-abcdefghijkl/pid", "scratch/volley-launched-0123abcd-0/lock")
	home.clean(Cleaner{Project: first}, gpu2)
	home.wantPaths(ofUser)
}

//test:system
func TestCleanRefusesToLoseResults(t *testing.T) {
	home := newTestHome(t)
	p := home.addProject("first", ".cache/volley")
	wantRefusal := func(c Cleaner, want string) {
		t.Helper()
		before := home.listPaths()
		if _, err := c.Clean(t.Context(), []Host{gpu1, gpu2}); client.Kind(err) != client.Refused || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
		home.wantPaths(before)
	}
	home.writeFiles("tmp-gpu2/volley-kept-" + p.ID + "-abcdefghijkl/work/1/0.1/model.pt")
	wantRefusal(Cleaner{Project: p}, "if you have fetched them, add --force")
	home.writeFiles(".local/state/volley/first-0123abcd/token")
	wantRefusal(Cleaner{Project: p, DiscardsLeftFiles: true}, "volley attach gpu1")
}

func TestMeasureKnowsAMovedProject(t *testing.T) {
	home := newTestHome(t)
	home.addProject("first", ".cache/volley")
	const state = "/.local/state/volley/first-0123abcd"
	home.writeFiles(state+"/token", ".local/state/volley/projects/old@gpu1@0123abcd")
	home.must(os.Chtimes(home.dir+"/.local/state/volley/projects/old@gpu1@0123abcd", time.Time{}, time.Unix(1, 0)))
	got := map[string]bool{}
	for _, item := range Measure(t.Context(), []Host{gpu1}, Project{MovedTo: home.dir + state})[0].Items {
		got[item.Kind+" "+string(item.Owner)] = item.Bytes > 0
	}
	want := map[string]bool{"state this": true, "task-files this": true, "note this": true, "note shared": true, "cache shared": true, "program shared": true}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestReasonsToKeep(t *testing.T) {
	t.Parallel()
	cache := Item{Kind: "cache", Owner: Shared}
	locks := Item{Kind: kindLocks, Owner: Shared}
	byHand := Survey{processes: []string{"7"}}
	idleProject := Survey{Items: []Item{{Kind: kindNote, Owner: OtherProject}}}
	for name, c := range map[string]struct {
		item   Item
		survey Survey
		stays  bool
	}{
		"a folder with files of the user":       {Item{Kind: kindTemporary, Owner: Shared, status: statusForeign}, Survey{}, true},
		"an unused cache":                       {cache, Survey{}, false},
		"a cache beside a hand-started worker":  {cache, byHand, false},
		"locks beside a hand-started worker":    {locks, byHand, true},
		"digests beside a hand-started command": {Item{Kind: kindDigests, Owner: Shared}, byHand, true},
		"a cache beside a launched worker":      {cache, Survey{poolProcesses: []string{"7"}}, true},
		"a cache that another machine holds":    {cache, Survey{Items: []Item{{status: statusLive}}}, true},
		"a cache of an idle project":            {cache, idleProject, true},
		"locks of an idle project":              {locks, idleProject, false},
		"files of another project's tasks":      {Item{Owner: OtherProject}, Survey{}, true},
		"files of an earlier release's tasks":   {Item{Owner: Shared, status: statusLeft}, Survey{}, true},
	} {
		if reason := (Cleaner{}).findReasonToKeep(c.item, c.survey); (reason != "") != c.stays {
			t.Errorf("%s: the reason is %q", name, reason)
		}
	}
}

func TestForgottenHostKeepsItsOptions(t *testing.T) {
	t.Parallel()
	used := UsedHosts{t.TempDir()}
	withPort := Host{"gpu1", []string{"-p22"}}
	if err := errors.Join(used.Remember([]string{"gpu1", "ann@gpu3"}, nil), used.Forget(withPort)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]Host{{Name: "ann@gpu3"}, gpu2, withPort}, append(used.List([]Host{gpu1, gpu2}), used.Find("gpu1", nil))); diff != "" {
		t.Error(diff)
	}
}

//test:system
func TestCopyOfProjectIsNoLeftFile(t *testing.T) {
	home := newTestHome(t)
	p := home.addProject("first", ".cache/volley")
	const worker = "/tmp-gpu1/volley-launched-0123abcd-0"
	home.writeFiles(worker+"/work/1/0.1/train.py", worker+"/work/1/0.1/model.pt")
	home.must(os.Symlink("/volley-kept-"+p.ID+"-abcdefghijkl", home.dir+worker+"/kept"))
	program := home.dir + "/.cache/volley/bin/0123456789abcdef01234567/volley"
	home.must(os.WriteFile(program, []byte(`rm "$HOME`+worker+`/work/1/0.1/train.py"`), 0o600))
	home.must(os.Chmod(program, 0o700))
	before := home.listPaths()
	for _, isDryRun := range []bool{true, false} {
		home.wantPaths(before)
		if _, err := (Cleaner{Project: p, IsDryRun: isDryRun}).Clean(t.Context(), []Host{gpu1}); client.Kind(err) != client.Refused {
			t.Fatalf("with a task's own file: %v", err)
		}
	}
	home.must(os.Rename(home.dir+worker+"/work/1/0.1/model.pt", home.dir+worker+"/work/1/0.1/train.py"))
	home.clean(Cleaner{Project: p}, gpu1, gpu2)
	if _, err := os.Stat(home.dir + worker); err == nil {
		t.Error("the worker's folder stays")
	}
}

func TestHostOfAnotherLaptopGetsOwnOptions(t *testing.T) {
	t.Parallel()
	info := &volleyv1.PoolInfo{}
	if err := prototext.Unmarshal([]byte(`pool {provider {ssh {hosts: ["gpu2", "gpu3"] options: "-Ftheirs"}}}`), info); err != nil {
		t.Fatal(err)
	}
	first := Host{"gpu1", []string{"-Fours"}}
	got := UsedHosts{t.TempDir()}.AddHostsOfPools([]Host{first, gpu2}, []*volleyv1.PoolInfo{info}, "gpu1")
	if diff := cmp.Diff([]Host{first, gpu2, {"gpu3", first.Options}}, got); diff != "" {
		t.Error(diff)
	}
}

//test:system
func TestSimilarNamesAreNotOurs(t *testing.T) {
	home := newTestHome(t)
	foreigntest.Plant(t, home.dir+"/tmp-gpu1", "volley-environment-3.11/bin/python", "volley-environment-311/pyvenv.cfg",
		"volley-environment-2024/1", "volley-environment-7", "volley-kept-trainingdata/a.csv", "volley-launched-0123abcd-0.bak/pid",
		"volley-launched-notes-of-the-night-shift-1/a")
	foreigntest.Plant(t, home.dir+"/.local/state/volley", "first-0123abcd.bak/lock", "projects/ann@lab@notes")
	ofUser := home.listPaths()
	p := home.addProject("first", ".cache/volley")
	p.StateName = "first-0123abcd"
	home.writeFiles("tmp-gpu1/volley-environment-123456789/987654321", "tmp-gpu1/volley-launched-"+rand.Text()+"/pid",
		"tmp-gpu1/volley-kept-abcdefghijkl/summary.json", ".local/state/volley/first-0123abcd-2/lock",
		".cache/volley/pilots/volley-0123456789-a.log", ".cache/volley/environments/files-0123456789abcdef")
	for _, o := range home.clean(Cleaner{Project: p, DiscardsLeftFiles: true}, gpu1, gpu2) {
		if len(o.Reasons) > 0 {
			t.Errorf("%s is not clean: %q", o.Host.Name, o.Reasons)
		}
	}
	home.wantPaths(append(ofUser, "/tmp-gpu2"))
}

//test:system
func TestFoldersWithFilesOfTheUserStay(t *testing.T) {
	home := newTestHome(t)
	p := home.addProject("first", ".cache/volley")
	home.writeFiles("tmp-gpu1/volley-0123456789-build/pid")
	fileByFolder := map[string]string{
		".cache/volley/bin/0123456789abcdef01234567":     "wrapper.sh",
		".cache/volley/host-cache":                       "data/imagenet/a.jpg",
		".cache/volley/pilots":                           "mine.sh",
		".cache/volley/environments":                     "torch/pyvenv.cfg",
		"tmp-gpu1/volley-0123456789-build":               "main.c",
		"tmp-gpu1/volley-kept-" + p.ID + "-abcdefghijkl": "best.pt",
		"scratch/volley-kept-" + p.ID + "-abcdefghijkl":  "work/good/model.pt",
	}
	for folder, file := range fileByFolder {
		foreigntest.Plant(t, home.dir, folder+"/"+file)
	}
	reasons := strings.Join(home.clean(Cleaner{Project: p, DiscardsLeftFiles: true}, gpu1, gpu2)[0].Reasons, "\n")
	for folder := range fileByFolder {
		if !strings.Contains(reasons, folder) {
			t.Errorf("%s is not named in:\n%s", folder, reasons)
		}
	}
}

//test:system
func TestUnreadableFolderIsNotEmpty(t *testing.T) {
	home := newTestHome(t)
	p := home.addProject("first", ".cache/volley")
	// Root can read every folder, so find itself fails for those that end in 99.
	bin := t.TempDir()
	home.must(os.WriteFile(bin+"/find", []byte(`#!/bin/sh
case "$1 $2" in *"99 -prune") ;; *"99 -"*) exit 1 ;; esac
PATH=${PATH#*:}
exec find "$@"
`), 0o700))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	foreigntest.Plant(t, home.dir, "tmp-gpu1/volley-99/a", "tmp-gpu1/volley-launched-0123abcd-99/a",
		"tmp-gpu2/volley-kept-"+p.ID+"-abcdefghijkl/work/99/0.1/model.pt")
	home.clean(Cleaner{Project: p}, gpu1)
	if _, err := (Cleaner{Project: p}).Clean(t.Context(), []Host{gpu2}); client.Kind(err) != client.Refused {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestAdviceToForceNamesAllThatWouldGo(t *testing.T) {
	t.Parallel()
	others := []Survey{{Host: gpu2, Err: errors.New("no route")}, {Host: gpu1, Items: []Item{{Path: "/old", Owner: Shared, status: statusLeft}}}}
	if got := (Cleaner{}).describeWhatElseForceDeletes(others); got != "" {
		t.Errorf("without that advice: %q", got)
	}
	got := Cleaner{}.describeWhatElseForceDeletes(append(others, Survey{Items: []Item{{Owner: ThisProject, status: statusLeft}}}))
	if !strings.Contains(got, "gpu2 has not answered") || !strings.Contains(got, "/old on gpu1") {
		t.Errorf("got %q", got)
	}
}
