// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/stoprule"
	"github.com/volley-batch/volley/internal/job/wandb"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// defaultRunCap is the number of points of a search that W&B would run until somebody stops it.
const defaultRunCap = 50

// wandbKeys are the top-level keys of a sweep file of Weights & Biases. Other keys are read as in a job file.
var wandbKeys = []string{
	"method", "parameters", "run_cap", "program", "command", "metric", "early_terminate", "name", "description", "project", "entity",
	"controller", "scheduler", "job", "image_uri", "metrics",
}

var envvarMacro = lazyregexp.New(`\$\{envvar:\w+\}`)

func isWandbFile(root *node) bool {
	return root.entry("parameters") != nil && root.entry("sweep") == nil && (root.entry("method") != nil || root.entry("program") != nil)
}

// decodeWandbFile rewrites a sweep file of W&B as a job file, and decodes that. Settings may have the keys of either.
func decodeWandbFile(name string, root *node, o Options) (*File, error) {
	var ofJobFile []string
	for _, setting := range o.Set {
		key := leadingIdentifier(setting)
		if !slices.Contains(wandbKeys, key) {
			ofJobFile = append(ofJobFile, setting)
			continue
		}
		ds := applySettings(root, []string{setting})
		if ds != nil {
			return nil, &Error{ds}
		}
	}
	o.Set = ofJobFile
	w := &wandbFile{from: root.takeKeys(wandbKeys...), job: root, getenv: o.Getenv}
	w.translate()
	w.errors = append(w.errors, o.applyOverrides(root)...)
	if w.failed() {
		return nil, w.error()
	}
	w.addDefaultPoints()
	file, err := decodeFile(name, root)
	if err != nil {
		return nil, err
	}
	w.capGrid(file)
	file.Spec.GetSpace().GetSweep().Wandb = &volleyv1.WandbAgent{Groups: w.groups}
	file.doc.report.warnings = append(file.doc.report.warnings, w.warnings...)
	file.Warnings = sortWarnings(file.doc.report.warnings)
	return file, nil
}

// wandbFile moves what the keys of W&B say into a job file. New nodes have the positions of those that they stand for.
type wandbFile struct {
	decoder
	from, job *node
	getenv    func(string) (string, bool) // nil: os.LookupEnv
	groups    []string                    // see WandbAgent
	gridCap   uint64                      // the run_cap of a grid; 0: none
}

func (w *wandbFile) translate() {
	w.from = withoutEmptyKeys(w.from)
	for _, e := range w.from.entries {
		switch key := e.key.text; key {
		case "job", "image_uri":
			w.errorf(e.key, key, "name the `program` instead, and its `image` if it needs one", "%s: Volley cannot run jobs of W&B Launch", key)
		case "metrics":
			w.errorf(e.key, key, "choose one as `metric`", "metrics: Volley cannot search for several goals at once")
		case "controller", "scheduler":
			w.warn(e.key.location(), finding.WandbKeyDiffers.NewWithRemedy(key,
				key+" is ignored: Volley draws and starts the runs itself", "`concurrency: N` limits the runs at once"))
		case "name":
			w.job.set(key, textAt(e.val, defaultName(strings.ReplaceAll(e.val.text, "/", "-")+".yaml")))
		case "project", "entity":
			w.setDefaultVariable("WANDB_"+strings.ToUpper(key), literalAt(e.val, e.val.text))
		case "metric":
			w.translateMetric(e.val)
		case "early_terminate":
			w.translateHyperband(e.val)
		}
	}
	w.setDefaultVariable("WANDB_MODE", textAt(w.from, "offline")) // tasks need no account
	w.translateSweep()
	w.translateCommand()
}

// setDefaultVariable sets a variable unless the file does.
func (w *wandbFile) setDefaultVariable(name string, value *node) {
	if w.job.get("env").entry(name) == nil && !slices.ContainsFunc(listItems(w.job.get("passEnv")), func(n *node) bool { return n.text == name }) {
		w.job.setVariable("env", textAt(value, name), value)
	}
}

func (w *wandbFile) translateSweep() {
	method, params := w.from.get("method"), w.from.get("parameters")
	if method == nil || params == nil {
		w.errorf(w.from, "", "", "a sweep file of W&B needs `method` (grid, random or bayes) and `parameters`")
		return
	}
	sampler, _ := oneOf(&w.decoder, method, "method", true, []string{"grid", "random", "bayes"}, []string{"grid", "random", "tpe"})
	translated := wandbParams{decoder: &w.decoder, isGrid: sampler == "grid", params: mappingAt(params)}
	translated.addGroup(params, "parameters", "")
	sweep := mappingWith("sampler", textAt(method, sampler))
	sweep.set("params", translated.params)
	w.job.set("sweep", sweep)
	w.groups = translated.groups
	runCap := w.from.get("run_cap")
	if runCap == nil {
		return
	}
	most, _ := w.integer(runCap, "run_cap", 1, sharding.MaxDistinct)
	if translated.isGrid {
		w.gridCap = uint64(most)
	} else {
		sweep.set("points", runCap)
	}
}

// addDefaultPoints gives a search an end.
func (w *wandbFile) addDefaultPoints() {
	sweep := w.job.get("sweep")
	sampler := sweep.get("sampler")
	if sampler != nil && sampler.text != "grid" && sweep.get("points") == nil {
		sweep.set("points", numberAt(sampler, defaultRunCap))
		w.warn(w.from.get("method").location(), finding.WandbKeyDiffers.NewWithRemedy("run_cap",
			fmt.Sprintf("the file has no run_cap, so the search ends after %d runs", defaultRunCap),
			fmt.Sprintf("--set run_cap=%d continues it", 2*defaultRunCap)))
	}
}

// capGrid replaces a grid that is larger than run_cap with the list of its first points.
func (w *wandbFile) capGrid(file *File) {
	sweep := file.Spec.GetSpace().GetSweep()
	if w.gridCap == 0 || w.gridCap >= file.doc.size {
		return
	}
	space, _ := sharding.NewSpace(sweep) // checkSweep has made it before
	table := &volleyv1.Table{Columns: space.Names()}
	for _, p := range sweep.GetParams() {
		table.Headers = append(table.Headers, sharding.WrittenName(p))
	}
	for i := range w.gridCap {
		point, _ := space.At(i)
		for _, name := range table.Columns {
			v, _ := point.Get(name)
			table.Cells = append(table.Cells, v.Proto())
		}
	}
	sweep.Reset()
	sweep.Sampler, sweep.Table, file.doc.size = volleyv1.Sampler_SAMPLER_LIST, table, w.gridCap
}

// translateCommand expands the macros that are the same for all tasks. Workers expand the others.
func (w *wandbFile) translateCommand() {
	program, command := w.from.get("program"), w.from.get("command")
	if command == nil {
		at := cmp.Or(program, w.from)
		command = listAt(at, textAt(at, "${interpreter}"), textAt(at, "${program}"), textAt(at, "${args}"))
	}
	items, _ := w.list(command, "command", "words")
	words := listAt(command)
	for i, item := range items {
		path := indexPath("command", i)
		word := item.text
		if item.kind != kindNull {
			word, _ = w.text(item, path)
		}
		word = envvarMacro.ReplaceAllStringFunc(word, func(macro string) string { return w.lookupEnvvar(item, path, macro) })
		switch {
		case word == "${env}" && i+1 < len(items) && !strings.Contains(items[i+1].text, "=") && !strings.HasPrefix(items[i+1].text, "-"):
			continue // it would only search the PATH
		case word == "${env}":
			word = "env"
		case word == "${interpreter}":
			word = "python3"
		case word == "${program}" && program == nil:
			w.errorf(item, "program", "add --set program=train.py, for a script that trains once and does not call wandb.agent", "this sweep file of W&B names no program")
		case word == "${program}":
			item = program
			word, _ = w.text(program, "program")
		case strings.HasPrefix(word, "${") && strings.HasSuffix(word, "}") && !wandb.IsArgsMacro(word):
			w.warn(item.location(), finding.PlaceholderNotReplaced.NewWithRemedy(word, fmt.Sprintf("%s is no macro, and is left out, as W&B does", item.describe()), ""))
			continue
		}
		words.items = append(words.items, literalAt(item, word))
	}
	if !slices.ContainsFunc(items, func(n *node) bool { return wandb.IsArgsMacro(n.text) }) {
		w.warn(command.location(), finding.ParameterUnused.NewWithRemedy("",
			"no word of the command is ${args}, so all runs are the same unless the program reads wandb.config", ""))
	}
	w.job.set("command", words)
}

func (w *wandbFile) lookupEnvvar(at *node, path, macro string) string {
	if w.getenv == nil {
		w.getenv = os.LookupEnv
	}
	name := macro[len("${envvar:") : len(macro)-1]
	value, ok := w.getenv(name)
	if !ok {
		w.errorf(at, path, "export it", "%s: the variable %s is not set", path, name)
	}
	return value
}

// translateMetric keeps the keys that only job files have, such as pattern.
func (w *wandbFile) translateMetric(metric *node) {
	if metric.kind == kindString {
		metric = mappingWith("name", metric)
	}
	metric = withoutEmptyKeys(metric)
	goal := cmp.Or(metric.get("goal"), textAt(metric, "minimize"))
	word, _ := oneOf(&w.decoder, goal, "metric.goal", true, []string{"minimize", "maximize", "min", "max"}, []string{"min", "max", "min", "max"})
	metric.set("goal", textAt(goal, word))
	for _, key := range metric.takeKeys("target").keys() {
		w.warn(key.location(), finding.WandbKeyDiffers.New("metric.target", "metric.target is ignored: the sweep goes on after a run has reached it"))
	}
	for _, key := range metric.takeKeys("impute", "impute_while_running").keys() {
		w.warn(key.location(), finding.WandbKeyDiffers.New("metric."+key.text, "metric."+key.text+" is ignored: runs that have failed or not ended count as bad"))
	}
	w.job.set("metric", metric)
}

// translateHyperband makes an ASHA rule whose rungs are the bands.
func (w *wandbFile) translateHyperband(n *node) {
	const path = "early_terminate"
	n = withoutEmptyKeys(n)
	if n.get("min_iter") == nil && n.get("max_iter") == nil {
		w.errorf(n, path, "", "%s needs min_iter or max_iter", path)
		return
	}
	numbers := map[string]float64{"eta": 3, "s": math.Inf(1)}
	for _, e := range n.entries {
		switch key := e.key.text; key {
		case "type":
			oneOf(&w.decoder, e.val, keyPath(path, key), true, []string{"hyperband"}, []bool{true})
		case "min_iter", "max_iter", "eta", "s":
			numbers[key] = readPositive(&w.decoder, asPyYAML(e.val), keyPath(path, key))
		default:
			w.warn(e.key.location(), finding.WandbKeyDiffers.New(keyPath(path, key), keyPath(path, key)+" is ignored"))
		}
	}
	factor, first, last := min(max(math.Round(numbers["eta"]), 2), stoprule.MaxFactor), numbers["min_iter"], numbers["max_iter"]
	if factor != numbers["eta"] {
		w.warn(n.get("eta").location(), finding.WandbKeyDiffers.New(keyPath(path, "eta"),
			fmt.Sprintf("%s.eta counts as %v: Volley takes whole numbers from 2 to %d", path, factor, stoprule.MaxFactor)))
	}
	if last > 0 && (first == 0 || n.get("s") != nil) { // the bands are counted down from max_iter
		span := 1.0
		for band := 0.0; band < numbers["s"] && span*factor <= last; band++ {
			span *= factor
		}
		first = math.Floor(last / span)
		last = first * span
	}
	stop := mappingWith("rule", textAt(n, "asha"))
	stop.set("minStep", numberAt(n, first))
	stop.set("factor", numberAt(n, factor))
	if last > first {
		stop.set("maxStep", numberAt(n, last))
	}
	w.job.set("stop", stop)
}

// wandbStartDir returns the directory in which the tasks of a sweep file in fileDir start. As with `wandb agent` that
// is the current one, unless the command names a file that only fileDir has.
func wandbStartDir(command []string, fileDir string) string {
	current, err := os.Getwd()
	isOnlyBeside := func(word string) bool {
		_, errHere := os.Stat(word)
		beside, errBeside := os.Stat(filepath.Join(fileDir, word))
		return errHere != nil && errBeside == nil && !beside.IsDir()
	}
	if err != nil || slices.ContainsFunc(command, isOnlyBeside) {
		return fileDir
	}
	return current
}

func withoutEmptyKeys(n *node) *node {
	c := *n
	c.entries = slices.DeleteFunc(slices.Clone(n.entries), func(e entry) bool { return e.val.kind == kindNull })
	return &c
}

// textAt and the functions below make a node with the position of another.
func textAt(at *node, text string) *node {
	return &node{kind: kindString, src: at.src, line: at.line, col: at.col, text: text}
}

// literalAt is textAt for a text without placeholders.
func literalAt(at *node, text string) *node {
	n := textAt(at, sharding.EscapeTemplate(text))
	n.isLiteral = true
	return n
}

func numberAt(at *node, f float64) *node {
	n := textAt(at, "")
	n.resolve(strconv.FormatFloat(withoutLastDigits(f), 'g', 15, 64))
	return n
}

func listAt(at *node, items ...*node) *node {
	return &node{kind: kindList, src: at.src, line: at.line, col: at.col, items: items}
}

func mappingAt(at *node) *node { return &node{kind: kindMap, src: at.src, line: at.line, col: at.col} }

func mappingWith(key string, val *node) *node {
	n := mappingAt(val)
	n.set(key, val)
	return n
}
