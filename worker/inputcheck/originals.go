// SPDX-License-Identifier: Apache-2.0

package inputcheck

import (
	"os"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Originals checks the originals of a job's copied inputs, for tasks that have read those all the same. Its methods
// may be called concurrently. A nil Originals has nothing to check.
type Originals struct {
	spec    *volleyv1.JobSpec
	isLocal bool

	mu    sync.Mutex
	files map[string]*file // by name; nil until the first check, which most jobs never need
}

// NewOriginals returns nil for a job that asks for no such checks. isLocal says that this is the submitter's machine.
func NewOriginals(spec *volleyv1.JobSpec, isLocal bool) *Originals {
	if spec.GetProvenance().GetTracking().GetLateChanges() == nil {
		return nil
	}
	return &Originals{spec: spec, isLocal: isLocal}
}

// HasChanged reports whether a process that began at a time may have found an original different from its copy.
// modified is the time that the file had when the process read it; zero: not known.
func (o *Originals) HasChanged(name string, modified, began time.Time) bool {
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	f := o.findFile(name)
	if f == nil || modified.UnixMilli() == f.in.GetModifiedMs() {
		return false
	}
	info, err := os.Stat(f.in.GetExternal())
	if err != nil {
		return !modified.IsZero() || o.isLocal
	}
	_, changed := environment.FileTimes(info)
	switch {
	case changed.UnixMilli() < o.spec.GetProvenance().GetWatchedAt()-fileClockTick.Milliseconds():
		return false // if it differs, then it is this node's own
	case modified.IsZero() && changed.After(began.Add(-fileClockTick)):
		return true // an edit may have been taken back since
	case !modified.IsZero() && !modified.Equal(info.ModTime()):
		return true // the process has read neither the submitted file nor the present one
	default:
		return !f.isUnchanged()
	}
}

func (o *Originals) findFile(name string) *file {
	if o.files != nil {
		return o.files[name]
	}
	o.files = map[string]*file{}
	written := findWrittenPaths(o.spec.GetProvenance())
	for _, in := range o.spec.GetInputs() {
		path := in.GetPath()
		isCopiedFile := in.GetExternal() == "" && !in.GetDirectory() && !in.GetArchive()
		if isCopiedFile && !written[path] && !provenance.Ignores(o.spec.GetProvenance().GetIgnore(), path) {
			original := &volleyv1.Input{External: provenance.AbsolutePath(o.spec, path), Size: in.GetSize(), Digest: in.GetDigest(), ModifiedMs: in.GetModifiedMs()}
			o.files[path] = &file{name: path, in: original}
		}
	}
	return o.files[name]
}
