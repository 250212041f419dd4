// SPDX-License-Identifier: Apache-2.0

package filerights

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func openWith(r *Rights, path string) error {
	f, err := r.Open(func() (*os.File, error) { return os.Open(path) })
	if err != nil {
		return err
	}
	return f.Close()
}

func TestOpenRefusesClosedDirectories(t *testing.T) {
	t.Parallel()
	top, err := filepath.EvalSymlinks(t.TempDir())
	err = errors.Join(err, os.MkdirAll(top+"/data/job", 0o755), os.Mkdir(top+"/database", 0o755), os.Symlink("data/job", top+"/link"))
	if err != nil {
		t.Fatal(err)
	}
	r := &Rights{Closed: []string{top + "/data"}}
	for name, want := range map[string]error{"data": fs.ErrPermission, "data/job": fs.ErrPermission, "link": fs.ErrPermission, "database": nil} {
		if err := openWith(r, top+"/"+name); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
		if err := openWith(nil, top+"/"+name); err != nil {
			t.Errorf("%s, with the rights of the process: %v", name, err)
		}
	}
}

//test:system
func TestDoHasOnlyTheRightsOfTheUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another user")
	}
	top := t.TempDir()
	err := errors.Join(os.Chmod(filepath.Dir(top), 0o755), os.Chmod(top, 0o755), os.WriteFile(top+"/root", nil, 0o640),
		os.WriteFile(top+"/group", nil, 0o600), os.Chmod(top+"/group", 0o640), os.Chown(top+"/group", 0, 4002))
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	r := &Rights{UID: 4001, GID: 4001, Groups: []uint32{4002}}
	err = r.Do(func() error {
		if err := openWith(r, top+"/group"); err != nil {
			t.Errorf("a file of the user's group: %v", err)
		}
		other := make(chan error)
		go func() { other <- openWith(nil, top+"/root") }()
		if err := <-other; err != nil {
			t.Errorf("another goroutine: %v", err)
		}
		return openWith(nil, top+"/root")
	})
	if !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a file of root, after a nested call: %v", err)
	}
	if err := openWith(nil, top+"/root"); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}
