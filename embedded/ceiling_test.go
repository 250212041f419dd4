// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestFindStopsAtTheCeiling(t *testing.T) {
	top := t.TempDir()
	state, start := filepath.Join(top, DirName), filepath.Join(top, "a", "b")
	if err := errors.Join(os.Mkdir(state, 0o700), os.MkdirAll(start, 0o700), os.Symlink("a", top+"/link")); err != nil {
		t.Fatal(err)
	}
	for ceiling, want := range map[string]string{"": state, top: state, top + "/gone": state, start: "", top + "/a/": "", top + "/link": ""} {
		t.Setenv("VOLLEY_DIR_CEILING", ceiling)
		if got, err := Find(start); got != want || errors.Is(err, fs.ErrNotExist) != (want == "") {
			t.Errorf("ceiling %q: found %q, %v; want %q", ceiling, got, err, want)
		}
	}
}
