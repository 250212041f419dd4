// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path"
	"slices"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	"github.com/volley-batch/volley/worker/internal/folderlog"
)

// incompleteFolder gets the earlier saves that lack a file, so that no program loads them by mistake.
const incompleteFolder = ".volley-incomplete"

// sharedFolder puts the files of each node where the removals and renamings of the other nodes would have put them.
type sharedFolder struct {
	trees  []nodeTree
	replay *folderlog.Replay
	// committed has the files of the last checkpoint by path, including versions that their nodes have overwritten since.
	committed map[string]*file
	// incomplete has the folders of earlier saves that lack a file.
	incomplete map[string]bool
	// flaw says why the newest save cannot be put together, and warning what else differs from a shared folder.
	flaw, warning string
}

// placement is a route, with the file that has the content of its version; nil: nothing has.
type placement struct {
	folderlog.Route
	content *file
	// writes is that of the path at which the node has it.
	writes *checkpointv1.FileWrites
}

// replayFolderChanges changes the trees, so that uniteTrees makes the shared folder of them.
func replayFolderChanges(trees []nodeTree, committed []*file) *sharedFolder {
	var logs []*checkpointv1.FolderLog
	for _, t := range trees {
		logs = append(logs, t.log)
	}
	s := &sharedFolder{trees: trees, replay: folderlog.NewReplay(logs), committed: indexByPath(committed), incomplete: map[string]bool{}}
	for node := range trees {
		s.moveFilesOfNode(node)
	}
	if !trees[0].log.GetWatched() {
		guessRenamings(trees)
	}
	return s
}

func indexByPath(files []*file) map[string]*file {
	byPath := make(map[string]*file, len(files))
	for _, f := range files {
		byPath[f.path] = f
	}
	return byPath
}

// checkArrivals looks for a save that one node has moved into the directory without the parts of the others.
func (s *sharedFolder) checkArrivals(tally *saveTally) {
	for _, a := range s.replay.FindArrivals() {
		reason := fmt.Sprintf("node %d has moved a save into checkpoint.dir from outside, where the parts of other nodes stay", a.Node)
		lacking := slices.DeleteFunc(slices.Clone(tally.kinds), func(k *fileKind) bool { return !hasArrivedAlone(k, a, tally) })
		isLackingPart := func(name string) bool {
			return slices.ContainsFunc(lacking, func(k *fileKind) bool { return folderlog.IsWithin(k.pattern, patternOf(&file{path: name})) })
		}
		switch {
		case slices.ContainsFunc(a.LeftBehind, isLackingPart):
			s.flaw = cmp.Or(s.flaw, reason)
		case len(lacking) > 0, len(a.LeftBehind) > 0:
			s.warning = "checkpoints may be incomplete, since " + reason
		}
	}
}

// hasArrivedAlone reports whether a kind of file may have a part for each rank, and a folder has only those that came with it.
func hasArrivedAlone(k *fileKind, a folderlog.Arrival, tally *saveTally) bool {
	hasArrived := slices.ContainsFunc(k.paths, func(p countedPath) bool { return folderlog.IsWithin(p.name, a.To) })
	isOfOthers := slices.ContainsFunc(k.paths, func(p countedPath) bool {
		return folderlog.IsWithin(p.name, a.To) && p.writer != a.Node && tally.present[p.name]
	})
	hasParts := len(k.parts) > 1 || k.mayBeOfAllRanks(tally.nodes, tally.ranks)
	return hasParts && hasArrived && !isOfOthers
}

// checkCopies looks for a save that one node has copied, or moved file by file, and so without the parts of the others.
func (s *sharedFolder) checkCopies(tally *saveTally) {
	isShared := map[string]bool{}
	writersOfPresent := map[string][]int{}
	for _, k := range tally.kinds {
		isShared[k.partName()] = isShared[k.partName()] || len(k.listWriters()) > 1
		writersOfPresent[k.partName()] = append(writersOfPresent[k.partName()], k.listWriters()...)
	}
	writersOfGone := map[string][]int{}
	for _, k := range tally.goneKinds {
		for _, p := range k.paths {
			if p.writer >= 0 && s.trees[p.writer].clearedBy[p.name] != "" {
				writersOfGone[k.partName()] = append(writersOfGone[k.partName()], p.writer)
			}
		}
	}
	for _, k := range tally.kinds {
		writers := k.listWriters()
		if len(writers) != 1 || k.partName() == "" {
			continue
		}
		reason := fmt.Sprintf("only node %d has written %s (a rank cannot copy or move single files of other nodes)", writers[0], k.glob())
		hasLostParts := slices.ContainsFunc(writersOfGone[k.partName()], func(node int) bool { return !slices.Contains(writersOfPresent[k.partName()], node) })
		switch {
		case hasLostParts && !isShared[k.partName()] && mayBeCopy(k, s.trees[writers[0]].log):
			s.flaw = cmp.Or(s.flaw, reason)
		case hasLostParts, isShared[k.partName()]:
			s.warning = cmp.Or(s.warning, "checkpoints may be incomplete, since "+reason)
		}
	}
}

// mayBeCopy is false if a node's files of one kind differ in size from all that it has had under such a name in other folders.
func mayBeCopy(k *fileKind, log *checkpointv1.FolderLog) bool {
	var sizes []int64
	sizesElsewhere := map[int64]bool{}
	for _, v := range log.GetVersions() {
		switch pattern := patternOf(&file{path: string(v.GetPath())}); {
		case pattern == k.pattern:
			sizes = append(sizes, v.GetSize())
		case path.Base(pattern) == path.Base(k.pattern):
			sizesElsewhere[v.GetSize()] = true
		}
	}
	return len(sizesElsewhere) == 0 || slices.ContainsFunc(sizes, func(size int64) bool { return sizesElsewhere[size] })
}

// isWrittenBelow reports whether a lower node has written a path too, and so wins the clash.
func (s *sharedFolder) isWrittenBelow(node int, name string) bool {
	return slices.ContainsFunc(s.trees[:node], func(t nodeTree) bool { return t.writes[name] != nil && !t.isInherited(name) })
}

// setIncompleteAside returns the union with the incomplete saves below incompleteFolder.
func (s *sharedFolder) setIncompleteAside(union []*file) []*file {
	files := indexByPath(union)
	for _, f := range union {
		if !s.isInIncompleteFolder(f) {
			continue
		}
		delete(files, f.path)
		addWithFolders(files, path.Join(incompleteFolder, f.path), f, nil)
	}
	aside, _ := uniteTrees([]nodeTree{{files: slices.Collect(maps.Values(files))}})
	return aside
}

func (s *sharedFolder) isInIncompleteFolder(f *file) bool {
	for name := f.path; name != "."; name = path.Dir(name) {
		if s.incomplete[name] {
			return true
		}
	}
	return false
}

func (s *sharedFolder) moveFilesOfNode(node int) {
	t := &s.trees[node]
	local := indexByPath(t.files)
	placed := s.placeVersions(node, local)
	var newest placement
	for _, p := range placed {
		if !p.Version.GetIncidental() && p.writtenAt() > newest.writtenAt() {
			newest = p
		}
	}
	files := map[string]*file{}
	for _, name := range slices.Sorted(maps.Keys(placed)) {
		p := placed[name]
		if !p.Version.GetIncidental() && !s.isWrittenBelow(node, name) {
			s.checkPlacement(node, p, newest)
		}
		if p.content == nil {
			continue
		}
		addWithFolders(files, name, p.content, local)
		if len(p.Moves) > 0 {
			t.writes[name].Moved = false
			t.writes[name].Checksum = p.checksum()
		}
	}
	t.files = slices.Collect(maps.Values(files))
}

// addWithFolders adds a copy of f under a name, and the folders around it: those of local, or else new ones.
func addWithFolders(files map[string]*file, name string, f *file, local map[string]*file) {
	moved := *f
	moved.path = name
	files[name] = &moved
	for folder := path.Dir(name); folder != "." && files[folder] == nil; folder = path.Dir(folder) {
		files[folder] = local[folder]
		if local[folder] == nil || !local[folder].mode.IsDir() {
			files[folder] = &file{path: folder, mode: fs.ModeDir | 0o755, stamp: stamp{modified: f.stamp.modified}}
		}
	}
}

// placeVersions returns what a node has at each path of the shared folder, apart from folders with content. It counts
// the arrival at a path as a write, as the node that has renamed the folder does for its own files.
func (s *sharedFolder) placeVersions(node int, local map[string]*file) map[string]placement {
	t := &s.trees[node]
	hasContent := map[string]bool{}
	for name := range local {
		hasContent[path.Dir(name)] = true
	}
	placed := map[string]placement{}
	arrivals := map[folderlog.Move]bool{} // true: of a file that the node has written
	noteArrivals := func(moves []folderlog.Move, isWritten bool) {
		for _, move := range moves {
			arrivals[move] = arrivals[move] || isWritten
		}
	}
	t.clearedBy = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(t.writes)) {
		if hasContent[name] {
			continue
		}
		if t.writes[name].GetRestored() && local[name] != nil {
			noteArrivals(s.replay.TraceRestored(node, name), false)
		}
		for _, route := range s.replay.TracePath(node, name, t.presenceOf(local[name])) {
			noteArrivals(route.Moves, route.Version != nil)
			if route.IsCurrent && route.Path != name {
				t.clearedBy[name] = string(route.Moves[0].Change.GetPath())
			}
			isMovedByTidier := route.Version == nil && route.Path != name // every node has the restored files
			p := placement{Route: route, writes: t.writes[name]}
			if route.Path != "" && !isMovedByTidier && p.writtenAt() >= placed[route.Path].writtenAt() {
				p.content = s.findContent(route, local[name])
				placed[route.Path] = p
			}
		}
	}
	for move, isWritten := range arrivals {
		t.countArrival(move.To, isWritten)
	}
	return placed
}

// findContent returns nil if a version was overwritten before anything had kept it.
func (s *sharedFolder) findContent(route folderlog.Route, current *file) *file {
	v := route.Version
	isCopiedAgain := current != nil && current.stamp.size == v.GetSize() && current.stamp.modified == v.GetModifiedNs()
	if route.IsCurrent || isCopiedAgain {
		return current
	}
	names := []string{string(v.GetPath())}
	for _, move := range route.Moves {
		names = append(names, move.To)
	}
	for _, name := range names {
		if f := s.committed[name]; f != nil && f.stamp == (stamp{size: v.GetSize(), modified: v.GetModifiedNs()}) {
			return f
		}
	}
	f := &file{mode: fs.FileMode(v.GetMode()), stamp: stamp{modified: v.GetModifiedNs()}}
	switch {
	case v.Content == nil:
		return nil
	case f.mode.IsRegular():
		f.stamp.size = int64(len(v.GetContent()))
		f.copied = bytes.NewReader(v.GetContent())
	default:
		f.target = string(v.GetContent())
	}
	return f
}

// checkPlacement notes a file that is missing, or may be in the wrong place. newest is the last that the node has written.
func (s *sharedFolder) checkPlacement(node int, p, newest placement) {
	var reason string
	switch {
	case p.Doubt != nil:
		reason = fmt.Sprintf("node %d may have written %s before or after another node tidied %s", node, p.Version.GetPath(), p.Doubt.GetPath())
	case p.content == nil:
		reason = fmt.Sprintf("node %d has overwritten or removed its %s before a checkpoint had it", node, p.Version.GetPath())
	default:
		return
	}
	folder := p.lastFolder()
	switch {
	case p.content != nil && len(p.Doubt.GetRenamedTo()) == 0:
		s.warning = cmp.Or(s.warning, "checkpoints may have a file too many, since "+reason)
	case p.Version == newest.Version, folderlog.IsWithin(newest.Path, folder):
		s.flaw = cmp.Or(s.flaw, reason)
	default:
		s.incomplete[folder] = true
		s.warning = cmp.Or(s.warning, fmt.Sprintf("checkpoints have earlier saves such as %s only in part, below %s, since %s", folder, incompleteFolder, reason))
	}
}

// writtenAt is in Unix nanoseconds; 0: the file was restored.
func (p placement) writtenAt() int64 { return p.Version.GetWritten().GetLatestNs() }

// lastFolder returns the folder that the last renaming has made, or that in which a doubtful file has stayed.
func (p placement) lastFolder() string {
	if len(p.Moves) == 0 {
		return string(p.Doubt.GetPath())
	}
	return string(p.Moves[len(p.Moves)-1].Change.GetRenamedTo())
}

func (p placement) checksum() uint32 {
	if p.IsCurrent {
		return p.writes.GetChecksum()
	}
	return crc32.ChecksumIEEE(p.Version.GetContent())
}
