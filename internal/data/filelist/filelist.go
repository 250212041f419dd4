// SPDX-License-Identifier: Apache-2.0

package filelist

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A list has at most MaxFiles files, and MaxBytes bytes.
const (
	MaxFiles = 4096
	MaxBytes = 768 << 10
)

// ErrTooMany refuses a list beyond these limits.
var ErrTooMany = fmt.Errorf("a result can have at most %d outputs, in a list of %d KiB: pack them into an archive", MaxFiles, MaxBytes>>10)

// MaxFileSize is the size in bytes of the largest output that a coordinator stores.
const MaxFileSize = 256 << 30

const (
	listStart = "\x1e"
	listEnd   = "\n\n"
)

// Prepend returns a result with a list of files before it. result may be empty.
func Prepend(files []*volleyv1.OutputFile, result []byte) []byte {
	if len(files) == 0 {
		return result
	}
	return append(appendFiles([]byte(listStart), files), result...)
}

// appendFiles appends the lines of files, and ends the list.
func appendFiles(text []byte, files []*volleyv1.OutputFile) []byte {
	for _, f := range files {
		text = fmt.Appendf(text, "%x %d %o %q\n", f.GetDigest(), f.GetSize(), f.GetMode(), f.GetName())
	}
	return append(text, '\n')
}

// Skip returns a result without its list, if it has one.
func Skip(text []byte) []byte {
	if !bytes.HasPrefix(text, []byte(listStart)) {
		return text
	}
	_, result, _ := bytes.Cut(text, []byte(listEnd))
	return result
}

// Cut undoes Prepend. It leaves out lines that Prepend cannot have written.
func Cut(text []byte) (files []*volleyv1.OutputFile, result []byte) {
	if result = Skip(text); len(result) == len(text) {
		return nil, result
	}
	for line := range strings.SplitSeq(string(text[len(listStart):len(text)-len(result)]), "\n") {
		fields := strings.SplitN(line, " ", 4)
		if len(fields) < 4 {
			continue
		}
		digest, digestErr := hex.DecodeString(fields[0])
		size, sizeErr := strconv.ParseUint(fields[1], 10, 63)
		mode, modeErr := strconv.ParseUint(fields[2], 8, 9)
		name, nameErr := strconv.Unquote(fields[3])
		if errors.Join(digestErr, sizeErr, modeErr, nameErr) == nil && utf8.ValidString(name) {
			files = append(files, &volleyv1.OutputFile{Name: name, Size: int64(size), Mode: uint32(mode), Digest: digest})
		}
	}
	return files, result
}
