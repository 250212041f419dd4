// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	"github.com/volley-batch/volley/internal/testing/longtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// fakeFileMap is a map whose rows each have a file.
type fakeFileMap struct {
	*fakeMap
	folder string
}

func newFakeFileMap(t *testing.T) fakeFileMap {
	dir := t.TempDir()
	return fakeFileMap{newFakeMap(t, filepath.Join(dir, "table")), filepath.Join(dir, "thumbs")}
}

func (m fakeFileMap) table() *volleyv1.ResultTable {
	return &volleyv1.ResultTable{To: m.to, FolderId: fmt.Sprintf("%d-A", 1000+m.job), FileFolders: []string{m.folder}}
}

func (m fakeFileMap) fileOptions() PublisherOptions {
	o := m.options()
	o.FolderID = m.table().GetFolderId()
	o.FileFolders = rowfiles.FoldersOf(&volleyv1.JobSpec{Results: m.table()})
	return o
}

// runTask takes the file of each record as NAME=CONTENT, and does what a worker does.
func (m fakeFileMap) runTask(byDigest bool, named map[uint64]string) {
	records := slices.Sorted(maps.Keys(named))
	runTask[int32](m.fakeMap, byDigest, records...)
	var archive bytes.Buffer
	for row, record := range records {
		name, content, _ := strings.Cut(named[record], "=")
		fmt.Fprintf(&archive, "{\"row\": %d, \"path\": %q, \"size\": %d}\n%s", row, m.folder+"/"+name, len(content), content)
	}
	writer := rowfiles.Writer{Folders: m.fileOptions().FileFolders}
	files, err := rowfiles.ReadArchive(sectionOf(archive.Bytes()), uint64(len(records)), writer.Folders)
	m.must(err)
	m.must(writer.WriteObjects(m.Context(), files))
	if !byDigest {
		m.must(AnnounceFiles(m.Context(), m.table(), m.job, m.lastPart, files))
		m.must(writer.WriteLocal(m.Context(), files))
		return
	}
	digest := fmt.Sprint(m.lastPart)
	whole, err := rowfiles.Attach(sectionOf(m.stored[digest]), files)
	m.must(err)
	m.stored[digest], err = io.ReadAll(whole)
	m.must(err)
}

func sectionOf(content []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content)))
}

func (m fakeFileMap) finishFiles() error { return m.newPublisher(m.fileOptions()).Finish(m.Context()) }

// wantLost checks which records the next job would compute again.
func (m fakeFileMap) wantLost(want ...uint64) {
	m.Helper()
	opened, err := Inspect(m.Context(), m.fileOptions().Options)
	m.must(err)
	var lost []uint64
	for _, record := range slices.Sorted(maps.Keys(m.receipts)) {
		if at := m.receipts[record]; !opened.Inventory.HasRows(at.part, sharding.Run{First: at.row, Count: 1}) {
			lost = append(lost, record)
		}
	}
	table, _ := m.readTable()
	if !slices.Equal(lost, want) || opened.Inventory.PublishedRows() != uint64(len(table)) {
		m.Fatalf("the records %v are lost, want %v; %d rows are counted", lost, want, opened.Inventory.PublishedRows())
	}
}

func (m fakeFileMap) wantContent(name, want string) {
	m.Helper()
	if got := string(m.readFile(destination.Join(m.folder, name))); got != want {
		m.Fatalf("%s has %q, want %q", name, got, want)
	}
}

func (m fakeFileMap) wantLists(want int) {
	m.Helper()
	if found, err := openListFolder(m.Context(), m.to); err != nil || len(found.lists) != want {
		m.Fatalf("the lists are %v, want %d: %v", found.lists, want, err)
	}
}

// runKilledTask leaves files and their list, but no part.
func (m fakeFileMap) runKilledTask(named map[uint64]string) {
	before := maps.Clone(m.receipts)
	m.runTask(false, named)
	m.receipts = before
	m.must(destination.Remove(m.Context(), StagedPath(m.to, m.job, m.lastPart)))
}

func (m fakeFileMap) checkDeletedAndReplacedFiles() {
	m.runKilledTask(map[uint64]string{0: "a=lost attempt"})
	m.runTask(false, map[uint64]string{0: "a=1", 1: "b=1", 2: "c d/é+=1", 3: "d=1"})
	m.must(m.finishFiles())
	m.wantLost()
	m.wantLists(1)
	m.must(destination.Remove(m.Context(), m.folder+"/b"))
	m.writeFile(m.folder+"/d", []byte("retouched"))
	m.wantLost(1)

	m.job++
	m.runKilledTask(map[uint64]string{0: "a=2", 2: "c d/é+=1"})
	m.job++
	m.wantLost(0, 1)
}

func TestListStaysWhileItTellsOfAReplacedFile(t *testing.T) {
	t.Parallel()
	m := newFakeFileMap(t)
	m.checkDeletedAndReplacedFiles()
	mine := destination.Join(m.to, fileListFolder+"/my.list")
	m.writeFile(mine, nil)
	m.must(m.finishFiles()) // as a job that adds other records
	m.wantLost(0, 1)
	m.wantLists(2)
	m.readFile(mine)

	m.writeFile(fileList{2, 1001}.pathIn(m.to), []byte("damaged"))
	m.wantLost(0, 1, 2, 3)
}

//test:system
func TestFilesOfRowsInS3(t *testing.T) {
	server := s3test.Start(t)
	server.Bucket("lab")
	server.Setenv()
	fakeFileMap{newFakeMap(t, "s3://lab/table"), "s3://lab/thumbs"}.checkDeletedAndReplacedFiles()

	m := fakeFileMap{newFakeMap(t, t.TempDir()), "s3://lab/masks"}
	m.runTask(true, map[uint64]string{0: "a=1", 1: "b=1"})
	m.must(m.finishFiles())
	m.wantLost()
	before := maps.Clone(m.receipts)
	m.job++
	m.runTask(true, map[uint64]string{1: "b=of a job whose parts never arrive"})
	m.receipts = before
	m.wantLost(1)
}

func TestRowsThatShareAPathNeedOneContent(t *testing.T) {
	t.Parallel()
	m := newFakeFileMap(t)
	m.runTask(false, map[uint64]string{0: "a=cat", 1: "blank=", 2: "b=cat"})
	m.runTask(true, map[uint64]string{3: "a=dog", 4: "blank="})
	m.wantError(m.finishFiles(), "different contents for "+m.folder+"/a: ")
	m.wantLost(0, 3)
}

func TestRowEntersTheTableAfterTheFilesThatItsPartBrings(t *testing.T) {
	t.Parallel()
	m := newFakeFileMap(t)
	m.runTask(true, map[uint64]string{0: "0=old", 1: "1=new"})
	m.job++
	m.runTask(false, map[uint64]string{0: "0=new"})
	m.runTask(true, map[uint64]string{2: "2=new"})
	err := errKilled
	for steps := int64(1); err != nil; steps++ {
		var taken atomic.Int64
		o := m.fileOptions()
		o.CheckLease = func(context.Context) error {
			if taken.Add(1) > steps {
				return errKilled
			}
			return nil
		}
		err = m.newPublisher(o).Finish(t.Context())
		if !errors.Is(err, errKilled) {
			m.must(err)
		}
		table, _ := m.readTable()
		for record := range table {
			m.wantContent(fmt.Sprint(record), "new")
		}
	}
	m.wantWholeTable()
	m.wantLost()
	for _, f := range m.listFiles() {
		if bytes.Contains(m.readFile(f.path), []byte("volley:files")) {
			t.Errorf("%s still has its files", f.path)
		}
	}
}

func TestOlderJobLeavesTheFilesOfANewerOne(t *testing.T) {
	t.Parallel()
	m := newFakeFileMap(t)
	m.must(writeNote(t.Context(), m.to, publisherFile, publisherNote{Job: 2, SubmittedAt: 1002}))
	m.wantError(AnnounceFiles(t.Context(), m.table(), 1, 1, nil), "the newer job 2")
}

func TestPathSorterGroupsWhatItHasSpilled(t *testing.T) {
	t.Parallel()
	const paths = 3000
	var s pathSorter
	defer s.close()
	for n := range uint32(3 * paths) {
		if err := s.add(fileClaim{path: uint64(n%paths) * pathBuckets / 2, row: n}); err != nil {
			t.Fatal(err)
		}
	}
	groups := 0
	err := s.eachPath(func(claims []fileClaim) {
		groups++
		if len(claims) != 3 || claims[0].row%paths != claims[2].row%paths {
			t.Fatal(claims)
		}
	})
	if err != nil || groups != paths || s.spill == nil {
		t.Error(groups, err)
	}
}

// countRequests starts an S3 server with the bucket lab, and returns how many requests it has had.
func countRequests(t *testing.T) *atomic.Int64 {
	t.Helper()
	server := s3test.Start(t)
	server.Bucket("lab")
	server.Setenv()
	target, err := url.Parse(server.Endpoint())
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	t.Setenv("AWS_ENDPOINT_URL_S3", front.URL)
	return &requests
}

// addParts runs a job that adds so many parts, each with one row and its file.
func (m fakeFileMap) addParts(count int) {
	m.job++
	_, err := Open(m.Context(), m.fileOptions().Options)
	m.must(err)
	for range count {
		record := uint64(len(m.receipts))
		m.runTask(false, map[uint64]string{record: fmt.Sprint(record, "=1")})
	}
	m.must(m.finishFiles())
}

//test:system
func TestRequestsDoNotGrowWithTheFilesOfRows(t *testing.T) {
	requests := countRequests(t)
	m := fakeFileMap{newFakeMap(t, "s3://lab/table"), "s3://lab/thumbs"}
	var costs []int64
	for _, parts := range []int{10, longtest.Size(30, 1500)} {
		m.addParts(parts)
		m.addParts(0) // the index learns the versions of the new parts
		requests.Store(0)
		m.addParts(1)
		costs = append(costs, requests.Load())
		t.Logf("%d requests to add a part to %d", requests.Load(), len(m.receipts)-1)
	}
	if listings := int64(len(m.receipts) / 100); costs[1] > costs[0]+listings {
		t.Errorf("the requests grow: %v", costs)
	}
}

// countUnbundled returns how many lists a run would read one by one.
func (m fakeFileMap) countUnbundled() (count int, bundles []string) {
	d, err := openListFolder(m.Context(), m.to)
	m.must(err)
	m.must(d.readLists(m.Context(), func(int, []byte) error { return nil }))
	return len(slices.DeleteFunc(d.foundIn, func(bundle string) bool { return bundle != "" })), d.bundles
}

func TestBundlesOfListsOnlySpareReads(t *testing.T) {
	t.Parallel()
	m := newFakeFileMap(t)
	foreigntest.Plant(t, filepath.Join(m.to, fileListFolder), "mine.bundle")
	wantBundles := func(want int) []string {
		t.Helper()
		m.waitForVersions()
		m.addParts(0)
		unbundled, bundles := m.countUnbundled()
		if unbundled > 0 || len(bundles) != want {
			t.Fatalf("%d lists are not in %v", unbundled, bundles)
		}
		return bundles
	}
	m.addParts(maxUnbundled + 1)
	bundles := wantBundles(1)
	m.must(destination.Remove(t.Context(), m.folder+"/1"))
	m.wantLost(1)
	m.writeFile(bundles[0], m.readFile(bundles[0])[:40])
	m.wantLost(1)
	wantBundles(1)
	m.writeFile(fileList{3, 1002}.pathIn(m.to), []byte("damaged"))
	m.wantLost(1, 2)

	clear(m.receipts)
	m.addParts(0)
	m.must(os.RemoveAll(filepath.Join(m.to, asideFolder)))
	wantBundles(0)
}

func TestFullBundlesOfListsStay(t *testing.T) {
	t.Parallel()
	m := newFakeFileMap(t)
	const perBundle = maxListBundleBytes / maxSmallFileBytes
	var before []string
	for round := range uint64(3) {
		for n := range uint64(perBundle + 1) {
			m.writeFile(fileList{100*round + n, 1}.pathIn(m.to), make([]byte, maxSmallFileBytes))
		}
		m.waitForVersions()
		d, err := openListFolder(t.Context(), m.to)
		m.must(err)
		m.must(d.readLists(t.Context(), func(int, []byte) error { return nil }))
		m.must(d.updateBundles(t.Context(), nil, killAfter(1<<30)))
		unbundled, bundles := m.countUnbundled()
		kept := slices.DeleteFunc(before, func(bundle string) bool { return !slices.Contains(bundles, bundle) })
		if unbundled > 0 || len(bundles) != int(round)+2 || len(kept) != int(round) {
			t.Fatalf("round %d: %d lists are not in %v, of which %v are old", round, unbundled, bundles, kept)
		}
		before = bundles
	}
}
