// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/finding/findingtest"
	"github.com/volley-batch/volley/sharding"
)

const namesTable = "first name,learning-rate,x-y,Gro\u0308ße,size,index,4,2020,name,driver's age\n1,2,3,4,5,6,7,8,9,10\n"

func namesJob(t *testing.T, job string) string {
	t.Helper()
	return filepath.Join(tree(t, map[string]string{"d.csv": namesTable, "job.yaml": job}), "job.yaml")
}

func TestColumnsInBraces(t *testing.T) {
	t.Parallel()
	const code = `${x-y} {a,b} {} { name; } {"name": 1} {.name} {print name} {name,size} {{name}}`
	for name, c := range map[string]struct{ text, want, warning string }{
		"as in the header": {"{first name}:{learning-rate}/{2020}", "{first_name}:{learning_rate}/{_2020}", ""},
		"alias":            {"{first_name}", "{first_name}", ""},
		"composed or not":  {"{Größe} {Gro\u0308ße}", "{Gro__e} {Gro__e}", ""},
		"quote":            {"{driver's age} {name}", "{driver_s_age} {name}", ""},
		"doubled":          {"{{first name}} {{{first name}}} {{First Name}}", "{first name} {{{first_name}}} {First Name}", ""},
		"in JSON":          {`{"a": {first name}}`, `{"a": {first_name}}`, ""},
		"code":             {code, code, ""},
		"repetition":       {"[0-9]{4}", "[0-9]{4}", "write {_4} for the column"},
		"like our own":     {"{index} {index:>3} {index_}", "{index_} {index_!:>3} {index_}", ""},
		"missing":          {"{unit price}", "{unit price}", "first name, learning-rate"},
		"unknown":          {"{住所}", "{住所}", "first name, learning-rate"},
	} {
		for kind, space := range map[string]string{"map": "map: {over: d.csv}", "sweep": "sweep: {sampler: file, file: d.csv}"} {
			t.Run(name+" "+kind, func(t *testing.T) {
				t.Parallel()
				quoted := "'" + strings.ReplaceAll(c.text, "'", "''") + "'"
				for _, program := range []string{"command: [prog, " + quoted + "]", "errexit: false\nrun: " + quoted} {
					l, err := Load(t.Context(), namesJob(t, program+"\nenv: {A: "+quoted+"}\n"+space), Options{})
					if err != nil {
						t.Fatal(err)
					}
					word := strings.TrimPrefix(strings.Join(l.Spec.GetCommand(), " "), "prog ") + l.Spec.GetRun()
					if diff := cmp.Diff([]string{c.want, c.want}, []string{word, l.Spec.GetEnv()[0].GetValue()}); diff != "" {
						t.Errorf("(-want +got)\n%s", diff)
					}
					if l.Spec.GetRun() == "" && (len(l.Warnings) > 0 != (c.warning != "") || !strings.Contains(findingtest.Lines(l.Warnings...), c.warning)) {
						t.Errorf("warnings %v, want %q", l.Warnings, c.warning)
					}
				}
			})
		}
	}
}

func TestColumnsInBracesRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ word, space, want, hint string }{
		"case":     {"{First Name}", "map: {over: d.csv}", "1:18: {First Name} is not defined", "did you mean {first name}?"},
		"typo":     {"{learning rat}", "map: {over: d.csv}", "{learning rat} is not defined", "did you mean {learning-rate}?"},
		"one word": {"{Größe} {FirstName}", "sweep: {sampler: file, file: d.csv}", "1:26: {FirstName} is not defined", "did you mean {first name}?"},
		"shard":    {"{first name}", "map: {over: d.csv, shard: {rows: 2}}", "{first name} is a field of one record", "{records}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ds := loadErrors(t, namesJob(t, "command: [prog, '"+c.word+"']\n"+c.space), Options{}, c.want)
			if len(ds) != 1 || !strings.Contains(ds[0].Hint, c.hint) {
				t.Errorf("%+v, want the hint %q", ds, c.hint)
			}
		})
	}
}

func TestOneFileAsRecordIsHinted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		word, over, want string
		hinted           bool
	}{
		{"{path}", "text.jpg", "{path} is not defined", true},
		{"{file}", "text.jpg, format: auto", "{file} is not defined", true},
		{"{stem}", "d.csv", "{stem} is not defined", true},
		{"{path}", "binary.jpg", "a NUL byte", true},
		{"{path}", "text.jpg, format: lines", "{path} is not defined", false},
		{"{other}", "text.jpg", "{other} is not defined", false},
		{"{path}", "binary.csv", "a NUL byte", false},
	} {
		const binary = "\xff\xd8\xff\xe0\x00\x10JFIF\x00"
		dir := tree(t, map[string]string{
			"text.jpg": "a\n", "binary.jpg": binary, "binary.csv": binary, "d.csv": namesTable,
			"job.yaml": "command: [prog, '" + c.word + "']\nmap: {over: " + c.over + "}",
		})
		ds := loadErrors(t, filepath.Join(dir, "job.yaml"), Options{}, c.want)
		if len(ds) != 1 || strings.Contains(ds[0].Hint, "`format: files`") != c.hinted {
			t.Errorf("%+v: %+v", c, ds)
		}
	}
}

func TestColumnNamedLikeBuiltin(t *testing.T) {
	t.Parallel()
	for space, want := range map[string]string{
		"map: {over: d.csv}":                   "{size_}",
		"map: {over: d.csv, shard: {rows: 1}}": "{size_}",
		"map: {over: d.csv, shard: {rows: 2}}": "{size}",
		"sweep: {sampler: file, file: d.csv}":  "{size_}",
	} {
		l, err := Load(t.Context(), namesJob(t, "command: [prog, '{size}']\n"+space), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got, use := l.Spec.GetCommand()[1], sharding.PlaceUseOf(l.Spec); got != want || use.GetSize() != (want == "{size}") {
			t.Errorf("%s: %s and %v, want %s", space, got, use, want)
		}
	}
}
