// SPDX-License-Identifier: Apache-2.0

package source

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Data is a file or folder that tasks have used in place, and that an export only lists.
type Data struct {
	// Name is relative to where tasks start, or absolute. Original is where it was on the submitter's machine.
	Name, Original string
	// Checksum is as in the job file's `checksums`.
	Checksum string
	// largeDigest is the sharding.LargeDigest of a file, under the name largeName.
	largeDigest []byte
	largeName   string
}

// listData returns what one task has used in place. It reads no file, so large data has no Checksum yet.
func listData(f *jobFiles, index uint64) (list []Data) {
	p := f.spec.GetProvenance()
	covered := map[string]bool{} // by absolute path
	for _, w := range p.GetWatched() {
		covered[provenance.AbsolutePath(f.spec, w.GetPath())] = !isReadByTask(p, w, index)
	}
	for _, in := range f.inputs {
		original := cmp.Or(in.GetExternal(), filepath.Join(f.startDir, in.name))
		if f.kindOf(in) == dataInput && !(filepath.IsAbs(in.name) && covered[original]) {
			list = append(list, dataOfInput(in))
		}
		covered[original] = true
		covered[provenance.AbsolutePath(f.spec, sharding.InputName(in.Input))] = true
	}
	for _, w := range p.GetWatched() {
		original := provenance.AbsolutePath(f.spec, w.GetPath())
		if covered[original] || !isData(original) {
			continue
		}
		if isBelow(f.startDir, original) {
			continue // a name in the project that is no input was not in the task's copy
		}
		data := Data{Name: original, Original: original}
		if w.FileSize != nil {
			data.Checksum = hex.EncodeToString(w.GetDigest())
		}
		list = append(list, data)
	}
	return list
}

func isData(abs string) bool {
	return !project.IsSystemPath(abs) && !provenance.IsGlob(abs) && !jobfile.IsCredentialFile(abs)
}

// isReadByTask tells the data of a task from places that tasks write to, and from what only other tasks name.
func isReadByTask(p *volleyv1.Provenance, w *volleyv1.WatchedPath, index uint64) bool {
	if w.GetMayWrite() || len(w.GetDigest()) == 0 || slices.Contains(p.GetOutputs(), w.GetPath()) {
		return false
	}
	tasks, err := sharding.ParsePacked(w.GetTasks())
	return err != nil || len(w.GetTasks()) == 0 || tasks.Contains(index)
}

func dataOfInput(in input) Data {
	data := Data{Name: in.name, Original: in.GetExternal()}
	switch {
	case in.GetDirectory():
	case in.GetSize() > maxCopiedBytes:
		data.largeDigest = in.GetDigest()
		data.largeName = in.GetPath()
	default:
		data.Checksum = hex.EncodeToString(in.GetDigest())
	}
	return data
}

// findChecksum reads data that is still as it was at the time usedUntil, in Unix milliseconds. It is looked for at its
// original path, and below the current folder in case the project has moved. whyUnknown is empty if it was found.
func (d *Data) findChecksum(ctx context.Context, usedUntil int64) (whyUnknown string, _ error) {
	if d.Checksum != "" {
		return "", nil
	}
	d.Checksum = jobfile.UnknownChecksum
	whyUnknown = "is not on this machine"
	for _, path := range []string{d.Original, d.Name} {
		info, err := os.Stat(path)
		if err != nil {
			continue
		}
		if !d.isUnchanged(ctx, path, info, usedUntil) {
			whyUnknown = "has changed since the job, or was copied anew"
			continue
		}
		sum, err := jobfile.Checksum(ctx, path)
		if err != nil {
			return "cannot be read: " + err.Error(), ctx.Err()
		}
		d.Checksum = sum
		d.Original = path
		return "", nil
	}
	return whyUnknown, ctx.Err()
}

func (d *Data) isUnchanged(ctx context.Context, path string, info fs.FileInfo, usedUntil int64) bool {
	if d.largeDigest != nil {
		return bytes.Equal(sharding.LargeDigest(d.largeName, info), d.largeDigest)
	}
	state := provenance.Observe(ctx, path, []string{path}, math.MaxInt, func(string, fs.FileInfo) bool { return false })
	return state.ChangedAt <= usedUntil
}
