// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"cmp"
	"fmt"
	"path"
	"strconv"
	"strings"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// StartDir returns the submitter's directory that the paths of a job's inputs
// are relative to.
func StartDir(spec *volleyv1.JobSpec) string {
	return cmp.Or(spec.GetLayout().GetStartDir(), spec.GetSubmitDir())
}

// StartSubdir returns where tasks start, relative to the top of their own
// directory: "jobs" if they start in /p/jobs and have the input ../x. It is
// empty if no input lies above them.
func StartSubdir(spec *volleyv1.JobSpec) string {
	start := spec.GetLayout().GetStartDir()
	if start == "" {
		return ""
	}
	levels := 0
	for _, in := range spec.GetInputs() {
		n := 0
		for name := in.GetPath(); strings.HasPrefix(name, "../"); name = name[len("../"):] {
			n++
		}
		levels = max(levels, n)
	}
	names := strings.Split(path.Clean("/" + start)[1:], "/")
	return path.Join(names[max(0, len(names)-levels):]...)
}

// EscapeNames makes the names of an input valid UTF-8, if they are not: see
// Input.escaped. in may be nil.
func EscapeNames(in *volleyv1.Input) {
	if utf8.ValidString(in.GetPath()) && utf8.ValidString(in.GetExternal()) && utf8.ValidString(in.GetLink()) {
		return
	}
	in.Path, in.External, in.Link, in.Escaped = escapeName(in.Path), escapeName(in.External), escapeName(in.Link), true
}

// UnescapeNames undoes EscapeNames. The input cannot be encoded afterwards.
func UnescapeNames(in *volleyv1.Input) {
	if in.GetEscaped() {
		in.Path, in.External, in.Link, in.Escaped = unescapeName(in.Path), unescapeName(in.External), unescapeName(in.Link), false
	}
}

func escapeName(name string) string {
	var b []byte
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == '\\' || r == utf8.RuneError && size == 1 {
			b = fmt.Appendf(b, `\x%02x`, name[0])
		} else {
			b = append(b, name[:size]...)
		}
		name = name[size:]
	}
	return string(b)
}

// unescapeName decodes only the bytes that escapeName encodes, so that no "/"
// or ".." can appear in a path that was checked.
func unescapeName(name string) string {
	var b []byte
	for i := 0; i < len(name); i++ {
		if digits, ok := strings.CutPrefix(name[i:min(i+4, len(name))], `\x`); ok {
			if n, err := strconv.ParseUint(digits, 16, 8); err == nil && (n == '\\' || n >= utf8.RuneSelf) {
				b = append(b, byte(n))
				i += 3
				continue
			}
		}
		b = append(b, name[i])
	}
	return string(b)
}
