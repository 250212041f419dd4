// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
)

// defaultRow is a key that the loader adds to a job that lacks it.
type defaultRow struct {
	// key is spelled as for --set, and value is a scalar.
	key, value string
	// appliesTo gets the job as it is written, before any check. It is false where the key would be an error.
	appliesTo func(job *node) bool
}

// defaultRows are the defaults that are not the zero value of their field. They are written into the job, and the
// coordinator knows none of them, so a stored job runs as it was stored.
var defaultRows = append([]defaultRow{
	{"outputs.written", "true", canKeepWritten},
	{"shellEnv", "true", runsWithoutImage},
	{"loginEnv", "auto", runsWithoutImage},
	{"multiNode.shareFiles", "auto", canShareFiles},
	{"metric.printed", "true", canReadPrinted},
	{"errexit", "true", hasOwnScript},
	{"resources.cpu", "auto", canFillLimit},
	{"results.compact", "true", hasTableOfTasks},
	{"renewAnswers", "true", sendsRequestsThroughWorker},
	{"reuse.byContent", "true", anyJob},
	{"submit.reuse", "true", anyJob},
	// This is no kind of warning. Workers of all versions read the rule, and then hold the sum of a task's processes to its memory.
	{"warnings.memory-sum-above-limit", "error", anyJob},
}, listWarningRows()...)

func listWarningRows() (rows []defaultRow) {
	for _, kind := range finding.Kinds() {
		switch kind.Default {
		case finding.Fail: // whoever has silenced all warnings has not asked for wrong results
			rows = append(rows, defaultRow{"warnings." + kind.Name, string(kind.Default), anyJob})
		case finding.Ignore, finding.Warn:
			rows = append(rows, defaultRow{"warnings." + kind.Name, string(kind.Default), lacksRuleForAllKinds})
		}
	}
	return rows
}

func anyJob(*node) bool { return true }

// runsWithoutImage: an image has variables of its own, as it does when it is run by hand.
func runsWithoutImage(job *node) bool { return job.get("image") == nil }

// canFillLimit is true for many tasks that name a limit, and need nothing of a node but CPU and memory. A search is
// left out, since it learns less from trials that run together.
func canFillLimit(job *node) bool {
	sampler := job.get("sweep").get("sampler")
	isSearch := sampler != nil && (strings.EqualFold(sampler.text, "gp") || strings.EqualFold(sampler.text, "tpe"))
	hasManyTasks := job.firstOf("map", "array", "sweep") != nil && !isSearch
	sharesNode := job.firstOf("multiNode", "sbatch") == nil && job.get("resources").firstOf("gpu", "exclusive") == nil
	return hasManyTasks && sharesNode && namesLimit(job)
}

func namesLimit(job *node) bool {
	return job.firstOf("limits", "rate") != nil || sendsRequestsThroughWorker(job)
}

func sendsRequestsThroughWorker(job *node) bool {
	isRoute := func(e entry) bool {
		return e.key.text == "VOLLEY_CRAWL" || strings.HasPrefix(e.key.text, "VOLLEY_UPSTREAM_")
	}
	env := job.get("env")
	return job.get("proxy") != nil || (env != nil && slices.ContainsFunc(env.entries, isRoute))
}

// canReadPrinted is false for a map, whose lines do not say which record they are about.
func canReadPrinted(job *node) bool {
	return job.get("metric") != nil && job.get("metric").get("pattern") == nil && job.get("map") == nil
}

func hasTableOfTasks(job *node) bool {
	writer := job.get("results").get("writer")
	return writer != nil && writer.text == "tasks"
}

// canShareFiles is false for ranks that share a workdir already, and for those that each commit their part of a checkpoint.
func canShareFiles(job *node) bool {
	if job.get("multiNode") == nil || job.get("workdir") != nil {
		return false
	}
	checkpoint := job.get("checkpoint")
	isSavedByVolley := checkpoint.get("ranks") == nil && checkpoint.firstOf("dir", "resumeArgs", "every") != nil
	return checkpoint == nil || isSavedByVolley
}

// keepCommitsOfRanks completes canShareFiles once the programs are read. With shared files only one rank may commit, so
// the row is taken back if each rank seems to commit the folder that Volley names for it.
func keepCommitsOfRanks(doc *document, spec jobSpec, texts []programText) {
	isDefault := doc.root.get("multiNode").get("shareFiles").isDefault()
	checkpoint := doc.root.get("checkpoint")
	isSavedByClock := checkpoint.firstOf("resumeArgs", "every") != nil || spec.GetCheckpoint().GetWholeDir()
	if !isDefault || checkpoint == nil || isSavedByClock {
		return
	}
	mention := func(word string) bool {
		return slices.ContainsFunc(texts, func(t programText) bool { return strings.Contains(t.text, word) })
	}
	if mention("VOLLEY_CHECKPOINT_DIR") && mention("commit") {
		spec.MultiNode.ShareFiles = false
		spec.MultiNode.AutoShareFiles = false
	}
}

// hasOwnScript is false for the script with which the Python package starts a function.
func hasOwnScript(job *node) bool {
	return slices.ContainsFunc(append([]*node{job}, listItems(job.get("multiNode").get("groups"))...), func(part *node) bool {
		return part.get("run") != nil && !isMadeByPython(part.get("run").text)
	})
}

func lacksRuleForAllKinds(job *node) bool { return job.get("warnings").get(finding.AllKinds) == nil }

// defaultsSource names the place of the defaults in a diagnostic, since no file has them.
const defaultsSource = "(default)"

// isDefault reports whether addDefaults has made the node, which may be nil.
func (n *node) isDefault() bool { return n != nil && n.src != nil && n.src.name == defaultsSource }

// addDefaults adds the rows that are below one of the keys.
func addDefaults(job *node, keys []string) {
	spellWarningsByKind(job.get("warnings"))
	spellReuseAsMapping(job)
	rows := slices.DeleteFunc(slices.Clone(defaultRows), func(row defaultRow) bool {
		top, _, _ := strings.Cut(row.key, ".")
		return !slices.Contains(keys, top) || !row.appliesTo(job)
	})
	for _, row := range rows {
		value := &node{src: newSource(defaultsSource, row.key+": "+row.value), line: 1, col: 1}
		value.resolve(row.value)
		addDefault(job, row.key, value)
	}
}

// addDefault sets a path such as submit.reuse, unless it has a value, or leads through something that is no mapping.
func addDefault(n *node, path string, value *node) {
	key, rest, isNested := strings.Cut(path, ".")
	switch {
	case n.kind != kindMap:
	case isNested:
		n.set(key, cmp.Or(n.get(key), &node{kind: kindMap, src: value.src, line: value.line, col: value.col}))
		addDefault(n.get(key), rest, value)
	case n.get(key) == nil:
		n.set(key, value)
	}
}

// readEdition accepts the one year that job files may name.
func readEdition(d *decoder, n *node, path string, _ jobSpec) {
	if n.text != "2027" {
		d.errorf(n, path, "remove it: all jobs have the same defaults", "%s must be 2027, not %s", path, n.describe())
	}
}

// alwaysOn returns a key that can only be true. instead says what to do in place of `false`.
func alwaysOn[T any](key, instead string) field[T] {
	return field[T]{
		key: key, typ: "true", example: key + ": true", doc: "Has no effect, since it is always on.",
		read: func(d *decoder, n *node, path string, _ T) {
			if !d.boolean(n, path) && n.kind == kindBool {
				d.errorf(n, path, "remove it, and "+instead, "%s cannot be turned off", path)
			}
		},
	}
}
