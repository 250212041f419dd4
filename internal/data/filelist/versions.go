// SPDX-License-Identifier: Apache-2.0

package filelist

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Version is a content that a task has written at some path.
type Version struct {
	File *volleyv1.OutputFile
	// Writer numbers the tasks or steps that may overwrite each other's files.
	Writer int
}

// Versions has, by path, the contents that nobody has overwritten. Of one writer it keeps at most two.
type Versions map[string][]Version

// Add notes a version. follows reports whether the first writer came after the second, and is transitive.
func (all Versions) Add(path string, v Version, follows func(a, b int) bool) {
	ofWriter := 0
	for _, other := range all[path] {
		if other.Writer == v.Writer {
			ofWriter++
		}
		isKnown := other.Writer == v.Writer && other.hasContentOf(v)
		if isKnown || ofWriter == 2 || follows(other.Writer, v.Writer) {
			return
		}
	}
	all[path] = append(slices.DeleteFunc(all[path], func(other Version) bool { return follows(v.Writer, other.Writer) }), v)
}

func (v Version) hasContentOf(other Version) bool {
	return bytes.Equal(v.File.GetDigest(), other.File.GetDigest())
}

// AddStep notes the versions of one job as those of a step.
func (all Versions) AddStep(ofJob Versions, step int, follows func(a, b int) bool) {
	for path, versions := range ofJob {
		for _, v := range versions {
			all.Add(path, Version{v.File, step}, follows)
		}
	}
}

// AddTask notes a file of a task that the job ranBy has run. The tasks of a job are all equal, except those of a warm
// program. They overlap, so a reused one may list an old file of a record that has run again since.
func (all Versions) AddTask(path string, f *volleyv1.OutputFile, spec *volleyv1.JobSpec, ranBy uint64) {
	v := Version{File: f}
	if spec.GetSpace().GetMap().GetServe() {
		v.Writer = int(ranBy)
	}
	all.Add(path, v, func(a, b int) bool { return a > b })
}

// Split returns the paths that have one content, and those that have several. Both are sorted.
func (all Versions) Split() (single, shared []string) {
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if slices.ContainsFunc(all[path], func(v Version) bool { return !v.hasContentOf(all[path][0]) }) {
			shared = append(shared, path)
		} else {
			single = append(single, path)
		}
	}
	return single, shared
}

// Join returns the files of both lists, sorted by name. Of two with one name, that of first counts.
func Join(first, second []*volleyv1.OutputFile) []*volleyv1.OutputFile {
	files := slices.Concat(first, second)
	slices.SortStableFunc(files, func(a, b *volleyv1.OutputFile) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return slices.CompactFunc(files, func(a, b *volleyv1.OutputFile) bool { return a.GetName() == b.GetName() })
}

// JoinWithinLimits is Join with as many of more as a list has room for. It returns the others too.
func JoinWithinLimits(first, more []*volleyv1.OutputFile) (files, leftOut []*volleyv1.OutputFile) {
	isListed := map[string]bool{}
	for _, f := range first {
		isListed[f.GetName()] = true
	}
	more = slices.DeleteFunc(slices.Clone(more), func(f *volleyv1.OutputFile) bool { return isListed[f.GetName()] })
	size := len(partStart) + len(appendFiles(nil, first))
	for i := range more {
		size += len(appendFiles(nil, more[i:i+1]))
		if size > MaxBytes || len(first)+i >= MaxFiles {
			return Join(first, more[:i]), more[i:]
		}
	}
	return Join(first, more), nil
}
