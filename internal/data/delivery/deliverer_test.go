// SPDX-License-Identifier: Apache-2.0

package delivery

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/data/destination"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	t.Helper()
	p := project{t, filepath.Join(t.TempDir(), "project")}
	p.must(os.MkdirAll(p.path(stateDirName), 0o700))
	return p
}

func (p project) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p project) path(name string) string { return filepath.Join(p.dir, name) }

func (p project) write(name, content string) {
	p.must(os.WriteFile(p.path(name), []byte(content), 0o600))
}

func (p project) file(name, content string) File {
	digest := sha256.Sum256([]byte(content))
	return File{
		OutputFile: &volleyv1.OutputFile{Name: name, Size: int64(len(content)), Digest: digest[:]}, Path: p.path(name), Root: p.dir, Writer: "job",
		Write: func(ctx context.Context, path string, beforeRename func() error) error {
			return destination.Write(ctx, path, destination.Options{NoSync: true}, func(w io.Writer) error {
				_, err := io.WriteString(w, content)
				return cmp.Or(err, beforeRename())
			})
		},
	}
}

func (p project) request(job int64, files ...File) Request {
	return Request{Dir: p.dir, Job: &volleyv1.Job{Id: fmt.Sprint(job), Name: "job", CreatedAt: job}, Files: files}
}

func (p project) deliver(job int64, files ...File) Outcome {
	p.t.Helper()
	out, err := Deliver(p.t.Context(), p.request(job, files...))
	p.must(err)
	return out
}

func (p project) isOutput(name string) bool { return ReadLedger(p.dir, "job").IsOutput(p.path(name)) }

func readAll(paths ...string) (all string) {
	for _, path := range paths {
		content, _ := os.ReadFile(path)
		all += string(content)
	}
	return all
}

func TestOnlyOwnFilesAreReplacedWithoutACopy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, wantAside string
		change          func(project)
	}{
		{"unchanged", "", func(project) {}},
		{"deleted", "", func(p project) { p.must(os.Remove(p.path("a"))) }},
		{"equal to the new one", "", func(p project) { p.write("a", "new") }},
		{"edited", "OLD", func(p project) { p.write("a", "OLD") }},
		{"without a ledger", "old", func(p project) { p.must(os.RemoveAll(p.path(".volley/delivered"))) }},
		{"with a damaged ledger", "old", func(p project) { p.must(os.Truncate(ReadLedger(p.dir, "job").path, 20)) }},
		{"made from an input", "more", func(p project) {
			f := p.file("a", "more")
			f.Original = []byte("input")
			p.deliver(1, f)
		}},
	} {
		p := newProject(t)
		p.deliver(1, p.file("a", "old"))
		c.change(p)
		out := p.deliver(2, p.file("a", "new"))
		if got := readAll(out.SetAside...); got != c.wantAside || readAll(p.path("a")) != "new" || !p.isOutput("a") {
			t.Errorf("%s: set aside %q, want %q: %+v", c.name, got, c.wantAside, out)
		}
	}
}

func TestEditDuringADownloadIsSetAside(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.deliver(1, p.file("a", "old"))
	f := p.file("a", "new")
	f.Write = func(ctx context.Context, path string, beforeRename func() error) error {
		p.write("a", "edit")
		return p.file("a", "new").Write(ctx, path, beforeRename)
	}
	p.deliver(2, f)
	p.write("a", "again")
	if out := p.deliver(2, p.file("a", "new")); out.Statuses[0] != Edited || readAll(p.path("a")) != "again" {
		t.Errorf("a repeated delivery has reverted an edit: %+v", out)
	}
	if got := readAll(p.deliver(2, p.file("a", "of a rerun")).SetAside...); got != "editagain" {
		t.Errorf("set aside %q", got)
	}
}

// A kill leaves what is on the disk at that moment.
func TestLedgerKnowsAFileAtEachStep(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.deliver(1, p.file("a", "old"))
	f := p.file("a", "new")
	f.Write = func(ctx context.Context, path string, beforeRename func() error) error {
		before := p.isOutput("a")
		err := p.file("a", "new").Write(ctx, path, beforeRename)
		if !before || !p.isOutput("a") {
			t.Errorf("the file counts as the user's; before the rename: %t", !before)
		}
		return err
	}
	p.deliver(2, f)
	p.write("a", "old")
	if p.isOutput("a") {
		t.Error("a version that the user has brought back counts as delivered")
	}
}

func TestNothingIsWrittenOutsideTheProject(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.must(os.Mkdir(p.path(".git"), 0o700))
	p.write("../secret", "mine")
	p.write("file", "mine")
	for link, target := range map[string]string{"up": "..", "secret": "../secret", "hooks": ".git", "broken": "../missing", "here": "."} {
		p.must(os.Symlink(target, p.path(link)))
	}
	for _, name := range []string{"../x", "up/x", "secret", ".git/x", "a/.GIT/x", ".volley/x", "hooks/x", "broken", "broken/x", "file/x", "here"} {
		if err := p.deliver(1, p.file(name, "new")).Errors[0]; !errors.Is(err, ErrNoPlace) {
			t.Errorf("%s: %v", name, err)
		}
	}
	p.must(p.deliver(1, p.file("here/x", "new")).Errors[0])
	p.must(os.Symlink("file", p.path("best")))
	p.deliver(1, p.file("best", "new"))
	if got := readAll(p.path("file"), p.path("best")); got != "minenew" {
		t.Errorf("a link and its old target have %q", got)
	}
}

func TestDeliveriesTakeTurnsAndTheLatestJobStays(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	var commands sync.WaitGroup
	for job := range int64(4) {
		commands.Go(func() {
			out, err := Deliver(t.Context(), p.request(job, p.file("a", fmt.Sprint(job))))
			if len(out.SetAside) > 0 || err != nil {
				t.Errorf("job %d: %+v, %v", job, out, err)
			}
		})
	}
	commands.Wait()
	if out := p.deliver(1, p.file("a", "1"), p.file("b", "")); !slices.Equal(out.Statuses, []Status{Superseded, Written}) {
		t.Errorf("an earlier job with a path of its own: %+v", out)
	}
	moved := project{t, p.dir + "-moved"}
	p.must(os.Rename(p.dir, moved.dir))
	if got := readAll(moved.deliver(4).Outdated...); got != "3" {
		t.Errorf("the moved project has %q from earlier jobs", got)
	}
}
