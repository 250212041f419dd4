// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Relocation leads the files of a job into this folder, if another laptop has submitted it, or the folder has been moved
// since. The zero value changes nothing.
type Relocation struct {
	// from and to are the folders that have the state directory, there and here.
	from, to string
	// hasRelativeOutputs says that outputs.to follows the project even if it leads out of it.
	hasRelativeOutputs bool
}

// FindRelocation returns the zero value for a job whose path still leads to this folder.
func FindRelocation(stateDir string, spec *volleyv1.JobSpec) Relocation {
	there := spec.GetSubmitDir()
	here := provenance.SubmitDirBeside(spec, stateDir)
	if here == "" || here == there || strings.HasPrefix(filepath.Base(stateDir), asidePrefix) {
		return Relocation{}
	}
	if isSameFolder(here, there) {
		return Relocation{}
	}
	up, _ := filepath.Rel(here, filepath.Dir(stateDir)) // both are absolute
	return Relocation{from: filepath.Join(there, up), to: filepath.Dir(stateDir), hasRelativeOutputs: strings.HasPrefix(spec.GetOutputs().GetTo(), "../")}
}

func isSameFolder(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

func (r Relocation) movePath(path string, mayBeOutside bool) string {
	rel, err := filepath.Rel(r.from, path)
	if r.from == "" || err != nil { // a URL, or no path
		return path
	}
	if filepath.IsLocal(rel) || mayBeOutside {
		return filepath.Join(r.to, rel)
	}
	return path
}

// MoveOutput returns this machine's path for the destination of an output.
func (r Relocation) MoveOutput(destination string) string {
	return r.movePath(destination, r.hasRelativeOutputs)
}

// MoveSpec returns a spec whose folder and table are on this machine.
func (r Relocation) MoveSpec(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	if r.from == "" {
		return spec
	}
	spec = proto.CloneOf(spec)
	spec.SubmitDir = r.movePath(spec.GetSubmitDir(), false)
	if table := spec.GetResults(); table != nil {
		table.To = r.movePath(table.GetTo(), false)
	}
	return spec
}
