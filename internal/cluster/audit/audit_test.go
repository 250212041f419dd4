// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func open(t *testing.T, dir string, o Options) *Log {
	t.Helper()
	l, err := Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func add(t *testing.T, l *Log, n int) {
	t.Helper()
	for i := range n {
		if err := l.Append(Entry{Who: "admin/ann", Method: "/volley.v1.JobService/SubmitJob", Object: fmt.Sprint("job ", i), Code: "OK"}); err != nil {
			t.Fatal(err)
		}
	}
}

func good(t *testing.T, dir string, anchors ...Anchor) Report {
	t.Helper()
	r, err := Verify(dir, anchors...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func last(t *testing.T, dir string) (path string, data []byte) {
	t.Helper()
	files, err := listFiles(dir)
	if err != nil || len(files) == 0 {
		t.Fatal("no files", err)
	}
	path = filepath.Join(dir, files[len(files)-1].name)
	data, err = os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return path, data
}

func TestChain(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	at := time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)
	want := Entry{
		Time: at, Who: "admin/ann", Serial: "0f", From: "10.0.0.1:5", Via: "c1", Method: "m", Object: "o",
		Code: "PermissionDenied", Detail: "why \"quoted\"\nand <more>",
	}
	if err := l.Append(want); err != nil {
		t.Fatal(err)
	}
	add(t, l, 3)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := l.Append(want); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	r := good(t, dir)
	if r.Lines != 4 || r.First != 1 || r.Files != 1 || r.Head != l.Head() || r.Torn {
		t.Errorf("%+v, head %v", r, l.Head())
	}
	for e, err := range Read(dir) {
		if err != nil {
			t.Fatal(err)
		}
		want.Seq, want.Prev = 1, genesis
		if diff := cmp.Diff(want, e); diff != "" {
			t.Error(diff)
		}
		break
	}
	path, _ := last(t, dir)
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	// The chain goes on where it was.
	l = open(t, dir, Options{})
	add(t, l, 2)
	if r := good(t, dir, r.Head); r.Lines != 6 || r.Head != l.Head() {
		t.Errorf("%+v, head %v", r, l.Head())
	}
}

// Every change of any one byte of the log is found, but for the last line,
// whose end nothing covers yet.
func TestEveryFlippedByteIsFound(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	add(t, l, 3)
	head := l.Head()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	path, data := last(t, dir)
	for i := range data {
		bad := bytes.Clone(data)
		bad[i] ^= 0x20
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		// With the anchor the last line is covered as well.
		if _, err := Verify(dir, head); err == nil {
			t.Fatalf("byte %d of %q was changed and not missed", i, data)
		}
	}
}

func TestBadLinesAreNamed(t *testing.T) {
	t.Parallel()
	split := func(b []byte) []string { return strings.SplitAfter(strings.TrimSuffix(string(b), "\n"), "\n") }
	for _, tt := range []struct {
		name, want string
		line       uint64
		change     func([]string) []string
	}{
		{"changed", "changed", 3, func(s []string) []string { s[1] = strings.Replace(s[1], "ann", "eve", 1); return s }},
		{"removed", "missing", 2, func(s []string) []string { return append(s[:1:1], s[2:]...) }},
		{"first removed", "name says", 1, func(s []string) []string { return s[1:] }},
		{"doubled", "inserted", 3, func(s []string) []string { return append([]string{s[0], s[1], s[1]}, s[2:]...) }},
		{"swapped", "missing", 2, func(s []string) []string { s[1], s[2] = s[2], s[1]; return s }},
		{"rubbish", "not a line", 2, func(s []string) []string { s[1] = "hello\n"; return s }},
		{"torn in the middle", "not a line", 2, func(s []string) []string { s[1] = s[1][:20] + "\n"; return s }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "audit")
			l := open(t, dir, Options{})
			add(t, l, 5)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			path, data := last(t, dir)
			if err := os.WriteFile(path, []byte(strings.Join(tt.change(split(data)), "")), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := Verify(dir)
			bad, ok := errors.AsType[*ChainError](err)
			if !ok || bad.Line != tt.line || !strings.Contains(bad.Why, tt.want) || bad.File != path {
				t.Errorf("error %v, want line %d and %q", err, tt.line, tt.want)
			}
		})
	}
}

// A chain that was written anew from some line on is right in itself; the
// anchor tells.
func TestAnchor(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	add(t, l, 5)
	head := l.Head()
	l.Close()
	path, data := last(t, dir)
	cut := bytes.Join(bytes.SplitAfter(data, []byte("\n"))[:2], nil)
	if err := os.WriteFile(path, cut, 0o600); err != nil {
		t.Fatal(err)
	}
	good(t, dir)
	if _, err := Verify(dir, head); !errors.Is(err, ErrAnchor) {
		t.Errorf("the end was cut off: %v", err)
	}
	l = open(t, dir, Options{})
	add(t, l, 6)
	good(t, dir)
	if _, err := Verify(dir, head); !errors.Is(err, ErrAnchor) {
		t.Errorf("it was written anew: %v", err)
	}
	if a, err := ParseAnchor(head.String()); err != nil || a != head {
		t.Errorf("%v: %v", a, err)
	}
	for _, text := range []string{"", "5", "x:y", head.String() + "0", "-1:" + head.Hash} {
		if _, err := ParseAnchor(text); err == nil {
			t.Errorf("%q was taken for an anchor", text)
		}
	}
}

// Wherever a crash cuts the last line off, the log opens, says what it took
// away, and verifies.
func TestTornLineIsRepaired(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	add(t, l, 3)
	l.Close()
	path, data := last(t, dir)
	whole := bytes.LastIndexByte(data[:len(data)-1], '\n') + 1
	for cut := whole; cut <= len(data); cut++ {
		if err := os.WriteFile(path, data[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		if r := good(t, dir); r.Torn != (cut > whole && cut < len(data)) {
			t.Fatalf("cut at %d: torn %v", cut, r.Torn)
		}
		l, err := Open(dir, Options{})
		if err != nil {
			t.Fatalf("cut at %d: %v", cut, err)
		}
		add(t, l, 1)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		r := good(t, dir)
		want := uint64(4) // two whole ones, the repair, the new one
		if cut == whole {
			want = 3
		}
		if r.Torn || r.Lines != want || r.Head != l.Head() {
			t.Fatalf("cut at %d: %+v", cut, r)
		}
		repairs := 0
		for e, err := range Read(dir) {
			if err != nil {
				t.Fatal(err)
			}
			if e.Method == "audit.repair" {
				repairs++
			}
		}
		if wantRepair := cut > whole && cut < len(data); (repairs == 1) != wantRepair {
			t.Fatalf("cut at %d: %d repairs", cut, repairs)
		}
	}
}

// A wrong line does not keep the coordinator from starting, and stays for
// Verify to find.
func TestWrongLineStays(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	add(t, l, 3)
	l.Close()
	path, data := last(t, dir)
	if err := os.WriteFile(path, append(data, "rubbish\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	l = open(t, dir, Options{})
	add(t, l, 1)
	_, err := Verify(dir)
	if bad, ok := errors.AsType[*ChainError](err); !ok || bad.Line != 4 {
		t.Errorf("error %v, want line 4", err)
	}
}

func TestRotation(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{MaxBytes: 600})
	add(t, l, 20)
	l.Close()
	files, err := listFiles(dir)
	if err != nil || len(files) < 5 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	if r := good(t, dir); r.Lines != 20 || int(r.Files) != len(files) {
		t.Errorf("%+v", r)
	}
	// A crash between making a file and its first line.
	if err := os.WriteFile(filepath.Join(dir, fileName(21)), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	l = open(t, dir, Options{MaxBytes: 600})
	add(t, l, 5)
	l.Close()
	if r := good(t, dir); r.Lines != 25 || r.Head != l.Head() {
		t.Errorf("%+v", r)
	}
	// The oldest may go; one of the middle may not.
	if err := os.Remove(filepath.Join(dir, files[0].name)); err != nil {
		t.Fatal(err)
	}
	if r := good(t, dir); r.First != files[1].first {
		t.Errorf("%+v, want it to begin with %d", r, files[1].first)
	}
	if err := os.Remove(filepath.Join(dir, files[2].name)); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(dir); err == nil || !strings.Contains(err.Error(), "lines are missing") {
		t.Errorf("a file is gone: %v", err)
	}
}

func TestFloodOfRefusals(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	now := time.Now()
	l := open(t, dir, Options{Refusals: 10, SyncEvery: time.Hour, Now: func() time.Time { return now }})
	refuse := func(n int) {
		for range n {
			if err := l.Append(Entry{Who: "nobody", Method: "m", Code: "Unauthenticated"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	refuse(1000)
	add(t, l, 100) // what was done is always recorded
	now = now.Add(time.Second)
	refuse(1)
	refuse(20)
	l.Close()
	var refused, done int
	var floods []string
	for e, err := range Read(dir) {
		switch {
		case err != nil:
			t.Fatal(err)
		case e.Method == "audit.flood":
			floods = append(floods, e.Detail)
		case e.Refused():
			refused++
		default:
			done++
		}
	}
	want := []string{"990 more refused calls were not recorded one by one", "11 more refused calls were not recorded one by one"}
	if refused != 20 || done != 100 {
		t.Errorf("%d refused, %d done", refused, done)
	}
	if diff := cmp.Diff(want, floods); diff != "" {
		t.Error(diff)
	}
	good(t, dir)
}

func TestOneProcess(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	if _, err := Open(dir, Options{}); !errors.Is(err, ErrInUse) {
		t.Errorf("a second one: %v", err)
	}
	add(t, l, 1)
	good(t, dir) // may be verified all the same
	l.Close()
	open(t, dir, Options{})
}

func TestConcurrentAppends(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{MaxBytes: 4096, SyncEvery: time.Millisecond})
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for n := range 50 {
				if err := l.Append(Entry{Who: "w", Method: "m", Code: "OK", Sync: n%10 == 0}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	l.Close()
	if r := good(t, dir); r.Lines != 400 {
		t.Errorf("%+v", r)
	}
}

// What a caller sends cannot make a line that is too long to be read.
func TestLongTexts(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	l := open(t, dir, Options{})
	long := strings.Repeat("\x01", 1<<20)
	if err := l.Append(Entry{Who: long, From: long, Via: long, Method: long, Object: long, Detail: long, Code: "OK"}); err != nil {
		t.Fatal(err)
	}
	good(t, dir)
}

func TestNoLog(t *testing.T) {
	t.Parallel()
	if _, err := Verify(t.TempDir()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("empty directory: %v", err)
	}
	if _, err := Verify(filepath.Join(t.TempDir(), "x")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no directory: %v", err)
	}
}

func FuzzVerify(f *testing.F) {
	f.Add([]byte(`{"seq":1,"prev":"` + genesis + `"}` + "\n"))
	f.Add([]byte("{}\n\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, fileName(1)), data, 0o600); err != nil {
			t.Fatal(err)
		}
		_, _ = Verify(dir)
		l, err := Open(dir, Options{})
		if err != nil {
			return // a line without an end
		}
		defer l.Close()
		if err := l.Append(Entry{Who: "x", Method: "m", Code: "OK"}); err != nil {
			t.Error(err)
		}
	})
}
