// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/testing/envtest"
)

const (
	serviceID = 1_898_000_000
	labGroup  = 1_898_000_001
	annID     = 1_898_000_002
)

// A server calls a function with its ids.
type server func(func() error) error

var (
	asRoot    server = (*filerights.Rights)(nil).Do
	asService server = (&filerights.Rights{UID: serviceID, GID: serviceID, Groups: []uint32{labGroup}}).Do
	asAnn     server = (&filerights.Rights{UID: annID, GID: annID, Groups: []uint32{labGroup}}).Do
)

// asSquashedRoot can change its ids, but has no privilege over files, as on an NFS client.
func asSquashedRoot(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // for good
		const kept = 1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID
		sets := [2]unix.CapUserData{{Effective: kept, Permitted: kept}}
		err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
		done <- errors.Join(err, f())
	}()
	return <-done
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// makeRoot returns a directory whose parents are open to all.
func makeRoot(t *testing.T, p permissions) string {
	t.Helper()
	if os.Geteuid() != 0 && p.uid != os.Geteuid() {
		envtest.Missing(t, "other users need root")
	}
	root, err := os.MkdirTemp("/tmp", "store")
	must(t, err, os.Chown(root, p.uid, p.gid), os.Chmod(root, p.mode))
	t.Cleanup(func() { os.RemoveAll(root) })
	return root
}

// useStore creates, replaces, reads, lists and deletes, in folders and under locks that all its callers share.
func useStore(t *testing.T, as server, root string) error {
	return as(func() error {
		d, err := OpenDir(root)
		if err != nil {
			return err
		}
		_, kept := put(t.Context(), d, "files/"+clusterID+"/kept", "x", Condition{})
		_, brief := put(t.Context(), d, "output/"+clusterID+"/n/brief", "x", Condition{})
		_, listed := SumBytes(t.Context(), d, "")
		body, _, got := d.Get(t.Context(), "files/"+clusterID+"/kept", 0, -1)
		if got == nil {
			body.Close()
		}
		return errors.Join(kept, brief, listed, got, d.Delete(t.Context(), "output/"+clusterID+"/n/brief"), Probe(t.Context(), d))
	})
}

const clusterID = "abcdefghijklmnopqrstuvwxyz"

func readPermissions(t *testing.T, path string) permissions {
	t.Helper()
	info, err := os.Lstat(path)
	must(t, err)
	return permissionsOf(info)
}

func checkEntries(t *testing.T, root string, fileMode fs.FileMode, checksOwner bool) {
	t.Helper()
	must(t, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		got := readPermissions(t, path)
		want := readPermissions(t, root)
		if !e.IsDir() {
			want.mode = fileMode
		}
		if !checksOwner {
			want.uid = got.uid
		}
		if got != want {
			t.Errorf("%s has %v, want %v", path, got, want)
		}
		return err
	}))
}

func TestEntriesFollowTheRootWhateverTheUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o027))
	for rootMode, fileMode := range map[fs.FileMode]fs.FileMode{0o700: 0o600, 0o755: 0o644, 0o770 | fs.ModeSetgid: 0o660} {
		root := makeRoot(t, permissions{os.Geteuid(), os.Getegid(), rootMode})
		must(t, useStore(t, asRoot, root))
		checkEntries(t, root, fileMode, true)
	}
	if got := (permissions{mode: 0o777 | fs.ModeSticky}).forObject().mode; got != 0o644 {
		t.Errorf("an object below a sticky root has the mode %o", got)
	}
}

//test:system
func TestServersOfDifferentUsersShareAStore(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	for name, tt := range map[string]struct {
		root        permissions
		other       server
		checksOwner bool
	}{
		"the packaged units": {permissions{serviceID, serviceID, 0o700}, asRoot, true},
		"root_squash":        {permissions{serviceID, serviceID, 0o700}, asSquashedRoot, true},
		"a group":            {permissions{0, labGroup, 0o770}, asAnn, false},
		"setgid":             {permissions{0, labGroup, 0o770 | fs.ModeSetgid}, asRoot, false},
	} {
		t.Run(name, func(t *testing.T) {
			// The servers of each step run at the same time.
			for _, steps := range [][][]server{{{asService}, {tt.other}}, {{tt.other}, {asService}}, {{asService, tt.other, asService, tt.other}}} {
				root := makeRoot(t, tt.root)
				for _, servers := range steps {
					errs := make([]error, len(servers))
					var wg sync.WaitGroup
					for i, as := range servers {
						wg.Go(func() { errs[i] = useStore(t, as, root) })
					}
					wg.Wait()
					must(t, errs...)
				}
				checkEntries(t, root, tt.root.mode&0o666, tt.checksOwner)
			}
		})
	}
}

//test:system
func TestRepairOfWhatAnOlderWorkerLeft(t *testing.T) {
	t.Parallel()
	root := makeRoot(t, permissions{serviceID, serviceID, 0o700})
	for _, folder := range []string{tempFolder, lockFolder, "files/" + clusterID, "output/" + clusterID + "/n", "datasets", "files/payroll"} {
		must(t, os.MkdirAll(filepath.Join(root, folder), 0o755))
	}
	for i := range lockCount {
		must(t, os.WriteFile(fmt.Sprintf("%s/+lock/%02d", root, i), nil, 0o644))
	}
	must(t, os.WriteFile(root+"/datasets/empty", nil, 0o644), os.Link(root+"/datasets/empty", root+"/+lock/99"), os.Symlink("datasets", root+"/blocks"))
	if err := useStore(t, asService, root); !errors.Is(err, ErrDenied) {
		t.Fatalf("before the repair: %v", err)
	}
	must(t, RepairPermissions(t.Context(), root), useStore(t, asService, root))
	for _, name := range []string{"/datasets", "/datasets/empty", "/files/payroll"} {
		if got := readPermissions(t, root+name); got.uid != 0 {
			t.Errorf("%s is not Volley's, and has got %v", name, got)
		}
	}
}

//test:system
func TestRootFollowsNoLinkOutOfASharedStore(t *testing.T) {
	t.Parallel()
	for _, name := range []string{tempFolder, lockFolder, "files"} {
		root := makeRoot(t, permissions{serviceID, serviceID, 0o700})
		outside := t.TempDir()
		must(t, os.Symlink(outside, filepath.Join(root, name)), os.WriteFile(outside+"/old", nil, 0o600), os.Chtimes(outside+"/old", time.Time{}, time.Unix(1, 0)))
		must(t, os.Lchown(filepath.Join(root, name), serviceID, serviceID))
		if err := useStore(t, asRoot, root); err == nil {
			t.Errorf("%s: the link is not refused", name)
		}
		d, err := OpenDir(root)
		must(t, err)
		if _, _, err := d.Get(t.Context(), "files/old", 0, -1); err == nil {
			t.Errorf("%s: a file outside was read", name)
		}
		_ = d.Delete(t.Context(), "files/old")
		_ = RepairPermissions(t.Context(), root)
		left, _ := filepath.Glob(outside + "/*")
		if strings.Join(left, " ") != outside+"/old" || readPermissions(t, outside).uid != 0 {
			t.Errorf("%s: the folder outside has changed: %v", name, left)
		}
	}
}

//test:system
func TestFolderOfASharedStoreMayBeALink(t *testing.T) {
	t.Parallel()
	for _, maker := range []int{0, serviceID} {
		root := makeRoot(t, permissions{serviceID, serviceID, 0o700})
		must(t, os.Symlink(makeRoot(t, permissions{maker, maker, 0o700}), root+"/files"), os.Lchown(root+"/files", maker, maker))
		must(t, useStore(t, asRoot, root))
	}
}

func TestWhichStoresAreOpen(t *testing.T) {
	t.Parallel()
	top := makeRoot(t, permissions{os.Geteuid(), os.Getegid(), 0o755})
	must(t, os.MkdirAll(top+"/private/below", 0o700), os.Symlink("open", top+"/link"))
	for name, mode := range map[string]fs.FileMode{"open": 0o755, "passable": 0o711, "group": 0o770, "private/below": 0o755} {
		must(t, os.MkdirAll(filepath.Join(top, name), 0o700), os.Chmod(filepath.Join(top, name), mode))
	}
	dirs, _ := filepath.Glob(top + "/*")
	check := new(ExposureChecker).joinCheck(append(dirs, top+"/private/below", top+"/missing", "", "s3://bucket"))
	<-check.done
	if diff := cmp.Diff(map[string]fs.FileMode{top + "/open": 0o755, top + "/link": 0o755, top + "/passable": 0o711}, check.modes); diff != "" {
		t.Error(diff)
	}
}
