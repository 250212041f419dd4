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
	if folder, node := s.replay.FindFolderOutside(); folder != "" {
		s.flaw = fmt.Sprintf("node %d has its part in %s, which is outside checkpoint.dir", node, path.Base(folder))
	}
	for node := range trees {
		s.moveFilesOfNode(node)
	}
	for node := range trees {
		trees[node].files = slices.DeleteFunc(trees[node].files, s.isInIncompleteFolder)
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
		if p.IsCurrent && !p.Version.GetIncidental() && p.writtenAt() > newest.writtenAt() {
			newest = p
		}
	}
	files := map[string]*file{}
	for _, name := range slices.Sorted(maps.Keys(placed)) {
		p := placed[name]
		if !p.Version.GetIncidental() {
			s.checkPlacement(node, p, newest)
		}
		if p.content == nil {
			continue
		}
		moved := *p.content
		moved.path = name
		files[name] = &moved
		for folder := path.Dir(name); folder != "." && files[folder] == nil; folder = path.Dir(folder) {
			files[folder] = findFolder(folder, local, &moved)
		}
		if len(p.Moves) > 0 {
			t.writes[name].Moved = false
			t.writes[name].Checksum = p.checksum()
		}
	}
	t.files = slices.Collect(maps.Values(files))
}

// findFolder returns the folder of that name which the node has, or else a new one for a file.
func findFolder(name string, local map[string]*file, content *file) *file {
	if f := local[name]; f != nil && f.mode.IsDir() {
		return f
	}
	return &file{path: name, mode: fs.ModeDir | 0o755, stamp: stamp{modified: content.stamp.modified}}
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
	if route.IsCurrent {
		return current
	}
	v := route.Version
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
		reason = fmt.Sprintf("node %d has overwritten its %s before a checkpoint had it", node, p.Version.GetPath())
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
		s.warning = cmp.Or(s.warning, fmt.Sprintf("checkpoints lack earlier saves such as %s, since %s: let rank 0 run `volley checkpoint commit` after each save", folder, reason))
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
