// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
)

// printEdition lists the keys that the edition has added to a job or to any of its steps. Rules for warnings are only counted.
func printEdition(w io.Writer, l *jobfile.Loaded) {
	var keys, variables []string
	rules := map[finding.Action]uint64{}
	isSeen := map[string]bool{}
	for _, part := range slices.Concat(l.Steps, []*jobfile.Loaded{l}) {
		variables = append(variables, shellenv.ListCounted(part.Spec)...)
		for _, s := range part.EditionSettings {
			switch {
			case isSeen[s.Key]:
			case strings.HasPrefix(s.Key, "warnings."):
				rules[finding.Action(s.Value)]++
			default:
				keys = append(keys, s.Key+"="+s.Value)
			}
			isSeen[s.Key] = true
		}
	}
	if len(keys) > 0 {
		fmt.Fprintf(w, "edition %s sets %s\n", jobfile.Edition, strings.Join(keys, " "))
	}
	if len(rules) > 0 {
		fmt.Fprintf(w, "edition %s refuses %s of warnings and ignores %d; -o json lists them\n", jobfile.Edition, render.Plural(rules[finding.Fail], "kind"), rules[finding.Ignore])
	}
	if len(variables) > 0 {
		slices.Sort(variables)
		fmt.Fprintln(w, "variables of this shell that count for reuse:", render.Clean(strings.Join(slices.Compact(variables), ", ")))
	}
}

// editionFields is printEdition for JSON and YAML. A job without an edition gets no field.
func editionFields(l *jobfile.Loaded) render.Object {
	var settings []any
	add := func(prefix string, part *jobfile.Loaded) {
		for _, s := range part.EditionSettings {
			settings = append(settings, render.Object{{Name: "key", Value: prefix + s.Key}, {Name: "value", Value: s.Value}, {Name: "reason", Value: s.Reason}})
		}
	}
	add("", l)
	for i, step := range l.Steps {
		add("steps."+l.Spec.GetFlow().GetSteps()[i].GetName()+".", step)
	}
	if settings == nil {
		return nil
	}
	return render.Object{{Name: "editionSettings", Value: settings}}
}
