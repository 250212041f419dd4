// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOpenForTask(t *testing.T) {
	t.Parallel()
	top, err := os.MkdirTemp("/tmp", "volley-open-") // t.TempDir is closed to others
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(top) })
	at := func(name string) string { return filepath.Join(top, name) }
	for name, mode := range map[string]os.FileMode{
		"public": 0o644, "private": 0o600, "closed/file": 0o644, "home/state": 0o644, "home/blobs/input": 0o444, "home/own/file": 0o600,
		"home/blobs/closed/file": 0o644,
	} {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(at(name)), 0o755), os.WriteFile(at(name), nil, mode), os.Chmod(at(name), mode))
	}
	if err := errors.Join(err, os.Chmod(top, 0o755), os.Chmod(at("closed"), 0o700), syscall.Mkfifo(at("pipe"), 0o644),
		os.Chmod(at("home"), 0o700), os.Chmod(at("home/blobs"), 0o711), os.Chmod(at("home/blobs/closed"), 0o700),
		os.Symlink(at("private"), at("home/own/link")), os.Symlink("/public", at("absolute"))); err != nil {
		t.Fatal(err)
	}
	check := func(open func(name string) (*os.File, error), allowed map[string]bool) {
		for name, want := range allowed {
			f, err := open(name)
			if (err == nil) != want {
				t.Errorf("%s: %v, want allowed: %t", name, err, want)
			}
			_ = f.Close()
		}
	}
	o := &Options{Home: at("home"), ReadOnly: []string{at("home/blobs")}}
	check(func(name string) (*os.File, error) { return OpenForTask(o, at(name), at("home/own")) }, map[string]bool{
		"public": true, "home/own/file": true, "home/blobs/input": true,
		"private": false, "closed/file": false, "home/state": false, "home/blobs/closed/file": false, "home/own/link": false, "pipe": false,
	})
	check(func(name string) (*os.File, error) { return OpenInImage(top, name) }, map[string]bool{"/absolute": true, "/home/own/link": false, "/pipe": false})
}
