// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"bytes"
	"crypto/sha256"
	"io"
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
	// InBlobs says that the content is a part of Source, which is a file of LocalBlobs.
	InBlobs      bool  `json:",omitempty"`
	Offset, Size int64 `json:",omitempty"`
	// Content replaces Source for a file that Project.WithEdit has changed.
	Content []byte `json:",omitempty"`
}

// LayoutOf returns what PutBack needs of a project, which may be nil.
func LayoutOf(p *Project) (layout []LaidFile) {
	if p.Empty() {
		return nil
	}
	for _, e := range p.entries {
		f := LaidFile{Path: e.path, Source: e.source, Kind: uint8(e.kind), Mode: e.mode, Modified: e.modified, Digest: e.input.GetDigest(), Content: e.content}
		if e.isInBlobs() {
			f.InBlobs = true
			_ = e.readContent(p.local, func(content Section) error { // else PutBack takes the original
				f.Source = content.File.Name()
				f.Offset = content.Offset
				f.Size = content.Size
				return nil
			})
		}
		layout = append(layout, f)
	}
	return layout
}

// putFromBlobs creates the file if its content is still where it was. The store may have moved it since.
func (f *LaidFile) putFromBlobs(at *dirOpener) error {
	return readWholeFile(f.Source, func(content Section) error {
		content.Offset = f.Offset
		content.Size = f.Size
		sum := sha256.New()
		if _, err := io.Copy(sum, content.reader()); err != nil {
			return err
		}
		if !bytes.Equal(sum.Sum(nil), f.Digest) {
			return ErrCorrupt
		}
		if err := at.createFile(f.Path, f.Mode, content.copyTo); err != nil {
			return err
		}
		return at.setTime(f.Path, f.Modified)
	})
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
		e := entry{path: f.Path, source: f.Source, kind: entryKind(f.Kind), mode: f.Mode, modified: f.Modified, input: &volleyv1.Input{Digest: f.Digest, Size: f.Size}}
		if !putBackFile(at, &f, &e, originals) {
			differing = append(differing, e.path)
		}
		p.entries = append(p.entries, e)
	}
	return p, differing
}

// putBackFile creates the entry e of f unless something is at its path, and completes e for Strip. It returns false if
// that has failed, or the content is another.
func putBackFile(at *dirOpener, f *LaidFile, e *entry, originals string) bool {
	_, err := at.top.Lstat(e.path)
	exists := err == nil
	if f.Content != nil {
		e.input.Size = int64(len(f.Content))
		return exists || e.putContent(at, f.Content) == nil
	}
	if f.InBlobs {
		if exists {
			return true
		}
		if err := f.putFromBlobs(at); err == nil {
			return true
		}
	}
	info, err := os.Stat(e.source)
	isEvicted := f.InBlobs || (err != nil && filepath.IsAbs(e.source))
	if isEvicted {
		e.source = filepath.Join(originals, e.path)
		info, err = os.Stat(e.source)
	}
	if err == nil {
		e.input.Size = info.Size()
	}
	if exists {
		return true
	}
	if err := e.put(at, nil); err != nil {
		return false
	}
	if !isEvicted {
		return true
	}
	return info != nil && (e.kind != copied || sameContent(at.top, e.path, f.Digest))
}
