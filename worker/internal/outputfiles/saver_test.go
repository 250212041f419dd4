// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func saveEntry(t *testing.T, s *Saver, dir, entry, to string) ([]*volleyv1.OutputFile, error) {
	t.Helper()
	templates, err := outputpaths.Parse(&volleyv1.JobSpec{Outputs: &volleyv1.Outputs{Files: []string{entry}, To: to}})
	if err != nil {
		t.Fatal(err)
	}
	paths, _ := templates.Expand(outputpaths.Values{})
	s.Log, s.CheckTo = slog.New(slog.DiscardHandler), func() error { return nil }
	return s.Save(t.Context(), &Dir{Top: dir, User: func() User { return User{} }}, paths)
}

func TestWhatEntriesName(t *testing.T) {
	t.Parallel()
	task := exec.Command("sh", "-ec", "mkdir -p d/e odd; touch a.png .b.png d/.c d/e/f.png; ln -s a.png best; mkfifo pipe; ln -s .. odd/loop; ln -s $PWD/d/e last; ln -s last/f.png via; ln -s ../x out; ln -s self self")
	task.Dir = t.TempDir()
	if err := task.Run(); err != nil {
		t.Fatal(err)
	}
	for entry, want := range map[string]string{
		"*.png": "a.png;", "**/*.png": "a.png d/e/f.png;", "d/": "d/.c d/e/f.png;", "d/**": "d/e/f.png;", "*/e/f.png": "d/e/f.png;", "best": "best;", "x/*": ";",
		"via": "via;", "last": "last/f.png;", "*/f.png": "last/f.png;", "out": ";the output out cannot be read", "self": ";the output self cannot be read",
		"x": ";the output x is missing", "pipe": ";the output pipe: it is not a regular file", "odd": `;"odd/loop" is left out`,
	} {
		s := &Saver{Put: func(context.Context, []byte, io.Reader) error { return nil }}
		files, err := saveEntry(t, s, task.Dir, entry, "")
		var names []string
		for _, f := range files {
			names = append(names, f.GetName())
		}
		got := strings.Join(names, " ") + ";" + s.Warning()
		if err != nil {
			got += err.Error()
		}
		if !strings.HasPrefix(got, want) || strings.HasSuffix(want, ";") && got != want {
			t.Errorf("%s: got %s, want %s", entry, got, want)
		}
	}
}

func TestStopEndsTheWait(t *testing.T) {
	t.Parallel()
	dir, stopped := t.TempDir(), make(chan struct{})
	if err := os.WriteFile(dir+"/m", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	close(stopped)
	s := &Saver{Stopped: stopped, Put: func(context.Context, []byte, io.Reader) error { return status.Error(codes.Unavailable, "away") }}
	if _, err := saveEntry(t, s, dir, "m", dir+"/to"); !errors.Is(err, ErrInterrupted) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(dir + "/to"); err == nil {
		t.Error("an output was copied that is not stored")
	}
}

func makeSparseFile(t *testing.T, path string, size int64) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
		t.Fatal(err)
	}
}

func TestLimitsAreCheckedBeforeAnythingIsStored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	makeSparseFile(t, dir+"/a.pt", 1)
	makeSparseFile(t, dir+"/b.pt", 300<<30)
	for i := range filelist.MaxFiles + 1 {
		if err := os.Link(dir+"/a.pt", fmt.Sprintf("%s/%0200d", dir, i)); err != nil {
			t.Fatal(err)
		}
	}
	for entry, want := range map[string]string{"*.pt": "b.pt is too large", "0*": "at most 4096", "*[0-8]": "list of 768 KiB"} {
		s := &Saver{Put: func(context.Context, []byte, io.Reader) error { return errors.New("a file was stored") }}
		if _, err := saveEntry(t, s, dir, entry, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", entry, err, want)
		}
	}
}

func TestHashingEndsEarly(t *testing.T) {
	t.Parallel()
	dir, stopped, refused := t.TempDir(), make(chan struct{}), errors.New("refused")
	makeSparseFile(t, dir+"/large", filelist.MaxFileSize)
	makeSparseFile(t, dir+"/small", 1)
	close(stopped)
	s := &Saver{Put: func(_ context.Context, _ []byte, content io.Reader) error {
		if n, _ := content.Read(make([]byte, 2)); n > 1 {
			t.Error("the large file was hashed to its end")
		}
		return refused
	}}
	if _, err := saveEntry(t, s, dir, "*", ""); !errors.Is(err, refused) {
		t.Errorf("after another file has failed: %v", err)
	}
	s.Stopped, s.Grace = stopped, 10*time.Second
	if _, err := saveEntry(t, s, dir, "large", ""); !errors.Is(err, ErrInterrupted) {
		t.Errorf("after a stop: %v", err)
	}
}
