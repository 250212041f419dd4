// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"slices"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/volley-batch/volley/internal/atomicfile"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// lastQuietMaxBytes bounds the small files that are kept in memory for CommitLastQuiet.
const lastQuietMaxBytes = 1 << 20

// keepLastQuiet notes the state of a directory that is quiet now. Its large files are in the
// store already.
func (l *History) keepLastQuiet(root *os.Root, files []*file) {
	room := int64(lastQuietMaxBytes)
	in := folderCache{root: root}
	defer in.close()
	l.reuseBlocks(files)
	for _, f := range files {
		if !f.mode.IsRegular() || f.stamp.size == 0 || len(f.blocks) > 0 {
			continue
		}
		if !f.isSmall() {
			return // it has changed while it was sent
		}
		if room -= f.stamp.size; room < 0 {
			continue // it is read if it is still there
		}
		text := make([]byte, f.stamp.size)
		if in.readAt(f, 0, text) != nil {
			return
		}
		f.copied = bytes.NewReader(text)
	}
	l.lastQuiet = files
	if l.attempt.LastQuietFile != "" {
		_ = l.writeLastQuiet() // if this process is killed the next one knows the last checkpoint only
	}
}

// writeLastQuiet writes that state to a file: a manifest, followed by one block with the small
// files that the store lacks.
func (l *History) writeLastQuiet() error {
	files, pack := make([]*file, len(l.lastQuiet)), []byte(nil)
	for i, was := range l.lastQuiet {
		f := *was
		files[i] = &f
		if !f.mode.IsRegular() || f.stamp.size == 0 || len(f.blocks) > 0 {
			continue
		}
		if f.copied == nil {
			return os.Remove(l.attempt.LastQuietFile) // there are too many
		}
		f.offset = uint32(len(pack))
		pack = append(pack, make([]byte, f.stamp.size)...)
		if _, err := f.copied.ReadAt(pack[f.offset:], 0); err != nil {
			return err
		}
	}
	b := block{sum: sha256.Sum256(pack), size: uint32(len(pack))}
	for _, f := range files {
		if f.mode.IsRegular() && f.stamp.size > 0 && len(f.blocks) == 0 {
			f.blocks = []block{b}
		}
	}
	m, _ := manifestOf(files)
	var out bytes.Buffer
	if _, err := protodelim.MarshalTo(&out, m); err != nil {
		return err
	}
	return atomicfile.WriteNoSync(l.attempt.LastQuietFile, append(out.Bytes(), pack...), 0o600)
}

// readLastQuiet reads the file of an earlier process. It ignores one that is damaged, or no newer
// than the last checkpoint.
func (l *History) readLastQuiet() {
	text, err := os.ReadFile(l.attempt.LastQuietFile)
	if err != nil {
		return
	}
	in, m := bytes.NewReader(text), &checkpointv1.Manifest{}
	if (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(in, m) != nil {
		return
	}
	files, err := filesOf(m)
	if err != nil || !slices.ContainsFunc(files, l.isNewer) {
		return
	}
	pack := text[len(text)-in.Len():]
	sum := sha256.Sum256(pack)
	for _, f := range files {
		if len(f.blocks) == 1 && f.blocks[0].sum == sum {
			f.copied, f.blocks, f.offset = bytes.NewReader(pack[f.offset:][:f.stamp.size]), nil, 0
		}
	}
	l.lastQuiet = files
}

// reuseBlocks notes where files are in the store that have not changed since they were sent.
func (l *History) reuseBlocks(files []*file) {
	for _, f := range files {
		if f.mode.IsRegular() && l.isStored(f) {
			was := l.files[f.path]
			f.blocks, f.offset, f.sentAhead = was.blocks, was.offset, was.sentAhead
		}
	}
}

// HasLastQuiet says whether CommitLastQuiet has a state to save.
func (l *History) HasLastQuiet() bool { return l.lastQuiet != nil }

// CommitLastQuiet makes a checkpoint of the directory as it was when it was last quiet, though it
// has changed since; nil: it has not been quiet since the last checkpoint, or the files of that
// state are gone.
func (l *History) CommitLastQuiet(ctx context.Context, dir string) (*checkpointv1.Commit, error) {
	if l.lastQuiet == nil {
		return nil, nil //nolint:nilnil // as with Commit
	}
	c, err := l.commit(ctx, dir, nil, &quietPeriod{lastQuiet: l.lastQuiet})
	if errors.Is(err, ErrNeverQuiet) || errors.Is(err, fs.ErrNotExist) {
		l.lastQuiet = nil
		return nil, nil //nolint:nilnil // the same
	}
	return c, err
}

// storeLastQuiet uploads what the store lacks of the last quiet state.
func (l *History) storeLastQuiet(ctx context.Context, r *uploader, rested []*file) ([]*file, error) {
	files, read := make([]*file, len(rested)), []*file(nil)
	for i, was := range rested {
		f := *was
		files[i] = &f
		if !f.mode.IsRegular() || f.stamp.size == 0 {
			continue
		}
		there := len(f.blocks) > 0
		for _, b := range f.blocks {
			if there && !l.committedBlocks[b] {
				var err error
				if there, err = l.repo.blocks.isUsable(ctx, b); err != nil {
					return nil, err
				}
			}
		}
		if !there {
			f.blocks, f.offset = nil, 0
			read = append(read, &f)
		}
	}
	err := r.uploadFiles(ctx, read)
	for _, f := range files {
		f.copied = nil
	}
	return files, err
}
