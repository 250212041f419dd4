// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// sourceRecorder does the work of Loaded.RecordSource.
type sourceRecorder struct {
	*programInputs
	root  *node
	texts []programText
}

// recordedEnvironment is a description with the paths of its files.
type recordedEnvironment struct {
	environment *volleyv1.Environment
	paths       []string
}

func (r *sourceRecorder) recordSource(ctx context.Context) (*volleyv1.SourceRecord, []string) {
	// A command that is typed and keeps nothing should start as fast as it can.
	if r.o.singleCommand && r.spec.GetMetric() == nil && r.spec.GetOutputs() == nil {
		return nil, nil
	}
	recorded := r.recordEnvironment(ctx)
	record := &volleyv1.SourceRecord{Environment: recorded.environment}
	paths := slices.Clone(recorded.paths)
	room := r.o.SnapshotBytes
	for _, in := range r.spec.GetInputs() {
		if r.isWorthKeeping(in) && in.GetSize() <= room {
			room -= in.GetSize()
			record.Files = append(record.Files, &volleyv1.EnvironmentFile{Path: strconv.Itoa(len(record.Files)), Digest: in.GetDigest(), Size: in.GetSize()})
			paths = append(paths, in.GetExternal())
		}
	}
	if record.Environment == nil && record.Files == nil {
		return nil, nil
	}
	return record, paths
}

// isWorthKeeping reports whether an input is a small file of the project that tasks use in place, and holds no credentials.
func (r *sourceRecorder) isWorthKeeping(in *volleyv1.Input) bool {
	isSmallFile := !in.GetDirectory() && !in.GetEscaped() && in.GetSize() <= r.o.FileBytes
	isInProject := !sharding.IsOutside(in) || dirContains(r.base, in.GetExternal())
	if in.GetExternal() == "" || !isSmallFile || !isInProject {
		return false
	}
	info, err := r.files().Stat(in.GetExternal())
	return err == nil && !IsCredentialFile(in.GetPath()) && !holdsSecret(r.spec, in.GetExternal(), info)
}

// recordEnvironment describes the Python that tasks get on this machine, unless the job has said what to build.
func (r *sourceRecorder) recordEnvironment(ctx context.Context) recordedEnvironment {
	if r.container != nil || r.spec.GetEnvironment() != nil {
		return recordedEnvironment{}
	}
	f := newEnvironmentFinder(r.programInputs, r.texts)
	f.isRecord = true
	env := f.describer.Environment
	if f.use.UvArgs != nil && !isNamedByJob(env.GetInstalled()) {
		return recordedEnvironment{} // uv.lock is among the inputs
	}
	if len(f.use.Programs) == 0 && f.installedDir == "" {
		return recordedEnvironment{}
	}
	f.probePython(ctx)
	source := cmp.Or(f.installedDir, f.python.Path)
	if source == "" {
		return recordedEnvironment{}
	}
	for _, p := range f.use.Programs {
		if project.IsInterpreter(p.Word) && strings.HasPrefix(p.Word, "/") {
			env.Programs = append(env.Programs, p.Word)
		}
	}
	key := fmt.Sprint(source, f.base, env, slices.Sorted(maps.Keys(f.use.Modules)))
	return rememberFact(r.o.Cache, "recorded environment", key, func() recordedEnvironment { return describeInstalled(ctx, f, source) })
}

// describeInstalled leaves out the local packages if they are larger than the copy of a project may be, and says so.
func describeInstalled(ctx context.Context, f *environmentFinder, source string) recordedEnvironment {
	env := f.describer.Environment
	env.Source = strings.ToValidUTF8(f.nameOf(source), "?")
	paths, err := f.describe(ctx, source)
	var bytes int64
	for _, file := range sharding.EnvironmentFiles(env) {
		bytes += file.GetSize()
	}
	if err == nil && bytes > f.o.SnapshotBytes {
		err = fmt.Errorf("they have more than %d MiB", f.o.SnapshotBytes>>20)
	}
	if err == nil {
		return recordedEnvironment{env, paths}
	}
	env.Problem = strings.ToValidUTF8(err.Error(), "?")
	env.Sources = nil
	env.Recipe.Files = nil
	env.Recipe.UvProject = ""
	env.Recipe.UvArgs = nil
	return recordedEnvironment{environment: env}
}
