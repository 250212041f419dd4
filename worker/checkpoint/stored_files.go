// SPDX-License-Identifier: Apache-2.0

package checkpoint

// storedFiles tracks which files of the directory the store already has, so that they are not uploaded
// again.
type storedFiles struct {
	// byPath has the files of the last checkpoint, and those uploaded since.
	byPath map[string]*file
	// committed are the files of the last checkpoint, in the order of listTree.
	committed []*file
	// committedBlocks are the blocks of the last checkpoint, which stay in the store as long as it does.
	committedBlocks map[block]bool
	// wastedBytes were uploaded by commits that failed.
	wastedBytes uint64
	// unsent is how many bytes of the directory the store lacked at the last scan.
	unsent int64
}

// reuseBlocks sets the blocks of the files that have not changed since they were uploaded.
func (s *storedFiles) reuseBlocks(files []*file) {
	for _, f := range files {
		if f.mode.IsRegular() && s.has(f) {
			was := s.byPath[f.path]
			f.blocks, f.offset, f.sentAhead = was.blocks, was.offset, was.sentAhead
		}
	}
}

// isStored says whether the store has the file as it is now.
func (s *storedFiles) has(f *file) bool { return f.unchangedSince(s.byPath[f.path]) }

func (s *storedFiles) countUnsent(files []*file) {
	s.unsent = 0
	for _, f := range files {
		if f.mode.IsRegular() && !s.has(f) {
			s.unsent += f.stamp.size
		}
	}
}

func (s *storedFiles) add(files []*file) {
	for _, f := range files {
		s.byPath[f.path] = f
	}
}

// replace forgets all other files. The upload of these is accounted for from now on.
func (s *storedFiles) replace(files []*file) {
	s.wastedBytes = 0
	for _, f := range files {
		f.sentAhead = 0
	}
	clear(s.byPath)
	s.add(files)
}

// setCommitted makes files those of the last checkpoint.
func (s *storedFiles) setCommitted(files []*file) {
	s.unsent, s.committed = 0, files
	s.replace(files)
	s.markBlocksCommitted()
}

// markBlocksCommitted records that the last checkpoint refers to the blocks of all files in byPath.
func (s *storedFiles) markBlocksCommitted() {
	clear(s.committedBlocks)
	for _, f := range s.byPath {
		for _, b := range f.blocks {
			s.committedBlocks[b] = true
		}
	}
}

// isSameFile says whether a file has not changed since it was listed.
func isSameFile(was, f *file) bool {
	return was.path == f.path && was.mode == f.mode && was.target == f.target && (!f.mode.IsRegular() || f.unchangedSince(was))
}
