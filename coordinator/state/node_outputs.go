// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// unitesOutputs reports whether the nodes of a job report parts of its outputs.
func unitesOutputs(j *Job) bool {
	return j.multiNode != nil && j.multiNode.spec.GetShareFiles() && sharding.KeepsFiles(j.Spec)
}

// uniteNodeOutputs gives the main rank the outputs of all nodes, when an attempt has ended. If they make no result,
// that rank fails after all. An attempt that has failed or was stopped keeps outputs only if no part is missing.
func uniteNodeOutputs(j *Job, now int64) {
	multi := j.multiNode
	perNode := multi.RanksPerNode()
	if j.presentRanks() == perNode {
		return // a single node reports a plain list
	}
	parts, absence := takeNodeParts(j)
	files, conflict, err := filelist.UniteParts(parts)
	main := uint64(multi.spec.GetMainNode()) * perNode
	switch {
	case len(j.Spec.GetOutputs().GetFiles()) == 0:
		spreadWrittenFiles(j, parts, files, main)
	case multi.Phase == MultiNodeEnding && (err != nil || absence != ""):
	case err != nil:
		failEndedRank(j, main, err.Error(), now)
	default:
		c, k, _ := j.writableRecord(main)
		c.setOutput(k, filelist.Prepend(files, heldOutputOf(j, main)))
		// Not on the main rank, whose remark on outputs.to a client drops when it has made the copy.
		addRankRemark(j, (main+perNode)%j.presentRanks(), joinRemarks(absence, conflict), findingsOfUnion(absence, conflict))
	}
}

func findingsOfUnion(absence, conflict string) (found []*volleyv1.Finding) {
	if absence != "" {
		found = append(found, finding.NodeOutputsMissing.New("", absence))
	}
	if conflict != "" {
		found = append(found, finding.NodeOutputsDiffer.New("", conflict))
	}
	return found
}

// spreadWrittenFiles is for a job that names no outputs, so nothing fails or is dropped: the main rank gets the united
// files, which are nil if there are too many, and each node keeps its other versions.
func spreadWrittenFiles(j *Job, parts []*filelist.NodePart, united []*volleyv1.OutputFile, main uint64) {
	add := func(rank uint64, files []*volleyv1.OutputFile) {
		listed, result := filelist.Cut(heldOutputOf(j, rank))
		c, k, _ := j.writableRecord(rank)
		c.setOutput(k, filelist.Prepend(filelist.Join(listed, files), result))
	}
	add(main, united)
	digests := map[string]string{}
	for _, f := range united {
		digests[f.GetName()] = string(f.GetDigest())
	}
	for _, part := range parts {
		add(uint64(part.Node)*j.multiNode.RanksPerNode(), slices.DeleteFunc(part.Files, func(f *volleyv1.OutputFile) bool {
			return digests[f.GetName()] == string(f.GetDigest()) || (united != nil && slices.Contains(part.Given, f.GetName()))
		}))
	}
}

// takeNodeParts removes the parts from the results of their ranks. absence is a remark if a node has none.
func takeNodeParts(j *Job) (parts []*filelist.NodePart, absence string) {
	perNode := j.multiNode.RanksPerNode()
	for rank := uint64(0); rank < j.presentRanks(); rank += perNode {
		part, result := filelist.CutNodePart(heldOutputOf(j, rank))
		if part == nil {
			absence = fmt.Sprintf("the outputs lack the files of node %d, which has failed or has not stored them within `grace`", rank/perNode)
			continue
		}
		part.Node = uint32(rank / perNode)
		parts = append(parts, part)
		c, k, _ := j.writableRecord(rank)
		c.setOutput(k, append([]byte(nil), result...))
	}
	return parts, absence
}

func failEndedRank(j *Job, rank uint64, detail string, now int64) {
	_, _, r := j.writableRecord(rank)
	status := j.reasons[r.reason].status
	r.reason = j.internReason(status, detail)
	if r.phase() == phaseSucceeded {
		r.setPhase(phaseFailed)
		j.succeeded--
		j.failed++
	}
	j.multiNode.end = multiNodeEnd{status: status, detail: detail, exit: r.exit, rank: rank, at: now}
	j.multiNode.Phase = MultiNodeEnding
}

func heldOutputOf(j *Job, i uint64) []byte {
	c, _ := j.recordOf(i)
	if c == nil || c.output == nil {
		return nil
	}
	return c.output[i&(chunkLen-1)]
}
