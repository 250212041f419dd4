// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// TestPackagesAreDated: a file dates the package that it belongs to, and bytecode dates none.
func TestPackagesAreDated(t *testing.T) {
	t.Parallel()
	const site = "lib/python3.12/site-packages/"
	later := time.Now().Add(time.Hour)
	for file, want := range map[string][]string{
		site + "six-1.16.0.dist-info/RECORD": {"six"},
		site + "six.py":                      {"six"},
		"bin/six":                            {"six"},
		site + "copied/__init__.py":          {""},
		site + "copied/__pycache__/a.pyc":    nil,
		site + "__pycache__/six.pyc":         nil,
	} {
		dir := t.TempDir()
		for _, name := range []string{site + "six-1.16.0.dist-info/RECORD", site + "copied/__init__.py", file} {
			path := filepath.Join(dir, name)
			must(t, os.MkdirAll(filepath.Dir(path), 0o700))
			must(t, os.WriteFile(path, []byte("six.py,,\n../../../bin/six,,\nsix-1.16.0.dist-info/RECORD,,\n"), 0o600))
		}
		must(t, os.Chtimes(filepath.Join(dir, file), later, later))
		listing, err := List(t.Context(), dir)
		must(t, err)
		var changed []string
		for _, p := range ListPackages(dir, listing) {
			if p.ChangedAt == later.UnixMilli() {
				changed = append(changed, p.Name)
			}
		}
		if !slices.Equal(changed, want) {
			t.Errorf("%s dates the packages %q, want %q", file, changed, want)
		}
		for _, p := range ListPackages(dir, nil) {
			if p.ChangedAt == 0 {
				t.Errorf("without a listing, package %q has no time", p.Name)
			}
		}
	}
}

// TestStateIsEncodedAsStoredJobsHaveIt: another encoding would make every package differ from those of earlier jobs.
func TestStateIsEncodedAsStoredJobsHaveIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/file", []byte("abc"), 0o600))
	must(t, os.Chtimes(dir+"/file", time.Time{}, time.Unix(7, 0)))
	for path, want := range map[string]string{dir + "/file": "\"é\\t\"\n3 7000000000\n", dir: "\"é\\t\"\n"} {
		info, err := os.Stat(path)
		must(t, err)
		if got := string(appendState(nil, entry{"é\t", info})); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
