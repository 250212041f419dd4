// SPDX-License-Identifier: Apache-2.0

package objstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
)

// countIn makes the test binary a process that counts in the store that it names.
const countIn = "VOLLEY_TEST_COUNT_IN"

const counts = 25

func TestMain(m *testing.M) {
	if root := os.Getenv(countIn); root != "" {
		if err := count(root); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// count adds to a counter in a store.
func count(root string) error {
	d, err := objstore.OpenDir(root)
	if err != nil {
		return err
	}
	for done := 0; done < counts; {
		body, obj, err := d.Get(context.Background(), "counter", 0, -1)
		if err != nil {
			return err
		}
		data, err := io.ReadAll(body)
		body.Close()
		if err != nil {
			return err
		}
		n, err := strconv.Atoi(string(data))
		if err != nil {
			return err
		}
		_, err = d.Put(context.Background(), "counter", strings.NewReader(strconv.Itoa(n+1)), objstore.Condition{Tag: obj.Tag})
		switch {
		case err == nil:
			done++
		case !errors.Is(err, objstore.ErrCondition):
			return err
		}
	}
	return nil
}

func openDir(t *testing.T, root string) *objstore.Dir {
	t.Helper()
	d, err := objstore.OpenDir(root)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDir(t *testing.T) {
	t.Parallel()
	objstoretest.Run(t, func(t *testing.T) objstore.Store { return openDir(t, t.TempDir()) })
}

func TestDirWithoutLinks(t *testing.T) {
	t.Parallel()
	objstoretest.Run(t, func(t *testing.T) objstore.Store { return objstore.WithoutLinks(openDir(t, t.TempDir())) })
}

// TestDirOfAGroup: root takes another way to the files of a store to which others can write.
func TestDirOfAGroup(t *testing.T) {
	t.Parallel()
	objstoretest.Run(t, func(t *testing.T) objstore.Store {
		root := t.TempDir()
		if err := os.Chmod(root, 0o770); err != nil {
			t.Fatal(err)
		}
		return openDir(t, root)
	})
}

func TestDirProcesses(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	d := openDir(t, root)
	if _, err := d.Put(t.Context(), "counter", strings.NewReader("100"), objstore.Condition{}); err != nil {
		t.Fatal(err)
	}
	const processes = 4
	var wg sync.WaitGroup
	for range processes {
		wg.Go(func() {
			cmd := exec.CommandContext(t.Context(), os.Args[0])
			cmd.Env = append(os.Environ(), countIn+"="+root)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	wg.Wait()
	if data, err := os.ReadFile(filepath.Join(root, "counter")); string(data) != strconv.Itoa(100+processes*counts) {
		t.Errorf("the counter is %s, want %d; %v", data, 100+processes*counts, err)
	}
}

func TestDirSweeps(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "+tmp"), 0o755); err != nil {
		t.Fatal(err)
	}
	dead, alive := filepath.Join(root, "+tmp", "dead"), filepath.Join(root, "+tmp", "alive")
	for name, age := range map[string]time.Duration{dead: 2 * time.Hour, alive: time.Minute} {
		if err := os.WriteFile(name, []byte("half"), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	d := openDir(t, root)
	if _, err := os.Stat(dead); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("what a dead writer has left: %v", err)
	}
	if _, err := os.Stat(alive); err != nil {
		t.Errorf("what another is writing: %v", err)
	}
	for obj, err := range d.List(t.Context(), "") {
		t.Errorf("list shows %s, %v", obj.Key, err)
	}
}

func TestDirErrors(t *testing.T) {
	t.Parallel()
	for cause, kind := range map[error]error{
		syscall.ENOSPC: objstore.ErrFull,
		syscall.EDQUOT: objstore.ErrFull,
		syscall.EACCES: objstore.ErrDenied,
		syscall.EROFS:  objstore.ErrDenied,
	} {
		d := openDir(t, t.TempDir())
		body := struct {
			io.Reader
			io.Seeker
		}{iotest.ErrReader(&os.PathError{Op: "write", Path: "x", Err: cause}), bytes.NewReader(nil)}
		_, err := d.Put(t.Context(), "a/b", body, objstore.Condition{})
		if !errors.Is(err, kind) || !strings.Contains(err.Error(), "a/b") {
			t.Errorf("%v becomes %v", cause, err)
		}
	}
}

func TestDirGone(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "store")
	if _, err := objstore.OpenDir(root); !errors.Is(err, objstore.ErrNoBucket) {
		t.Errorf("open what is not there: %v", err)
	}
	if err := os.WriteFile(root, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := objstore.OpenDir(root); !errors.Is(err, objstore.ErrNoBucket) {
		t.Errorf("open a file: %v", err)
	}
	if err := errors.Join(os.Remove(root), os.Mkdir(root, 0o755)); err != nil {
		t.Fatal(err)
	}
	d := openDir(t, root)
	if err := os.Remove(root); err != nil {
		t.Fatal(err)
	}
	_, put := d.Put(t.Context(), "a/b", strings.NewReader("x"), objstore.Condition{})
	_, _, get := d.Get(t.Context(), "a/b", 0, -1)
	var list error
	for _, err := range d.List(t.Context(), "a/") {
		list = err
	}
	for what, err := range map[string]error{"put": put, "get": get, "list": list, "delete": d.Delete(t.Context(), "a/b")} {
		if !errors.Is(err, objstore.ErrNoBucket) {
			t.Errorf("%s without the directory: %v", what, err)
		}
	}
	if _, err := os.Stat(root); err == nil {
		t.Error("it was made again")
	}
}

// TestDirEmptied has writers in folders that others empty, and Delete removes.
func TestDirEmptied(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	d := openDir(t, root)
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for i := range 25 {
				key := fmt.Sprintf("a/b/c/%d-%d", w, i)
				cond := objstore.Condition{Absent: i%2 == 0}
				if _, err := d.Put(t.Context(), key, strings.NewReader(key), cond); err != nil {
					t.Errorf("put: %v", err)
				}
				if data, err := os.ReadFile(filepath.Join(root, key)); string(data) != key {
					t.Errorf("%s holds %q, %v", key, data, err)
				}
				if err := d.Delete(t.Context(), key); err != nil {
					t.Errorf("delete: %v", err)
				}
			}
		})
	}
	wg.Wait()
	if _, err := os.Stat(filepath.Join(root, "a")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("empty folders are left: %v", err)
	}
}

// TestDirFolders: what a directory cannot hold is said, and is no lost race.
func TestDirFolders(t *testing.T) {
	t.Parallel()
	d := openDir(t, t.TempDir())
	for _, key := range []string{"a/b", "c"} {
		if _, err := d.Put(t.Context(), key, strings.NewReader("x"), objstore.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"a", "c/d", "c/d/e"} {
		for _, cond := range []objstore.Condition{{}, {Absent: true}} {
			_, err := d.Put(t.Context(), key, strings.NewReader("x"), cond)
			if err == nil || errors.Is(err, objstore.ErrCondition) || !strings.Contains(err.Error(), "a directory cannot hold both") {
				t.Errorf("put %s, %+v: %v", key, cond, err)
			}
		}
	}
}

// TestDirUnmounted swaps directories under a path, as mounts do.
func TestDirUnmounted(t *testing.T) {
	t.Parallel()
	root, mountPoint, store, copied := filepath.Join(t.TempDir(), "root"), t.TempDir(), t.TempDir(), t.TempDir()
	if err := errors.Join(os.Symlink(mountPoint, root), os.Mkdir(store+"/old", 0o755)); err != nil {
		t.Fatal(err)
	}
	d := openDir(t, root)
	mountAndUse := func(dir string, want error) {
		t.Helper()
		if err := errors.Join(os.Remove(root), os.Symlink(dir, root)); err != nil {
			t.Fatal(err)
		}
		_, put := d.Put(t.Context(), "a/b", strings.NewReader("x"), objstore.Condition{})
		body, _, get := d.Get(t.Context(), "a/b", 0, -1)
		if get == nil {
			body.Close()
		}
		_, list := objstore.SumBytes(t.Context(), d, "a/")
		for what, err := range map[string]error{"put": put, "get": get, "list": list, "delete": d.Delete(t.Context(), "a/c")} {
			if !errors.Is(err, want) || errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("%s: got %v, want %v", what, err, want)
			}
		}
	}
	mountAndUse(store, nil) // later than the process has started
	mountAndUse(mountPoint, objstore.ErrNoBucket)
	if err := errors.Join(os.Mkdir(mountPoint+"/a", 0o755), os.CopyFS(copied, os.DirFS(store))); err != nil {
		t.Fatal(err)
	}
	mountAndUse(mountPoint, objstore.ErrNoBucket) // another process has written there
	mountAndUse(store, nil)
	mountAndUse(copied, nil)
}
