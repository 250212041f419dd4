// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMissingInput: what programs say when a file is not there leads to the key that brings it.
func TestMissingInput(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"plugins/a.py": "", "tool.py": "", "src/pkg/__init__.py": "", "weights.bin": "", "data/b.csv": "", "corpus/x": "", "lib/My/T.pm": "", "julia/x": "", "here.txt": "", "big/x": "", "file": "", "a b.txt": "",
		".venv/pyvenv.cfg": "", ".venv/bin/python": "", ".venv/lib/python3.12/site-packages/numpy/__init__.py": "", ".venv/lib/python3.12/site-packages/yaml_tools.py": "",
		"old/lib/python3.12/site-packages/scipy.py": "",
	})
	spec := &volleyv1.JobSpec{SubmitDir: dir, Inputs: []*volleyv1.Input{{Path: "t.py"}, {Path: "here.txt"}, {Path: "big", Directory: true, External: dir + "/big"}, {Path: "data", Directory: true}, {Path: "far/lib/ratelib/__init__.py", External: "/far/lib/ratelib/__init__.py"}}}
	for output, want := range map[string]string{
		"Traceback (most recent call last):\n  File \"/w/1/t.py\", line 1, in <module>\nModuleNotFoundError: No module named 'plugins'\n": "inputs: [plugins]",
		"ModuleNotFoundError: No module named 'plugins.a'":                                     "inputs: [plugins/a.py]",
		"ModuleNotFoundError: No module named 'tool'":                                          "inputs: [tool.py]",
		"ModuleNotFoundError: No module named 'pkg'":                                           "env: {PYTHONPATH: src}",
		"ModuleNotFoundError: No module named 'ratelib'":                                       "does not have /far/lib/ratelib/__init__.py",
		"ModuleNotFoundError: No module named 'numpy.linalg'":                                  "numpy is installed in .venv, which the task did not use: write `.venv/bin/python` in place of `python`",
		"ModuleNotFoundError: No module named 'yaml'":                                          "",
		"ModuleNotFoundError: No module named 'scipy'":                                         "",
		"cat: ../" + filepath.Base(dir) + "/file: No such file or directory":                   "inputs: [file]",
		"cat: ../nowhere: No such file or directory":                                           "",
		"FileNotFoundError: [Errno 2] No such file or directory: 'weights.bin'":                "inputs: [weights.bin]",
		"FileNotFoundError: [Errno 2] No such file or directory: 'corpus'":                     "inputs: [corpus]",
		"python3: can't open file '/var/w/7/0.1/tool.py': [Errno 2] No such file or directory": "inputs: [tool.py]",
		"cat: data/b.csv: No such file or directory":                                           "inputs: [data/b.csv]",
		"sh: 1: julia: not found":                                                              "",
		"sh: 0: cannot open plugins/a.py: No such file":                                        "inputs: [plugins/a.py]",
		"Error: ENOENT: no such file or directory, open 'weights.bin'":                         "inputs: [weights.bin]",
		"cannot open file 'weights.bin': No such file or directory":                            "inputs: [weights.bin]",
		"FileNotFoundError: [Errno 2] No such file or directory: 'nowhere.txt'":                "",
		"FileNotFoundError: [Errno 2] No such file or directory: 'here.txt'":                   "",
		"FileNotFoundError: [Errno 2] No such file or directory: 'big/x'":                      "",
		"ValueError: weights.bin is too short":                                                 "",
	} {
		got := missingInputHint(spec, output)
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%q\ngot  %q\nwant %q", output, got, want)
		}
	}
	below := &volleyv1.JobSpec{SubmitDir: dir + "/corpus", Layout: &volleyv1.ProjectLayout{StartDir: dir, EditableDirs: []string{"src"}}}
	if got := missingInputHint(below, "No module named pkg"); !strings.Contains(got, "above the job file, but tasks do not have it: write `inputs: [../src/pkg]`") {
		t.Errorf("for a job file in a subfolder: %q", got)
	}
	spec.Workdir = dir + "/src"
	if got := missingInputHint(spec, "No module named numpy"); !strings.Contains(got, "`../.venv/bin/python`") {
		t.Errorf("in place: %q", got)
	}
	if got := missingInputHint(spec, "No module named 'plugins'"); got != "" {
		t.Errorf("in place: %q", got)
	}
}
