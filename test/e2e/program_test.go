// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
)

// program builds volley under another version, with files in place of or beside its sources, by
// their absolute paths, and with more flags of the linker.
func program(t *testing.T, version string, files map[string]string, ldflags ...string) string {
	t.Helper()
	dir := t.TempDir()
	overlay, err := buildtest.Overlay(dir, files)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "volley")
	link := "-ldflags=-w -X main.release=" + version + " " + strings.Join(ldflags, " ")
	if err := buildtest.Build(t.Context(), path, "cmd/volley", overlay, link); err != nil {
		t.Fatal(err)
	}
	return path
}

// constants are those of the product that a variant may change. Zero keeps the product's value.
type constants struct {
	minSupervisorVersion, maxSupervisorVersion int
	snapshotBytes                              int
}

// variantBuild lets the first variant fill Go's cache before the next one is built.
var variantBuild sync.Mutex

// variant builds volley with other constants. All variants have the same sources, in which the
// linker sets the constants, so they are compiled once.
func variant(t *testing.T, version string, c constants) string {
	t.Helper()
	files := map[string]string{}
	var ldflags []string
	for _, patch := range []struct {
		file, from, to string
		values         map[string]int
	}{
		{
			"worker/supervisor/wire.go",
			"const (\n\tminVersion = legacyVersion\n\tmaxVersion = 4\n)",
			"var minVersion, maxVersion = linked(linkedMin, legacyVersion), linked(linkedMax, 4)",
			map[string]int{"linkedMin": c.minSupervisorVersion, "linkedMax": c.maxSupervisorVersion},
		},
		{
			"coordinator/engine/core.go",
			"setDefault(&o.SnapshotBytes, 64<<20)",
			"setDefault(&o.SnapshotBytes, linked(linkedBytes, 64<<20))",
			map[string]int{"linkedBytes": c.snapshotBytes},
		},
	} {
		path, err := filepath.Abs(filepath.Join("..", "..", patch.file))
		if err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(string(b), patch.from) != 1 {
			t.Fatalf("%s does not have %q exactly once: bring the test up to date", patch.file, patch.from)
		}
		files[path] = strings.Replace(string(b), patch.from, patch.to, 1)
		pkg := filepath.Dir(patch.file)
		files[filepath.Join(filepath.Dir(path), "linked.go")] = "package " + filepath.Base(pkg) + linkedSource
		for name, value := range patch.values {
			ldflags = append(ldflags, fmt.Sprintf("-X github.com/volley-batch/volley/%s.%s=%d", pkg, name, value))
		}
	}
	variantBuild.Lock()
	defer variantBuild.Unlock()
	return program(t, version, files, ldflags...)
}

// linkedSource is added to each package that variant patches.
const linkedSource = `

import "strconv"

var linkedMin, linkedMax, linkedBytes string

func linked(text string, product uint64) uint64 {
	if n, _ := strconv.ParseUint(text, 10, 64); n != 0 {
		return n
	}
	return product
}
`
