// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/sys/plainfile"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxComparedTasks bounds the time and memory of the search for two tasks that write one file.
const maxComparedTasks = 1_000_000

// sharedOutputSearch looks for two records or points to which the command gives one file to write, as out/{stem}.mp3 does
// to a/take1.wav and b/take1.wav.
type sharedOutputSearch struct {
	spec *volleyv1.JobSpec
	// base is where relative names start.
	base string
	// sharesRelativeNames: all tasks mean one file by a relative name.
	sharesRelativeNames bool
	// knowsInputs: a file that is missing now is none that tasks read.
	knowsInputs bool
	// listings has the sorted entries of the folders that were read.
	listings map[string][]os.DirEntry

	count    uint64
	pointAt  func(uint64) (sharding.Point, error)
	describe func(uint64) string
}

// warnOfSharedOutput takes the directory that paths in the command are relative to.
func warnOfSharedOutput(ctx context.Context, l *loader, base string) {
	spec := l.Spec
	root := l.doc.root
	m := spec.GetSpace().GetMap()
	areTasksKnown := spec.GetSpace() != nil && spec.GetDeferred() == nil && !sharding.IsAdaptive(spec)
	if !areTasksKnown || dataset.HasShards(m) {
		return
	}
	named := outputpaths.FindCommandFiles(spec)
	if len(named.Files) == 0 || m.GetServe() {
		return
	}
	// The files that the tasks of a line write in their copies of the project come back to one folder.
	isDelivered := l.o.Line != nil && l.o.Line.IsReusable && spec.GetOutputs() == nil
	runsAtOnce := len(spec.GetDependsOn()) == 0 && l.report.late == nil && !l.o.Register
	search := sharedOutputSearch{
		spec: spec, base: base, listings: map[string][]os.DirEntry{},
		sharesRelativeNames: (spec.GetWorkdir() != "" || isDelivered) && !named.ChangesDirectory,
		knowsInputs:         runsAtOnce && spec.GetContainer() == nil && plainfile.Exists(base),
	}
	switch set := l.data.dataSet(); {
	case set != nil && !set.IsRemote():
		records := set.NewReader(ctx)
		defer func() { _ = records.Close() }() // only read
		records.SkipFileChecks()
		search.count = set.Records()
		search.pointAt = records.Point
		search.describe = records.Describe
	case spec.GetSpace().GetSweep() != nil:
		points, err := sharding.NewSpace(spec.GetSpace().GetSweep())
		if err != nil {
			return
		}
		search.count = l.size
		search.pointAt = points.At
		search.describe = func(i uint64) string { return fmt.Sprint("point ", i) }
	}
	for _, file := range named.Files {
		if clash := search.findClash(ctx, file); clash != nil {
			l.report.warn(root.firstOf("command", "run", "map", "sweep").key.location(), clash)
			return
		}
	}
}

// findClash returns nil if there is none.
func (s *sharedOutputSearch) findClash(ctx context.Context, file *outputpaths.CommandFile) *volleyv1.Finding {
	if !s.mayClash(file) {
		return nil
	}
	type firstTask struct {
		number, valuesHash uint64
		isHarmless         bool // others may have its name
	}
	var values []byte
	seed := maphash.MakeSeed()
	firstTasks := map[uint64]firstTask{} // by the hash of a name
	for i := uint64(0); i < min(s.count, maxComparedTasks) && ctx.Err() == nil; i++ {
		point, err := s.pointAt(i)
		if err != nil {
			break // its task reports that
		}
		name := file.Path(point, nil)
		if name == "" {
			continue
		}
		hash := maphash.String(seed, filepath.Clean(name))
		values = point.AppendJSON(values[:0])
		valuesHash := maphash.Bytes(seed, values)
		switch first, isTaken := firstTasks[hash]; {
		case !isTaken:
			firstTasks[hash] = firstTask{number: i, valuesHash: valuesHash}
		case first.isHarmless, first.valuesHash == valuesHash: // a line that was piped twice gives one result
		case !s.isWrittenByEach(file, name):
			firstTasks[hash] = firstTask{isHarmless: true}
		default:
			message := fmt.Sprintf("%s and %s both get %s, so one would overwrite the other's file", s.describe(first.number), s.describe(i), name)
			if !file.HasPlaceholder() && file.IsUsedAgain() {
				message += ", unless they run one at a time"
			}
			return finding.OutputNameShared.New(name, message)
		}
	}
	return nil
}

func (s *sharedOutputSearch) mayClash(file *outputpaths.CommandFile) bool {
	isMap := s.spec.GetSpace().GetMap() != nil
	switch {
	case file.HasPlaceholder():
	case file.String() == "results.json": // the worker reads it after each task
		return false
	case file.IsUsedAgain():
		return s.spec.GetConcurrency() != 1 && s.isOneFileForAll(file.String())
	default: // a copy of the project keeps its own file
		return isMap && s.spec.GetWorkdir() != ""
	}
	worksInCopies := !isMap && s.spec.GetWorkdir() == "" // where a trial may well make its own data
	mayBeOutput := file.MayBeOutput() && s.knowsInputs && !worksInCopies
	return file.IsOverwritten() || mayBeOutput
}

// isOneFileForAll reports whether tasks that run side by side see each other's writes to a name.
func (s *sharedOutputSearch) isOneFileForAll(name string) bool {
	if !filepath.IsAbs(name) || plainfile.IsWithin(name, s.base) {
		return s.spec.GetWorkdir() != ""
	}
	return s.spec.GetContainer() == nil
}

// isWrittenByEach takes a name that two tasks get.
func (s *sharedOutputSearch) isWrittenByEach(file *outputpaths.CommandFile, name string) bool {
	isRelative := !filepath.IsAbs(name)
	if !file.IsSurelyFile(name) || (isRelative && !s.sharesRelativeNames) {
		return false
	}
	if isRelative {
		name = filepath.Join(s.base, name)
	}
	if file.NeedsFolder() && !plainfile.Exists(filepath.Dir(name)+"/.") {
		return false
	}
	info, err := os.Stat(name)
	if err == nil { // unless the command overwrites it, it may be an input
		return info.Mode().IsRegular() && file.IsOverwritten() && !plainfile.IsWithin(name, "/dev")
	}
	if file.IsOverwritten() {
		return true
	}
	// Other words with a dot, such as org/{repo}.git, are no files.
	isNamedAfterFile := isRelative && s.spec.GetSpace().GetMap().GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES
	hasFolder := file.HasFixedFolder() && plainfile.Exists(filepath.Dir(name))
	isFile := isNamedAfterFile || hasFolder
	return errors.Is(err, fs.ErrNotExist) && isFile && !s.isPrefixOfFile(name)
}

// isPrefixOfFile reports whether a name may stand for files that begin with it, as that of an index of bowtie2 or BLAST does.
func (s *sharedOutputSearch) isPrefixOfFile(name string) bool {
	folder, prefix := filepath.Split(name)
	entries, isListed := s.listings[folder]
	if !isListed {
		entries, _ = os.ReadDir(folder) // a folder that is missing has none
		s.listings[folder] = entries
	}
	i, _ := slices.BinarySearchFunc(entries, prefix, func(e os.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
	return i < len(entries) && strings.HasPrefix(entries[i].Name(), prefix)
}
