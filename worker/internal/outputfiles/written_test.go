// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

func TestWrittenFilesNeverFailATask(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	for _, name := range []string{"job/a", "job/given", "job/own", "job/refused", "job/vanishes", "above", "job/__pycache__/m.pyc", "env/pyvenv.cfg", "env/bin/x", ".volley-run"} {
		file := filepath.Join(top, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(name), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(syscall.Mkfifo(top+"/pipe", 0o600), os.Symlink("..", top+"/up"), os.Symlink("loop", top+"/loop"), os.Symlink("a", top+"/job/link")); err != nil {
		t.Fatal(err)
	}
	w := &Written{
		Dir: &Dir{Top: top, User: func() User { return User{} }}, Start: "job", Changed: []string{"."}, Except: []string{"job/own"},
		IsUnchanged: func(_ *os.Root, name string) bool { return name == "job/given" },
	}
	chosen, _ := ChooseWritten(w.List(MaxListed, nil), nil)
	_ = os.Remove(top + "/job/vanishes")
	s := Saver{Put: func(_ context.Context, files []File) error {
		if slices.ContainsFunc(files, func(f File) bool { return f.Name == "job/refused" }) {
			return errors.New("refused")
		}
		return nil
	}}
	saved, err := s.SaveWritten(t.Context(), w, chosen)
	var names []string
	for _, f := range saved {
		names = append(names, f.GetName())
	}
	if want := []string{"../above", "a", "link"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("saved %q, want %q: %v", names, want, err)
	}
	findingtest.WantKind(t, finding.WrittenFileNotKept, s.Warning())
}

type sizedFile struct {
	fs.FileInfo
	size int64
}

func (f sizedFile) Size() int64     { return f.size }
func (sizedFile) Mode() fs.FileMode { return 0o600 }

func TestWhatExceedsABoundIsNamed(t *testing.T) {
	t.Parallel()
	var many []WrittenFile
	for n := range filelist.MaxFiles + 1 {
		many = append(many, WrittenFile{Name: fmt.Sprint(n), Info: sizedFile{}})
	}
	for want, found := range map[string][]WrittenFile{
		"4096":   many,
		"large":  {{Name: "large", Info: sizedFile{size: maxWrittenBytes + 1}}, many[0]},
		"a?":     {{Name: "a\xff", Info: sizedFile{}}, many[0]},
		"closed": {{Name: "closed"}, many[0]},
	} {
		if chosen, warning := ChooseWritten(found, nil); len(chosen) != len(found)-1 || warning.GetSubject() != want {
			t.Errorf("%s: %d of %d files are chosen: %v", want, len(chosen), len(found), warning)
		}
	}
}
