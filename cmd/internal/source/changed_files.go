// SPDX-License-Identifier: Apache-2.0

package source

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FindChangedFiles returns the absolute paths of the files of which a job keeps a copy, and which have other content on
// this machine now. Those that the job is known to use come first. A missing file is no change, since the job may come
// from another machine.
func FindChangedFiles(ctx context.Context, spec *volleyv1.JobSpec) []string {
	files := newJobFiles(spec)
	p := spec.GetProvenance()
	ignored := slices.Concat(p.GetIgnore(), p.GetOutputs())
	var used, extra []string
	for _, in := range files.inputs {
		path := filepath.Join(files.startDir, in.name)
		isCopy := in.GetExternal() == "" && in.GetLink() == "" && !in.GetDirectory()
		switch {
		case !isCopy, files.isEnvironment(in), ctx.Err() != nil:
		case !hasChanged(ctx, path, in), provenance.Ignores(ignored, in.name):
		case in.GetRole() != volleyv1.InputRole_INPUT_ROLE_EXTRA:
			used = append(used, path)
		case in.GetSize() > 0: // an empty one is usually where the shell has sent the output of the run
			extra = append(extra, path)
		}
	}
	// A job file need not be among the inputs, and then only its time is known.
	jobFile := filepath.Join(spec.GetSubmitDir(), p.GetJobFile())
	isInput := slices.ContainsFunc(files.inputs, func(in input) bool {
		return in.GetExternal() == "" && filepath.Join(files.startDir, in.name) == jobFile
	})
	if !isInput && p.GetWatchedAt() > 0 && isFileNewer(jobFile, p.GetWatchedAt()) {
		used = append(used, jobFile)
	}
	return append(used, extra...)
}

func isFileNewer(path string, unixMs int64) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.ModTime().UnixMilli() > unixMs
}

// hasChanged reads a file only if its size and time leave doubt.
func hasChanged(ctx context.Context, path string, in input) bool {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return false
	case info.Size() != in.GetSize():
		return true
	case info.ModTime().UnixMilli() == in.GetModifiedMs():
		return false
	}
	return errors.Is(content{digest: in.GetDigest(), original: path}.copyTo(ctx, nil, io.Discard), errOtherContent)
}
