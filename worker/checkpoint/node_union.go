// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/internal/folderlog"
)

// nodeTree is what one node has of a directory.
type nodeTree struct {
	files []*file
	// writes has each path that the node has had in this attempt.
	writes map[string]*checkpointv1.FileWrites
	// log is nil for outputs, for the only node, and from an older worker.
	log *checkpointv1.FolderLog
	// clearedBy has the paths that the node still has although another node has tidied their folder, and that folder.
	clearedBy map[string]string
}

// isGiven reports whether the attempt began with a path, and has at most appended to it.
func (t nodeTree) isGiven(name string) bool {
	return t.writes[name].GetRestored() && t.writes[name].GetCount() == 0
}

// isInherited reports whether the file at a path is from an earlier attempt, under this name or another.
func (t nodeTree) isInherited(name string) bool { return t.isGiven(name) || t.writes[name].GetMoved() }

// presenceOf takes nil for a path that the node no longer has.
func (t nodeTree) presenceOf(f *file) folderlog.Presence {
	switch {
	case f == nil:
		return folderlog.Absent
	case t.isGiven(f.path):
		return folderlog.Restored
	}
	return folderlog.Written
}

// countArrival counts a version that another node's renaming has brought to a path; empty: it was removed.
func (t nodeTree) countArrival(name string, isWritten bool) {
	if name == "" {
		return
	}
	w := t.writes[name]
	isMoved := !isWritten && (w.GetCount() == 0 || w.GetMoved())
	t.writes[name] = &checkpointv1.FileWrites{Count: w.GetCount() + 1, Restored: w.GetRestored(), Checksum: w.GetChecksum(), Moved: isMoved}
}

// treesOfShare returns the checkpoint directory and the outputs of a node.
func treesOfShare(m *checkpointv1.Manifest) (dir, outputs nodeTree, _ error) {
	dirFiles, dirErr := filesOf(m)
	outputFiles, outputsErr := outputsOf(m)
	dir = nodeTree{files: dirFiles, writes: map[string]*checkpointv1.FileWrites{}, log: m.GetShare().GetNode().GetLog()}
	outputs = nodeTree{files: outputFiles, writes: map[string]*checkpointv1.FileWrites{}}
	for _, w := range m.GetShare().GetNode().GetWrites() {
		dir.writes[string(w.GetPath())] = w
	}
	for _, name := range m.GetShare().GetNode().GetUntouchedOutputs() {
		outputs.writes[string(name)] = &checkpointv1.FileWrites{Restored: true}
	}
	return dir, outputs, errors.Join(dirErr, outputsErr)
}

// nodeFile is a file as one node has it.
type nodeFile struct {
	*file
	node int
}

// uniteTrees returns the directory that the nodes would have on a shared file system, each folder before its content.
// conflict names a file of which they have written different versions.
func uniteTrees(trees []nodeTree) (union []*file, conflict *volleyv1.Finding) {
	versions := map[string][]nodeFile{}
	for node, t := range trees {
		for _, f := range t.files {
			versions[f.path] = append(versions[f.path], nodeFile{f, node})
		}
	}
	isFolder := map[string]bool{".": true}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		all := versions[name]
		if !isFolder[path.Dir(name)] || isRemoved(trees, all) {
			continue
		}
		chosen := chooseVersion(trees, all)
		union = append(union, chosen.file)
		isFolder[name] = chosen.mode.IsDir()
		for _, other := range all {
			if conflict == nil && areInConflict(trees, chosen, other) {
				conflict = finding.NodeCheckpointsDiffer.New(name, fmt.Sprintf("nodes %d and %d wrote different bytes to %s, and checkpoints have those of node %d",
					chosen.node, other.node, strings.ToValidUTF8(name, "?"), chosen.node))
			}
		}
	}
	return union, conflict
}

// isRemoved reports whether one node has removed a restored file, which nobody has written again.
func isRemoved(trees []nodeTree, versions []nodeFile) bool {
	if versions[0].mode.IsDir() {
		return false
	}
	isWritten := slices.ContainsFunc(versions, func(v nodeFile) bool { return !trees[v.node].isGiven(v.path) })
	return !isWritten && len(versions) < len(trees)
}

// chooseVersion returns the version of the lowest node that has written the file, or else the longest.
func chooseVersion(trees []nodeTree, versions []nodeFile) nodeFile {
	longest := versions[0]
	for _, v := range versions {
		if !trees[v.node].isInherited(v.path) {
			return v
		}
		if v.stamp.size > longest.stamp.size {
			longest = v
		}
	}
	return longest
}

func areInConflict(trees []nodeTree, chosen, other nodeFile) bool {
	switch name := chosen.path; {
	case other.node == chosen.node, trees[other.node].isInherited(name), isByproduct(name):
		return false
	case chosen.mode.Type() != other.mode.Type(), chosen.stamp.size != other.stamp.size, chosen.target != other.target:
		return true
	case chosen.isSmall(): // its block has other files too
		return trees[chosen.node].writes[name].GetChecksum() != trees[other.node].writes[name].GetChecksum()
	}
	return !slices.EqualFunc(chosen.blocks, other.blocks, func(a, b block) bool { return a.sum == b.sum })
}

// withoutNewestStep returns the trees without the files of the highest step, such as step_30/. It returns false unless
// the first node still has an earlier step of this attempt.
func withoutNewestStep(trees []nodeTree) (earlier []nodeTree, ok bool) {
	newest := -1
	for _, t := range trees {
		for _, f := range t.files {
			newest = max(newest, stepOf(f.path))
		}
	}
	for _, t := range trees {
		isEmptied := map[string]bool{}
		for _, f := range t.files {
			wasEmptied, isKnown := isEmptied[path.Dir(f.path)]
			isEmptied[path.Dir(f.path)] = (wasEmptied || !isKnown) && stepOf(f.path) == newest
		}
		t.files = slices.DeleteFunc(slices.Clone(t.files), func(f *file) bool { return stepOf(f.path) == newest || isEmptied[f.path] })
		t.writes = maps.Clone(t.writes)
		maps.DeleteFunc(t.writes, func(name string, _ *checkpointv1.FileWrites) bool { return stepOf(name) == newest })
		earlier = append(earlier, t)
	}
	return earlier, slices.ContainsFunc(earlier[0].files, func(f *file) bool {
		return f.mode.IsRegular() && stepOf(f.path) >= 0 && !earlier[0].isGiven(f.path)
	})
}

// guessRenamings gives the temporary folders of all nodes the names that they have got on the first. It is for a first
// node whose log may lack renamings, and changes the trees.
func guessRenamings(trees []nodeTree) {
	for node := 1; node < len(trees); node++ {
		t := &trees[node]
		moved := map[string]*file{}
		for _, f := range t.files {
			temporary, renamed := splitTemporaryFolder(f.path)
			isSingleFile := temporary == f.path && !f.mode.IsDir()
			if temporary == "" || isSingleFile || trees[0].writes[renamed] == nil {
				continue
			}
			name := renamed + strings.TrimPrefix(f.path, temporary)
			t.writes[name] = t.writes[f.path]
			delete(t.writes, f.path)
			f.path = name
			moved[name] = f
		}
		t.files = slices.DeleteFunc(t.files, func(f *file) bool { return moved[f.path] != nil && moved[f.path] != f })
	}
}
