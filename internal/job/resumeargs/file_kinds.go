// SPDX-License-Identifier: Apache-2.0

package resumeargs

import (
	"archive/zip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path"
	"syscall"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	weightsRE = lazyregexp.New(`(?i)\.(ckpt|pt|pth|pth\.tar|safetensors|keras|h5|msgpack|distcp)$`)
	// notStateRE matches what frameworks write before their first save: logs, settings, plots and copies of the code.
	notStateRE = lazyregexp.New(`(?i)\.(log|out|err|csv|tsv|jsonl|ndjson|ya?ml|toml|ini|cfg|md|py|sh|png|jpe?g|svg|html|tmp|lock|pid)$` +
		`|(^|[/._-])(logs?|stdout|stderr|config|args|opts?|options|h?params|settings|metrics|cmd|command)\.(txt|json)$` +
		`|(^|/)(log$|events\.out\.tfevents\.|(\.hydra|wandb|mlruns)/)`)
)

// maxJSONBytes bounds the JSON that is read to see whether it is complete.
const maxJSONBytes = 64 << 20

// isTruncated reports whether a file is in a format that shows its own end, and lacks that.
func isTruncated(root *os.Root, name string) bool {
	_, truncated := CheckEnd(root, name)
	return truncated
}

// IsComplete reports whether a file is in a format that shows its own end, and has that.
func IsComplete(root *os.Root, name string) bool {
	complete, _ := CheckEnd(root, name)
	return complete
}

// CheckEnd reports what the format of a file shows: that it has its end, that it lacks it, or neither.
func CheckEnd(root *os.Root, name string) (complete, truncated bool) {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false, false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return false, false
	}
	var start [8]byte
	_, _ = f.ReadAt(start[:], 0) // a short file matches no format
	switch size := info.Size(); {
	case size == 0:
		return false, weightsRE.MatchString(name) || path.Ext(name) == ".json"
	case string(start[:4]) == "PK\x03\x04": // torch.save, numpy.savez, Keras
		// A shard of torch.distributed.checkpoint has an archive for each tensor. Such a row of archives cannot be read
		// as one, and more may follow.
		_, err := zip.NewReader(f, size)
		return err == nil && path.Ext(name) != ".distcp", errors.Is(err, zip.ErrFormat) && !endsLikeZip(f, size)
	case path.Ext(name) == ".safetensors":
		header := binary.LittleEndian.Uint64(start[:])
		if header <= maxJSONBytes {
			// The full size proves nothing: a writer may set it first.
			return false, size < 8+int64(header)+tensorBytes(io.NewSectionReader(f, 8, int64(header)))
		}
	case path.Ext(name) == ".json" && size <= maxJSONBytes:
		// Python's NaN is a syntax error, and no sign of damage.
		err := json.NewDecoder(f).Decode(new(json.RawMessage))
		return err == nil, errors.Is(err, io.ErrUnexpectedEOF)
	}
	return false, false
}

// endsLikeZip reports whether a file ends with the last record of an archive that has no comment.
func endsLikeZip(f io.ReaderAt, size int64) bool {
	const endRecordBytes = 22
	var signature [4]byte
	_, err := f.ReadAt(signature[:], size-endRecordBytes)
	return err == nil && string(signature[:]) == "PK\x05\x06"
}

// tensorBytes returns the length of the data that the header of a safetensors file announces.
func tensorBytes(header io.Reader) (n int64) {
	var tensors map[string]struct {
		Offsets [2]int64 `json:"data_offsets"`
	}
	_ = json.NewDecoder(header).Decode(&tensors) // what cannot be read announces nothing
	for _, t := range tensors {
		n = max(n, t.Offsets[1])
	}
	return n
}
