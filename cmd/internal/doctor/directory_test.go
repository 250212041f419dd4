// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/embedded"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/spool"
)

// used makes a state directory in which tasks have run, with a file of a job.
func used(t *testing.T, while func(dir string)) string {
	t.Helper()
	short, err := os.MkdirTemp("", "v") // for the socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(short) })
	dir := filepath.Join(short, embedded.DirName)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	in, err := embedded.Open(ctx, embedded.Config{Dir: dir, Worker: true, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	input := filepath.Join(t.TempDir(), "input.txt")
	if err := os.WriteFile(input, []byte("a file of the job\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256([]byte("a file of the job\n"))
	r, err := in.Client().Submit(ctx, client.Submission{Files: []string{input}, Spec: &volleyv1.JobSpec{
		Name: "j", Command: []string{"cat", "input.txt"}, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 3}},
		Inputs: []*volleyv1.Input{{Path: "input.txt", Digest: sum[:], Size: 18, Mode: 0o600}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	for j, err := range in.Client().Watch(ctx, r.GetJobId(), 0) {
		if err != nil {
			t.Fatal(err)
		}
		if client.Terminal(j.State) && j.State != volleyv1.JobState_JOB_STATE_SUCCEEDED {
			t.Fatalf("the job is %v", j)
		}
	}
	if while != nil {
		while(dir)
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

// bad is what a report has that is not OK.
func bad(r Report) (list []string) {
	for _, f := range r {
		// What the disk of the test machine is like is not the matter here.
		if f.Level != OK && f.Check != "sync" && f.Check != "disk" && f.Check != "space" && f.Check != "inodes" {
			list = append(list, fmt.Sprintf("%s %s %s: %s", f.Level, f.Check, f.Subject, f.Detail))
			if f.Remedy == "" {
				list = append(list, "without a remedy: "+f.Detail)
			}
		}
	}
	return list
}

func content(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		all[path] = fmt.Sprint(info.Mode(), info.ModTime().UnixNano())
		if info.Mode().IsRegular() {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			sum := sha256.Sum256(b)
			all[path] += hex.EncodeToString(sum[:])
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

// TestSound: a directory that was used in good order has nothing wrong, also
// while it is used, and is not changed by a look.
func TestSound(t *testing.T) {
	t.Parallel()
	dir := used(t, func(dir string) {
		r := Directory(t.Context(), dir)
		if list := bad(r); len(list) > 0 {
			t.Errorf("while it is used: %s", strings.Join(list, "\n"))
		}
		want := fmt.Sprintf("process %d has it open", os.Getpid())
		if n := strings.Count(fmt.Sprint(r), want); n != 2 {
			t.Errorf("%d locks are %q:\n%v", n, want, r)
		}
	})
	before := content(t, dir)
	r := Directory(t.Context(), dir)
	if list := bad(r); len(list) > 0 {
		t.Error(strings.Join(list, "\n"))
	}
	for _, want := range []string{"all checksums match", "1 blob, 18 B", "output of 3 attempts, 54 B", "no process has it open"} {
		if !strings.Contains(fmt.Sprint(r), want) {
			t.Errorf("nothing says %q:\n%v", want, r)
		}
	}
	if d := cmp.Diff(before, content(t, dir)); d != "" {
		t.Errorf("the directory has changed (-before +after):\n%s", d)
	}
	for _, part := range []string{"coordinator", "worker"} {
		if list := bad(Directory(t.Context(), filepath.Join(dir, part))); len(list) > 0 {
			t.Errorf("%s: %s", part, strings.Join(list, "\n"))
		}
	}
}

func one(t *testing.T, dir, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) == 0 {
		t.Fatalf("%s: %v, %v", pattern, found, err)
	}
	return found[0]
}

func rewrite(t *testing.T, path string, f func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		err = os.Chmod(path, 0o600)
	}
	if err == nil {
		err = os.WriteFile(path, f(b), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestDamageIsFound damages a directory in every way that a check is for.
func TestDamageIsFound(t *testing.T) {
	t.Parallel()
	sound := used(t, nil)
	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte { b[(at+len(b))%len(b)] ^= 1; return b }
	}
	for name, tt := range map[string]struct {
		damage func(t *testing.T, dir string)
		level  Level
		check  string
		detail string
	}{
		"journal root": {func(t *testing.T, d string) { rewrite(t, one(t, d, "coordinator/journal/raft.db"), flip(20)) }, Fail, "journal", "damaged"},
		"journal cut short": {func(t *testing.T, d string) {
			rewrite(t, one(t, d, "coordinator/journal/raft.db"), func(b []byte) []byte { return b[:5000] })
		}, Fail, "journal", "raft.db"},
		"journal gone": {func(t *testing.T, d string) {
			if err := os.Remove(one(t, d, "coordinator/journal/raft.db")); err != nil {
				t.Fatal(err)
			}
		}, Fail, "journal", "raft.db"},
		"journal format": {func(t *testing.T, d string) { rewrite(t, one(t, d, "coordinator/journal/FORMAT"), flip(0)) }, Fail, "journal", "FORMAT"},
		"journal of a later version": {func(t *testing.T, d string) {
			rewrite(t, one(t, d, "coordinator/journal/FORMAT"), func(b []byte) []byte { return bytes.Replace(b, []byte("journal 1"), []byte("journal 9"), 1) })
		}, Fail, "journal", "use the program that wrote it"},
		"blob":            {func(t *testing.T, d string) { rewrite(t, one(t, d, "coordinator/blobs/*"), flip(43)) }, Fail, "blobs", "does not match the digest"},
		"index of a pack": {func(t *testing.T, d string) { rewrite(t, one(t, d, "coordinator/blobs/*"), flip(100)) }, Fail, "blobs", "1 blob can be saved"},
		"blob of a worker": {func(t *testing.T, d string) {
			name := fmt.Sprintf("%s/worker/blobs/%x-444", d, sha256.Sum256([]byte("a model")))
			if err := os.WriteFile(name, []byte("a modem"), 0o444); err != nil {
				t.Fatal(err)
			}
		}, Fail, "blobs", "does not match the digest"},
		"spool torn": {func(t *testing.T, d string) {
			rewrite(t, one(t, d, "worker/spool/*.spool"), func(b []byte) []byte { return append(b, 1, 2, 3) })
		}, Warn, "spool", "3 bytes are torn"},
		"spool damaged": {func(t *testing.T, d string) {
			path := one(t, d, "worker/spool/*.spool")
			rewrite(t, path, flip(0))
			if err := os.WriteFile(filepath.Join(filepath.Dir(path), "00000000000000ff.spool"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}, Fail, "spool", "at byte 0"},
		"output index torn":     {func(t *testing.T, d string) { rewrite(t, one(t, d, "worker/output/index"), flip(-1)) }, Warn, "output", "torn"},
		"output index replaced": {func(t *testing.T, d string) { rewrite(t, one(t, d, "worker/output/index"), flip(0)) }, Fail, "output", "not an index"},
		"output cut short": {func(t *testing.T, d string) {
			found, err := filepath.Glob(filepath.Join(d, "worker/output/*.out"))
			if err != nil || len(found) == 0 {
				t.Fatal(found, err)
			}
			for _, path := range found {
				rewrite(t, path, func([]byte) []byte { return nil })
			}
		}, Fail, "output", "has 0 bytes, the index names"},
		"node id": {func(t *testing.T, d string) {
			rewrite(t, one(t, d, "worker/node-id"), func([]byte) []byte { return nil })
		}, Warn, "identity", "new node"},
		"epoch": {func(t *testing.T, d string) {
			rewrite(t, one(t, d, "worker/epoch"), func([]byte) []byte { return []byte("soon") })
		}, Fail, "identity", "not a number"},
		"writable by others": {func(t *testing.T, d string) { chmod(t, one(t, d, "worker/output/index"), 0o666) }, Fail, "files", "others may write to it (mode 0666)"},
		"secret": {func(t *testing.T, d string) {
			path := filepath.Join(d, "endpoint.json")
			if err := os.WriteFile(path, []byte("{}"), 0o600); err != nil {
				t.Fatal(err)
			}
			chmod(t, path, 0o644)
		}, Fail, "files", "holds a secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "copy")
			if err := os.CopyFS(dir, os.DirFS(sound)); err != nil {
				t.Fatal(err)
			}
			// Copies are made with the mode that umask leaves.
			for _, p := range []string{"coordinator", "coordinator/journal"} {
				chmod(t, filepath.Join(dir, p), 0o700)
			}
			if list := bad(Directory(t.Context(), dir)); len(list) > 0 {
				t.Fatalf("the copy is not sound: %q", list)
			}
			tt.damage(t, dir)
			r := Directory(t.Context(), dir)
			for _, f := range r {
				if f.Level == tt.level && f.Check == tt.check && strings.Contains(f.Detail, tt.detail) && f.Remedy != "" {
					return
				}
			}
			t.Errorf("no %s of %s says %q:\n%s", tt.level, tt.check, tt.detail, strings.Join(bad(r), "\n"))
		})
	}
}

func chmod(t *testing.T, path string, mode fs.FileMode) {
	t.Helper()
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
}

func TestNotADirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]Level{filepath.Join(dir, "none"): Fail, file: Fail, dir: Warn} {
		if r := Directory(t.Context(), path); len(r) != 1 || r[0].Level != want || r[0].Remedy == "" {
			t.Errorf("%s: %+v", path, r)
		}
	}
}

// TestSnapshot: what a snapshot holds is read as at a start.
func TestSnapshot(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		write func(b *bytes.Buffer) error
		level Level
		want  string
	}{
		"sound":   {func(b *bytes.Buffer) error { return state.New().Freeze().Write(b) }, OK, "holds 0 jobs and 0 nodes"},
		"garbage": {func(b *bytes.Buffer) error { _, err := b.WriteString("garbage"); return err }, Fail, "unreadable snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var b bytes.Buffer
			if err := tt.write(&b); err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			writeJournal(t, filepath.Join(dir, "journal"), b.Bytes())
			chmod(t, dir, 0o700)
			r := Directory(t.Context(), dir)
			for _, f := range r {
				if f.Check == "snapshot" && f.Level == tt.level && strings.Contains(f.Detail, tt.want) {
					return
				}
			}
			t.Errorf("no snapshot is %q: %v", tt.want, r)
		})
	}
}

// writeJournal makes a journal with one record and a snapshot.
func writeJournal(t *testing.T, dir string, snapshot []byte) {
	t.Helper()
	j, err := journal.OpenRaft(journal.RaftConfig{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.After(3 * time.Minute)
	until := func(kind journal.EventKind) {
		t.Helper()
		for {
			for ev, ok := j.Next(); ok; ev, ok = j.Next() {
				if ev.Kind == kind {
					return
				}
			}
			select {
			case <-j.Ready():
			case <-deadline:
				t.Fatal("the journal does nothing")
			}
		}
	}
	until(journal.EventLeading)
	if err := j.Propose([]byte("record")); err != nil {
		t.Fatal(err)
	}
	until(journal.EventCommitted)
	done := make(chan error, 1)
	if err := j.Snapshot(func(w io.Writer) error { _, err := w.Write(snapshot); return err }, func(err error) { done <- err }); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestSpoolPending: reports that wait are counted, and are no fault.
func TestSpoolPending(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, _, err := spool.Open(filepath.Join(dir, "spool"))
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, err := s.Append([]byte("report")); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Ack(1); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	var r Report
	checkSpool(&r, filepath.Join(dir, "spool"), false)
	if len(r) != 1 || r[0].Level != OK || !strings.Contains(r[0].Detail, "2 reports waiting") {
		t.Errorf("%v", r)
	}
}

func TestUnpackedEnvironmentIsNoBlob(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), fmt.Sprintf("%x.1a2b3c4d.tree", sha256.Sum256(nil)))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if found, err := checkBlobFile(dir); err != nil || len(found.damage) > 0 {
		t.Errorf("got %v and %v", found, err)
	}
}
