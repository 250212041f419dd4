// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// TestDataFiles: writing a file changes the digest of its package, and either the digest of its code or the times of its data.
func TestDataFiles(t *testing.T) {
	t.Parallel()
	const site = "lib/python3.12/site-packages/"
	const record = "ocr/__init__.py,,\nocr/fast.so,,\nocr/settings.json,,\nocr-1.dist-info/RECORD,,\nocr-1.dist-info/METADATA,,\n"
	for file, wantsData := range map[string]bool{
		site + "ocr/settings.json":        true,
		site + "ocr/models/latin.onnx":    true,
		site + "ocr/build.lock":           true,
		site + "ocr/built/kernel.so":      true,
		site + "cache/words.txt":          true,
		"nltk_data/punkt.zip":             true,
		".cache/loader/chunk.js":          true,
		site + "ocr/__init__.py":          false,
		site + "ocr/plugin.py":            false,
		site + "ocr/fast.so":              false,
		site + "ocr-1.dist-info/METADATA": false,
		site + "old.egg-info/PKG-INFO":    false,
		site + "speedups.so":              false,
		site + "paths.pth":                false,
		"lib/libblas.so.3":                false,
		"conda-meta/blas-1.json":          false,
		"bin/tool":                        false,
		"pyvenv.cfg":                      false,
		"left-pad/package.json":           false,
	} {
		dir := t.TempDir()
		write := func(name string, at time.Time) {
			path := filepath.Join(dir, name)
			must(t, os.MkdirAll(filepath.Dir(path), 0o700))
			must(t, os.WriteFile(path, []byte(record), 0o600))
			must(t, os.Chtimes(path, at, at))
		}
		describe := func() (all, code []byte, times int) {
			listing, err := List(t.Context(), dir)
			must(t, err)
			for _, p := range ListPackages(dir, listing) {
				all = append(all, p.Digest...)
				code = append(code, p.CodeDigest...)
				times += len(p.DataChangedAt)
			}
			return all, code, times
		}
		installed := time.Now().Add(-time.Hour)
		for _, name := range []string{"ocr/__init__.py", "ocr/fast.so", "ocr/settings.json", "ocr-1.dist-info/RECORD"} {
			write(site+name, installed)
		}
		allBefore, codeBefore, timesBefore := describe()
		write(file, time.Now())
		all, code, times := describe()
		if bytes.Equal(all, allBefore) || timesBefore != 0 {
			t.Errorf("%s changes no digest, or the install has %d times of data", file, timesBefore)
		}
		if isSameCode := bytes.Equal(code, codeBefore); isSameCode != wantsData || (times == 1) != wantsData {
			t.Errorf("%s: the same code: %t, with %d times of data; want data: %t", file, isSameCode, times, wantsData)
		}
	}
}

func TestThinTimes(t *testing.T) {
	t.Parallel()
	want := []int64{5000, 2000, 1999}
	if got := thinTimes([]int64{1001, 5000, 1999, 2000}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	var many []int64
	for second := range int64(1000) {
		many = append(many, second*1000)
	}
	if got := thinTimes(many); len(got) != maxDataTimes || got[0] != 999_000 {
		t.Errorf("of many times, %d remain, from %d on", len(got), got[0])
	}
}
