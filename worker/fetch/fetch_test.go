// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/sharding"
)

// bucket has for each record an object of 10 bytes.
type bucket struct {
	mu        sync.Mutex
	downloads int
	errs      map[uint64]error
	hangs     uint64 // the record whose download does not end; 0: none
}

func (b *bucket) source() Source {
	return Source{
		Object: func(record uint64) remote.Object {
			return remote.Object{URL: fmt.Sprintf("s3://data/%d/a b.jpg", record), Size: 10}
		},
		WriteFile: func(ctx context.Context, record uint64, w *os.File) error {
			b.mu.Lock()
			b.downloads++
			err := b.errs[record]
			b.mu.Unlock()
			if record != 0 && record == b.hangs {
				<-ctx.Done()
				return ctx.Err()
			}
			if err == nil {
				_, err = fmt.Fprintf(w, "%10d", record)
			}
			return err
		},
	}
}

func open(t *testing.T, dir string, running []uint64, limits Limits, b *bucket) (*Store, *Job) {
	t.Helper()
	s, err := Open(dir, running, limits, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close(true) })
	j, err := s.NewJob(7, b.source())
	if err != nil {
		t.Fatal(err)
	}
	return s, j
}

func run(first, count uint64) []sharding.Run { return []sharding.Run{{First: first, Count: count}} }

func await(t *testing.T, c *Claim, records []sharding.Run) {
	t.Helper()
	if err := c.Await(records, nil, func(record uint64, err error) { t.Errorf("record %d: %v", record, err) }); err != nil {
		t.Fatal(err)
	}
}

// wantOnDisk checks which records have a file when all is at rest and the trash is empty, and the files.
func wantOnDisk(t *testing.T, j *Job, want ...uint64) {
	t.Helper()
	j.store.mu.Lock()
	j.store.startRemoval()
	j.store.mu.Unlock()
	synctest.Wait()
	entries, _ := os.ReadDir(j.dir)
	if len(entries) > 3*len(want) {
		t.Errorf("%d directories for %d files", len(entries), len(want))
	}
	var got []uint64
	for _, e := range entries {
		if _, spare := j.spareDirs.paths[filepath.Join(j.dir, e.Name())]; spare {
			continue
		}
		number, _, _ := strings.Cut(e.Name(), "-")
		record, _ := strconv.ParseUint(number, 10, 64)
		got = append(got, record)
		if content, err := os.ReadFile(j.Path(record)); err != nil || strings.TrimSpace(string(content)) != strconv.FormatUint(record, 10) {
			t.Errorf("record %d has %q, %v", record, content, err)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("on disk are %v, want %v", got, want)
	}
}

func TestAheadWithinLimits(t *testing.T) {
	t.Parallel()
	for _, limits := range []Limits{{Bytes: 35}, {Objects: 3}} {
		synctest.Test(t, func(t *testing.T) {
			b := &bucket{}
			_, j := open(t, t.TempDir(), nil, limits, b)
			c := j.Claim(run(0, 7))
			j.Expect(run(7, 3))
			wantOnDisk(t, j, 0, 1, 2)
			await(t, c, run(0, 2))
			wantOnDisk(t, j, 0, 1, 2, 3, 4)
			await(t, c, run(2, 4)) // more than the limit
			wantOnDisk(t, j, 0, 1, 2, 3, 4, 5, 6, 7, 8)
			c.Close()
			wantOnDisk(t, j, 7, 8, 9)
			c = j.Claim(run(7, 1))
			j.Expect(run(8, 1)) // another worker has got record 9
			wantOnDisk(t, j, 7, 8)
			c.Close()
			j.Expect(nil)
			if wantOnDisk(t, j); b.downloads != 10 {
				t.Errorf("%d downloads of 10 objects", b.downloads)
			}
		})
	}
}

// TestFilesFarAheadAreParked: they need no directories, and reach their paths or go like the others.
func TestFilesFarAheadAreParked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const near, parked = 2 * streamingAhead, 5
		b := &bucket{errs: map[uint64]error{near + 1: remote.ErrVanished}}
		_, j := open(t, t.TempDir(), nil, Limits{}, b)
		wantParked := func(want int) {
			t.Helper()
			synctest.Wait()
			if got, _ := filepath.Glob(j.dir + "/*.parked"); len(got) != want {
				t.Errorf("parked are %v, want %d", got, want)
			}
		}
		j.Expect(run(0, near+parked))
		wantParked(parked)
		var failed []uint64
		var both sync.WaitGroup
		first, second := j.Claim(run(near, 3)), j.Claim(run(near+2, 1))
		both.Go(func() { await(t, second, run(near+2, 1)) })
		err := first.Await(run(near, 3), nil, func(record uint64, _ error) { failed = append(failed, record) })
		if both.Wait(); err != nil || !slices.Equal(failed, []uint64{near + 1}) {
			t.Errorf("failed: %v, %v", failed, err)
		}
		j.Expect(nil)
		first.Release(near + 1)
		j.Claim(run(near, 1))
		first.Close()
		wantParked(0)
		if wantOnDisk(t, j, near, near+2); b.downloads != near+parked {
			t.Errorf("%d downloads of %d objects", b.downloads, near+parked)
		}
	})
}

// TestFewerAheadWhenStreaming: a running task gets all its files, later ones only when half of those ahead are used.
func TestFewerAheadWhenStreaming(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &bucket{}
		_, j := open(t, t.TempDir(), nil, Limits{}, b)
		wantDownloads := func(want int) {
			t.Helper()
			if synctest.Wait(); b.downloads != want {
				t.Errorf("%d downloads, want %d", b.downloads, want)
			}
		}
		c := j.Claim(run(0, 1))
		await(t, c, run(0, 1))
		c.Release(0)
		c.Close()
		const size = streamingAhead + 10
		c = j.Claim(run(1, size))
		j.Expect(run(1+size, 10*size))
		wantDownloads(1 + size)
		await(t, c, run(1, size-streamingAhead/2-1))
		wantDownloads(1 + size)
		await(t, c, run(size-streamingAhead/2, 1))
		wantDownloads(1 + size + streamingAhead/2)
	})
}

func TestRecordComesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, j := open(t, t.TempDir(), nil, Limits{}, &bucket{})
		for range 50 {
			j.Claim(run(0, 2)).Close()
		}
		first, second := j.Claim(run(0, 2)), j.Claim(run(1, 1))
		await(t, first, run(0, 2))
		if err := os.WriteFile(j.Path(0)+".out", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		first.Close()
		wantOnDisk(t, j, 1)
		second.Close()
		wantOnDisk(t, j)
	})
}

func TestReleasedFilesAreRemovedTogether(t *testing.T) {
	t.Parallel()
	for size, together := range map[int64]uint64{10: maxReleasedFiles, maxReleasedBytes / 2: 2, maxReleasedBytes: 1} {
		synctest.Test(t, func(t *testing.T) {
			_, j := open(t, t.TempDir(), nil, Limits{}, &bucket{})
			j.source.Object = func(uint64) remote.Object { return remote.Object{URL: "s3://data/a", Size: size} }
			wantFiles := func(want uint64) {
				t.Helper()
				synctest.Wait()
				if got, _ := filepath.Glob(j.dir + "/*/a"); uint64(len(got)) != want {
					t.Errorf("%d files of %d bytes, want %d", len(got), size, want)
				}
			}
			c := j.Claim(run(0, together+1))
			await(t, c, run(0, together+1))
			for record := range together - 1 {
				c.Release(record)
			}
			wantFiles(together + 1)
			c.Release(together - 1)
			wantFiles(1)
			c.Release(together)
			await(t, c, run(together, 1)) // it is wanted again, so the next releases must not take it along
			for record := range together {
				c.Release(record)
			}
			wantFiles(1)
			c.Release(together)
			c.Close()
			wantFiles(0)
		})
	}
}

// TestDirectoryIsReused: whatever a task has done to it, the next file is alone in a directory for all users.
func TestDirectoryIsReused(t *testing.T) {
	t.Parallel()
	elsewhere := t.TempDir()
	nothing := func(string) error { return nil }
	for name, c := range map[string]struct {
		before, after func(path string) error // the file is released
		next          uint64
		spare         int
	}{
		"untouched":    {nothing, nothing, 2, 1},
		"same record":  {nothing, nothing, 0, 1},
		"file removed": {os.Remove, nothing, 2, 0},
		"file beside":  {func(path string) error { return os.WriteFile(path+".out", nil, 0o600) }, nothing, 2, 0},
		"file above":   {func(path string) error { return os.WriteFile(filepath.Dir(path)+".out", nil, 0o600) }, nothing, 2, 0},
		"closed":       {func(path string) error { return os.Chmod(filepath.Dir(path), 0o700) }, nothing, 2, 0},
		"written late": {nothing, func(path string) error { return os.WriteFile(path, []byte("ten bytes!"), 0o600) }, 2, 1},
		"removed late": {nothing, func(path string) error { return os.Remove(filepath.Dir(path)) }, 2, 1},
		"moved and link": {func(path string) error {
			return errors.Join(os.Rename(filepath.Dir(path), elsewhere+"/moved"), os.Symlink(elsewhere+"/moved", filepath.Dir(path)))
		}, nothing, 2, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, j := open(t, t.TempDir(), nil, Limits{}, &bucket{})
			first := j.Claim(run(0, 1))
			await(t, first, run(0, 1))
			await(t, j.Claim(run(1, 1)), run(1, 1))
			err := c.before(j.Path(0))
			first.Close()
			wantOnDisk(t, j, 1)
			if err = errors.Join(err, c.after(j.Path(0))); err != nil || len(j.spareDirs.paths) != c.spare {
				t.Fatalf("%s: %d spare directories, %v", name, len(j.spareDirs.paths), err)
			}
			await(t, j.Claim(run(c.next, 1)), run(c.next, 1))
			wantOnDisk(t, j, min(1, c.next), max(1, c.next))
			dir := filepath.Dir(j.Path(c.next))
			entries, _ := os.ReadDir(dir)
			info, err := os.Lstat(dir)
			if err != nil || info.Mode() != os.ModeDir|fileDirMode || len(entries) != 1 || len(j.spareDirs.paths) > 0 {
				t.Errorf("%s: %v has %v, %v; spare are %v", name, info, entries, err, j.spareDirs.paths)
			}
		})
	}
}

func TestChangedFilesAreFetchedAgain(t *testing.T) {
	t.Parallel()
	for _, sameClaim := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := &bucket{}
			_, j := open(t, t.TempDir(), nil, Limits{}, b)
			c := j.Claim(run(0, 5))
			await(t, c, run(0, 5))
			const other = "ten bytes!"
			if err := errors.Join(
				os.Remove(j.Path(0)),
				os.Truncate(j.Path(1), 3),
				os.WriteFile(j.Path(2)+"~", []byte(other), 0o600), os.Rename(j.Path(2)+"~", j.Path(2)),
				os.WriteFile(j.Path(3), []byte(other), 0o600), os.Chtimes(j.Path(3), time.Time{}, time.Unix(1, 0)),
			); err != nil {
				t.Fatal(err)
			}
			if await(t, c, run(0, 5)); b.downloads != 5 {
				t.Errorf("%d downloads for one process", b.downloads)
			}
			if sameClaim {
				c.NextProcess()
			} else {
				c = j.Claim(run(0, 5))
			}
			await(t, c, run(0, 5))
			if wantOnDisk(t, j, 0, 1, 2, 3, 4); b.downloads != 9 {
				t.Errorf("%d downloads, want 5 and 4", b.downloads)
			}
		})
	}
}

// TestNextProcessGetsCleanDirectory: it must not find what an earlier one has half written.
func TestNextProcessGetsCleanDirectory(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(path string) error{
		"file beside":   func(path string) error { return os.WriteFile(path+".txt", nil, 0o600) },
		"hidden file":   func(path string) error { return os.WriteFile(filepath.Dir(path)+"/.lock", nil, 0o600) },
		"folder beside": func(path string) error { return os.Mkdir(path+".d", 0o700) },
		"file above":    func(path string) error { return os.WriteFile(filepath.Dir(path)+".txt", nil, 0o600) },
		"read-only":     func(path string) error { return os.Chmod(filepath.Dir(path), 0o555) },
	} {
		for _, sameClaim := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				b := &bucket{}
				_, j := open(t, t.TempDir(), nil, Limits{}, b)
				c := j.Claim(run(0, 2))
				await(t, c, run(0, 2))
				if err := leave(j.Path(0)); err != nil {
					t.Fatal(err)
				}
				if sameClaim {
					c.NextProcess()
				} else {
					c = j.Claim(run(0, 2))
				}
				await(t, c, run(0, 2))
				if wantOnDisk(t, j, 0, 1); b.downloads != 3 {
					t.Errorf("%s: %d downloads, want 2 and 1", name, b.downloads)
				}
				wantAlone(t, j.Path(0))
			})
		}
	}
}

func TestLostOutputIsToldOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		write func(path string) error
		want  string
	}{
		"nothing":       {func(string) error { return nil }, ""},
		"input removed": {os.Remove, ""},
		"beside":        {func(path string) error { return os.WriteFile(path+".gz", nil, 0o600) }, "a b.jpg.gz"},
		"in its place":  {func(path string) error { return os.Rename(path, path+".gz") }, "a b.jpg.gz"},
		"above":         {func(path string) error { return os.WriteFile(filepath.Dir(path)+".tar", nil, 0o600) }, "0.tar"},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, j := open(t, t.TempDir(), nil, Limits{}, &bucket{})
			for record, want := range []string{c.want, ""} {
				task := j.Claim(run(uint64(record), 1))
				await(t, task, run(uint64(record), 1))
				if err := c.write(j.Path(uint64(record))); err != nil {
					t.Fatal(err)
				}
				if got := task.TakeLostOutput(); got != want {
					t.Errorf("%s: task %d is told %q, want %q", name, record, got, want)
				}
				task.Close()
			}
			wantOnDisk(t, j)
		})
	}
}

// wantAlone checks that the directory of a record of a bucket has only its folder and its file.
func wantAlone(t *testing.T, path string) {
	t.Helper()
	for range 2 {
		path = filepath.Dir(path)
		if entries, err := os.ReadDir(path); len(entries) != 1 {
			t.Errorf("%s has %v, %v", path, entries, err)
		}
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		denied := errors.New("access denied")
		b := &bucket{errs: map[uint64]error{1: remote.ErrVanished, 2: remote.ErrChanged, 4: denied}, hangs: 5}
		_, j := open(t, t.TempDir(), nil, Limits{}, b)
		c := j.Claim(run(0, 6))
		var failed []uint64
		fail := func(record uint64, _ error) { failed = append(failed, record) }
		if err := c.Await(run(0, 4), nil, fail); err != nil || !slices.Equal(failed, []uint64{1, 2}) {
			t.Errorf("failed: %v, %v", failed, err)
		}
		if err := c.Await(run(4, 1), nil, fail); !errors.Is(err, denied) {
			t.Errorf("got %v", err)
		}
		b.mu.Lock()
		clear(b.errs)
		b.mu.Unlock()
		await(t, c, run(4, 1))
		stop := make(chan struct{})
		close(stop)
		if err := c.Await(run(5, 1), stop, fail); !errors.Is(err, ErrStopped) {
			t.Errorf("got %v", err)
		}
		if err := j.Close(); err != nil {
			t.Error(err)
		}
		c.Close()
		wantOnDisk(t, j)
	})
}

func TestAfterACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s, j := open(t, dir, nil, Limits{}, &bucket{})
		await(t, j.Claim(run(0, 2)), run(0, 2))
		path := j.Path(0)
		if err := s.Close(true); err != nil {
			t.Fatal(err)
		}
		// Its process has changed one file, but not its size, and is still working beside the other.
		if err := errors.Join(os.WriteFile(j.Path(1), []byte("ten bytes!"), 0o600), os.Rename(path, path+".gz")); err != nil {
			t.Fatal(err)
		}
		b := &bucket{}
		s, j = open(t, dir, []uint64{7}, Limits{}, b) // its task still runs
		adopted := j.Claim(run(0, 2))
		j.RemoveUnclaimed()
		synctest.Wait()
		if _, err := os.Lstat(path + ".gz"); err != nil || b.downloads != 0 {
			t.Errorf("%d downloads while the adopted process runs: %v", b.downloads, err)
		}
		adopted.NextProcess()
		await(t, adopted, run(0, 2))
		if wantOnDisk(t, j, 0, 1); j.Path(0) != path {
			t.Errorf("%s has become %s", path, j.Path(0))
		}
		wantAlone(t, path)
		if err := s.Close(true); err != nil {
			t.Fatal(err)
		}
		s, j = open(t, dir, nil, Limits{}, &bucket{})
		wantOnDisk(t, j)
		if earlier := s.EarlierPaths(7)(0, "s3://data/0/a b.jpg"); earlier != path || filepath.Base(path) != "a b.jpg" {
			t.Errorf("the paths are %s and %s", path, earlier)
		}
	})
}

// TestUnclaimedFilesGoAfterACrash: this worker may never get their records again.
func TestUnclaimedFilesGoAfterACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s, j := open(t, dir, nil, Limits{}, &bucket{})
		j.Expect(run(0, 2*streamingAhead+5)) // the last are parked
		synctest.Wait()
		if err := s.Close(true); err != nil {
			t.Fatal(err)
		}
		_, j = open(t, dir, []uint64{7}, Limits{}, &bucket{})
		adopted := j.Claim(run(3, 2))
		j.RemoveUnclaimed()
		wantOnDisk(t, j, 3, 4)
		adopted.Close()
		wantOnDisk(t, j)
	})
}

// TestPathsKeepFoldersAndOrder passes one spare directory on from key to key.
func TestPathsKeepFoldersAndOrder(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 200)
	keys := [][2]string{ // and the path below the record's directory
		{"in/cat/1.jpg", "in/cat/1.jpg"},
		{"in/cat/2.jpg", "in/cat/2.jpg"},
		{"in/dog/1.jpg", "in/dog/1.jpg"},
		{"out/dog/1.jpg", "out/dog/1.jpg"},
		{"out/dog", "out/dog"},
		{"out", "out"},
		{"out/a/b/c", "out/a/b/c"},
		{"../../x", "_../_../x"},
		{"/a//./b\n/x", "_/a/_/_./b_/x"},
		{"a/" + long + "/" + long + "/" + long + "/x", long + "/" + long + "/x"},
		{"z", "z"},
	}
	synctest.Test(t, func(t *testing.T) {
		_, j := open(t, t.TempDir(), nil, Limits{}, &bucket{})
		j.source.Object = func(record uint64) remote.Object {
			return remote.Object{URL: "s3://data/" + keys[record%uint64(len(keys))][0]}
		}
		await(t, j.Claim(run(99, 1)), run(99, 1)) // a job without files keeps no directory
		var paths []string
		for i, key := range keys {
			c := j.Claim(run(uint64(i), 1))
			await(t, c, run(uint64(i), 1))
			paths = append(paths, j.Path(uint64(i)))
			_, got, _ := strings.Cut(strings.TrimPrefix(paths[i], j.dir+"/"), "/")
			if info, err := os.Lstat(paths[i]); got != key[1] || err != nil || !info.Mode().IsRegular() {
				t.Errorf("%q is at %q, want %q: %v", key[0], got, key[1], err)
			}
			c.Close()
			if synctest.Wait(); len(j.spareDirs.paths) != 1 {
				t.Errorf("after %q the spare directories are %v", key[0], j.spareDirs.paths)
			}
		}
		if !slices.IsSorted(paths) {
			t.Errorf("not in order: %q", paths)
		}
	})
}

func TestFileName(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]string{
		"a/../../猫 1.tar.gz":              "猫 1.tar.gz",
		"a/..":                            "_..",
		"a/":                              "_",
		"a\nb\x00.jpg":                    "a_b_.jpg",
		strings.Repeat("é", 200) + ".jpg": strings.Repeat("é", 125) + ".jpg",
	} {
		if got := fileName("s3://data/" + key); got != want {
			t.Errorf("%q: got %q, want %q", key, got, want)
		}
	}
}

func TestRecordsWithSeveralFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &bucket{errs: map[uint64]error{5: &OwnError{errors.New("404")}}}
		s, _ := open(t, t.TempDir(), nil, Limits{}, b)
		source := b.source()
		source.FilesPerRecord = 2
		source.Object = func(number uint64) remote.Object {
			if number == 3 { // an empty cell
				return remote.Object{}
			}
			return b.source().Object(number)
		}
		j, err := s.NewJob(8, source)
		if err != nil {
			t.Fatal(err)
		}
		c := j.Claim(run(0, 2))
		await(t, c, run(0, 2))
		wantOnDisk(t, j, 0, 1, 2)
		var failures []string
		err = c.Await(run(2, 1), nil, func(record uint64, err error) { failures = append(failures, fmt.Sprint(record, " ", ObjectError(err))) })
		if err != nil || fmt.Sprint(failures) != "[2 404]" {
			t.Errorf("got %v, %v", failures, err)
		}
		c.Close()
		wantOnDisk(t, j)
	})
}

func TestWaitingJobLeavesDownloadsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &bucket{}
		s, other := open(t, t.TempDir(), nil, Limits{}, b)
		source := b.source()
		source.HasWebFiles = true
		source.WriteFile = func(ctx context.Context, _ uint64, _ *os.File) error {
			<-ctx.Done()
			return ctx.Err()
		}
		j, err := s.NewJob(8, source)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = j.Claim(nil).Await(run(0, 2*maxDownloads), nil, nil) }()
		synctest.Wait()
		await(t, other.Claim(nil), run(0, 1))
	})
}
