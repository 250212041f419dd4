// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/manualtest"
)

// TestReferenceExamples decodes every example of the reference where it
// belongs, so that none can be wrong.
func TestReferenceExamples(t *testing.T) {
	t.Parallel()
	const prog = "command: [prog]\n"
	const ranked = "array: 3\nmetric: {name: x, goal: min}\n"
	for _, s := range sections() {
		for _, r := range s.rows {
			var src string
			switch s.path {
			case "":
				src = r.example + "\n"
				if r.key != "command" && r.key != "run" {
					src += prog
				}
				if r.key == "map" || r.key == "sweep" {
					src = strings.Replace(src, "[prog]", `[prog, "{index}"]`, 1)
				}
				if r.key == "stop" {
					src += ranked
				}
			case "notify":
				more := ", to: ops"
				if r.key == "to" {
					more = ""
				}
				src = fmt.Sprintf("%snotify: {%s%s}\n", prog, r.example, more)
			case "stop":
				more := ", rule: asha"
				if r.key == "rule" {
					more = ""
				}
				src = fmt.Sprintf("%s%sstop: {%s%s}\n", prog, ranked, r.example, more)
			case "resources", "metric", "retry", "checkpoint":
				more := map[string]string{"name": ", goal: min", "goal": ", name: x", "pattern": ", name: x, goal: min", "printed": ", name: x, goal: min", "rules": ", attempts: 2"}[r.key]
				src = fmt.Sprintf("%s%s: {%s%s}\n", prog, s.path, r.example, more)
				if r.key == "score" || r.key == "over" || r.key == "per" {
					src = fmt.Sprintf("%ssweep: {params: {dataset: [a], seed: {repeat: 2}}}\nmetric: {name: x, goal: min, %s}\n", prog, r.example)
				}
				if r.key == "ranks" {
					src += "multiNode: {nodes: 2}\n"
				}
			case "image":
				more := ", name: a"
				if r.key == "name" {
					more = ""
				}
				src = fmt.Sprintf("%simage: {%s%s}\n", prog, r.example, more)
			case "image.mounts[]":
				more := ", target: /a"
				if r.key == "target" {
					more = ""
				}
				src = fmt.Sprintf("%simage: {name: a, mounts: [{%s%s}]}\n", prog, r.example, more)
			case "steps.NAME":
				more := map[string]string{"closed": ", days: last"}[r.key]
				src = fmt.Sprintf("%ssteps: {load: {}, next: {%s%s}}\n", prog, r.example, more)
			case "steps.NAME.late", "steps.NAME.retry":
				more := map[string]string{"every": ", for: 1h", "for": ", every: 1m"}[r.key]
				src = fmt.Sprintf("%ssteps: {a: {%s: {%s%s}}}\n", prog, strings.TrimPrefix(s.path, "steps.NAME."), r.example, more)
			case "resources.gpu":
				src = fmt.Sprintf("%sarray: 2\nresources: {gpu: {%s}}\n", prog, r.example)
			case "placement":
				src = fmt.Sprintf("%splacement: {%s}\n", prog, r.example)
			case "multiNode":
				more := ", nodes: 4"
				if r.key == "nodes" {
					more = ""
				}
				src = fmt.Sprintf("%smultiNode: {%s%s}\n", prog, r.example, more)
			case "multiNode.groups[]":
				more := `, nodes: "1:"`
				if r.key == "nodes" {
					more = ""
				}
				src = fmt.Sprintf("%smultiNode: {nodes: 4, groups: [{%s%s}]}\n", prog, r.example, more)
			case "retry.rules[]":
				more := ", action: RETRY"
				if r.key == "action" {
					more = `, onReason: "*"`
				}
				src = fmt.Sprintf("%sretry: {attempts: 2, rules: [{%s%s}]}\n", prog, r.example, more)
			case "dependsOn[]":
				more := map[string]string{"type": ", job: prepare"}[r.key]
				src = fmt.Sprintf("%sarray: 3\ndependsOn: [{%s%s}]\n", prog, r.example, more)
			case "sweep":
				more := map[string]string{
					"sampler": ", params: {lr: [1], depth: [2]}", "points": ", sampler: sobol, params: {lr: {float: [0, 1]}}",
					"seed": ", sampler: lhs, points: 3, params: {lr: {float: [0, 1]}}", "exclude": ", params: {lr: [0.1], depth: [8, 9]}", "file": ", sampler: file",
					"format": ", sampler: file, file: p", "delimiter": ", sampler: file, file: p", "encoding": ", sampler: file, file: p",
					"header": ", sampler: file, file: p", "skip": ", sampler: file, file: p", "sheet": ", sampler: file, file: p",
					"config": ", params: {lr: [1]}",
				}[r.key]
				if r.key == "startupPoints" || r.key == "startWith" {
					more = ", sampler: tpe, points: 3, params: {lr: {float: [0, 1]}}"
				}
				src = fmt.Sprintf("%smetric: {name: x, goal: min}\nsweep: {%s%s}\n", prog, r.example, more)
			case "sweep.points":
				src = fmt.Sprintf("%ssweep: {points: {%s, %s}}\n", prog, r.example, map[string]string{"job": "best: 1", "best": "job: a"}[r.key])
			case "sweep.params.NAME":
				more := map[string]string{
					"log": ", steps: 2", "float": ", steps: 2", "steps": ", log: [1, 2]", "step": ", int: [2, 12]", "scale": ", steps: 2, float: [1, 2]", "when": ", values: [1]",
					"multipleOf": ", log: [8, 64]", "weights": ", values: [a, b]",
				}[r.key]
				src = fmt.Sprintf("%ssweep: {sampler: lhs, points: 2, params: {opt: [sgd, adam], x: {%s%s}}}\n", prog, r.example, more)
			case "map":
				more := ", over: a.txt" + map[string]string{"batch": ", serve: true"}[r.key]
				if r.key == "over" {
					more = ""
				}
				src = fmt.Sprintf("%smap: {%s%s}\n", prog, r.example, more)
			case "outputs":
				src = fmt.Sprintf("%soutputs: {%s%s}\n", prog, r.example, map[string]string{"to": ", files: [a]"}[r.key])
			case "results":
				src = fmt.Sprintf("%sresults: {%s%s}\n", prog, r.example, map[string]string{"format": ", to: a", "writer": ", to: a", "add": ", to: a", "files": ", to: a", "compact": ", to: a"}[r.key])
			case "inputs[]":
				more := map[string]string{"job": "files: [a]", "files": "job: a", "of": "job: a, files: [a]", "to": "job: a, files: [a]"}[r.key]
				src = fmt.Sprintf("%sinputs: [{%s, %s}]\n", prog, r.example, more)
			case "schedule":
				more, special := map[string]string{"at": "", "every": "", "cron": "", "shift": ", at: 2:00, closed: after"}[r.key]
				if !special {
					more = ", at: 2:00"
				}
				src = fmt.Sprintf("%sschedule: {%s%s}\n", prog, r.example, more)
			case "reuse", "budget", "submit":
				src = fmt.Sprintf("%s%s: {%s}\n", prog, s.path, r.example)
			case "map.shard":
				src = fmt.Sprintf("%smap: {over: a.txt, shard: {%s}}\n", prog, r.example)
			case "map.grow":
				src = fmt.Sprintf("%smap: {over: a.txt, grow: {%s%s}}\n", prog, r.example, map[string]string{"maxDepth": ", maxRecords: 9", "incremental": ", maxRecords: 9"}[r.key])
			default:
				t.Fatalf("section %q has no frame for its examples", s.path)
			}
			if r.key == "flowTimeout" || r.key == "cleanupAtBudget" || r.key == "each" {
				src += "steps: {list: {sweep: {params: {n: 1}}}, copy: {after: list}}\n"
			}
			src = strings.Replace(src, "resumeIf:", "resumeArgs: [-r], resumeIf:", 1)
			if !strings.HasPrefix(r.example, r.key+":") {
				t.Errorf("%s.%s: the example is of another key: %s", s.path, r.key, r.example)
			}
			if r.typ == "" || !strings.HasSuffix(r.doc, ".") {
				t.Errorf("%s.%s: type %q, text %q", s.path, r.key, r.typ, r.doc)
			}
			if err := validateBySchema(t, src); err != nil {
				t.Errorf("%s.%s: %v", s.path, r.key, err)
			}
			if _, err := Parse("example", []byte(src)); err != nil {
				t.Errorf("%s.%s: %v", s.path, r.key, err)
			}
		}
	}
}

// TestReferenceText holds the text to its frame: every key, no long line, and
// a first example that is a whole job.
func TestReferenceText(t *testing.T) {
	t.Parallel()
	text := Reference()
	for _, key := range fieldKeys(jobFields) {
		if !strings.Contains(text, "\n  "+key+": ") {
			t.Errorf("no %s in the reference", key)
		}
	}
	for line := range strings.Lines(text) {
		if n := len([]rune(strings.TrimRight(line, "\n"))); n > 100 {
			t.Errorf("a line of %d columns: %s", n, line)
		}
		if strings.HasSuffix(line, " \n") {
			t.Errorf("space at the end of %q", line)
		}
	}
	var example []string
	for line := range strings.Lines(referenceHead) {
		if rest, ok := strings.CutPrefix(line, "  "); ok {
			example = append(example, rest)
		}
	}
	f, err := Parse("head", []byte(strings.Join(example, "")))
	if err != nil {
		t.Fatal(err)
	}
	if f.doc.size != 23 {
		t.Errorf("the first example has %d points, want 8 × 3 without the one excluded", f.doc.size)
	}
	for _, name := range append(slices.Clone(builtinPlaceholders), mapPlaceholders...) {
		if !strings.Contains(topics, "{"+name+"}") {
			t.Errorf("{%s} is not in the reference", name)
		}
	}
}

var (
	pageLink  = regexp.MustCompile(`docs/[a-z0-9/-]+\.md(#[a-z-]+)?`)
	anchorOff = regexp.MustCompile(`[^a-z]`)
)

// cell is text for a cell of a Markdown table of a page in docs/reference.
func cell(t *testing.T, text string) string {
	t.Helper()
	return pageLink.ReplaceAllStringFunc(strings.ReplaceAll(text, "|", `\|`), func(address string) string {
		page, _, _ := strings.Cut(address, "#")
		title, _, _ := strings.Cut(manualtest.Read(t, page), "\n")
		return fmt.Sprintf("[%s](../%s)", strings.TrimPrefix(title, "# "), strings.TrimPrefix(address, "docs/"))
	})
}

// code is a list of names, each as code.
func code(names string) string {
	return "`" + strings.ReplaceAll(names, ", ", "`, `") + "`"
}

// markdownReference is Reference with tables, as docs/reference/jobfile.md has it.
func markdownReference(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("## What a task sees\n")
	for _, s := range taskVariables {
		fmt.Fprintf(&b, "\n%s\n\n| variable | value |\n|---|---|\n", s.intro)
		for _, r := range s.rows {
			fmt.Fprintf(&b, "| %s | %s |\n", code(r.key), cell(t, r.doc))
		}
	}
	fmt.Fprintf(&b, "\n%s\n\n%s\n## Keys\n", otherVariables, topics)
	all := sections()
	for _, s := range all {
		if s.path != "" {
			fmt.Fprintf(&b, "\n### `%s`\n", s.path)
			if s.intro != "" {
				fmt.Fprintf(&b, "\n%s\n", s.intro)
			}
		}
		b.WriteString("\n| key | value | |\n|---|---|---|\n")
		for _, r := range s.rows {
			key, value := "`"+r.key+"`", r.typ
			for _, sub := range all {
				if strings.TrimSuffix(strings.TrimSuffix(sub.path, "[]"), ".NAME") == strings.TrimPrefix(s.path+"."+r.key, ".") {
					key = fmt.Sprintf("[%s](#%s)", key, anchorOff.ReplaceAllString(strings.ToLower(sub.path), ""))
				}
			}
			if strings.HasPrefix(r.def, "required") {
				value += "; " + r.def
			} else if r.def != "" {
				value += "; default: " + r.def
			}
			fmt.Fprintf(&b, "| %s | %s | %s `%s` |\n", key, cell(t, value), cell(t, r.doc), cell(t, r.example))
		}
	}
	return b.String()
}

// TestReferencePage holds docs/reference/jobfile.md to the program. Rewrite it with -update.
func TestReferencePage(t *testing.T) {
	t.Parallel()
	const page = "../../../docs/reference/jobfile.md"
	const mark = "-run TestReferencePage -update -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, got, ok := strings.Cut(string(text), mark)
	if !ok {
		t.Fatalf("%s has no line that ends with %q", page, mark)
	}
	want := "\n" + markdownReference(t)
	if *update {
		if err := os.WriteFile(page, []byte(before+mark+want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("go test ./internal/job/jobfile -run %s -update rewrites the page (-program +page):\n%s", t.Name(), diff)
	}
}
