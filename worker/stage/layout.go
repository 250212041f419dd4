// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"io/fs"
	"os"
	"path/filepath"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// LaidFile is an entry of a project, in a form that can be stored.
type LaidFile struct {
	Path, Source string
	Kind         uint8
	Mode         fs.FileMode
	Modified     time.Time
	Digest       []byte
}

// LayoutOf returns what PutBack needs of a project, which may be nil.
func LayoutOf(p *Project) (layout []LaidFile) {
	if p.Empty() {
		return nil
	}
	for _, e := range p.entries {
		layout = append(layout, LaidFile{e.path, e.source, uint8(e.kind), e.mode, e.modified, e.input.GetDigest()})
	}
	return layout
}

// PutBack undoes Strip, without a store: it adds the entries that dir lacks. Content that has left the store is taken from
// the folder originals. differing are the paths that are missing, or not as they were.
func PutBack(layout []LaidFile, dir, originals string) (p *Project, differing []string) {
	at, err := newDirOpener(dir)
	if err != nil {
		return nil, []string{dir}
	}
	defer at.close()
	p = &Project{}
	for _, f := range layout {
		e := entry{path: f.Path, source: f.Source, kind: entryKind(f.Kind), mode: f.Mode, modified: f.Modified, input: &volleyv1.Input{Digest: f.Digest}}
		info, err := os.Stat(e.source)
		isEvicted := err != nil && e.kind != directory && filepath.IsAbs(e.source)
		if isEvicted {
			e.source = filepath.Join(originals, e.path)
			info, err = os.Stat(e.source)
		}
		if err == nil {
			e.input.Size = info.Size()
		}
		p.entries = append(p.entries, e)
		if _, err := at.top.Lstat(e.path); err == nil {
			continue
		}
		if err := e.put(at); err != nil || isEvicted && (info == nil || e.kind == copied && !sameContent(at.top, e.path, f.Digest)) {
			differing = append(differing, e.path)
		}
	}
	return p, differing
}
