// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
)

// Edition is the one value of the key `edition`.
const Edition = "2027"

// editionRow is a default that the edition changes.
type editionRow struct {
	// key is spelled as for --set, and value is a scalar. A job that has the key keeps its own value.
	key, value string
	// appliesTo gets the job as it is written, before any check. It is false where the key would be an error.
	appliesTo func(job *node) bool
	reason    string
}

// editionRows is all that the edition means: no other code asks for it. The rows of a released edition never change.
var editionRows = append([]editionRow{
	{"outputs.written", "true", canKeepWritten, "what a task writes is its output"},
	{"shellEnv", "true", runsWithoutImage, "on this machine, tasks get the variables of your shell"},
	{"loginEnv", "auto", runsWithoutImage, "on your hosts, tasks get the variables of your login"},
	{"multiNode.shareFiles", "auto", canShareFiles, "the ranks share their files"},
	{"metric.printed", "true", canReadPrinted, "the metric is found in what tasks print"},
	{"errexit", "true", hasOwnScript, "the script stops at a command that fails"},
	{"spareLoaders", "true", anyJob, "a stopped program can save while its data loaders live"},
	{"resources.cpu", "auto", canFillLimit, "as many tasks run at once as fill the limit"},
	{"credentials", credentialsOfWorker, mapsWithWorkerCredentials, "the workers' credentials also write to S3"},
	{"results.compact", "true", hasTableOfTasks, "the table's small parts are merged"},
	{"map.grow.incremental", "true", isCrawl, `a row with "reuse": false is fetched in every run`},
	{"cleanupAtBudget", "true", isFlowWithBudget, "the steps for a failure and for the end run after a stop at the budget"},
	{"renewAnswers", "true", sendsRequestsThroughWorker, "a retry buys a new answer for a kept one that the program could not use"},
	{"reuse.byContent", "true", anyJob, "a result is known by what ran, whatever the job's name and the comments in Python"},
	{"submit.reuse", "true", anyJob, "volley submit reuses results"},
	{"submit.start", "true", anyJob, "volley submit starts the job at once"},
}, listWarningRows()...)

func listWarningRows() (rows []editionRow) {
	reasons := map[finding.Action]string{
		finding.Ignore: "there is nothing to do about it",
		finding.Warn:   "by hand, it would be otherwise",
		finding.Fail:   "a result would be wrong or lost",
	}
	for _, kind := range finding.Kinds() {
		if kind.Edition2027 != "" && !kind.IsOutsideJobs {
			rows = append(rows, editionRow{"warnings." + kind.Name, string(kind.Edition2027), lacksRuleForAllKinds, reasons[kind.Edition2027]})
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

func mapsWithWorkerCredentials(job *node) bool {
	whose := job.get("map").get("credentials")
	return whose != nil && whose.text == credentialsOfWorker
}

func isCrawl(job *node) bool { return job.get("map").get("grow") != nil }

func isFlowWithBudget(job *node) bool { return job.get("steps") != nil && job.get("budget") != nil }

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
	row := slices.IndexFunc(doc.ofEdition, func(s EditionSetting) bool { return s.Key == "multiNode.shareFiles" })
	checkpoint := doc.root.get("checkpoint")
	isSavedByClock := checkpoint.firstOf("resumeArgs", "every") != nil || spec.GetCheckpoint().GetWholeDir()
	if row < 0 || checkpoint == nil || isSavedByClock {
		return
	}
	mention := func(word string) bool {
		return slices.ContainsFunc(texts, func(t programText) bool { return strings.Contains(t.text, word) })
	}
	if mention("VOLLEY_CHECKPOINT_DIR") && mention("commit") {
		spec.MultiNode.ShareFiles = false
		spec.MultiNode.AutoShareFiles = false
		doc.ofEdition = slices.Delete(doc.ofEdition, row, row+1)
	}
}

// hasOwnScript is false for the script with which the Python package starts a function.
func hasOwnScript(job *node) bool {
	return slices.ContainsFunc(append([]*node{job}, listItems(job.get("multiNode").get("groups"))...), func(part *node) bool {
		return part.get("run") != nil && !isMadeByPython(part.get("run").text)
	})
}

func lacksRuleForAllKinds(job *node) bool { return job.get("warnings").get(finding.AllKinds) == nil }

// EditionSetting is a key that the edition has added to a job.
type EditionSetting struct {
	// Key and Value are spelled as for --set.
	Key, Value, Reason string
}

func readEdition(d *decoder, n *node, path string, _ jobSpec) {
	if n.text != Edition {
		d.errorf(n, path, "write `edition: "+Edition+"`; a later edition needs a newer volley", "%s must be %s, the only one that this version knows, not %s", path, Edition, n.describe())
	}
}

// expandEdition adds the rows of a job's edition that are below one of the keys, and returns them. They get the
// position of the key `edition`.
func expandEdition(job *node, keys []string) (added []EditionSetting) {
	edition := job.get("edition")
	if edition == nil || edition.text != Edition {
		return nil
	}
	spellWarningsByKind(job.get("warnings"))
	spellReuseAsMapping(job)
	rows := slices.DeleteFunc(slices.Clone(editionRows), func(row editionRow) bool {
		top, _, _ := strings.Cut(row.key, ".")
		return !slices.Contains(keys, top) || !row.appliesTo(job)
	})
	for _, row := range rows {
		value := &node{src: edition.src, line: edition.line, col: edition.col}
		value.resolve(row.value)
		if isAdded := addDefault(job, row.key, value); isAdded {
			added = append(added, EditionSetting{row.key, row.value, row.reason})
		}
	}
	return added
}

// addDefault sets a path such as submit.reuse, unless it has a value, or leads through something that is no mapping.
func addDefault(n *node, path string, value *node) (isAdded bool) {
	key, rest, isNested := strings.Cut(path, ".")
	switch {
	case n.kind != kindMap:
		return false
	case isNested:
		n.set(key, cmp.Or(n.get(key), &node{kind: kindMap, src: value.src, line: value.line, col: value.col}))
		return addDefault(n.get(key), rest, value)
	case n.get(key) != nil:
		return false
	}
	n.set(key, value)
	return true
}
