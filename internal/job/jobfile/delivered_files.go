// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/delivery"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// readLedger returns what the earlier jobs of this name have delivered. The steps of a flow share one ledger, since they
// get each other's files from the coordinator. A batch script has none: as in a shared folder, it finds what it wrote
// before. late may be nil.
func readLedger(spec *volleyv1.JobSpec, late *lateNames) *delivery.Ledger {
	if spec.GetWorkdir() != "" || spec.GetBatchScript() != nil {
		return nil
	}
	name := delivery.LedgerNameOf(spec)
	if isStep(spec, late) {
		name = strings.TrimSuffix(spec.GetName(), path.Ext(spec.GetName()))
	}
	return delivery.ReadSharedLedger(spec.GetSubmitDir(), name, delivery.TrialsKeyOf(spec))
}

// newOwnFileFilter returns dataset.BuildOptions.IsOutput.
func newOwnFileFilter(spec *volleyv1.JobSpec, late *lateNames) func(abs string) bool {
	ledger := readLedger(spec, late)
	if ledger.IsEmpty() {
		return nil
	}
	return func(abs string) bool { return ledger.IsMadeBy(spec.GetName(), abs) }
}

// setDeliveredPaths fills in Provenance.delivered. Of the inputs it has those that are as the last job has left them. It
// is repeated when inputs were added.
func (f outputFilter) setDeliveredPaths(spec *volleyv1.JobSpec, late *lateNames) {
	mayGetDelivered := spec.GetKeepsWritten() || isStep(spec, late)
	if spec.Provenance == nil || !mayGetDelivered || f.delivered.IsEmpty() {
		return
	}
	names := map[string]bool{}
	for _, name := range f.delivered.Watched() {
		names[name] = true
	}
	for _, in := range spec.GetInputs() {
		if name := sharding.InputName(in); f.delivered.IsOfLastJob(provenance.AbsolutePath(spec, name)) {
			names[name] = true
		} else if !sharding.IsEmptyDir(in) {
			delete(names, name)
		}
	}
	spec.Provenance.Delivered = slices.Sorted(maps.Keys(names))
}

func isStep(spec *volleyv1.JobSpec, late *lateNames) bool {
	return spec.GetStepOf() != nil || (late != nil && len(late.steps) > 0)
}

// addContinuedFiles gives a job of one task the files that it would otherwise replace instead of continuing them. Several
// tasks would each make their own version.
func addContinuedFiles(programs *programInputs, root *node, size uint64) {
	spec := programs.spec
	if !spec.GetKeepsWritten() || size != 1 {
		return
	}
	add := func(abs string) {
		if info, err := os.Stat(abs); err == nil && info.Size() <= programs.o.FileBytes { // a large file would not be a copy
			programs.inputs.declared = abs // even if the job has delivered it
			programs.inputs.addFile(abs, root, "", false)
		}
	}
	ledger := programs.outputs.delivered
	programs.inputs.why = "continued by its program"
	for _, log := range programs.logs {
		for _, abs := range log.Updated() {
			isOwnLog := ledger.IsOutput(abs) && !log.IsRead(abs) // one that it reads is a save
			isWorkers := filepath.Base(abs) == "results.jsonl" && programs.isMap
			if !isWorkers && (isOwnLog || !programs.isIgnored(abs, false, false)) {
				add(abs)
			}
		}
		// Only the save of a run by hand, and not for a point, whose parameters may be others.
		for _, abs := range log.Saves() {
			isUsers := ledger.OriginalOf(abs) == nil && !programs.isIgnored(abs, false, false)
			if isUsers && spec.GetSpace() == nil && spec.GetCheckpoint() == nil {
				add(abs)
			}
		}
	}
	programs.inputs.why = ""
	programs.inputs.declared = ""
}
