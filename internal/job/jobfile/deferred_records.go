// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxClockSkewMS is how far the clock of a file server may be behind the submitter's.
const maxClockSkewMS = 60_000

// mayDeferRecords reports whether a map is stored, or waits as a whole for other jobs. With N_TO_N its first tasks
// start while they run.
func mayDeferRecords(spec *volleyv1.JobSpec, late *lateNames) bool {
	namesJob := func(d *volleyv1.Dependency) bool { return d.GetJobId() != "" }
	return (late != nil || slices.ContainsFunc(spec.GetDependsOn(), namesJob)) && !slices.ContainsFunc(spec.GetDependsOn(), pairsTasks)
}

// newDeferredRecords returns how a job file asks to read the records of m, which has not read them yet.
func newDeferredRecords(root *node, m *volleyv1.Map) *volleyv1.DeferredRecords {
	head := tableHead(root.get("map"))
	r := &volleyv1.DeferredRecords{
		Format: m.GetFormat(), NoHeader: head.NoHeader, ColumnNames: head.Names, SkipLines: head.Skip, Sheet: sheetName(root.get("map")), ReadAt: time.Now().UnixMilli(),
		Head: headOf(root.get("map")),
	}
	if n := root.get("map").get("partitions"); n != nil {
		r.Partitions = new(n.b)
	}
	for _, n := range listItems(root.get("passEnv")) {
		r.LiteralEnv = append(r.LiteralEnv, n.text)
	}
	return r
}

func buildOptions(spec *volleyv1.JobSpec, r *volleyv1.DeferredRecords) dataset.BuildOptions {
	o := dataset.BuildOptions{
		Head: table.Head{NoHeader: r.GetNoHeader(), Names: r.GetColumnNames(), Skip: r.GetSkipLines()}, Sheet: r.GetSheet(),
		Partitions: r.GetPartitions(), NoPartitions: r != nil && r.Partitions != nil && !r.GetPartitions(),
		HashValues: spec.GetResults().GetWrittenByTasks(), Keys: spec.GetResults().GetWrittenByTasks(),
		Temporary: spec.GetSpace().GetMap().GetCopy(), JobDir: spec.GetSubmitDir(), FirstRecords: r.GetHead(),
	}
	if dir := environment.DefaultCacheDir(); dir != "" {
		o.CacheDir = filepath.Join(filepath.Dir(dir), "records")
	}
	return o
}

// ReadRecords reads the records of a deferred map, in place of any that it has, and checks its placeholders
// against them. rowsFile has the rows of `over: {job}` as JSON lines, and is empty for other maps. On a worker, l has
// only its Spec, and diagnostics have no positions. A map that may be empty, and is, gets DeferredRecords.why_empty.
func ReadRecords(ctx context.Context, l *Loaded, rowsFile string) (warnings []*volleyv1.Finding, err error) {
	spec, m, records := l.Spec, l.Spec.GetSpace().GetMap(), l.Spec.GetDeferred().GetRecords()
	root, r := documentOfSpec(spec), &report{}
	if l.doc != nil {
		root = l.doc.root
	}
	if late := records.GetLate(); late != nil {
		r.late = &lateNames{steps: late.GetSteps()}
	}
	dir, options, read := spec.GetSubmitDir(), buildOptions(spec, records), proto.CloneOf(m)
	read.Format = records.GetFormat()
	if rowsFile != "" {
		dir, read.Over, read.Format, options.Temporary = filepath.Dir(rowsFile), filepath.Base(rowsFile), volleyv1.MapFormat_MAP_FORMAT_JSONL, true
	}
	options.IsOutput = newOwnFileFilter(spec, nil)
	built, err := dataset.Build(ctx, dir, read, options)
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		missing := findMissingFolder(dir, read.GetOver())
		hasVanished := missing != "" && m.GetData() != nil
		if records.GetMayBeEmpty() && isEmptyData(err, dir, read.GetOver()) && !hasVanished {
			records.WhyEmpty, records.MissingFolder, m.Data = "Nothing to do: no records in "+clip(m.GetOver(), 200), missing, nil
			if m.GetKeepRemoved() { // the job will have results, by which later ones go
				renewWithoutRecords(ctx, spec)
			}
			return nil, nil
		}
		addDataError(r, root, err)
		return nil, r.error()
	}
	_ = l.Data.Close()                 // a temporary file
	isTranslated := m.GetData() != nil // the coordinator checks its names
	l.Data, l.Size, m.Data, m.Format = built, read.GetData().GetTasks(), read.GetData(), read.GetFormat()
	dataset.AddRelativeColumns(spec)
	if !isTranslated {
		sc := specScope(spec)
		sc.guessedTable = rowsFile == "" && records.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_UNSPECIFIED && m.GetFormat() != volleyv1.MapFormat_MAP_FORMAT_FILES
		newTemplateChecker(r, spec, sc).checkAll(root)
		applyErrexit(spec, root) // that has taken the script from the file again
		if err := binding.BindRest(spec); err != nil {
			r.errorf(root, "", "", "%v", err)
		}
		r.late = nil
		spec.HasFormats = sharding.HasFormats(spec)
	}
	if r.failed() {
		return nil, r.error()
	}
	data := &mapData{built: built, isOutput: options.IsOutput}
	if data.set, err = dataset.Open(ctx, spec, built); err != nil {
		return nil, err
	}
	checkInnerShells(ctx, r, spec, root, data)
	outputs := newOutputFilter(ctx, r, spec, root, data, cmp.Or(spec.GetWorkdir(), provenance.AbsolutePath(spec, ".")))
	if r.failed() {
		return nil, r.error()
	}
	if spec.GetContainer() != nil {
		own := newOwnPaths(&projectDir{o: Options{Getenv: os.LookupEnv}, container: spec.GetContainer()})
		own.addRecords(ctx, spec, data)
		own.storePaths(r, root)
	}
	sidecars := &watcher{data: data}
	warnOfMissingFiles(r, root, built.MissingFiles)
	if rowsFile != "" {
		err = watchFilesInRecords(ctx, spec, data)
	} else {
		warnOfTable(r, root, "map.over", built.Warnings())
		noteRecordsChange(ctx, spec, data)
		err = sidecars.watchSidecars(ctx, records.GetSidecarEndings())
	}
	isOwn := func(path string) bool {
		return data.set.HasFile(path) || sidecars.sidecars[path] || outputs.looksLikeOutput(path)
	}
	renewProvenance(ctx, spec, isOwn)
	if p := spec.GetProvenance(); p != nil {
		p.RecordsAreFinal = !hasChangedPaths(ctx, spec, isOwn)
	}
	warnings = finishWarnings(spec, r.warnings)
	if l.doc == nil {
		warnings = withoutLocations(warnings)
	}
	return warnings, errors.Join(err, ctx.Err())
}

// isEmptyData reports whether an error of dataset.Build only says that there are no records. That says nothing on a
// machine that lacks the project, or the top folder of the data.
func isEmptyData(err error, dir, over string) bool {
	if filepath.IsAbs(over) {
		dir = "/" + strings.Split(over, "/")[1]
	}
	e, ok := errors.AsType[*sharding.Error](err)
	return ok && e.NoRecords && (remote.IsURL(over) || len(project.GlobAll(dir)) > 0)
}

// findMissingFolder returns DeferredRecords.missing_folder.
func findMissingFolder(dir, over string) (missing string) {
	if remote.IsURL(over) {
		return ""
	}
	folder := filepath.Dir(over[:strings.IndexAny(over+"*", `*?[{\`)])
	if !filepath.IsAbs(folder) {
		folder = filepath.Join(dir, folder)
	}
	for ; folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		missing = folder
	}
	return missing
}

// documentOfSpec returns as much of the job file of a deferred map as ReadRecords looks at.
func documentOfSpec(spec *volleyv1.JobSpec) *node {
	src, records := newSource(spec.GetName(), ""), spec.GetDeferred().GetRecords()
	newNode := func(k kind, text string) *node { return &node{kind: k, src: src, line: 1, col: 1, text: text} }
	root, command, env, m := newNode(kindMap, ""), newNode(kindList, ""), newNode(kindMap, ""), newNode(kindMap, "")
	for _, word := range spec.GetCommand() {
		command.items = append(command.items, newNode(kindString, word))
	}
	if spec.GetRun() != "" {
		root.set("run", newNode(kindString, spec.GetRun()))
	}
	for _, v := range spec.GetEnv() {
		if !slices.Contains(records.GetLiteralEnv(), v.GetName()) {
			env.set(v.GetName(), newNode(kindString, v.GetValue()))
		}
	}
	m.set("over", newNode(kindString, spec.GetSpace().GetMap().GetOver()))
	if records.Partitions != nil {
		m.set("partitions", newNode(kindBool, ""))
		m.get("partitions").b = records.GetPartitions()
	}
	outputs, files := newNode(kindMap, ""), newNode(kindList, "")
	for _, name := range spec.GetOutputs().GetFiles() {
		files.items = append(files.items, newNode(kindString, name))
	}
	outputs.set("files", files)
	outputs.set("to", newNode(kindString, spec.GetOutputs().GetTo()))
	root.set("outputs", outputs)
	root.set("command", command)
	root.set("env", env)
	root.set("map", m)
	return root
}

// SendsFiles reports whether the records of a map are files that travel with it.
func SendsFiles(m *volleyv1.Map) bool {
	return m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES && hasSentRecords(m)
}

// hasSentRecords reports whether the table or the files of a map travel with it.
func hasSentRecords(m *volleyv1.Map) bool {
	return len(m.GetData().GetCopies()) > 0 || m.GetData().GetBundle() != nil
}

// WhyKeepRecords says why a worker on another machine than the submitter's leaves a deferred map the records that
// were read at its submit; "": it reads them again. A small table travels with its job, so a file of that name
// here may be another one, unless it was written since.
func WhyKeepRecords(ctx context.Context, spec *volleyv1.JobSpec) string {
	m := spec.GetSpace().GetMap()
	if m.GetData() == nil || spec.GetDeferred().GetRecords().GetStored() && !hasSentRecords(m) {
		return ""
	}
	paths, err := dataset.FindFiles(ctx, spec.GetSubmitDir(), m, spec.GetDeferred().GetRecords().GetFormat())
	if remote.IsURL(m.GetOver()) {
		if err != nil {
			return fmt.Sprintf("%s cannot be listed on the worker: %v", m.GetOver(), err)
		}
		return ""
	}
	if err != nil || len(paths) == 0 {
		return "the worker does not see " + m.GetOver()
	}
	first, err := os.Open(paths[0])
	if err != nil {
		return fmt.Sprintf("tasks cannot read %s: %s", m.GetOver(), errorReason(err))
	}
	defer first.Close()
	since := spec.GetDeferred().GetRecords().GetReadAt() - maxClockSkewMS
	if hasSentRecords(m) && !SendsFiles(m) && provenance.Observe(ctx, "/", paths, len(paths), func(string, fs.FileInfo) bool { return false }).ChangedAt < since {
		return m.GetOver() + " has not been written since"
	}
	return ""
}

// hasChangedPaths reports whether anything that tasks read in place, beside records and outputs, may have changed since
// its state was recorded. What this machine does not have may have.
func hasChangedPaths(ctx context.Context, spec *volleyv1.JobSpec, isOwn func(path string) bool) bool {
	p := spec.GetProvenance()
	hasChanged := func(abs string, hadFiles bool, recordedChange int64) bool {
		now := observeAgain(ctx, spec, abs, isOwn)
		if now.Files == 0 {
			return hadFiles
		}
		return now.Truncated || now.ChangedAt > recordedChange && now.ChangedAt > p.GetWatchedAt()-maxClockSkewMS
	}
	watched := map[string]bool{}
	for _, w := range p.GetWatched() {
		watched[w.GetPath()] = true
		if !w.GetCopied() && hasChanged(provenance.AbsolutePath(spec, w.GetPath()), len(w.GetDigest()) > 0, w.GetChangedAt()) {
			return true
		}
	}
	return slices.ContainsFunc(spec.GetInputs(), func(in *volleyv1.Input) bool {
		if p.GetTracking().GetLateChanges() != nil && environment.Is(in.GetExternal()) {
			return false // the workers watch it, and its folders change with their bytecode
		}
		return in.GetExternal() != "" && !watched[sharding.InputName(in)] && hasChanged(in.GetExternal(), in.GetSize() > 0, p.GetWatchedAt())
	})
}

// observeAgain returns the present state of a path that a map watches, without its records and outputs.
func observeAgain(ctx context.Context, spec *volleyv1.JobSpec, abs string, isOwn func(path string) bool) provenance.State {
	over, startDir := dataset.RangesAsWildcards(spec.GetSpace().GetMap().GetOver()), provenance.AbsolutePath(spec, ".")
	if !filepath.IsAbs(over) {
		over = filepath.Join(spec.GetSubmitDir(), over)
	}
	matches := project.GlobAll(abs)
	if len(matches) == 0 {
		matches = project.Glob(abs + ".*") // as in watchNamed
	}
	return provenance.Observe(ctx, abs, matches, defaultWatchedEntries, func(path string, info fs.FileInfo) bool {
		return isOwn(path) || !info.IsDir() && provenance.Ignores([]string{over}, path) || provenance.Ignores(spec.GetProvenance().GetIgnore(), relOrAbs(startDir, path))
	})
}
