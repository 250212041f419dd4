// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/volley-batch/volley/sharding"
)

func TestUseEnvironmentsInPlace(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, run, program string
		isStored           bool
		wantInPlace        bool
	}{
		{name: "a plain job", run: ".venv/bin/python t.py", wantInPlace: true},
		{name: "an activation", run: ". .venv/bin/activate; python t.py", wantInPlace: true},
		{name: "a longer PYTHONPATH", run: "PYTHONPATH=lib:$PYTHONPATH .venv/bin/python t.py", wantInPlace: true},
		{name: "an installer in a message", run: ".venv/bin/python t.py", program: `print("run pip install solver")`, wantInPlace: true},
		{name: "a schedule", run: ".venv/bin/python t.py", isStored: true},
		{name: "an install", run: ".venv/bin/python -m pip -q install solver"},
		{name: "an install by the program", run: ".venv/bin/python t.py", program: `subprocess.run([sys.executable, "-m", "pip", "install", "solver"])`},
		{name: "a patch of a package", run: "sed -i s/a/b/ .venv/lib/*/*/x.py; .venv/bin/python t.py"},
		{name: "a write by the program", run: ".venv/bin/python t.py", program: `open(".venv/note", "w")`},
		{name: "an isolated Python", run: ".venv/bin/python -I t.py"},
		{name: "another PYTHONPATH", run: "PYTHONPATH=lib .venv/bin/python t.py"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			const site = ".venv/lib/python3.12/site-packages/"
			dir := tree(t, map[string]string{"t.py": tt.program, ".venv/pyvenv.cfg": "", ".venv/bin/python*": "", ".venv/bin/activate": "", site + "x.py": ""})
			if err := os.WriteFile(filepath.Join(dir, site, "project.pth"), []byte(dir+"/src\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			l := loadIn(t, dir, "run: "+strconv.Quote(tt.run), Options{})
			if err := l.TrackReads(t.Context(), TrackingOptions{IsStored: tt.isStored}); err != nil {
				t.Fatal(err)
			}
			packed := l.Spec.Inputs[0]
			l.UseEnvironmentsInPlace()
			in := l.Spec.Inputs[0]
			if isInPlace := in.GetExternal() == dir+"/.venv"; isInPlace != tt.wantInPlace || in.GetArchive() == isInPlace {
				t.Errorf("the input is %v; want it in place: %v", in, tt.wantInPlace)
			}
			if !bytes.Equal(sharding.InputIdentity(in), sharding.InputIdentity(packed)) {
				t.Error("the identity depends on how tasks get the environment")
			}
			if paths := l.Spec.GetProvenance().GetTracking().GetLateChanges().GetImportPaths(); tt.wantInPlace && !slices.Equal(paths, []string{"src"}) {
				t.Errorf("the import paths are %q, want src", paths)
			}
		})
	}
}
