// SPDX-License-Identifier: Apache-2.0

package netfs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestStatAllAsksOnlyServers(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	names := []string{"local/a", "nfs/a", "local/b", "nfs/gone", "nfs/b"}
	for _, name := range slices.Delete(slices.Clone(names), 3, 4) {
		write(t, root+"/"+name, "new")
	}
	sizes := make([]int64, len(names))
	tests := 0
	statAll(len(names), func(i int) string { return root + "/" + names[i] }, func(i int, info fs.FileInfo) { sizes[i] = info.Size() }, func(path string) bool {
		tests++
		return strings.HasPrefix(path, root+"/nfs/")
	})
	if diff := cmp.Diff([]int64{0, 3, 0, 0, 3}, sizes); diff != "" || tests != 2 {
		t.Errorf("after %d tests of the file system: %s", tests, diff)
	}
}

func TestRenew(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		isOnNetwork, isGone bool
		want                int64
	}{
		"on a server":     {isOnNetwork: true, want: 6},
		"on a local disk": {want: 3},
		"gone":            {isOnNetwork: true, isGone: true, want: 3},
	} {
		path := t.TempDir() + "/data"
		write(t, path, "old")
		stale, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		write(t, path, "edited")
		if tt.isGone {
			path += "-gone"
		}
		device := uint64(stale.Sys().(*syscall.Stat_t).Dev) //nolint:unconvert // the type differs between systems
		r := Refresher{isOnNetwork: map[uint64]bool{device: tt.isOnNetwork}, folders: map[string]bool{}}
		if got := r.Renew(path, stale).Size(); got != tt.want {
			t.Errorf("%s: size %d, want %d", name, got, tt.want)
		}
	}
}

func TestReadNames(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	var want []string
	for i := range 20 {
		want = append(want, fmt.Sprintf(".%0200d", i))
		write(t, root+"/"+want[i], "")
	}
	for path, want := range map[string][]string{root: want, root + "/" + want[0]: nil} {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		got, err := ReadNames(f)
		_ = f.Close()
		slices.Sort(got)
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: %d names, %v", path, len(got), err)
		}
	}
}
