// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// warnOfDroppedFalse names the parameters for whose value false the format argparse passes nothing. If the option
// is on by default, both points of an ablation would train the same.
func warnOfDroppedFalse(r *report, spec *volleyv1.JobSpec, root *node, texts []programText) {
	dropping, passing := map[string]bool{}, map[string]bool{}
	for template := range sharding.Templates(&volleyv1.JobSpec{Command: spec.GetCommand(), Run: spec.GetRun(), MultiNode: spec.GetMultiNode()}) {
		for _, p := range sharding.Placeholders(*template) {
			if p.Kind == sharding.PlaceholderValue {
				dropping[p.Name] = dropping[p.Name] || p.Format == "argparse"
				passing[p.Name] = passing[p.Name] || p.Format == "negatable" || p.Format == "explicit"
			}
		}
	}
	var names []string
	placeholder := sharding.AllParams
	for alias, written := range paramsWithFalse(spec.GetSpace().GetSweep()) {
		isDropped := dropping[alias] || dropping[sharding.AllParams]
		if isDropped && !passing[alias] && !mayBeOffByDefault(written, texts) {
			names = append(names, written)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	if !dropping[sharding.AllParams] {
		placeholder = names[0]
	}
	message := fmt.Sprintf("for false, nothing is passed for %s: an option that is on by default stays on", clip(strings.Join(names, ", "), 300))
	r.warn(programLocation(root), finding.FalseNotPassed.New(names[0], message, "placeholder", placeholder, "option", strings.TrimLeft(names[0], "-")))
}

// paramsWithFalse returns, by alias, the written names of the parameters that are false in some point.
func paramsWithFalse(sweep *volleyv1.Sweep) map[string]string {
	isFalse := func(v *volleyv1.Value) bool {
		value := sharding.ValueOf(v)
		return value.Kind() == sharding.KindBool && !value.Bool()
	}
	found := map[string]string{}
	for _, p := range sweep.GetParams() {
		if slices.ContainsFunc(sharding.SpelledValues(sweep, p), isFalse) {
			found[p.GetName()] = sharding.WrittenName(p)
		}
	}
	columns := sweep.GetTable().GetColumns()
	headers := slices.Clone(columns)
	copy(headers, sweep.GetTable().GetHeaders())
	for i, cell := range sweep.GetTable().GetCells() {
		if isFalse(cell) {
			found[columns[i%len(columns)]] = headers[i%len(columns)]
		}
	}
	return found
}

// onByDefaultPatterns match the declaration of an option NAME whose default is true.
var onByDefaultPatterns = []string{
	`--NAME["'/][^)]*\bdefault\s*=\s*True`,                        // argparse and click
	`set_defaults\([^)]*\bNAME\s*=\s*True`,                        // argparse
	`\bNAME\s*:\s*bool\s*=\s*([\w.]+\(\s*(default\s*=\s*)?)?True`, // Typer and data classes
	`DEFINE_bool(ean)?\(\s*["']NAME["'],\s*True`,                  // Abseil
}

// mayBeOffByDefault reports whether the job's code has the option, and is not seen to turn it on by default.
func mayBeOffByDefault(name string, texts []programText) (isNamed bool) {
	spellings := strings.NewReplacer("-", "[-_]", "_", "[-_]").Replace(regexp.QuoteMeta(strings.TrimLeft(name, "-")))
	onByDefault, err := regexp.Compile(strings.ReplaceAll(strings.Join(onByDefaultPatterns, "|"), "NAME", spellings))
	if err != nil {
		return false // the name is too long for any option
	}
	mention := regexp.MustCompile(`(^|[^{\w])` + spellings + `\b`) // after a brace, it is the placeholder
	for _, t := range texts {
		if onByDefault.MatchString(t.text) {
			return false
		}
		isNamed = isNamed || mention.MatchString(t.text)
	}
	return isNamed
}
