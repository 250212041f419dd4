// SPDX-License-Identifier: Apache-2.0

package checkpoints

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/longtest"
)

// What is measured; the defaults are a test that this program works.
var (
	size    = flag.String("size", "128MiB", "bytes of the tree that is copied, in MiB or GiB")
	rounds  = flag.Int("rounds", 1, "how often each copies it")
	records = flag.Int("files", longtest.Size(500, 2000), "files of the directory with small ones only")
	seconds = flag.Float64("task", 0, "seconds that a task computes, alone and while it is saved; 0: none does")
	s5cmd   = flag.String("s5cmd", "", "path of s5cmd; default: without it")
	rclone  = flag.String("rclone", "", "path of rclone; default: without it")
	write   = flag.String("write", "", "Markdown file that gets the table")
	results = flag.String("results", "", "directory that gets all measurements")
)

func TestMain(m *testing.M) {
	var err error
	switch {
	case len(os.Args) == 5 && os.Args[1] == asCopy:
		err = copyAs(os.Args[2], os.Args[3], os.Args[4])
	case len(os.Args) == 3 && os.Args[1] == asTask:
		err = compute(os.Args[2])
	default:
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// parseSize wants a tree whose shards are large enough for blocks of their own: what a sweep
// shares is measured with them.
func parseSize(text string) (int64, error) {
	for unit, n := range map[string]int64{"MiB": 1 << 20, "GiB": 1 << 30} {
		if number, ok := strings.CutSuffix(text, unit); ok {
			if v, err := strconv.ParseInt(number, 10, 32); err == nil && v*n >= 128<<20 {
				return v * n, nil
			}
		}
	}
	return 0, fmt.Errorf("-size %q: want 128MiB or more, as 2GiB", text)
}

// TestSpeed measures all of it, in an order that needs one tree only. What does not depend
// on the machine (bytes, objects) has to be right; times are written down.
func TestSpeed(t *testing.T) {
	n, err := parseSize(*size)
	if err != nil || *rounds < 1 || *records < 100 {
		t.Fatal("-rounds has to be 1 or more, -files 100 or more: ", err)
	}
	f := newFigures(n)
	server := s3test.Start(t)
	tree := newTree(t, n)
	f.Files = 23 + len(tree.small)
	t.Run("copies", func(t *testing.T) { f.Copies = copies(t, server, tree) })
	t.Run("change", func(t *testing.T) { f.Change = change(t, server, tree) })
	t.Run("sweep", func(t *testing.T) { f.Sweep = sweep(t, server, tree) })
	t.Run("small files", func(t *testing.T) { f.Small = smallFiles(t, server) })
	if *seconds > 0 {
		t.Run("task", func(t *testing.T) { f.Task = besideTask(t, server, tree) })
	}
	if t.Failed() {
		return
	}
	f.end()
	t.Log("\n" + f.table())
	if *write != "" {
		if err := f.publish(*write); err != nil {
			t.Error(err)
		}
	}
	if *results != "" {
		if err := f.save(*results); err != nil {
			t.Error(err)
		}
	}
}

// copied is what a contestant has taken, a value for each round.
type copied struct {
	Name    string `json:"name"`
	Upload  []cost `json:"upload"`
	Restore []cost `json:"restore"`
}

func copies(t *testing.T, server *s3test.Server, tree *tree) []copied {
	all := contestants(t)
	out := make([]copied, len(all))
	want := digest(t, tree.dir)
	back := filepath.Join(t.TempDir(), "back")
	for r := range *rounds {
		for i := range all {
			i = (i + r) % len(all)
			c := all[i]
			out[i].Name = c.name
			name := fmt.Sprintf("%s-%d", c.name, r)
			bucket := server.Bucket(name)
			up := c.run(t, c.upload(bucket, tree.dir))
			down := c.run(t, c.restore(bucket, back))
			if digest(t, back) != want {
				t.Fatalf("what %s has brought back is not the tree", c.name)
			}
			remove(t, back)
			server.Remove(name)
			out[i].Upload, out[i].Restore = append(out[i].Upload, up), append(out[i].Restore, down)
			t.Logf("round %d  %-7s upload %6.2fs (CPU %5.2fs)  restore %6.2fs (CPU %5.2fs)", r+1, c.name, up.Seconds, up.CPUSeconds, down.Seconds, down.CPUSeconds)
		}
	}
	return out
}

// flushPageCache keeps earlier writes out of a time that is published. It also writes out all that other tests
// have written, so it is left out otherwise.
func flushPageCache() {
	if *write != "" || *results != "" {
		syscall.Sync()
	}
}

func remove(tb testing.TB, dir string) {
	tb.Helper()
	if err := os.RemoveAll(dir); err != nil {
		tb.Fatal(err)
	}
}
