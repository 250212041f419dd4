// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/filelist"
)

// unitesOutputs reports whether the nodes of a job report parts of its outputs.
func unitesOutputs(j *Job) bool {
	return j.multiNode != nil && j.multiNode.spec.GetShareFiles() && j.Spec.GetOutputs() != nil
}

// uniteNodeOutputs gives the main rank the outputs of all nodes, when all ranks have succeeded. If they make no result,
// that rank fails after all, and with it the attempt.
func uniteNodeOutputs(j *Job, now int64) {
	multi := j.multiNode
	perNode := multi.RanksPerNode()
	if j.presentRanks() == perNode {
		return // a single node reports a plain list
	}
	var parts []*filelist.NodePart
	absence := ""
	for rank := uint64(0); rank < j.presentRanks(); rank += perNode {
		part, _ := filelist.CutNodePart(heldOutputOf(j, rank))
		if part == nil {
			absence = fmt.Sprintf("the outputs lack the files of node %d, which has failed or has not stored them within `grace`", rank/perNode)
			continue
		}
		part.Node = uint32(rank / perNode)
		parts = append(parts, part)
	}
	main := uint64(multi.spec.GetMainNode()) * perNode
	files, conflict, err := filelist.UniteParts(parts)
	c, k, r := j.writableRecord(main)
	was := j.reasons[r.reason]
	if err != nil {
		r.reason = j.internReason(was.status, err.Error())
		if r.phase() == phaseSucceeded {
			r.setPhase(phaseFailed)
			j.succeeded--
			j.failed++
		}
		multi.end = multiNodeEnd{status: was.status, detail: err.Error(), exit: r.exit, rank: main, at: now}
		multi.Phase = MultiNodeEnding
		return
	}
	r.reason = j.internReason(was.status, joinRemarks(absence, conflict, was.detail))
	c.setOutput(k, filelist.Prepend(files, filelist.Skip(heldOutputOf(j, main))))
	for _, part := range parts {
		if rank := uint64(part.Node) * perNode; rank != main {
			c, k, _ := j.writableRecord(rank)
			c.setOutput(k, append([]byte(nil), filelist.Skip(heldOutputOf(j, rank))...))
		}
	}
}

func heldOutputOf(j *Job, i uint64) []byte {
	c, _ := j.recordOf(i)
	if c == nil || c.output == nil {
		return nil
	}
	return c.output[i&(chunkLen-1)]
}

// withRemarksOnFiles adds to a remark what other ranks of a job that has succeeded say about files that are left out.
func withRemarksOnFiles(remark string, j *Job) string {
	if j.multiNode.Phase != MultiNodeSucceeded {
		return remark
	}
	for rank := range j.presentRanks() {
		_, r := j.recordOf(rank)
		for text := range strings.SplitSeq(j.reasons[r.reason].detail, "; ") {
			isOnFiles := strings.Contains(text, "multiNode.shareFiles") || strings.Contains(text, "wrote different bytes")
			if isOnFiles && !strings.Contains(remark, text) {
				remark = joinRemarks(text, remark)
			}
		}
	}
	return remark
}

func joinRemarks(remarks ...string) string {
	return strings.Join(slices.DeleteFunc(remarks, func(text string) bool { return text == "" }), "; ")
}
