// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/csv"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/test/turntest"
)

var (
	bulkImages = flag.Int("images", 50, "how many images TestBulkLabelling begins with; the README of the example has 5000")
	modelLoad  = flag.Duration("model-load", 0, "how long its model takes to load; the example has 2s")
)

// newImagesExample returns the example with another time to load its model. The program notes each image in
// the file "labelled".
func newImagesExample(t *testing.T, load time.Duration) *example {
	t.Helper()
	e := newExample(t, "images", "classify")
	bulkLabelling{e}.editJob("-load, 2s", fmt.Sprintf("-load, %v, -log=%s/labelled", load, e.dir))
	for _, generated := range []string{"images/added", "images/many"} { // by a user of this working copy
		if err := os.RemoveAll(filepath.Join(e.dir, generated)); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

// bulkLabelling is the example over generated images.
type bulkLabelling struct{ *example }

func (b bulkLabelling) editJob(old, with string) {
	b.t.Helper()
	file := filepath.Join(b.dir, "label.yaml")
	text, err := os.ReadFile(file)
	if err != nil || !bytes.Contains(text, []byte(old)) {
		b.t.Fatalf("%s lacks %q: %v", file, old, err)
	}
	if err := os.WriteFile(file, bytes.Replace(text, []byte(old), []byte(with), 1), 0o600); err != nil {
		b.t.Fatal(err)
	}
}

func (b bulkLabelling) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = b.dir
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(b.dir, "config"), "VOLLEY_ADDR=", "VOLLEY_SOCKET=")
	return cmd
}

func (b bulkLabelling) generate(n, corrupt int, dir string) {
	b.t.Helper()
	if out, err := b.command("./classify", "-generate", strconv.Itoa(n), "-corrupt", strconv.Itoa(corrupt), "train", dir).CombinedOutput(); err != nil {
		b.t.Fatalf("%v: %s", err, out)
	}
}

// labelled returns the files that the program has begun to label since the last forget.
func (b bulkLabelling) labelled() []string {
	text, _ := os.ReadFile(filepath.Join(b.dir, "labelled")) // there is none at first
	files := strings.Fields(string(text[:bytes.LastIndexByte(text, '\n')+1]))
	for i, path := range files {
		files[i] = path[strings.LastIndex(path, "images/"):]
	}
	slices.Sort(files)
	return files
}

func (b bulkLabelling) forget() { _ = os.Remove(filepath.Join(b.dir, "labelled")) }

// table returns the files that have a label in the CSV of results.
func (b bulkLabelling) table() (files []string) {
	b.t.Helper()
	rows, err := csv.NewReader(strings.NewReader(b.volley(0, "results", "label-images", "-o", "csv"))).ReadAll()
	if err != nil {
		b.t.Fatal(err)
	}
	for i := 1; i < len(rows); i++ {
		if label := slices.Index(rows[0], "label"); label >= 0 && rows[i][label] != "" {
			files = append(files, rows[i][slices.Index(rows[0], "file")])
		}
	}
	return files
}

// pureWork returns a command in which two processes load the model and label half of the files each.
func (b bulkLabelling) pureWork(dir string, n int) *exec.Cmd {
	b.t.Helper()
	var halves [2][]byte
	for i := range n {
		halves[i%2] = fmt.Appendf(halves[i%2], `{"path": "%s/%05d.jpg"}`+"\n", dir, i)
	}
	lists := b.t.TempDir()
	for i, half := range halves {
		if err := os.WriteFile(filepath.Join(lists, strconv.Itoa(i)), half, 0o600); err != nil {
			b.t.Fatal(err)
		}
	}
	const script = `./classify -serve -load "$1" <"$2/0" & ./classify -serve -load "$1" <"$2/1" && wait $!`
	return b.command("sh", "-c", script, "sh", modelLoad.String(), lists)
}

// medianOverhead returns the time of the job divided by that of pureWork, as the median of several pairs that take turns.
func (b bulkLabelling) medianOverhead(dir string, n int) float64 {
	b.t.Helper()
	ratios := make([]float64, 5)
	for i := range ratios {
		job := b.command(volley, "run", "label.yaml", "-j", "2", "--dir", b.t.TempDir())
		// The model loads by the clock, so it must have loaded within the first turn.
		took := turntest.TimeCommands(b.t, *modelLoad+1500*time.Millisecond, 500*time.Millisecond, job, b.pureWork(dir, n))
		ratios[i] = took[0].Seconds() / took[1].Seconds()
		b.t.Logf("%d images took %v, which is %.3f times the %v of the work alone", n, took[0], ratios[i], took[1])
	}
	b.forget()
	slices.Sort(ratios)
	b.t.Logf("median: %.3f", ratios[len(ratios)/2])
	return ratios[len(ratios)/2]
}

// TestBulkLabelling follows the README of the example. At its size, and with the time beside that of the work:
//
//	go test ./test/e2e -run 'BulkLabelling$' -v -images 5000 -model-load 2s -timing
func TestBulkLabelling(t *testing.T) {
	t.Parallel()
	b := bulkLabelling{newImagesExample(t, *modelLoad)}
	if err := os.RemoveAll(filepath.Join(b.dir, "images")); err != nil {
		t.Fatal(err)
	}
	n, added := *bulkImages, *bulkImages*6/100
	corrupt := fmt.Sprintf("images/many/%05d.jpg", n/2)
	b.generate(n, 1, "images/many")

	if *timing {
		if ratio := b.medianOverhead("images/many", n); ratio > 1.15 {
			t.Errorf("it takes %.3f times as long as the work alone, want at most 1.15", ratio)
		}
	}
	out, errs := b.both(0, "run", "label.yaml", "-j", "2")
	if !strings.Contains(out+errs, corrupt) || !strings.Contains(out+errs, "not a readable image") {
		t.Errorf("%s is not named with its error:\n%s%s", corrupt, out, errs)
	}
	if files := b.labelled(); len(files) != n || len(slices.Compact(files)) != n {
		t.Errorf("%d images were read, want each of the %d once", len(files), n)
	}

	// New images in front run alone, with the one that failed.
	b.forget()
	b.generate(added, 0, "images/added")
	b.volley(0, "run", "label.yaml", "-j", "2")
	if files := b.labelled(); len(files) != added+1 || files[added] != corrupt {
		t.Errorf("the second run read %q", files)
	}
	if files := b.table(); len(files) != n+added-1 || slices.Contains(files, corrupt) {
		t.Errorf("%d rows, want %d, and none for %s", len(files), n+added-1, corrupt)
	}
}

// TestBulkLabellingIsKilled kills volley in the middle, and goes on. All must hold wherever the kill lands.
func TestBulkLabellingIsKilled(t *testing.T) {
	t.Parallel()
	b := bulkLabelling{newImagesExample(t, *modelLoad)}
	b.generate(*bulkImages, 0, "images/many")
	files, err := fs.Glob(os.DirFS(b.dir), "images/*/*")
	if err != nil {
		t.Fatal(err)
	}
	b.editJob("onError: skip}", "onError: skip, shard: {rows: 64}}") // so that it lands within a task
	run := b.command(volley, "run", "label.yaml", "-j", "1")
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	kill := sync.OnceFunc(func() { _, _ = run.Process.Kill(), run.Wait() })
	defer kill()
	waittest.Until(t, "half of the images are read", func() bool { return len(b.labelled()) >= len(files)/2 })
	kill()
	before := b.labelled()

	b.forget()
	b.volley(0, "run", "label.yaml")
	// The program holds two batches of 16, and the rows of all earlier ones had been written down.
	reported, again := before[:max(0, len(before)-32)], b.labelled()
	t.Logf("of %d images, %d were read before the kill and %d after it", len(files), len(before), len(again))
	if i := slices.IndexFunc(again, func(file string) bool { return slices.Contains(reported, file) }); i >= 0 {
		t.Errorf("%s was labelled again", again[i])
	}
	if diff := cmp.Diff(files, b.table()); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}
