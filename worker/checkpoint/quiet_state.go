// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"os"
	"slices"

	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// lastQuietMaxBytes bounds the small files that are kept in memory for CommitLastQuiet.
const lastQuietMaxBytes = 1 << 20

// quietState is the directory as it was when it was last quiet: the last complete save of a task that
// has begun another one since.
type quietState struct {
	files []*file // nil: it has not been quiet since the last checkpoint
	path  string  // Attempt.LastQuietFile
}

// set records the state of a directory that is quiet now. Its large files are in the store and have their
// blocks set; small ones are copied into memory.
func (q *quietState) set(root *os.Root, files []*file) {
	room := int64(lastQuietMaxBytes)
	in := folderCache{root: root}
	defer in.close()
	for _, f := range files {
		if !f.mode.IsRegular() || f.stamp.size == 0 || len(f.blocks) > 0 {
			continue
		}
		if !f.isSmall() {
			return // it has changed while it was sent
		}
		if room -= f.stamp.size; room < 0 {
			continue // read at commit time, if it is still unchanged
		}
		text := make([]byte, f.stamp.size)
		if in.readAt(f, 0, text) != nil {
			return
		}
		f.copied = bytes.NewReader(text)
	}
	q.files = files
	if q.path != "" {
		_ = q.write() // on failure the next process knows only the last checkpoint
	}
}

// write stores the state in q.path: a manifest, followed by one block with the small files that the store
// lacks.
func (q *quietState) write() error {
	files, pack := make([]*file, len(q.files)), []byte(nil)
	for i, was := range q.files {
		f := *was
		files[i] = &f
		if !f.mode.IsRegular() || f.stamp.size == 0 || len(f.blocks) > 0 {
			continue
		}
		if f.copied == nil {
			return os.Remove(q.path) // too many small files to store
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
	return atomicfile.WriteNoSync(q.path, append(out.Bytes(), pack...), 0o600)
}

// load reads the file of an earlier process. It ignores one that is damaged, or no newer
// than the last checkpoint.
func (q *quietState) load(isNewer func(*file) bool) {
	if q.path == "" {
		return
	}
	text, err := os.ReadFile(q.path)
	if err != nil {
		return
	}
	in, m := bytes.NewReader(text), &checkpointv1.Manifest{}
	if (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(in, m) != nil {
		return
	}
	files, err := filesOf(m)
	if err != nil || !slices.ContainsFunc(files, isNewer) {
		return
	}
	pack := text[len(text)-in.Len():]
	sum := sha256.Sum256(pack)
	for _, f := range files {
		if len(f.blocks) == 1 && f.blocks[0].sum == sum {
			f.copied, f.blocks, f.offset = bytes.NewReader(pack[f.offset:][:f.stamp.size]), nil, 0
		}
	}
	q.files = files
}
