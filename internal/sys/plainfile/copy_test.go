// SPDX-License-Identifier: Apache-2.0

package plainfile

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestVersions(t *testing.T) {
	t.Parallel()
	modified := time.Unix(1_700_000_000, 0)
	write := func(content string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(content), 0o600) }
	}
	for _, tc := range []struct {
		name    string
		create  func(path string) error
		content string // as it was listed
		age     time.Duration
		want    bool
	}{
		{name: "empty", create: write(""), want: true},
		{name: "within the buffer", create: write("abc"), content: "abc", want: true},
		{name: "several buffers", create: write("abcdefghi"), content: "abcdefghi", want: true},
		{name: "touched", create: write("abc"), content: "abc", age: time.Second},
		{name: "longer", create: write("abcd"), content: "abc"},
		{name: "shorter", create: write("ab"), content: "abc"},
		{name: "a folder", create: func(path string) error { return os.Mkdir(path, 0o700) }, content: "abc"},
		{name: "a pipe", create: func(path string) error { return syscall.Mkfifo(path, 0o600) }, content: "abc"},
		{name: "a pipe for an empty file", create: func(path string) error { return syscall.Mkfifo(path, 0o600) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "file")
			listed := Version{Size: int64(len(tc.content)), ModTime: modified.Add(-tc.age).UnixNano()}
			var copied bytes.Buffer
			if HasVersion(path, listed) || CopyVersion(&copied, path, listed, make([]byte, 4)) {
				t.Error("a missing file has a version")
			}
			if err := tc.create(path); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(path, modified, modified); err != nil {
				t.Fatal(err)
			}
			if got := HasVersion(path, listed); got != tc.want {
				t.Errorf("HasVersion is %v", got)
			}
			if got := CopyVersion(&copied, path, listed, make([]byte, 4)); got != tc.want {
				t.Errorf("CopyVersion is %v", got)
			}
			if tc.want && copied.String() != tc.content {
				t.Errorf("copied %q, want %q", &copied, tc.content)
			}
		})
	}
}

// editor appends to a file whenever it is written to.
type editor struct{ file *os.File }

func (e editor) Write(p []byte) (int, error) { return e.file.Write(p) }

func TestCopyNoticesAChangeWhileItReads(t *testing.T) {
	t.Parallel()
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteString("abc"); err != nil {
		t.Fatal(err)
	}
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if CopyVersion(editor{file}, file.Name(), Version{info.Size(), info.ModTime().UnixNano()}, make([]byte, 4)) {
		t.Error("the change was not noticed")
	}
}
