// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/delivery"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// readLedger returns what the earlier jobs of this name have delivered. The steps of a flow share one ledger, since they
// get each other's files from the coordinator. late may be nil.
func readLedger(spec *volleyv1.JobSpec, late *lateNames) *delivery.Ledger {
	if spec.GetWorkdir() != "" {
		return nil
	}
	name := spec.GetName()
	if spec.GetStepOf() != nil || (late != nil && len(late.steps) > 0) {
		name = strings.TrimSuffix(name, path.Ext(name))
	}
	return delivery.ReadLedger(spec.GetSubmitDir(), name)
}

// newOwnFileFilter returns dataset.BuildOptions.IsOutput.
func newOwnFileFilter(spec *volleyv1.JobSpec, late *lateNames) func(abs string) bool {
	ledger := readLedger(spec, late)
	if ledger.IsEmpty() {
		return nil
	}
	return func(abs string) bool { return ledger.IsMadeBy(spec.GetName(), abs) }
}

// withOriginalIdentity returns the input of a file. If the job itself has rewritten that, it counts as it did before.
func (f outputFilter) withOriginalIdentity(abs string, in *volleyv1.Input) *volleyv1.Input {
	if original := f.delivered.OriginalOf(abs); original != nil && in != nil {
		in = proto.CloneOf(in) // the steps of a flow share it
		in.Identity = original
	}
	return in
}

// setDeliveredPaths fills in Provenance.delivered, without the files that are inputs now. It is repeated when inputs were added.
func (f outputFilter) setDeliveredPaths(spec *volleyv1.JobSpec) {
	if spec.Provenance == nil || !spec.GetKeepsWritten() || len(f.delivered.Watched()) == 0 {
		return
	}
	isInput := map[string]bool{}
	for _, in := range spec.GetInputs() {
		isInput[sharding.InputName(in)] = !sharding.IsEmptyDir(in)
	}
	spec.Provenance.Delivered = slices.DeleteFunc(slices.Clone(f.delivered.Watched()), func(name string) bool { return isInput[name] })
}

// addSavesOfUser lets a single task go on from the save or the log of a run by hand, which it would otherwise replace. Its
// own save is no input, and the points of a sweep must not all continue one training. A large file would not be a copy.
func addSavesOfUser(programs *programInputs, root *node) {
	if spec := programs.spec; !spec.GetKeepsWritten() || spec.GetSpace() != nil || spec.GetCheckpoint() != nil {
		return
	}
	programs.inputs.why = "continued by its program"
	for _, log := range programs.logs {
		saves := slices.DeleteFunc(log.Saves(), func(abs string) bool { return programs.outputs.delivered.OriginalOf(abs) != nil })
		for _, abs := range append(saves, log.Updated()...) {
			if info, err := os.Stat(abs); err == nil && info.Size() <= programs.o.FileBytes && !programs.isIgnored(abs, false, false) {
				programs.inputs.addFile(abs, root, "", false)
			}
		}
	}
	programs.inputs.why = ""
}
