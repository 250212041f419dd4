// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/sandbox"
)

// A missing source is made only where the job could make it itself.
func TestMissingMountSource(t *testing.T) {
	t.Parallel()
	for _, box := range []*sandbox.Options{nil, {}} {
		base, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		root := base + "/allowed"
		for _, dir := range []string{root, root + "/open", root + "/worker", base + "/outside"} {
			err = errors.Join(err, os.Mkdir(dir, 0o700), os.Chmod(dir, 0o777))
		}
		if err := errors.Join(err, os.Chmod(root, 0o755), os.Symlink(base+"/outside", root+"/link")); err != nil {
			t.Fatal(err)
		}
		l := &imageLoader{cfg: &Config{DataDir: root + "/worker", MountRoots: []string{root}, Sandbox: box}}
		if _, err := l.resolveMounts([]*volleyv1.Mount{{Source: root + "/open/a"}}, false); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("for a job file: %v, want that it does not exist", err)
		}
		refusals := map[string]string{"/open/a/b": "", "/closed": "", "/link/a": "allows mounts only below", "/worker/a": "data directory"}
		if l.cfg.tasksHaveOtherUser() {
			refusals["/closed"] = "create it there; the worker cannot: not everybody may write in"
		}
		for path, want := range refusals {
			_, err := l.resolveMounts([]*volleyv1.Mount{{Source: root + path}}, true)
			info, missing := os.Stat(root + path)
			switch {
			case want != "" && (missing == nil || err == nil || !strings.Contains(err.Error(), want)):
				t.Errorf("%s: %v, made: %v; want %q", path, err, missing == nil, want)
			case want == "" && (err != nil || missing != nil):
				t.Errorf("%s: %v, %v", path, err, missing)
			case want == "" && l.cfg.tasksHaveOtherUser() && info.Mode().Perm() != 0o777:
				t.Errorf("%s has the mode %v, so tasks cannot write there", path, info.Mode())
			}
		}
	}
}

func TestIsDeniedInMount(t *testing.T) {
	t.Parallel()
	mounts := []*volleyv1.Mount{{Source: "/data", Target: "/d"}, {Source: "/data", Target: "/ro", ReadOnly: true}, {Target: "/empty"}}
	for stderr, want := range map[string]bool{
		"Traceback\nPermissionError: [Errno 13] Permission denied: '/d/run1/2'\n": true,
		"open /d/run1/2: permission denied":                                       true,
		"reading /d/in\nPermission denied: /dev/kvm\n":                            false,
		"Permission denied: /ro/a /empty/a":                                       false,
	} {
		if got := isDeniedInMount([]byte(stderr), mounts); got != want {
			t.Errorf("%q: got %v", stderr, got)
		}
	}
}

func TestAdviceOnADeniedMountCoversExistingFolders(t *testing.T) {
	t.Parallel()
	const maxAwsReasonBytes = 255
	if len(slotUserRemark) > maxAwsReasonBytes || !strings.Contains(slotUserRemark, "chmod") {
		t.Errorf("%d bytes: %s", len(slotUserRemark), slotUserRemark)
	}
}
