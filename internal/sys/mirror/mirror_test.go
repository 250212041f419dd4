// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"encoding/gob"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

type contents = map[string]string

func newTree(t *testing.T, modified int64, files contents) Tree {
	tree := Tree{
		Dir: t.TempDir(), Include: []string{"s", "missing"}, Exclude: []string{"s/lock"},
		Immutable: []string{"s/blobs"}, Last: []string{"s/a-log"}, Merge: []string{"s/kept"}, Replaced: "pack-",
	}
	for name, text := range files {
		path := filepath.Join(tree.Dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, time.Time{}, time.Unix(modified, 0))); err != nil {
			t.Fatal(err)
		}
	}
	return tree
}

func wantContents(t *testing.T, tree Tree, want contents) {
	t.Helper()
	got := contents{}
	_ = filepath.WalkDir(tree.Dir, func(path string, _ os.DirEntry, _ error) error {
		if text, err := os.ReadFile(path); err == nil {
			got[path[len(tree.Dir)+1:]] = string(text)
		}
		return nil
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// cutConn closes itself after some bytes.
type cutConn struct {
	net.Conn
	left int
}

func (c *cutConn) Write(p []byte) (int, error) {
	c.left -= len(p)
	if c.left < 0 {
		c.Close()
	}
	return c.Conn.Write(p)
}

func copyTree(from, to Tree, cutAfter int, commitErr error) (sent int64, sendErr, receiveErr error) {
	a, b := net.Pipe()
	received := make(chan error)
	go func() { received <- Receive(b, to, func() error { return commitErr }) }()
	from.OnProgress = func(done, _ int64) { sent = done }
	sendErr = Send(&cutConn{a, cutAfter}, from)
	a.Close()
	return sent, sendErr, <-received
}

func TestCopySendsTheDifference(t *testing.T) {
	t.Parallel()
	from := newTree(t, 1, contents{"s/a-log": "new", "s/blobs/1": "same", "s/edited": "new", "s/empty": "", "s/lock": "ours", "other": "x"})
	to := newTree(t, 2, contents{"s/a-log": "old", "s/blobs/1": "same", "s/edited": "old", "s/gone/x": "x", "s/lock": "theirs", "s/kept/x": "x", "s/kept/pack-1": "x"})
	for _, want := range []int64{6, 3} {
		if sent, sendErr, receiveErr := copyTree(from, to, 1<<30, nil); sent != want || sendErr != nil || receiveErr != nil {
			t.Fatalf("sent %d bytes, want %d: %v, %v", sent, want, sendErr, receiveErr)
		}
		wantContents(t, to, contents{"s/a-log": "new", "s/blobs/1": "same", "s/edited": "new", "s/empty": "", "s/lock": "theirs", "s/kept/x": "x"})
	}
	if _, err, _ := copyTree(from, to, 1<<30, errors.New("disk full")); err == nil || err.Error() != "disk full" {
		t.Errorf("the sender got %v, want the receiver's error", err)
	}
}

func TestUnusedSpaceDoesNotTravel(t *testing.T) {
	t.Parallel()
	zeros := strings.Repeat("\x00", 2*pieceBytes)
	files, to := contents{"s/a-log": "head" + zeros + "tail" + zeros, "s/zero": "\x00"}, newTree(t, 1, nil)
	if _, sendErr, receiveErr := copyTree(newTree(t, 1, files), to, 1000, nil); sendErr != nil || receiveErr != nil {
		t.Fatal(sendErr, receiveErr)
	}
	wantContents(t, to, files)
}

func TestCutLeavesTheOldLog(t *testing.T) {
	t.Parallel()
	files := contents{"s/a-log": "new", "s/blobs/1": "first", "s/blobs/2": strings.Repeat("x", 2*pieceBytes+1)}
	from, to := newTree(t, 1, files), newTree(t, 1, contents{"s/a-log": "old", "s/blobs/0": "old"})
	if _, sendErr, receiveErr := copyTree(from, to, 2*pieceBytes, nil); sendErr == nil || receiveErr == nil {
		t.Fatalf("after a cut: %v, %v", sendErr, receiveErr)
	}
	wantContents(t, to, contents{"s/a-log": "old", "s/blobs/0": "old", "s/blobs/1": "first"})
	if sent, err, _ := copyTree(from, to, 1<<30, nil); sent != 2*pieceBytes+4 || err != nil {
		t.Errorf("the next copy sent %d bytes: %v", sent, err)
	}
	wantContents(t, to, files)
}

func TestReceiverKeepsToItsTree(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"s/../x", "/s/x", "sx", "s/lock"} {
		var offer strings.Builder
		_ = gob.NewEncoder(&offer).Encode([]file{{Path: path}})
		to := newTree(t, 1, nil)
		if err := to.update(gob.NewDecoder(strings.NewReader(offer.String())), gob.NewEncoder(io.Discard)); err == nil {
			t.Errorf("%s was accepted", path)
		}
		wantContents(t, to, contents{})
	}
}

func TestLinkedLogIsRefused(t *testing.T) {
	t.Parallel()
	linked := newTree(t, 1, contents{"s/x": "x"})
	if err := os.Symlink(t.TempDir(), linked.Dir+"/s/a-log"); err != nil {
		t.Fatal(err)
	}
	foreigntest.Plant(t, linked.Dir, "s/a-log/db")
	other := newTree(t, 1, contents{"s/a-log/db": "new"})
	for _, ends := range [][2]Tree{{linked, other}, {other, linked}} {
		if _, err, _ := copyTree(ends[0], ends[1], 1<<30, nil); err == nil {
			t.Error("the copy has succeeded")
		}
	}
}
