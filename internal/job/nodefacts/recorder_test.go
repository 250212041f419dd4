// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type files = map[string]string

// writeFolder makes a folder whose files were modified so many days after 1970.
func writeFolder(t *testing.T, day int64, content files) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range content {
		path, at := filepath.Join(dir, name), time.Unix(day*86400, 0)
		for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644), os.Chtimes(path, at, at)} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}

func remoteSpec(submitter ...*volleyv1.NodeFact) *volleyv1.JobSpec {
	check := &volleyv1.NodeCheck{Remote: true, Submitter: submitter}
	return &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{NodeCheck: check, Ignore: []string{"*.log"}, WatchedAt: 1 << 60}}
}

func asThisUser(f func()) { f() }

func TestCopiesOfPaths(t *testing.T) {
	t.Parallel()
	small, large := files{"d/s/a.txt": "1"}, files{"d/big": strings.Repeat("x", maxReadBytes+1)}
	for name, tt := range map[string]struct {
		path        string
		here, there files
		day         int64 // of the node's files; the submitter's is 2
		differs     bool
	}{
		"a copy with other times":  {"d", small, small, 1, false},
		"the same size and time":   {"d", small, files{"d/s/a.txt": "2"}, 2, true},
		"another name":             {"d", small, files{"d/s/b.txt": "1"}, 2, true},
		"no folder":                {"d", small, nil, 2, true},
		"no file":                  {"d/s/a.txt", small, nil, 2, true},
		"a prefix of files":        {"d/s/a", small, nil, 2, true},
		"ignored and hidden files": {"d", small, files{"d/s/a.txt": "1", "d/x.log": "", "d/.DS_Store": ""}, 2, false},
		"a file beside a glob":     {"d/**/*.txt", small, files{"d/s/a.txt": "1", "d/s/b.csv": ""}, 2, false},
		"one more match":           {"d/**/*.txt", small, files{"d/s/a.txt": "1", "d/s/t/b.txt": ""}, 2, true},
		"a later large copy":       {"d", large, large, 3, false},
		"an older large copy":      {"d", large, large, 1, true},
	} {
		spec := remoteSpec(&volleyv1.NodeFact{Kind: Path, Name: tt.path})
		spec.SubmitDir = writeFolder(t, 2, tt.here)
		spec.Provenance.NodeCheck.Submitter = ObservePaths(t.Context(), spec)
		spec.SubmitDir = writeFolder(t, tt.day, tt.there)
		facts := NewRecorder(t.Context(), spec, asThisUser).Facts()
		isCertain := tt.differs && tt.there != nil && name != "an older large copy"
		if warnings := Warnings(spec, facts); facts[1].GetDiffers() != tt.differs || finding.NodeDataDiffers.IsIn(warnings) != isCertain {
			t.Errorf("%s: %v, warnings %q", name, facts[1], warnings)
		}
	}
}

func TestImportedModules(t *testing.T) {
	t.Parallel()
	site := writeFolder(t, 1, files{
		"six.py": "", "six-1.16.0-py3.11.egg-info": "", "yaml/__init__.py": "", "PyYAML-6.0.dist-info/top_level.txt": "_yaml\nyaml\n",
		"PIL/Image.py": "", "pillow-10.1.dist-info/RECORD": "PIL/Image.py,,\r\n", "placed.py": "x", "unused.py": "",
	})
	spec := remoteSpec(&volleyv1.NodeFact{Kind: Python, Name: "/opt/python", Value: "3.11"})
	for name, version := range map[string]string{"six": "1.17.0", "yaml": "6.0", "ujson": "5.0", "unused": "1", "model": "1"} {
		spec.Provenance.NodeCheck.Submitter = append(spec.Provenance.NodeCheck.Submitter, &volleyv1.NodeFact{Kind: Module, Name: name, Value: version})
	}
	spec.Inputs = []*volleyv1.Input{{Path: "model.py"}}
	for isOfJob, want := range map[bool]map[string]bool{
		false: {"Python 3.11.2 (/bin/python3)": false, "six 1.16.0": true, "PyYAML 6.0": false, "pillow 10.1": true, "1 file (1 B) of placed": true, "no module ujson": true},
		true:  {"Python 3.11.2 (of the job)": false, "six 1.16.0": true, "PyYAML 6.0": false, "pillow 10.1": false, "1 file (1 B) of placed": false},
	} {
		r := NewRecorder(t.Context(), spec, asThisUser)
		r.AddPython("3.11.2\n/bin/python3\n"+site, func(string) bool { return isOfJob })
		for module := range strings.FieldsSeq("json six yaml pil placed ujson model") {
			r.AddImport(module)
			r.DescribeImports(t.Context())
		}
		differs := map[string]bool{}
		for _, f := range r.Facts()[1:] {
			differs[Describe(f)] = f.GetDiffers()
		}
		if diff := cmp.Diff(want, differs); diff != "" {
			t.Errorf("of the job: %t\n%s", isOfJob, diff)
		}
	}
}

func TestWarningOfPinnedVersion(t *testing.T) {
	t.Parallel()
	for pin, warns := range map[string]bool{"Scikit-Learn==1.5.1": true, "scikit-learn==1.4": false, "scikit-learn>=1": false, "six==1": false} {
		spec := remoteSpec()
		spec.Environment = &volleyv1.Environment{Recipe: &volleyv1.EnvironmentRecipe{Packages: &volleyv1.PackageLists{Requirements: []string{pin}}}}
		if got := Warnings(spec, []*volleyv1.NodeFact{{Kind: Module, Name: "sklearn", Text: "scikit_learn 1.4.0"}}); finding.NodePackagesDiffer.IsIn(got) != warns {
			t.Errorf("%s: %q", pin, got)
		}
	}
}

func TestFittedTorchDoesNotDiffer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		module, here, there string
		isFitted, differs   bool
	}{
		{"torch", "2.9.0+cpu", "2.9.0+cu126", true, false},
		{"torch", "2.9.0+cpu", "2.9.0+cu126", false, true},
		{"torch", "2.8.0+cpu", "2.9.0+cu126", true, true},
		{"nvidia", "13.0.1", "12.6.4", true, false},
		{"numpy", "2.1", "2.2", true, true},
	} {
		r := NewRecorder(t.Context(), remoteSpec(&volleyv1.NodeFact{Kind: Module, Name: c.module, Value: c.here}), asThisUser)
		if c.isFitted {
			r.AcceptFittedTorch()
		}
		r.addFact(&volleyv1.NodeFact{Kind: Module, Name: c.module, Value: c.there}, true)
		if got := r.Facts()[1].GetDiffers(); got != c.differs {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestWarningOfSharedFolder(t *testing.T) {
	t.Parallel()
	spec := remoteSpec(&volleyv1.NodeFact{Kind: Path, Name: "d", Value: "here"})
	spec.Inputs = []*volleyv1.Input{{Path: "d", External: "/shared/d", Directory: true, Size: 1}}
	findingtest.WantKind(t, finding.SharedFolderDiffers, Warnings(spec, []*volleyv1.NodeFact{{Kind: Path, Name: "d", Value: "there", Differs: true}})...)
}
