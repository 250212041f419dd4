// SPDX-License-Identifier: Apache-2.0

package inputcheck

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPackages(t *testing.T) {
	t.Parallel()
	install := func(t *testing.T, site, name, version string) {
		folder := name + "-" + version + ".dist-info"
		writeFile(t, site+name+".py", "version = "+version, time.Now())
		writeFile(t, site+folder+"/RECORD", name+".py,,\n"+folder+"/RECORD,,\n", time.Now())
	}
	remove := func(t *testing.T, site, name string) {
		if err := errors.Join(os.Remove(site+name+".py"), os.RemoveAll(site+name+"-1.dist-info")); err != nil {
			t.Fatal(err)
		}
	}
	upgrade := func(t *testing.T, site string, _ *Packages) {
		remove(t, site, "solver")
		install(t, site, "solver", "2")
	}
	edit := func(t *testing.T, site string, _ *Packages) { writeFile(t, site+"solver.py", "edited", time.Now()) }
	for _, tt := range []struct {
		name    string
		isLocal bool
		change  func(t *testing.T, site string, p *Packages)
		want    string
	}{
		{"bytecode", true, func(t *testing.T, site string, _ *Packages) {
			writeFile(t, site+"__pycache__/solver.pyc", "", time.Now())
		}, ""},
		{"the cache of a library", true, func(t *testing.T, site string, _ *Packages) {
			writeFile(t, site+"solver_cache/a.json", "", time.Now())
		}, ""},
		{"an upgrade", true, upgrade, ".venv (solver)"},
		{"an upgrade on a shared file system", false, upgrade, ".venv (solver)"},
		{"an edit", true, edit, ".venv (solver)"},
		{"an edit on a shared file system", false, edit, ""},
		{"a package that no task imports", true, func(t *testing.T, site string, _ *Packages) { install(t, site, "linter", "1") }, ""},
		{"a file of no package", true, func(t *testing.T, site string, _ *Packages) { writeFile(t, site+"x.pth", "", time.Now()) }, ".venv"},
		{"an install that is undone while a task runs", true, func(t *testing.T, site string, p *Packages) {
			install(t, site, "speedups", "1")
			later := time.Now().Add(time.Hour) // so that the two changes have different times
			if err := os.Chtimes(site, later, later); err != nil {
				t.Fatal(err)
			}
			p.NoteStart()
			remove(t, site, "speedups")
		}, ".venv (speedups)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			spec := newSpec(t.TempDir(), time.Now().Add(-time.Minute))
			dir := spec.SubmitDir + "/.venv"
			site := dir + "/lib/python3.12/site-packages/"
			install(t, site, "solver", "1")
			install(t, site, "other", "1")
			before := time.Now().Add(-time.Hour)
			if err := os.Chtimes(site, before, before); err != nil {
				t.Fatal(err)
			}
			listing, err := environment.List(t.Context(), dir)
			if err != nil {
				t.Fatal(err)
			}
			spec.Inputs = []*volleyv1.Input{{Path: ".venv", Directory: true, External: dir}}
			spec.Provenance.Tracking.Packages = provenance.ListPackages(".venv", dir, listing)
			p := NewPackages(t.Context(), new(Environments), spec, tt.isLocal, func(*volleyv1.Input, string) bool { return true })
			tt.change(t, site, p)
			if got := p.Changed(func(module string) bool { return module != "linter" }); got != tt.want {
				t.Errorf("changed: %q, want %q", got, tt.want)
			}
		})
	}
}
