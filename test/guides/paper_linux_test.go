// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
	"github.com/volley-batch/volley/internal/testing/hoststest"
)

const (
	studyRequirements = "../../examples/study/requirements.txt"
	studyPage         = "examples/study/README.md"
	// yearLaterFlag links a program for which a year has passed since each job ended.
	yearLaterFlag = "-ldflags=-X github.com/volley-batch/volley/coordinator/engine.linkedAgeingLead=8760h"
)

var studyFiles = []string{"study/search.yaml", "study/final.yaml", "study/ablation.yaml"}

// TestPaper follows the studyPage. The host has no internet, so pip's settings name a folder of wheels.
func TestPaper(t *testing.T) {
	w := newWorkspace(t, "study")
	venv := filepath.Join(w.project, ".venv")
	guidetest.InstallPython(t, venv, studyRequirements)
	bin := t.TempDir()
	w.must(buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"))
	w.env = append(w.env, "PATH="+bin+":"+venv+"/bin:"+w.run("printenv PATH"), "VIRTUAL_ENV="+venv)
	w.run(`sh -ec 'git init -q; echo .venv > .gitignore; git add .; git -c user.name=test -c user.email=test@example.org commit -qm first'`)
	replaceInFile(w, "train.py", "batch_size=32", "batch_size=16") // the winner has an edit that git never sees

	runStudy(w)
	checkTablesAndFigure(w)
	w.run("volley get final --best 1")
	model := w.run("sha256sum model.pkl")
	winner := w.readRows("volley results final --sort metric")[0]

	replaceInFile(w, "train.py", "batch_size=16", "batch_size=64")
	guidetest.RunOnline(t, venv+"/bin/python", "-m", "pip", "install", "--quiet", "--no-compile", "scikit-learn==1.9.1")
	w.must(buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley", yearLaterFlag))
	t.Log(w.run("volley run final.yaml"))
	requireLines(w, w.run("volley compare 2 final"), `package scikit-learn +1\.10\.0 +1\.9\.1`, `-.*batch_size=16.*`, `\+.*batch_size=64.*`)
	t.Log(w.run("volley get 2 --best 1 --source --to winner"))

	host := hoststest.New(t).AddHost("bare")
	host.Install(filepath.Join(bin, "volley"))
	installPythonOn(venv+"/bin", host)
	guidetest.RunOnline(t, venv+"/bin/python", "-m", "pip", "download", "--quiet", "-d", filepath.Join(w.project, "wheels"), "-r", studyRequirements)
	w.run("tar -c winner wheels -f " + host.Path(hoststest.Home+"/paper.tar"))
	t.Log(host.Run("tar -xf paper.tar; cd winner; PIP_NO_INDEX=1 PIP_FIND_LINKS=~/wheels volley run"))
	got := host.Run("cd winner; volley results 1 --columns val_loss_score,best_step,test_accuracy_at_best -o csv | tail -n 1")
	if want := winner["val_loss_score"] + "," + winner["best_step"] + "," + winner["test_accuracy_at_best"]; strings.TrimSpace(got) != want {
		t.Errorf("score, step and accuracy on the host are %s, want %s", got, want)
	}
	if got := host.Run("cd winner; volley get 1 --best 1 > /dev/null; sha256sum model.pkl"); strings.TrimSpace(got) != model {
		t.Errorf("the model on the host is %s, want %s", got, model)
	}
}

func replaceInFile(w *workspace, name, before, after string) {
	text, err := os.ReadFile(filepath.Join(w.project, name))
	w.must(err)
	w.must(os.WriteFile(filepath.Join(w.project, name), []byte(strings.Replace(string(text), before, after, 1)), 0o600))
}

// requireLines fails unless each pattern matches a whole line.
func requireLines(w *workspace, text string, patterns ...string) {
	w.t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(text) {
			w.t.Errorf("no line is %s in:\n%s", pattern, text)
		}
	}
}

func runStudy(w *workspace) {
	for _, file := range studyFiles {
		w.t.Log(w.run("volley run " + filepath.Base(file)))
	}
	if first := w.readRows("volley results search")[0]; first["model.width"] != "32" || first["train.rate"] != "0.001" {
		w.t.Errorf("the search does not begin with the baseline: %v", first)
	}
	groups := w.readRows("volley results final --by model.width,train.rate")
	for _, best := range w.readRows("volley results search --sort metric")[:3] {
		seeds := ""
		for _, group := range groups {
			if group["model.width"] == best["model.width"] && group["train.rate"] == best["train.rate"] {
				seeds = group["count"]
			}
		}
		if seeds != "5" {
			w.t.Errorf("%v has %q seeds in %v", best, seeds, groups)
		}
	}
}

// checkTablesAndFigure runs the commands of the page.
func checkTablesAndFigure(w *workspace) {
	for line := range strings.Lines(readFromTree(w.t, studyPage)) {
		if strings.HasPrefix(line, "volley results ") {
			w.run(line)
		}
	}
	requireLines(w, w.run("cat table.tex"), `\\begin\{tabular\}.*`, `.*& +\$5\$ &.*\\pm.*\\pm.*`)
	requireLines(w, w.run("cat ablation.md"), `\|.*test.+accuracy.+at.+best.*`, `\| +0\.0 \| +false +\| +5 \|.* ± .* ± .*`)
	if figure := w.run("cat curves.svg"); strings.Count(figure, "train.scale") < 4 {
		w.t.Errorf("the figure does not name four variants:\n%s", figure)
	}
}

//test:quick
func TestPaperPageShowsTheJobFiles(t *testing.T) {
	for page, files := range map[string][]string{studyPage: studyFiles, "docs/guides/sweeps.md": {"study/search.yaml"}} {
		for _, file := range files {
			if !strings.Contains(readFromTree(t, page), "```yaml\n"+readFromTree(t, "examples/"+file)+"```") {
				t.Errorf("%s does not show %s", page, file)
			}
		}
	}
}
