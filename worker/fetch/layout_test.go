// SPDX-License-Identifier: Apache-2.0

package fetch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/volley-batch/volley/internal/dataset/remote"
)

func TestWhichObjectsShareADirectory(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 300)
	for _, want := range []string{ // a bar parts directories
		"a.jpg b.jpg c.JPG",
		"a.jpg | a.png b.png | c.jpg",
		"cat/1.jpg cat/2.jpg | dog/3.jpg",
		"a | a/b a/c | b",
		"A.jpg | a.jpg b.jpg",
		"A.jpg B.jpg | a.jpg",
		"e\u0301.jpg | é.jpg",
		"b.jpg | a.jpg | a.jpg",
		"a\x01.jpg | a_.jpg",
		long + "1.jpg | " + long + "2.jpg",
		"a.jpg | large.jpg | m.jpg n.jpg",
	} {
		keys := strings.Fields(strings.ReplaceAll(want, "|", ""))
		l := &layout{key: new(nameKey), source: &Source{SharesDirs: true, Object: func(record uint64) (o remote.Object) {
			if record < uint64(len(keys)) {
				o = remote.Object{URL: "s3://data/" + keys[record], Size: maxSharingSize}
			}
			if strings.Contains(o.URL, "large") {
				o.Size++
			}
			return o
		}}}
		var got, paths []string
		files := map[string]int{}
		for record, key := range keys {
			at := l.locate(uint64(record), "s3://data/"+key)
			if files[at.dir]++; files[at.dir] == 1 && record > 0 {
				got = append(got, "|")
			}
			got, paths = append(got, key), append(paths, at.path())
		}
		if strings.Join(got, " ") != want || !slices.IsSorted(paths) {
			t.Errorf("got %q, want %q; the paths are %q", got, want, paths)
		}
		for record := range keys {
			if at := l.locate(uint64(record), ""); at.shared != (files[at.dir] > 1) {
				t.Errorf("%q: record %d is one of %d in %+v", want, record, files[at.dir], at)
			}
		}
	}
}

func sharingSource(b *bucket) Source {
	source := b.source()
	source.SharesDirs, source.Object = true, func(record uint64) remote.Object {
		return remote.Object{URL: fmt.Sprintf("s3://data/in/%09d.jpg", record), Key: fmt.Sprint(record), Size: 10}
	}
	return source
}

func TestDirectoriesEndWithBlocks(t *testing.T) {
	t.Parallel()
	l := &layout{source: new(sharingSource(&bucket{}))}
	far := uint64(len(l.blocks)) * blockRecords // has the same place in the cache as 0
	for _, c := range [][2]uint64{{63, 0}, {64, 64}, {far + 5, far}, {0, 0}, {127, 64}} {
		if first, shared := l.firstOfDir(c[0]); first != c[1] || !shared {
			t.Errorf("record %d lies with %d (shared: %v), want %d", c[0], first, shared, c[1])
		}
	}
}

// wantNames checks the names beside the file of record 0 when all is at rest.
func wantNames(t *testing.T, j *Job, want string) {
	t.Helper()
	synctest.Wait()
	entries, _ := os.ReadDir(filepath.Dir(j.Path(0)))
	var got []string
	for _, e := range entries {
		got = append(got, strings.TrimPrefix(e.Name(), "00000000"))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("the directory has %q, want %q", got, want)
	}
}

func TestSharedDirectoryGoesWithItsLastFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &bucket{}
		_, j := open(t, t.TempDir(), nil, Limits{}, b)
		j.source = sharingSource(b)
		first, second := j.Claim(run(0, 2)), j.Claim(run(2, 1))
		await(t, first, run(0, 2))
		wantNames(t, j, "0.jpg 1.jpg 2.jpg")
		// The program writes beside its input: over one that is fetched, and where one will be.
		for _, path := range []string{j.Path(0) + ".out", j.Path(2), j.Path(3)} {
			if err := os.WriteFile(path, []byte("other"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		await(t, second, run(2, 2))
		for record := range uint64(4) {
			if got, err := os.ReadFile(j.Path(record)); string(got) != fmt.Sprintf("%10d", record) {
				t.Errorf("record %d has %q, %v", record, got, err)
			}
		}
		first.Close()
		wantNames(t, j, "0.jpg.out 2.jpg 3.jpg")
		if err := os.RemoveAll(filepath.Dir(j.Path(0))); err != nil {
			t.Fatal(err)
		}
		second.NextProcess()
		await(t, second, run(2, 2))
		wantNames(t, j, "2.jpg 3.jpg")
		second.Close()
		wantOnDisk(t, j)
	})
}

func TestSharedDirectoryAfterACrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s, j := open(t, dir, nil, Limits{}, &bucket{})
		j.source = sharingSource(&bucket{})
		await(t, j.Claim(run(0, 3)), run(0, 3))
		path := j.Path(2)
		if err := errors.Join(s.Close(true), os.Truncate(j.Path(1), 3)); err != nil {
			t.Fatal(err)
		}
		b := &bucket{}
		s, j = open(t, dir, []uint64{7}, Limits{}, b)
		j.source = sharingSource(b)
		c := j.Claim(run(0, 2))
		await(t, c, run(0, 2))
		if earlier := s.EarlierPaths(7, j.source)(2); earlier != path || b.downloads != 1 {
			t.Errorf("%s has become %s, with %d downloads for one incomplete file", path, earlier, b.downloads)
		}
		c.Close()
		wantNames(t, j, "2.jpg") // an adopted task may have it
	})
}
