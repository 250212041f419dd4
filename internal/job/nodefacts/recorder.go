// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"context"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Recorder collects the facts of one node for one job. It is not safe for concurrent use. A nil Recorder does nothing.
type Recorder struct {
	submitter []*volleyv1.NodeFact
	asUser    func(func())
	facts     []*volleyv1.NodeFact
	// pythons are by executable, which is empty for the job's own.
	pythons map[string]*interpreter
	// imports are the modules that tasks have asked for, of which the first `described` are in facts.
	imports   []string
	described int
	// known has those modules, and the names in the job's project, which hide installed modules.
	known map[string]bool

	hasFittedTorch bool
	// dataWarnings does not change after NewRecorder.
	dataWarnings []*volleyv1.Finding
}

// NewRecorder looks at the paths of a job, before its first task can write there. It returns nil if the job wants no
// facts. asUser calls a function with the rights of the job's tasks.
func NewRecorder(ctx context.Context, spec *volleyv1.JobSpec, asUser func(func())) *Recorder {
	check := spec.GetProvenance().GetNodeCheck()
	if !check.GetRemote() {
		return nil
	}
	r := &Recorder{submitter: check.GetSubmitter(), asUser: asUser, facts: []*volleyv1.NodeFact{OwnSetup()}, pythons: map[string]*interpreter{}, known: map[string]bool{}}
	for _, in := range spec.GetInputs() {
		if top, _, _ := strings.Cut(in.GetPath(), "/"); in.GetPath() == top+"/__init__.py" || strings.HasSuffix(top, ".py") {
			r.known[reads.ModuleOf(top)] = true
		}
	}
	asUser(func() {
		for _, f := range ObservePaths(ctx, spec) {
			if f.GetValue() != "" || !isReadFromCopy(spec, f.GetName()) {
				r.addFact(f, false)
			}
		}
	})
	r.dataWarnings = Warnings(spec, r.facts)
	return r
}

// WarnOfData tells where the node had other data than the submitter before the job's first task. It may be called concurrently.
func (r *Recorder) WarnOfData() []*volleyv1.Finding {
	if r == nil {
		return nil
	}
	return r.dataWarnings
}

// isReadFromCopy reports whether a path of the project has come with a Python function, and this machine lacks the project's
// folder. The Python package then leads the function to the task's copy.
func isReadFromCopy(spec *volleyv1.JobSpec, name string) bool {
	for sharding.IsGlob(name) {
		name = path.Dir(name)
	}
	_, err := os.Stat(spec.GetSubmitDir())
	return err != nil && strings.Contains(spec.GetRun(), ".volley-function/") && slices.ContainsFunc(spec.GetInputs(), func(in *volleyv1.Input) bool {
		return strings.HasPrefix(in.GetPath()+"/", name+"/") || strings.HasPrefix(name, in.GetPath()+"/")
	})
}

// AddDroppedVariables adds facts of the kind DroppedVariable.
func (r *Recorder) AddDroppedVariables(facts []*volleyv1.NodeFact) {
	if r != nil {
		r.facts = append(r.facts, facts...)
	}
}

// AcceptFittedTorch notes that the job's environment has the submitter's PyTorch in a build for this node's GPUs.
// That build is recorded, but is no reason to warn or to run tasks again.
func (r *Recorder) AcceptFittedTorch() {
	if r != nil {
		r.hasFittedTorch = true
	}
}

// differsOnlyByTorchBuild reports whether a module is the submitter's in another build, or one that such a build brings along.
func differsOnlyByTorchBuild(f, ofSubmitter *volleyv1.NodeFact) bool {
	version, _, _ := strings.Cut(f.GetValue(), "+")
	wanted, _, _ := strings.Cut(ofSubmitter.GetValue(), "+")
	return version == wanted || slices.Contains([]string{"nvidia", "cuda", "triton"}, f.GetName())
}

// addFact marks a fact that differs. What has come with the job does so only if the submitter has another version.
func (r *Recorder) addFact(f *volleyv1.NodeFact, isOfJob bool) {
	if !slices.ContainsFunc(r.facts, func(known *volleyv1.NodeFact) bool { return Compare(known, f) == 0 }) {
		f.Differs = !HoldsOn(r.submitter, f, 0) && (!isOfJob || FindCounterpart(r.submitter, f) != nil)
		if isOfJob && r.hasFittedTorch && differsOnlyByTorchBuild(f, FindCounterpart(r.submitter, f)) {
			f.Differs = false
		}
		r.facts = append(r.facts, f)
	}
}

// AddPython notes that a task has started a Python, given by lines with its version, its executable and its folders of
// packages. isOfJob tells whether a path was sent or built for the job.
func (r *Recorder) AddPython(description string, isOfJob func(path string) bool) {
	lines := strings.SplitN(strings.ToValidUTF8(description, "?"), "\n", 3)
	if r == nil || len(lines) < 2 {
		return
	}
	executable := lines[1]
	if isOfJob(executable) {
		executable = ""
	}
	if r.pythons[executable] != nil || len(r.pythons) == maxInterpreters {
		return
	}
	r.asUser(func() {
		py := readInterpreter(description)
		py.executable, r.pythons[executable], r.described = executable, py, 0
		r.addFact(py.describeVersion(), executable == "")
	})
}

// AddImport notes that a task has asked for a module, perhaps in vain.
func (r *Recorder) AddImport(module string) {
	const most = 20_000
	if r != nil && !r.known[module] && len(r.imports) < most {
		r.known[module], r.imports = true, append(r.imports, module)
	}
}

// DescribeImports adds the facts of the modules that were noted since the last call.
func (r *Recorder) DescribeImports(ctx context.Context) {
	if r == nil || r.described == len(r.imports) || len(r.pythons) == 0 {
		return
	}
	r.asUser(func() {
		for _, name := range r.imports[r.described:] {
			r.describeImport(ctx, name)
		}
	})
	r.described = len(r.imports)
}

func (r *Recorder) describeImport(ctx context.Context, name string) {
	missing := &volleyv1.NodeFact{Kind: Module, Name: name}
	isMissed := FindCounterpart(r.submitter, missing) != nil // a program may fall back on something else
	for executable, py := range r.pythons {
		f := py.describeModule(ctx, name)
		if f != nil {
			r.addFact(f, executable == "")
		}
		isMissed = isMissed && f == nil && executable != "" && !py.isUnreadable
	}
	if isMissed {
		r.addFact(missing, false)
	}
}

// Facts begins with the setup, and with what earlier calls have returned.
func (r *Recorder) Facts() []*volleyv1.NodeFact { return r.facts }
