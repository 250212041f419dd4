// SPDX-License-Identifier: Apache-2.0

package treetest

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	findingPackage     = "internal/text/finding"
	olderSentencesFile = findingPackage + "/legacy/sentences.go"
)

// labelWriters are the files that may spell "warning:" or "hint:", each with its reason.
var labelWriters = map[string]string{
	findingPackage + "/wording.go":              "released text fields mark their warnings",
	"internal/text/caret/message.go":            "it renders errors and warnings about a line",
	"internal/job/envbuild/installer_output.go": "it reads what pip and uv print",
	"internal/text/failure/last_line.go":        "it reads what tasks print",
}

// sentenceReaders are the files that may search in reasons and warnings, each with its reason.
var sentenceReaders = map[string]string{
	olderSentencesFile:                "reasons, and the warnings of older versions, are stored as sentences",
	"coordinator/state/retry.go":      "users' retry rules match reasons",
	"internal/text/why/why.go":        "it has the fixed reasons of failures, which users' retry rules match",
	"console/reasons.go":              "it translates reasons, and shows in English what it does not know",
	"coordinator/api/failure.go":      "it shortens the remedy of a failure, which decides nothing",
	"internal/text/render/wait.go":    "it looks at a path",
	"worker/executor/disk_use.go":     "a supervisor tells of a kill at the disk limit only in the reason",
	"worker/executor/start_errors.go": "the words are the system's",

	"coordinator/awsbatch/job_view.go":                   "the words are AWS's",
	"coordinator/awsbatch/time_limit_actions.go":         "the words are AWS's",
	"worker/executor/awsjob.go":                          "the words are AWS's",
	"coordinator/internal/provider/kubernetes/status.go": "the words are Kubernetes's",
	"coordinator/internal/provider/pilot/pilot.go":       "the words are Slurm's",
	"coordinator/internal/provider/pilot/slurm.go":       "the words are Slurm's",
}

var (
	// labelRE matches a label at the start of a string literal, of a line in it, or of a clause.
	labelRE = regexp.MustCompile("([\"'`]|\\\\n|[:;] ) *(warning|hint):")
	// sentenceNameRE matches the names of the variables, fields and getters that hold Volley's own sentences.
	sentenceNameRE = regexp.MustCompile(`(?i)(reason|remark|warning|hint|remedy|detail)s?(\(\)|\[\w+\])?$|\bSentence\(`)
	// searchNameRE matches the functions of strings and regexp that look into their first argument.
	searchNameRE = regexp.MustCompile(`^(Contains|HasPrefix|HasSuffix|(Last)?Index|Cut(Prefix|Suffix)?|Trim(Prefix|Suffix)|Split(After)?(N|Seq)?|MatchString|Find(All)?String\w*)$`)
)

// isProduct says whether a file is part of what users run.
func isProduct(name string) bool {
	isTool := slices.ContainsFunc([]string{"test/", "bench/", "examples/", "docs/", "internal/testing/", "python/tests/", "coordinator/sim/"},
		func(folder string) bool { return strings.HasPrefix(name, folder) })
	return !isTool && !strings.HasSuffix(name, "_test.go")
}

// checkWarningsAreValues finds Go code that renders a warning itself, or that searches in one of our sentences.
func checkWarningsAreValues(files []source) (bad []string) {
	for _, f := range files {
		if !isProduct(f.name) {
			continue
		}
		for n := range ast.Preorder(f.file) {
			if isImportOfSentenceReader(n) && (under(f.name, "cmd") || under(f.name, "console")) {
				bad = append(bad, f.at(n)+": take the findings that the coordinator gives")
			}
			if isLabel(n) && labelWriters[f.name] == "" {
				bad = append(bad, f.at(n)+": make a finding, and leave its label to a renderer")
			}
			if isSearchInSentence(n) && sentenceReaders[f.name] == "" {
				bad = append(bad, f.at(n)+": ask for a kind or a value, so that better wording changes no behaviour")
			}
		}
	}
	return bad
}

func isImportOfSentenceReader(n ast.Node) bool {
	spec, ok := n.(*ast.ImportSpec)
	return ok && strings.Contains(spec.Path.Value, path.Dir(olderSentencesFile))
}

func isLabel(n ast.Node) bool {
	literal, ok := n.(*ast.BasicLit)
	return ok && literal.Kind == token.STRING && labelRE.MatchString(literal.Value)
}

func isSearchInSentence(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return false
	}
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || types.ExprString(function.X) == "slices" {
		return false
	}
	_, isJoined := call.Args[0].(*ast.BinaryExpr) // trimming the separator of an empty part reads nothing
	return !isJoined && searchNameRE.MatchString(function.Sel.Name) && sentenceNameRE.MatchString(types.ExprString(call.Args[0]))
}

// checkPythonLabels finds Python code that renders a warning itself.
func checkPythonLabels(tree fs.FS) (bad []string, _ error) {
	err := walk(tree, ".py", func(name string, text []byte) error {
		if isProduct(name) && labelWriters[name] == "" && labelRE.Match(text) {
			bad = append(bad, name+": make a finding, and leave its label to a renderer")
		}
		return nil
	})
	return bad, err
}

var (
	kindRowRE = regexp.MustCompile(`(\w+) += define\(\w+, &Kind\{\s*Name: +"([^"]+)"`)
	// kindUseRE matches finding.Name, and a-name in quotes, in brackets or in a list.
	kindUseRE = regexp.MustCompile(`finding\.(\w+)|(?:["\[]|, )([a-z0-9]+(?:-[a-z0-9]+)+)`)
)

// checkKindsAreTested finds the kinds that no test names. Those of the table and its renderer make their findings by
// hand, and do not count.
func checkKindsAreTested(tree fs.FS) (kinds int, bad []string, _ error) {
	var rows [][]string
	isNamed := map[string]bool{}
	readRowsAndUses := func(name string, text []byte) error {
		isTest := strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "python/tests/") || path.Ext(name) == ".txt"
		if path.Dir(name) == findingPackage {
			rows = append(rows, kindRowRE.FindAllStringSubmatch(string(text), -1)...)
		} else if isTest && !strings.HasPrefix(name, findingPackage) {
			for _, use := range kindUseRE.FindAllStringSubmatch(string(text), -1) {
				isNamed[use[1]+use[2]] = true
			}
		}
		return nil
	}
	scripts, err := fs.Sub(tree, "cmd/volley/testdata/script")
	if err != nil {
		return 0, nil, err
	}
	for ending, folder := range map[string]fs.FS{".go": tree, ".py": tree, ".txt": scripts} {
		if err := walk(folder, ending, readRowsAndUses); err != nil {
			return 0, nil, err
		}
	}
	for _, row := range rows {
		if !isNamed[row[1]] && !isNamed[row[2]] {
			bad = append(bad, fmt.Sprintf("no test provokes the warning %s (finding.%s)", row[2], row[1]))
		}
	}
	return len(rows), bad, nil
}

func TestWarningsAreValues(t *testing.T) {
	t.Parallel()
	inPython, err := checkPythonLabels(os.DirFS(root(t)))
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range append(inPython, checkWarningsAreValues(realSources(t))...) {
		t.Error(bad)
	}
}

func TestEachKindOfWarningIsProvoked(t *testing.T) {
	t.Parallel()
	kinds, untested, err := checkKindsAreTested(os.DirFS(root(t)))
	if err != nil || kinds < 100 {
		t.Fatalf("found %d kinds: %v", kinds, err)
	}
	for _, bad := range untested {
		t.Error(bad)
	}
}

func TestWarningRulesFindViolations(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]int{
		`"warning: " + text`:                      1,
		`"%s: warning: %s"`:                       1,
		`"done\n  hint: rest"`:                    1,
		`"a gossip hint: too long"`:               0,
		`strings.Contains(a.GetReason(), "lack")`: 1,
		`strings.Cut(r.detail, "; ")`:             1,
		`exitRE.MatchString(plan.Hints[0])`:       1,
		`strings.Contains(line, reason)`:          0,
		`slices.Contains(reasons, reason)`:        0,
	} {
		files, err := loadSources(fstest.MapFS{"p/a.go": {Data: []byte("package p\nvar _ = " + expression)}})
		if bad := checkWarningsAreValues(files); err != nil || len(bad) != want {
			t.Errorf("%s: found %q, %v; want %d", expression, bad, err, want)
		}
	}
	tree := fstest.MapFS{
		findingPackage + "/kinds.go":       {Data: []byte(`A = define(t, &Kind{Name: "a-a"}) B = define(t, &Kind{Name: "b-b"}) C = define(t, &Kind{Name: "c-c"})`)},
		"p/a_test.go":                      {Data: []byte("finding.A")},
		"cmd/volley/testdata/script/b.txt": {Data: []byte(`stderr '\[b-b\]'`)},
		"p/c.go":                           {Data: []byte("finding.C")},
		"p/c.py":                           {Data: []byte(`print("warning: late")`)},
	}
	if _, bad, err := checkKindsAreTested(tree); err != nil || len(bad) != 1 || !strings.Contains(bad[0], "c-c") {
		t.Errorf("untested kinds: %q, %v", bad, err)
	}
	if bad, err := checkPythonLabels(tree); err != nil || len(bad) != 1 {
		t.Errorf("labels in Python: %q, %v", bad, err)
	}
}
