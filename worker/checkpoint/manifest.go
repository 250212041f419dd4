// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"path/filepath"
	"slices"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// manifestOf returns the manifest of uploaded files, and a commit with their number and size.
func manifestOf(files []*file) (*checkpointv1.Manifest, *checkpointv1.Commit) {
	m, c := &checkpointv1.Manifest{Version: manifestVersion}, &checkpointv1.Commit{Files: uint64(len(files))}
	// Small files share an entry of the block list. A large file needs consecutive entries.
	places := map[block]uint32{}
	add := func(b block) uint32 {
		m.Blocks = append(m.Blocks, b.toProto())
		return uint32(len(m.GetBlocks()) - 1)
	}
	for _, f := range files {
		out := &checkpointv1.File{Path: []byte(f.path), Mode: uint32(f.mode), ModifiedNs: f.stamp.modified, EdgeSum: f.edgeSum}
		m.Files = append(m.Files, out)
		if f.mode&fs.ModeSymlink != 0 {
			out.Target = []byte(f.target)
		}
		if !f.mode.IsRegular() || f.stamp.size == 0 {
			continue
		}
		out.Size, out.Offset = uint64(f.stamp.size), f.offset
		c.Bytes += out.GetSize()
		if !f.isSmall() {
			for i, b := range f.blocks {
				if place := add(b); i == 0 {
					out.Block = place
				}
			}
			continue
		}
		place, ok := places[f.blocks[0]]
		if !ok {
			place = add(f.blocks[0])
			places[f.blocks[0]] = place
		}
		out.Block = place
	}
	return m, c
}

// manifestWithOutputs is manifestOf for a checkpoint that may have outputs.
func manifestWithOutputs(files, outputs []*file) (*checkpointv1.Manifest, *checkpointv1.Commit) {
	m, c := manifestOf(slices.Concat(files, outputs))
	m.Files, m.Outputs = m.Files[:len(files):len(files)], m.Files[len(files):]
	for _, f := range m.GetOutputs() {
		c.Files, c.Bytes = c.GetFiles()-1, c.GetBytes()-f.GetSize()
	}
	return m, c
}

// replaceOutputs returns a manifest with the files of m and other outputs.
func replaceOutputs(m *checkpointv1.Manifest, outputs []*file) (*checkpointv1.Manifest, error) {
	files, err := filesOf(m)
	if err != nil {
		return nil, err
	}
	m, _ = manifestWithOutputs(files, outputs)
	return m, nil
}

// outputsOf is filesOf for the outputs.
func outputsOf(m *checkpointv1.Manifest) ([]*file, error) {
	return filesOf(&checkpointv1.Manifest{Blocks: m.GetBlocks(), Files: m.GetOutputs()})
}

// filesOf is the inverse of manifestOf. It trusts nothing: a path that leads out of the directory, or
// bytes that the blocks do not have, are ErrCorrupt.
func filesOf(m *checkpointv1.Manifest) ([]*file, error) {
	blocks := make([]block, len(m.GetBlocks()))
	for i, b := range m.GetBlocks() {
		var err error
		if blocks[i], err = blockOf(b); err != nil {
			return nil, err
		}
	}
	files := make([]*file, 0, len(m.GetFiles()))
	// Collect all links first: files are not created in the order of the manifest.
	links := map[string]bool{}
	for _, p := range m.GetFiles() {
		if fs.FileMode(p.GetMode())&fs.ModeSymlink != 0 {
			links[string(p.GetPath())] = true
		}
	}
	for _, p := range m.GetFiles() {
		f := &file{path: string(p.GetPath()), mode: fs.FileMode(p.GetMode()), target: string(p.GetTarget()), offset: p.GetOffset(), edgeSum: p.GetEdgeSum()}
		f.stamp.modified = p.GetModifiedNs()
		if !filepath.IsLocal(filepath.FromSlash(f.path)) || f.path == "." || path.Clean(f.path) != f.path || isBelowLink(f.path, links) {
			return nil, fmt.Errorf("%w: a file at %q", ErrCorrupt, f.path)
		}
		switch f.mode.Type() {
		case fs.ModeDir, fs.ModeSymlink, 0:
		default:
			return nil, fmt.Errorf("%w: %q is a %v", ErrCorrupt, f.path, f.mode)
		}
		if p.GetSize() > math.MaxInt64 || p.GetSize() > 0 && !f.mode.IsRegular() {
			return nil, fmt.Errorf("%w: %q has %d bytes", ErrCorrupt, f.path, p.GetSize())
		}
		f.stamp.size = int64(p.GetSize())
		if err := f.setBlocks(blocks, uint64(p.GetBlock())); err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// isBelowLink says whether a path leads through one of the links.
func isBelowLink(name string, links map[string]bool) bool {
	if len(links) == 0 {
		return false
	}
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if links[dir] {
			return true
		}
	}
	return false
}

// manifestVersion is the only manifest format that this program reads and writes.
const manifestVersion = 1

// workUntilMs is the time up to which the files have the work of their task, in Unix milliseconds:
// when it asked for the checkpoint, or else its last write. Later work is only in its memory, so the
// time of the commit would promise too much for a task that writes rarely.
func workUntilMs(files []*file, note *checkpointv1.Note, began time.Time) int64 {
	last := int64(0)
	for _, f := range files {
		last = max(last, f.stamp.changed, f.stamp.modified)
	}
	if at := time.Unix(0, last); note == nil && last > 0 && at.Before(began) {
		return at.UnixMilli()
	}
	return began.UnixMilli()
}

// WorkUntil returns the time up to which a checkpoint contains the task's work.
func WorkUntil(c *checkpointv1.Commit) time.Time {
	if c.GetUntilMs() == 0 { // written by an older version
		return time.UnixMilli(c.GetTimeMs())
	}
	return time.UnixMilli(c.GetUntilMs())
}
