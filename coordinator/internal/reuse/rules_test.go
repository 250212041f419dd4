// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/testing/ruletest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// row is a comparison in which a rule decides.
type row struct {
	rule string
	// want has a letter for each earlier job: + if its results count, - if none do, o if only its own do, s if those of
	// some tasks do not, y if it may yet differ, and p if a node must look.
	want string
	// jobs are the earlier ones, the newest first, and at the end the new one.
	jobs []*Job
}

// kindsOfRules has what users are told of a decision.
var kindsOfRules = map[string]*finding.Kind{"work-of-the-same-day": finding.DayStaysDone}

func TestRules(t *testing.T) {
	t.Parallel()
	var names []string
	for _, r := range slices.Concat(pathRows(), goneOutputRows(), stateRows(), readRows(), inPlaceRows(), jobRows(), versionRows(), nodeRows(), otherCopyRows(), loginRows(), commentRows()) {
		names = append(names, r.rule)
		t.Run(r.rule, func(t *testing.T) {
			t.Parallel()
			earlier := r.jobs[:len(r.jobs)-1]
			now := r.jobs[len(r.jobs)-1]
			var decided []string
			now.onRule = func(name string) { decided = append(decided, name) }
			if p := now.Spec.GetProvenance(); p != nil {
				p.Outputs = FindOutputs(now, earlier)
			}
			verdicts := Compare(now, earlier)
			if kind := kindsOfRules[r.rule]; kind != nil {
				findingtest.WantKind(t, kind, verdicts[0].Warnings...)
			}
			var got strings.Builder
			for _, v := range verdicts {
				got.WriteString(letterOf(v))
			}
			if got.String() != r.want || !slices.Contains(decided, r.rule) {
				t.Errorf("got %s by the rules %q, want %s: %+v", &got, decided, r.want, verdicts)
			}
		})
	}
	ruletest.CheckRows(t, names)
}

func letterOf(v Verdict) string {
	switch {
	case !v.Same:
		return "-"
	case v.OwnResultsOnly:
		return "o"
	case len(v.Stale) > 0:
		return "s"
	case v.MayYetDiffer:
		return "y"
	case v.NeedsProbe != "":
		return "p"
	default:
		return "+"
	}
}

func jobs(list ...*Job) []*Job { return list }

// first has run from 110 s to 120 s, and last is submitted at 300 s.
func first(watched ...*path) *Job { return ran(1, 100, watched...) }

func last(watched ...*path) *Job { return ran(0, 300, watched...) }

func with(j *Job, change func(*Job)) *Job {
	change(j)
	return j
}

func withProvenance(j *Job, change func(*volleyv1.Provenance)) *Job {
	change(j.Spec.GetProvenance())
	return j
}

func ignoring(j *Job, pattern string) *Job {
	return withProvenance(j, func(p *volleyv1.Provenance) { p.Ignore = []string{pattern} })
}

func withOutput(j *Job) *Job {
	return withProvenance(j, func(p *volleyv1.Provenance) { p.Outputs = []string{"/data"} })
}

func withInput(j *Job, name, content string) *Job {
	j.Spec.Inputs = append(j.Spec.Inputs, &volleyv1.Input{Path: name, Digest: []byte(content)})
	return j
}

func ofOneTask(w *path) *path {
	w.Tasks = []uint64{3, 1}
	return w
}

func smallFile(w *path) *path {
	w.FileSize = new(int64(1))
	return w
}

func renamed(w *path, name string) *path {
	w.Path = name
	return w
}

// old and edited are /data as it was long before any job, and after an edit at some time.
func old() *path { return folder("a", 1, 1) }

func edited(at int64) *path { return folder("b", 1, at) }

// missing and made are /data before the first job, and as that has left it.
func missing() *path { return folder("", 0, 0) }

func made() *path { return folder("a", 112, 118) }

// writerJob is a job that has written /data from 130 s to 140 s.
func writerJob() *Job { return ran(5, 120, mayWrite(old())) }

func asDependency(j *Job) Dependency {
	return Dependency{ID: j.ID, Spec: j.Spec, WholeJob: true, Created: j.Created, Started: j.Started, Stopped: j.Stopped, CompleteAt: j.Stopped}
}

func withDependent(j *Job) *Job { return with(j, func(j *Job) { j.Dependents = jobs(writerJob()) }) }

func goneOutputRows() []row {
	// The second job has found the files of the first, and the new one finds none.
	removing := func(change func(*volleyv1.JobSpec)) []*Job {
		now := last(missing())
		change(now.Spec)
		return jobs(withOutput(reused(ran(2, 200, made()))), first(missing()), now)
	}
	return []row{
		{"gone-since-job", "--", removing(func(*volleyv1.JobSpec) {})},
		{"gone-since-job", "ss", removing(func(s *volleyv1.JobSpec) { ofOneTask(s.Provenance.Watched[0]) })},
		{"gone-but-kept", "++", removing(func(s *volleyv1.JobSpec) { s.Provenance.Delivered = []string{"/data"} })},
		{"gone-from-recurring-work", "++", removing(func(s *volleyv1.JobSpec) { s.RunLink = &volleyv1.RunLink{} })},
		{"gone-and-ignored", "++", removing(func(s *volleyv1.JobSpec) { s.Provenance.Ignore = []string{"/data"} })},
		{"gone-before-job", "+--", slices.Insert(removing(func(*volleyv1.JobSpec) {}), 0, withOutput(ran(3, 250, missing())))},
	}
}

func pathRows() []row {
	ofPoint := func(content string, at int64) *path { return ofOneTask(renamed(folder(content, 1, at), "a.yaml")) }
	return []row{
		{"always-an-input", "-", jobs(first(missing()), last(alwaysInput(made())))},
		{"made-by-a-job", "+", jobs(first(missing()), last(made()))},
		{"not-made-by-a-job", "-", jobs(first(missing()), last(folder("a", 150, 150)))},
		{"left-as-it-was", "+-", jobs(withOutput(ran(2, 200, made())), first(missing()), last(made()))},
		{"still-an-output", "++", jobs(withOutput(reused(ran(2, 200, made()))), first(missing()), last(folder("b", 112, 250)))},

		{"output", "+", jobs(first(missing()), last(folder("a", 112, 150)))},
		{"delivered", "+", jobs(first(old()), withProvenance(last(missing()), func(p *volleyv1.Provenance) { p.Delivered = []string{"/data"} }))},
		{"file-of-volley", "+", jobs(first(renamed(old(), "/bin/volley")), last(renamed(edited(150), "/bin/volley")))},
		{"ignored", "+", jobs(first(old()), ignoring(last(edited(150)), "/data"))},
		{"may-count", "-", jobs(first(old()), last(edited(150)))},

		{"no-older-result", "+", jobs(reused(first()), last(alwaysInput(old())))},
		{"reused-while-an-output", "o-", jobs(withOutput(reused(ran(2, 200, edited(150)))), first(old()), last(alwaysInput(edited(150))))},
		{"reused-while-unwatched", "o-", jobs(reused(ran(2, 200)), first(), last(alwaysInput(edited(150))))},
		{"reused-while-watched", "+-", jobs(reused(ran(2, 200, edited(150))), first(old()), last(edited(150)))},

		{"named-by-all-tasks", "-", jobs(first(old()), last(edited(150)))},
		{"may-be-included", "-", jobs(withInput(first(ofPoint("1", 1)), "a.yaml", "1"), withInput(last(ofPoint("2", 150)), "a.yaml", "2"))},
		{"named-by-some-tasks", "s", jobs(first(ofOneTask(old())), last(ofOneTask(edited(150))))},

		{"former-path-was-no-input", "+", jobs(withOutput(first(old())), last())},
		{"former-path-of-some-tasks", "+", jobs(first(ofOneTask(old())), last())},
		{"input-is-gone", "-", jobs(withInput(first(), "a.py", "1"), last())},
		{"no-longer-in-reuse-watch", "+", jobs(first(alwaysInput(old())), last())},
		{"indirect-path-is-gone", "+", jobs(first(indirect(old())), last())},
		{"new-job-watches-nothing", "+", jobs(first(old()), unrecorded(last()))},
		{"watched-path-is-gone", "-", jobs(first(old()), last())},
	}
}

func indirect(w *path) *path {
	w.Indirect = true
	return w
}

func stateRows() []row {
	copied := renamed(old(), "a.py")
	copied.Copied = true
	afterWriter := func(j *Job) *Job { // it has waited for writerJob, and run from 141 s to 150 s
		j.Started = 141 * second
		j.Stopped = 150 * second
		j.Dependencies = []Dependency{asDependency(writerJob())}
		return j
	}
	besideWriter := with(first(old()), func(j *Job) { j.Steps.Rest = []Dependency{asDependency(writerJob())} })
	movedEnvironment := withInput(last(&path{Path: ".venv", Digest: []byte("before"), AlwaysInput: true}), ".venv", "after")
	return []row{
		{"path-without-times", "-", jobs(withInput(first(), "a.py", "1"), withInput(last(), "a.py", "2"))},
		{"recorded-by-older-client", "-", jobs(unrecorded(first()), withInput(last(copied), "a.py", "a"))},
		{"unknown-to-older-client", "+", jobs(unrecorded(first()), last(old()))},
		{"indirect-and-unrecorded", "+", jobs(first(), last(indirect(old())))},
		{"indirect-and-unrecorded", "-", jobs(first(), last(indirect(edited(150))))},
		{"did-not-exist", "-", jobs(first(), last(old()))},
		{"newly-watched", "+", jobs(first(), last(alwaysInput(old())))},
		{"folder-with-other-ignores", "+", jobs(first(old()), ignoring(last(edited(1)), "*.log"))},
		{"comparable-records", "-", jobs(first(old()), last(edited(1)))},

		{"same-content", "+", jobs(first(missing()), last(missing()))},
		{"same-moved-environment", "+", jobs(withInput(unrecorded(first()), ".venv", "after"), movedEnvironment)},
		{"other-content", "-", jobs(first(old()), last(missing()))},

		{"changed-before-start", "+", jobs(first(), last(alwaysInput(edited(105))))},
		{"indirect-and-new", "+", jobs(first(), last(indirect(folder("a", 150, 150))))},
		{"last-written-by-job", "+", jobs(unrecorded(first()), last(mayWrite(edited(115))))},
		{"last-written-by-dependent", "+", jobs(withDependent(unrecorded(first())), last(edited(135)))},
		{"last-changed-while-running", "-", jobs(unrecorded(first()), last(edited(115)))},
		{"changed-since-start", "-", jobs(unrecorded(first()), last(edited(150)))},

		{"written-by-job", "+", jobs(first(mayWrite(old())), last(mayWrite(edited(115))))},
		{"written-by-dependent", "+", jobs(withDependent(first(old())), last(edited(135)))},
		{"written-by-other-step", "+", jobs(besideWriter, last(alwaysInput(edited(135))))},
		{"written-by-somebody-else", "-", jobs(first(mayWrite(old())), last(mayWrite(edited(150))))},

		{"no-change-to-see", "+", jobs(first(old()), last(old()))},
		{"no-change-to-see", "+", jobs(first(old()), last(folder("a", 1, 150)))}, // only the folder's time is new
		{"changed-after-end", "-+", jobs(ran(2, 200, edited(150)), first(old()), last(folder("a", 1, 250)))},
		{"own-writing", "+", jobs(first(mayWrite(old())), last(mayWrite(edited(115))))},
		{"written-by-dependency", "+", jobs(afterWriter(first(old())), last(edited(135)))},
		{"changed-while-waiting", "+", jobs(first(old()), last(edited(105)))},
		{"changed-while-waiting", "o", jobs(with(first(old()), func(j *Job) { j.Reuses = true }), last(edited(105)))},
		{"changed-while-running", "-", jobs(first(old()), last(edited(115)))},
		{"changed-back-unobserved", "--", jobs(ran(2, 200, edited(115)), first(old()), last(folder("a", 1, 250)))},
		{"checked-by-workers", "-+", jobs(ran(2, 200, smallFile(edited(115))), first(smallFile(old())), last(smallFile(folder("a", 1, 250))))},
	}
}

// changing are two jobs that have a file with these contents, of which "" is none. The first has this record of reads.
func changing(name, was, is string, role volleyv1.InputRole, gaps uint32, used uses) []*Job {
	return jobs(tracked(name, was, role, gaps, used), tracked(name, is, role, 0, nil))
}

func withFile(list []*Job, change func(*volleyv1.Input)) []*Job {
	for _, j := range list {
		for _, in := range j.Spec.GetInputs()[1:] {
			change(in)
		}
	}
	return list
}

// upgrading are two jobs whose environments differ in a package with a module of its name.
func upgrading(name string, used uses) []*Job {
	list := jobs(inEnvironment(100, installed{name, "1", 1}), inEnvironment(300, installed{name, "2", 150}))
	list[0].Reads = tracked("", "", extra, 0, used).Reads
	for _, j := range list {
		j.Spec.Provenance.Tracking.Packages[0].Modules = []string{name}
	}
	return list
}

// writingData returns two jobs between which data files of a package have changed at some times, the newest first.
// The first job and writerJob have used the environment.
func writingData(codeBefore, code string, times ...int64) []*Job {
	list := withoutRecord(upgrading("ocr", nil))
	list[0].Spec.Provenance.Tracking.Packages[0].CodeDigest = []byte(codeBefore)
	is := list[1].Spec.GetProvenance().GetTracking().GetPackages()[0]
	is.CodeDigest = []byte(code)
	is.ChangedAt = second
	for _, at := range times {
		is.DataChangedAt = append(is.DataChangedAt, at*second)
	}
	list[1].EnvironmentUsers = jobs(list[0], writerJob())
	return list
}

// identifyingAnew returns two jobs whose environments in the project have equal packages, but not one identity.
func identifyingAnew(ofEarlier *volleyv1.LateChanges) []*Job {
	list := changing(".venv", "1", "2", named, 0, nil)
	for _, j := range list {
		j.Spec.Provenance.Tracking = &volleyv1.ReadTracking{
			LateChanges: ofEarlier, Packages: []*volleyv1.InstalledPackage{{Environment: ".venv", Name: "numpy", Digest: []byte("same")}},
		}
	}
	return list
}

func withoutRecord(list []*Job) []*Job {
	list[0].Reads = nil
	return list
}

func readRows() []row {
	const finders = "conf/.DS_Store"
	const unseen = reads.OpensUnknown | reads.LookupsUnknown
	live := changing("plugin.py", "1", "2", extra, 0, nil)
	live[0].IsLive = true
	live[0].Stopped = Never
	cut := changing("a.csv", "", "1", extra, reads.LookupsUnknown, nil)
	cut[0].Spec.Warnings = []string{"the files that git tracks are left out, since the job would have more than 10000 files"}
	return []row{
		{"former-litter", "+", jobs(tracked(finders, "1", named, unseen, nil), tracked(finders, "2", extra, 0, nil))},
		{"former-litter", "+", withoutRecord(changing(finders, "1", "", named, 0, nil))},
		{"same-file-in-other-role", "+", jobs(tracked("a.csv", "1", named, unseen, nil), tracked("a.csv", "1", extra, 0, nil))},
		{"no-changed-input", "-", jobs(first(old()), last(edited(150)))},
		{"only-unused-packages", "+", upgrading("pytest", nil)},
		{"environment-identified-anew", "+", identifyingAnew(nil)},
		{"input-always-counts", "-", identifyingAnew(&volleyv1.LateChanges{})},
		{"input-always-counts", "-", changing("a.csv", "1", "2", named, 0, nil)},
		{"input-always-counts", "-", changing(finders, "1", "2", named, 0, nil)},
		{"input-always-counts", "-", changing(finders, "1", "", named, 0, uses{finders: reads.Read})},
		{"opens-unknown", "-", changing("a.csv", "1", "2", incidental, reads.OpensUnknown, nil)},
		{"input-was-used", "-", changing("a.csv", "1", "2", incidental, 0, uses{"a.csv": reads.Read})},
		{"folder-was-listed", "-", changing("main.c", "1", "2", incidental, 0, uses{".": reads.Listed})},
		{"library-may-look-for-it", "-", changing("mask.png", "", "1", guessed, 0, nil)},
		{"unused-by-python", "+", changing("mask.png", "1", "2", guessed, 0, nil)},
		{"program-may-look-for-it", "-", changing("main.c", "", "1", incidental, reads.LookupsUnknown, nil)},
		{"listing-may-be-hidden", "-", changing("main.c", "1", "2", incidental, reads.LookupsUnknown, uses{".": reads.Searched})},
		{"unopened-edit", "+", changing("main.c", "1", "2", incidental, reads.LookupsUnknown, nil)},

		{"package-of-volley", "+", withoutRecord(upgrading("volley_batch", nil))},
		{"litter-in-environment", "+", withoutRecord(upgrading(litter.PackageName, nil))},
		{"data-written-by-tasks", "+", writingData("code", "code", 115)},
		{"data-written-by-tasks", "+", writingData("code", "code", 135, 115, 50)},
		{"data-written-by-tasks", "+", writingData("", "code", 135)},
		{"package-may-be-used", "-", writingData("code", "code", 135, 125)},
		{"package-may-be-used", "-", writingData("code", "code", 50)},
		{"package-may-be-used", "-", writingData("code", "edited", 115)},
		{"package-not-imported", "+", upgrading("pytest", uses{"numpy": reads.Module})},
		{"package-may-be-used", "-", upgrading("numpy", uses{"numpy": reads.Module})},

		{"litter", "+", changing(finders, "1", "", extra, 0, uses{"conf": reads.Listed})},
		{"litter", "+", changing(finders, "", "1", extra, 0, uses{"conf": reads.Listed})},
		{"litter", "+", changing(finders, "1", "2", extra, unseen, uses{"conf": reads.Crowded})},
		{"file-of-a-record", "+", withFile(changing("a.jpg", "1", "2", extra, 0, uses{"a.jpg": reads.Read}), func(in *volleyv1.Input) { in.OfRecord = true })},
		{"extra-file-was-used", "-", changing("a.csv", "", "1", extra, 0, uses{"a.csv": reads.Missed})},
		{"extra-file-was-used", "-", changing(finders, "1", "2", extra, 0, uses{finders: reads.Read})},
		{"extra-file-unobserved", "-", changing("a.csv", "1", "2", extra, reads.OpensUnknown, nil)},
		{"marker-file", "-", withFile(changing("DEBUG", "", "1", extra, reads.LookupsUnknown, nil), func(in *volleyv1.Input) { in.Size = 0 })},
		{"extra-file-was-cut", "-", cut},
		{"extra-file-unused", "+", changing("a.csv", "", "1", extra, reads.LookupsUnknown, nil)},
		{"extra-file-of-live-job", "y", live},
		{"extra-file-unused", "+", changing("a.csv", "1", "2", extra, reads.LookupsUnknown, nil)},
	}
}

// usingInPlace are a job that has seen the stamps 7 and 70 at a path, and one that finds these, which are from 1 s.
func usingInPlace(name string, use uint32, stamp, entries uint64) []*Job {
	was := tracked("", "", extra, 0, uses{name: use})
	now := tracked("", "", extra, 0, nil)
	was.Reads[1].Paths[0].Stamp = 7
	was.Reads[1].Paths[0].EntriesStamp = 70
	now.Spec.Provenance.Tracking.States = []*volleyv1.PathState{{Path: name, Stamp: stamp, EntriesStamp: entries, ChangedAt: second}}
	return jobs(was, now)
}

// readOnNode is usingInPlace for a changed file that was read in a pool. check is that of the new job.
func readOnNode(name string, check *volleyv1.NodeCheck) []*Job {
	list := usingInPlace(name, reads.Read, 8, 0)
	list[0].Spec.Provenance.Tracking.Remote = true
	list[0].Spec.Provenance.NodeCheck = &volleyv1.NodeCheck{Remote: true}
	list[1].Spec.Provenance.NodeCheck = check
	list[1].Setups = []string{""}
	return list
}

func inPlaceRows() []row {
	const file = "/data/a"
	ofOthers := usingInPlace(file, reads.Read, 8, 0)
	ignored := usingInPlace(file, reads.Read, 8, 0)
	ofOthers[0].Reads[1].Paths = nil
	ignoring(ignored[1], "/data")
	return []row{
		{"not-used-in-place", "+", ofOthers},
		{"same-stamp", "+", usingInPlace(file, reads.Read, 7, 0)},
		{"same-entries", "+", usingInPlace("/data", reads.Listed, 8, 70)},
		{"written-in-place", "+", usingInPlace(file, reads.Read|reads.Written, 8, 0)},
		{"crowded-folder", "+", usingInPlace("/data", reads.Crowded, 8, 0)},
		{"named-in-place", "+", ignored},
		{"node-not-compared", "+", readOnNode(file, nil)},
		{"settings-of-node", "+", readOnNode("/home/u/.config/a", &volleyv1.NodeCheck{})},
		{"node-must-look", "p", readOnNode(file, &volleyv1.NodeCheck{Remote: true})},
		{"read-on-other-machine", "-", readOnNode(file, &volleyv1.NodeCheck{})},
		{"unchanged-on-node", "+", readOnNode(file, &volleyv1.NodeCheck{Remote: true, Probed: factList{{Kind: nodefacts.Setup}}})},
		{"litter-opened-by-others", "+", usingInPlace("Thumbs.db", reads.Doubtful, 8, 0)},
		{"opened-by-unknown-process", "+", usingInPlace(file, reads.Doubtful, 8, 0)},
		{"removed-in-place", "-", usingInPlace(file, reads.Read, reads.NoFile, 0)},
		{"changed-in-place", "-", usingInPlace("/data", reads.Listed, 8, 80)},
	}
}

func jobRows() []row {
	withLock := func(j *Job, content string) *Job {
		files := []*volleyv1.EnvironmentFile{{Path: "uv.lock", Digest: []byte(content)}}
		j.Spec.Environment = &volleyv1.Environment{Source: "uv.lock", Recipe: &volleyv1.EnvironmentRecipe{Files: files}}
		return j
	}
	taking := func(j *Job, name, content string) *Job {
		j.Spec.JobInputs = &volleyv1.JobInputs{Common: []*volleyv1.OutputFile{{Name: name, Digest: []byte(content)}}}
		return j
	}
	onDay := func(j *Job, day string) *Job {
		j.Spec.Env = []*volleyv1.EnvVar{{Name: sharding.DayVariable, Value: day}}
		j.Spec.Provenance.ContinuesDay = true
		return j
	}
	otherCommand := func() *Job { return with(last(), func(j *Job) { j.Spec.Run = "test" }) }
	// afterReuse puts a job of an older client between two, which has reused the results of the first.
	afterReuse := func(was, now *Job) []*Job { return jobs(unrecorded(reused(ran(2, 200))), unrecorded(was), now) }
	pairing := with(last(), func(j *Job) { j.Dependencies = []Dependency{{PairsTasks: true}} })
	return []row{
		{"other-version", "-", jobs(first(), withProvenance(last(), func(p *volleyv1.Provenance) { p.Version = "2" }))},
		{"other-environment-file", "-", jobs(withLock(first(), "1"), withLock(last(), "2"))},
		{"other-upstream-results", "-", jobs(dependingOn(first(), "x", 0), dependingOn(last(), "y", 90*second))},
		{"other-job-inputs", "-", jobs(taking(first(), "model.pt", "1"), taking(last(), "model.pt", "2"))},
		{"other-command", "-", jobs(first(), otherCommand())},

		{"accepted-job", "+", jobs(first(), withProvenance(otherCommand(), func(p *volleyv1.Provenance) { p.AcceptedJobs = []uint64{1} }))},
		{"work-of-the-same-day", "+", jobs(onDay(first(old()), "2026-01-01"), onDay(last(edited(150)), "2026-01-01"))},
		{"no-override", "-", jobs(onDay(first(old()), "2026-01-01"), onDay(last(edited(150)), "2026-01-02"))},
		{"no-override", "+", jobs(taking(first(), "out/.DS_Store", "1"), taking(last(), "out/.DS_Store", "2"))},

		{"unrecorded-job-never-ran", "+-", afterReuse(reused(first()), last(edited(150)))},
		{"unnoticed-upstream-change", "o+", afterReuse(first(), pairing)},
		{"unnoticed-path-change", "o-", afterReuse(first(), last(edited(150)))},
		{"nothing-unnoticed", "++", afterReuse(first(), last(old()))},
	}
}

func nodeRows() []row {
	six := func(version string) *volleyv1.NodeFact { return differingFact(nodefacts.Module, "six", version, 1, 2) }
	data := func(name, value string) *volleyv1.NodeFact { return differingFact(nodefacts.Path, name, value, 1, 2) }
	probed := func(facts ...*volleyv1.NodeFact) *Job {
		return with(inPool(2, "lab", "", facts...), func(j *Job) { j.Spec.Provenance.NodeCheck.Probed = j.NodeFacts })
	}
	unlikeNodes := inPool(1, "lab", "", differingFact(nodefacts.Module, "six", "1.15", 1), differingFact(nodefacts.Module, "six", "1.16", 2))
	return []row{
		{"same-setup", "+", jobs(inPool(1, "lab", "a"), inPool(2, "lab", "a"))},
		{"other-setup", "-", jobs(inPool(1, "lab", "a"), inPool(2, "lab", "b"))},
		{"node-was-like-submitter", "+", jobs(inPool(1, "lab", ""), inPool(2, "", ""))},
		{"submitter-is-like-node", "+", jobs(inPool(1, "lab", "", six("1.17")), inPool(2, "", ""))},
		{"no-input-on-node", "+", jobs(inPool(1, "lab", "", data("/other", "a")), inPool(2, "", ""))},
		{"software-of-the-pool", "+", jobs(unlikeNodes, probed(six("1.15")))},
		{"probe-agrees", "+", jobs(inPool(1, "lab", "", data("/scratch", "a")), probed(data("/scratch", "a")))},
		{"probe-disagrees", "-", jobs(inPool(1, "lab", "", data("/scratch", "a")), probed(data("/scratch", "b")))},
		{"other-machines", "-", jobs(inPool(1, "lab", "", six("1.16")), inPool(2, "cloud", ""))},
		{"outdated-copy", "-", jobs(inPool(1, "lab", "", data("/data", "old")), inPool(2, "lab", ""))},
		{"same-machines", "p", jobs(inPool(1, "lab", "", data("/scratch", "a")), inPool(2, "lab", ""))},
	}
}

// A client before 0.5.0 has hashed the litter of a folder too. One run of a newer client tells what that digest stands for.
func TestDigestWithLitter(t *testing.T) {
	t.Parallel()
	littered := func(content, withLitter string) *path {
		w := folder(content, 1, 1)
		w.DigestWithLitter = []byte(withLitter)
		return w
	}
	released := func() *Job { return first(folder("a+1", 1, 1)) }
	for name, r := range map[string]row{
		"the same litter":     {want: "+", jobs: jobs(released(), last(littered("a", "a+1")))},
		"other litter, later": {want: "++", jobs: jobs(reused(ran(2, 200, littered("a", "a+1"))), released(), last(littered("a", "a+2")))},
		"no litter, later":    {want: "++", jobs: jobs(reused(ran(2, 200, littered("a", "a+1"))), released(), last(old()))},
		"an older client":     {want: "+", jobs: jobs(first(littered("a", "a+1")), last(folder("a+1", 1, 1)))},
		"other data":          {want: "-", jobs: jobs(released(), last(littered("b", "b+1")))},
	} {
		var got strings.Builder
		for _, v := range Compare(r.jobs[len(r.jobs)-1], r.jobs[:len(r.jobs)-1]) {
			got.WriteString(letterOf(v))
		}
		if got.String() != r.want {
			t.Errorf("%s: got %s, want %s", name, &got, r.want)
		}
	}
}
