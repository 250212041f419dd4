// SPDX-License-Identifier: Apache-2.0

package treetest

import (
	"path"
	"slices"
	"testing"
	"testing/fstest"
)

// isolation is imported by the tests of every package, whatever their layer.
const isolation = "internal/testing/envtest"

// unisolatedFolders returns the folders with tests that have no setup_test.go that imports the isolation.
func unisolatedFolders(files []source) []string {
	isolated := map[string]bool{isolation: true}
	var tested []string
	for _, f := range files {
		if f.test() {
			tested = append(tested, f.dir())
		}
		if path.Base(f.name) == "setup_test.go" && importName(f.file, module+"/"+isolation) != "" {
			isolated[f.dir()] = true
		}
	}
	return slices.DeleteFunc(union(tested), func(dir string) bool { return isolated[dir] })
}

func checkIsolation(files []source) []string {
	var bad []string
	for _, dir := range unisolatedFolders(files) {
		bad = append(bad, dir+": its tests see the developer's variables and home; copy client/setup_test.go")
	}
	return bad
}

func TestIsolationFindsViolations(t *testing.T) {
	t.Parallel()
	plain, importing := []byte("package p"), []byte(`package p; import _ "`+module+"/"+isolation+`"`)
	files, err := loadSources(fstest.MapFS{
		"good/a_test.go": {Data: plain}, "good/setup_test.go": {Data: importing}, "untested/a.go": {Data: plain},
		"empty/setup_test.go": {Data: plain}, "linux/a_linux_test.go": {Data: importing},
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := unisolatedFolders(files); !slices.Equal(got, []string{"empty", "linux"}) {
		t.Errorf("found %q", got)
	}
}
