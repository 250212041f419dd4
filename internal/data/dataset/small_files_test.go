// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/sys/filerights"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// askForFiles returns the columns of a fileBatch.
func askForFiles(t *testing.T, set *Set, records string) (columns [fileBatchColumns][]string) {
	t.Helper()
	var reply bytes.Buffer
	must(t, NewReadServer(t.Context(), set).Serve([]byte(`{"read": {"records": `+records+`}}`), &reply))
	line, answer, _ := bytes.Cut(reply.Bytes(), []byte("\n"))
	if len(answer) == 0 {
		t.Fatalf("the reply is %s", line)
	}
	numberAt := func(n int) int { return int(binary.LittleEndian.Uint32(answer[4*n:])) }
	count := numberAt(0)
	for c := range columns {
		for row := range count {
			at := 1 + c*(count+1) + row
			columns[c] = append(columns[c], string(answer[numberAt(at):numberAt(at+1)]))
		}
	}
	return columns
}

func TestSmallFilesAreReadAsColumns(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"a/1.txt": "one", "a/2.txt": "", "a/b/3.txt": "three", "c/4.txt": "four", "c/5.txt": "five", "own/key": "secret"})
	must(t, os.Symlink("../a/1.txt", filepath.Join(dir, "c/6.txt")))
	must(t, os.Symlink("../own/key", filepath.Join(dir, "c/7.txt")))
	must(t, os.Symlink("own", filepath.Join(dir, "d")))
	set := load(t, dir, &volleyv1.Map{Over: "[acd]/**", Typed: true}, BuildOptions{}).Set
	closed, err := filepath.EvalSymlinks(filepath.Join(dir, "own"))
	must(t, err)
	set.SetRights(&filerights.Rights{Closed: []string{closed}})
	write(t, dir, files{"c/4.txt": "changed"})
	must(t, os.Remove(filepath.Join(dir, "c/5.txt")))

	got := askForFiles(t, set, "[1, 7, 0, 1]")
	if want := strings.Fields("a/2.txt a/b/3.txt c/4.txt c/5.txt c/6.txt c/7.txt d/key a/1.txt"); !slices.Equal(got[1], want) {
		t.Fatalf("the files are %q, want %q", got[1], want)
	}
	if got[0][1] != filepath.Join(dir, "a/b/3.txt") || got[2][1] != "3" {
		t.Errorf("a file has the path %q and the stem %q", got[0][1], got[2][1])
	}
	for row, want := range []struct{ content, failure string }{
		{},
		{content: "three"},
		{failure: "changed"},
		{failure: "cannot be read any more"},
		{content: "one"},
		{failure: "Permission denied"},
		{failure: "Permission denied"},
		{content: "one"},
	} {
		content := strings.Trim(got[3][row], "\x00")
		if failure := got[4][row]; content != want.content || !strings.Contains(failure, want.failure) || (want.failure == "") != (failure == "") {
			t.Errorf("%s has the content %q and the error %q, want %+v", got[1][row], content, failure, want)
		}
	}
}

func TestWhichFilesTheProgramReadsItself(t *testing.T) {
	t.Parallel()
	dir := write(t, t.TempDir(), files{"small/1.txt": "one", "large/1.txt": "one", "large/2.txt": strings.Repeat("x", maxSmallFileBytes+1)})
	for name, c := range map[string]struct {
		m       *volleyv1.Map
		areRead bool
	}{
		"small ones":     {&volleyv1.Map{Over: "small/*", Typed: true}, true},
		"one is large":   {&volleyv1.Map{Over: "large/*", Typed: true}, false},
		"only the paths": {&volleyv1.Map{Over: "small/*", Typed: true, Columns: []string{"path"}}, false},
		"without types":  {&volleyv1.Map{Over: "small/*"}, false},
	} {
		if got := load(t, dir, c.m, BuildOptions{}).NewReader(t.Context()).HasSmallFiles(); got != c.areRead {
			t.Errorf("%s: the worker reads them: %t", name, got)
		}
	}
}
