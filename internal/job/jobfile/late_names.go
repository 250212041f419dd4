// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/binding"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// lateNames says that a job is stored, as a step or by a schedule, and may use {day} and {STEP.KEY}: see package
// binding. It is nil for other jobs.
type lateNames struct {
	steps       []string
	isScheduled bool
}

// placeholdersIn returns the late placeholders of a text.
func (l *lateNames) placeholdersIn(text string) []binding.Placeholder {
	if l == nil {
		return nil
	}
	return binding.Placeholders(text, l.steps)
}

// escape is binding.Escape, for a value that is not written in the job file.
func (l *lateNames) escape(value string) string {
	if l == nil {
		return value
	}
	return binding.Escape(value, l.steps)
}

// replaceAll returns text with a stand-in for each late placeholder.
func (l *lateNames) replaceAll(text, standIn string) string {
	for _, p := range slices.Backward(l.placeholdersIn(text)) {
		text = text[:p.From] + standIn + text[p.To:]
	}
	return text
}

// bindSamples returns a spec without late placeholders, for checks. After reporting an error it returns spec.
func bindSamples(r *report, spec *volleyv1.JobSpec, root *node) *volleyv1.JobSpec {
	if r.late == nil || r.failed() {
		return spec
	}
	sample, err := binding.BindSamples(spec, r.late.steps...)
	if err != nil {
		at := root.find(fieldPath.FindString(protoToKey.Replace(err.Error())))
		r.errorf(at.node, at.path, "", "%v", err)
		return spec
	}
	return sample
}

// warnOfAlmostLate warns of braces that stay text, although they were probably meant as a late placeholder.
func warnOfAlmostLate(r *report, sc scope, n *node) {
	if r.late == nil {
		return
	}
	for _, b := range bracedTexts(n.text) {
		if _, isColumn := sc.columns.aliasOf(b.name); isColumn || !b.isValue() && !airflowDateRE.MatchString(b.name) || sc.isLate(b.name) {
			continue
		}
		step, key, _ := strings.Cut(b.name, ".")
		hint := ""
		if near := sharding.NearestWord(step, r.late.steps); sc.isLate(near+"."+key) && !isPythonField(n.text, b) {
			hint = fmt.Sprintf("did you mean {%s.%s}?", near, clip(key, 60))
		} else if sc.isLate(binding.Day) && isAlmostDate(b.name) {
			hint = datesHint
		}
		if hint != "" {
			r.warn(n.locationOf(b.from, b.to), finding.PlaceholderNotReplaced.NewWithRemedy(b.name, fmt.Sprintf("{%s} is plain text", clip(b.name, 60)), hint))
		}
	}
}

// addLateMatches adds the files of the project that a word with late placeholders may name: conf/{pick.model}.yaml.
func addLateMatches(c *commandInputs, word string, n *node, path string) {
	if c.inPlace || len(c.report.late.placeholdersIn(word)) == 0 {
		return
	}
	glob, abs, ok := c.pathOf(c.report.late.replaceAll(word, "*"))
	if !ok || !strings.ContainsAny(glob, "/.") || strings.Trim(glob, "*/.") == "" || c.outputs.looksLikeOutput(abs) {
		return
	}
	matches := project.Glob(abs)
	_, err := os.Stat(filepath.Dir(abs))
	mayGetFiles := len(matches) > 0 || err == nil && filepath.Dir(abs) != c.base
	if c.report.late.isScheduled && mayGetFiles || len(matches) > maxVariants {
		c.report.warn(n.location(), finding.SnapshotMayAge.NewWithRemedy(word,
			fmt.Sprintf("tasks run in a copy of the project as it is now, which may lack %s", clip(word, 200)),
			"for files that come later or are to stay, write `workdir: .` or an absolute path"))
	}
	for _, file := range matches[max(0, len(matches)-maxVariants):] {
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() && file != c.jobFile && !c.outputs.looksLikeOutput(file) {
			c.addNamed(file, n, path)
		}
	}
}
