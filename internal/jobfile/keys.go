// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"math"
	"regexp"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type jobSpec = *volleyv1.JobSpec

// maxOutput is what a worker can keep of a stream of a task.
const maxOutput = 2 << 30

// jobFields are the keys at the top of a job file, in the order of the
// reference.
var jobFields = []field[jobSpec]{
	{
		key: "name", typ: "word", def: "name of the file",
		doc:     "1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit. If the name of the file has letters beyond ASCII, a digest takes their place: обучение.yaml is job-xe25a4d9f.",
		example: "name: digits-sweep",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			if s.Name = d.name(n, path); digitsRE.MatchString(s.Name) {
				d.err(n, path, "write `name: job-"+clip(s.Name, 60)+"`", "%s: %s would be taken for the id of a job", path, clip(s.Name, 60))
			}
		},
	},
	{
		key: "queue", typ: "word", def: "default", doc: "Queue that the job waits in.", example: "queue: gpu",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.Queue = d.name(n, path) },
	},
	{
		key: "command", typ: "list of words",
		doc:     "Program and arguments, started without a shell. `{name}` is replaced by the parameter of that name. A job has either command or run.",
		example: `command: [python3, train.py, --lr, "0.1"]`, read: (*decoder).command,
	},
	{
		key: "run", typ: "text", doc: "A script for /bin/sh, or for the program named in its first line: `#!/bin/bash -e`, `#!/usr/bin/env python3`. In shell scripts `{name}` is replaced by the parameter of that name, quoted so that its value cannot run as code. In scripts for other programs braces are left alone: read VOLLEY_PARAM_NAME there.",
		example: "run: sort big.txt | head", read: (*decoder).run,
	},
	{
		key: "env", typ: "mapping of name to value", doc: "Environment variables of the tasks. `{name}` is replaced in values; `$HOME` is not, because no shell reads them.",
		example: `env: {OMP_NUM_THREADS: 4, MODE: "fast"}`, read: (*decoder).env,
	},
	{
		key: "passEnv", typ: "list of names", doc: "Environment variables to copy from the submitter's shell; a variable that is not set is an error. As with env, a new value runs all tasks again, and everyone who may see the job sees the values.",
		example: "passEnv: [WANDB_PROJECT, HF_HOME]",
		read:    func(d *decoder, n *node, path string, _ jobSpec) { d.variableNames(n, path) },
	},
	{
		key: "secrets", typ: "list of names", doc: "The same for passwords, keys and tokens: stored encrypted, shown by no command, and a new value runs nothing again. A task that prints its secrets prints them into its log.",
		example: "secrets: [WANDB_API_KEY]",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			for _, name := range d.variableNames(n, path) {
				s.Secrets = append(s.Secrets, &volleyv1.Secret{Name: name})
			}
		},
	},
	{
		key: "sweep", typ: "mapping", doc: "Parameters to combine, one task for each point. A job has at most one of sweep, map and array.",
		example: "sweep: {params: {lr: [0.1, 0.2]}}", read: (*decoder).sweep,
	},
	{
		key: "map", typ: "mapping", doc: "A data set to process, one task for each shard.",
		example: "map: {over: data/*.jpg}", read: (*decoder).mapOver,
	},
	{
		key: "array", typ: "integer", doc: "Number of tasks that differ only in their index: 1 to 2^63-1.", example: "array: 1000",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			if v, ok := d.integer(n, path, 1, math.MaxInt64); ok {
				s.Space = &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: uint64(v)}}
			}
		},
	},
	{
		key: "resources", typ: "mapping", doc: "What one task needs.", example: "resources: {cpu: 1, memory: 512MiB}",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.Resources = d.resources(n, path) },
	},
	{
		key: "placement", typ: "mapping", doc: "Which nodes may run the tasks, and which are preferred.", example: "placement: {pool: a100, strategy: spread}",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Placement = &volleyv1.Placement{}
			readFields(d, n, path, placementFields, s.Placement)
		},
	},
	{
		key: "multiNode", typ: "mapping", doc: "Processes on several nodes that start and end together, for MPI and distributed training. Not with sweep, map, array or concurrency.",
		example: "multiNode: {nodes: 4, ranksPerNode: 8}", read: (*decoder).multiNode,
	},
	{
		key: "concurrency", typ: "integer", def: "0", doc: "Largest number of tasks of the job that run at once; 0 is no limit.", example: "concurrency: 50",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			v, _ := d.integer(n, path, 0, math.MaxInt64)
			s.Concurrency = uint64(v)
		},
	},
	{
		key: "limits", typ: "name | mapping | list of them",
		doc:     "Up to 8 limits made with `volley limit create`. A task waits for a permit under each before it starts, and holds it until it ends. A mapping has the `name`, the `key` for a limit per key, and what a task costs in the limit's other dimensions.",
		example: "limits: [hub-api, {name: llm, tokens: 1800}, {name: web, key: example.com}]", read: (*decoder).limits,
	},
	{
		key: "retry", typ: "mapping", doc: "When and how often a failed task runs again.", example: "retry: {attempts: 3}",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Retry = &volleyv1.Retry{}
			if readFields(d, n, path, retryFields, s.Retry) && n.get("attempts") == nil && n.get("rules") != nil {
				d.err(n, path, "add `attempts: 3`", "%s.rules without %s.attempts has no effect", path, path)
			}
		},
	},
	{
		key: "timeout", typ: "duration", doc: "Longest time of one attempt, from the start of its process.", example: "timeout: 10m",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.TimeoutMs, _ = d.duration(n, path) },
	},
	{
		key: "estimate", typ: "duration", def: "timeout, or what was measured", doc: "How long you expect an attempt to take. It lets short work run in the gap before a large job, and keeps a task without checkpoint off a worker that ends sooner. It stops nothing.", example: "estimate: 10m",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.EstimateMs, _ = d.duration(n, path) },
	},
	{
		key: "grace", typ: "duration", def: "30s", doc: "Time between SIGTERM and SIGKILL.", example: "grace: 5s",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.GraceMs, _ = d.duration(n, path) },
	},
	{
		key: "maxOutput", typ: "size", def: "1GiB", doc: "Most that is kept of a task's stdout, and of its stderr. Of longer output the beginning and the end are kept, and the task runs on. At most 2GiB, and at most `--max-output` of the worker.", example: "maxOutput: 50MB",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			var ok bool
			if s.MaxOutputBytes, ok = d.size(n, path); ok && s.MaxOutputBytes > maxOutput {
				d.err(n, path, "write 2GiB, or have the task write to a file", "%s: %s is more than 2GiB", path, n.describe())
			}
		},
	},
	{
		key: "checkpoint", typ: "mapping",
		doc:     "Save a directory of each task, from which its next attempt continues: see docs/checkpoints.md. `{}` takes the defaults.",
		example: "checkpoint: {every: 5m, keep: 2}", read: (*decoder).checkpoint,
	},
	{
		key: "dependsOn", typ: "list of mappings", doc: "Jobs that must succeed first.", example: "dependsOn: [{job: prepare}]",
		read: (*decoder).dependencies,
	},
	{
		key: "metric", typ: "mapping", doc: "A number that the tasks report, to rank results by.", example: "metric: {name: val_loss, goal: min}",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Metric = &volleyv1.Metric{}
			if readFields(d, n, path, metricFields, s.Metric) {
				require(d, n, path, metricFields, "name", "goal")
			}
		},
	},
	{
		key: "priority", typ: "integer", def: "0", doc: "0 to 9999; within a queue, higher runs first.", example: "priority: 10",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			v, _ := d.integer(n, path, 0, 9999)
			s.Priority = int32(v)
		},
	},
	{
		key: "workdir", typ: "directory", def: "a directory of its own for every attempt",
		doc:     "Directory that all tasks run in, relative to the job file. Files are then used in place, not copied; on several machines it must be on a shared file system.",
		example: "workdir: .",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			var ok bool
			if s.Workdir, ok = d.text(n, path); ok && s.Workdir == "" {
				d.err(n, path, "write `workdir: .` for the directory of the job file", "%s is empty", path)
			}
		},
	},
	{
		key: "inputs", typ: "list of paths",
		doc:     "Files, directories and globs (`**` crosses directories) beside the job file that the tasks read. Each task gets its own copy at the same relative path, as it was at submit; a change runs all tasks again. Files that `command` or `run` names, and what they import and open, are found automatically: see docs/projects.md.",
		example: "inputs: [conf.yaml, lib, \"data/*.csv\"]", read: (*decoder).inputs,
	},
	{
		key: "labels", typ: "mapping of key to value", doc: "Labels of your own, to filter by.", example: "labels: {team: vision}",
		read: (*decoder).labels,
	},
}

var metricFields = []field[*volleyv1.Metric]{
	{
		key: "name", typ: "word", def: "required", doc: "Name of the number; `eval.loss` is `loss` within `eval`.", example: "name: val_loss",
		read: func(d *decoder, n *node, path string, m *volleyv1.Metric) {
			var ok bool
			if m.Name, ok = d.text(n, path); ok && (m.Name == "" || len(m.Name) > 128) {
				d.err(n, path, "", "%s must have 1 to 128 bytes, not %d", path, len(m.Name))
			}
		},
	},
	{
		key: "goal", typ: "min | max", def: "required", doc: "Whether the lowest or the highest value is best.", example: "goal: min",
		read: func(d *decoder, n *node, path string, m *volleyv1.Metric) {
			m.Goal, _ = oneOf(d, n, path, false, []string{"min", "max"}, []volleyv1.Goal{volleyv1.Goal_GOAL_MIN, volleyv1.Goal_GOAL_MAX})
		},
	},
}

var (
	nameRE   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)
	digitsRE = regexp.MustCompile(`^[0-9]+$`) // ids of jobs
)

const maxName = 128

func (d *decoder) name(n *node, path string) string {
	s, ok := d.text(n, path)
	if !ok {
		return ""
	}
	if len(s) > maxName {
		d.err(n, path, "", "%s has %d characters; at most %d", path, len(s), maxName)
		return ""
	}
	if !nameRE.MatchString(s) {
		d.err(n, path, "letters, digits, '-', '_' and '.', the first a letter or digit", "%s: %q is not a name", path, clip(s, 60))
		return ""
	}
	return s
}

func (d *decoder) command(n *node, path string, s jobSpec) { s.Command = d.argv(n, path) }

func (d *decoder) run(n *node, path string, s jobSpec) { s.Run = d.line(n, path) }

func (d *decoder) env(n *node, path string, s jobSpec) { s.Env = d.variables(n, path) }

// argv reads a program and its arguments.
func (d *decoder) argv(n *node, path string) (words []string) {
	if n.kind == kindString {
		d.err(n, path, "write it as a list, [program, argument, …], or use `run:` for a shell line", "%s must be a list of words, not text", path)
		return nil
	}
	items, ok := d.list(n, path, "words")
	if !ok {
		return nil
	}
	if len(items) == 0 {
		d.err(n, path, "write the program to run, such as [/bin/true]", "%s is empty", path)
		return nil
	}
	for i, it := range items {
		if w, ok := d.text(it, elem(path, i)); ok {
			if i == 0 && strings.TrimSpace(w) == "" {
				d.err(it, elem(path, i), "", "the program in %s is empty", path)
				continue
			}
			words = append(words, w)
		}
	}
	return words
}

// line reads a script for the shell.
func (d *decoder) line(n *node, path string) string {
	if n.kind == kindList {
		d.err(n, path, "write `command:` for a list of words", "%s must be text, not a list", path)
		return ""
	}
	w, ok := d.text(n, path)
	if ok && strings.TrimSpace(w) == "" {
		d.err(n, path, "", "%s is empty", path)
		return ""
	}
	return w
}

// waysRE is of the variables of volley that jobs set: the URL that a limit is for, by
// the limit's name, and the limit for a crawler.
var waysRE = regexp.MustCompile(`^VOLLEY_(UPSTREAM_[A-Z][A-Z0-9_]{0,62}|CRAWL|CRAWL_CONTACT)$`)

// variables reads an environment.
func (d *decoder) variables(n *node, path string) (list []*volleyv1.EnvVar) {
	if n.kind != kindMap {
		d.err(n, path, "write `NAME: value`", "%s must be a mapping of names to values, not %s", path, n.describe())
		return nil
	}
	for _, e := range n.entries {
		at := join(path, e.key.text)
		if !d.variableName(e.key, at) {
			continue
		}
		if v, ok := d.text(e.val, at); ok {
			list = append(list, &volleyv1.EnvVar{Name: e.key.text, Value: v})
		}
	}
	return list
}

// variableName takes what the system takes: programs are set up by names such as
// `discovery.type`.
func (d *decoder) variableName(n *node, path string) bool {
	switch up := strings.ToUpper(n.text); {
	case n.text == "":
		d.err(n, path, "", "the name of an environment variable is empty")
	case strings.ContainsAny(n.text, "=\x00"):
		name, value, _ := strings.Cut(n.text, "=")
		hint := fmt.Sprintf("write `env: {%s: %s}`", clip(name, 60), flowWord(clip(value, 50)))
		if strings.HasPrefix(path, "secrets") {
			hint = fmt.Sprintf("export the value, and write %s alone", clip(name, 60))
		}
		d.err(n, path, hint, "%q is not the name of an environment variable: it has an '=' or a zero byte", clip(name, 60)+"=…")
	case waysRE.MatchString(n.text):
		return true
	case strings.HasPrefix(up, "VOLLEY_"), strings.HasPrefix(up, "AWS_BATCH_"):
		d.err(n, path, "choose another name", "%s is set by volley itself", clip(n.text, 60))
	default:
		return true
	}
	return false
}

func (d *decoder) labels(n *node, path string, s jobSpec) {
	s.Labels = d.labelList(n, path, "filters are")
}

// labelList reads labels; written is who writes them as key=value.
func (d *decoder) labelList(n *node, path, written string) (list []*volleyv1.Label) {
	if n.kind != kindMap {
		d.err(n, path, "write `key: value`", "%s must be a mapping of keys to values, not %s", path, n.describe())
		return nil
	}
	const most, longest = 64, 256
	if len(n.entries) > most {
		d.err(n, path, "", "%s has %d entries; at most %d", path, len(n.entries), most)
		return nil
	}
	for _, e := range n.entries {
		at := join(path, e.key.text)
		v, ok := d.text(e.val, at)
		switch {
		case !ok:
		case e.key.text == "" || len(e.key.text) > maxName:
			d.err(e.key, at, "", "the key of a label must have 1 to %d bytes, not %d", maxName, len(e.key.text))
		case strings.ContainsRune(e.key.text, '='):
			d.err(e.key, at, written+" written key=value", "the key of a label must not hold '='")
		case len(v) > longest:
			d.err(e.val, at, "", "%s has %d bytes; at most %d", at, len(v), longest)
		default:
			list = append(list, &volleyv1.Label{Key: e.key.text, Value: v})
		}
	}
	return list
}

func (d *decoder) inputs(n *node, path string, _ jobSpec) {
	items, ok := d.list(n, path, "paths")
	if !ok {
		return
	}
	for i, it := range items {
		at := elem(path, i)
		w, ok := d.text(it, at)
		switch {
		case !ok:
		case w == "":
			d.err(it, at, "", "%s is empty", at)
		case holdsValue(w):
			d.err(it, at, "inputs are the same for every point; name a directory or use a glob", "%s: %q holds a placeholder", at, clip(w, 60))
		case strings.Contains(w, "://"):
			d.err(it, at, "name files beside the job file", "%s: %q: remote inputs are not supported by this version", at, clip(w, 60))
		case strings.HasPrefix(w, "/"), escapes(w):
			d.err(it, at, "copy or link it beside the job file, or set `workdir:` and let the tasks open it themselves",
				"%s: %q leads out of the directory of the job file", at, clip(w, 60))
		}
	}
}

// crossCheck is about keys that exclude or need each other.
func (d *decoder) crossCheck(root *node) {
	d.oneProgram(root, "")
	d.onceEach(root, "env", "passEnv", "secrets")
	d.checkCheckpoint(root)
	if root.entry("run") == nil && root.entry("command") == nil && root.entry("multiNode") == nil && d.unknown == 0 {
		d.err(root, "", "add `command: [program, argument, …]` or `run: a shell line`", "the job file has neither command nor run")
	}
	var first *entry
	for i, e := range root.entries {
		switch e.key.text {
		case "sweep", "map", "array", "multiNode":
			if first != nil {
				d.err(e.key, e.key.text, "keep one of them", "%s and %s exclude each other", first.key.text, e.key.text)
			}
			first = &root.entries[i]
		}
	}
	array := first != nil && first.key.text != "multiNode"
	if !array {
		d.noArray(root, first != nil)
	}
	if first != nil && !array {
		d.ranksCheck(root, first.val)
	}
}

// oneProgram refuses run and command beside each other.
func (d *decoder) oneProgram(n *node, path string) {
	run, command := n.entry("run"), n.entry("command")
	if run == nil || command == nil {
		return
	}
	second := run
	if command.key.line > run.key.line || command.key.line == run.key.line && command.key.col > run.key.col {
		second = command
	}
	d.err(second.key, join(path, second.key.text), "keep one of them", "command and run exclude each other")
}

// noArray refuses what is for the tasks of an array.
func (d *decoder) noArray(root *node, multiNode bool) {
	what, hint := "a single job", "it needs `array:`, `sweep:` or `map:`"
	if multiNode {
		what, hint = "a multi-node job", "remove it: its ranks start together"
	}
	for i, it := range listItems(root.get("dependsOn")) {
		if t := it.get("type"); t != nil && t.scalar() && !strings.EqualFold(t.text, "WHOLE") {
			d.err(t, elem("dependsOn", i)+".type", hint, "%s is for array jobs, and this is %s", fmt.Sprintf("%q", t.text), what)
		}
	}
	if g := d.spec.GetResources().GetGpuRequest(); g.GetAuto() {
		n := root.get("resources").get("gpu")
		if share := n.get("share"); share != nil {
			n = share
		}
		d.err(n, "resources.gpu", "write a share such as `gpu: 0.25`; `auto` learns it from the first tasks of an array", "`gpu: auto` is for array jobs, and this is %s", what)
	}
	if c := root.entry("concurrency"); c != nil && multiNode {
		d.err(c.key, "concurrency", "remove it", "concurrency is for array jobs: the ranks of a multi-node job start together")
	}
	if e := root.get("checkpoint").entry("every"); e != nil && multiNode {
		d.err(e.key, "checkpoint.every", "remove it, and have all ranks run `volley checkpoint commit --step N`", "checkpoint.every is for single tasks: when the files of all ranks belong together only they know")
	}
	for _, key := range []string{"mode", "signal", "hook"} {
		if e := root.get("checkpoint").entry(key); e != nil && multiNode {
			d.err(e.key, "checkpoint."+key, "remove it, and call `volley checkpoint commit` in each rank", "checkpoint.%s is for single tasks: the ranks of a multi-node job say when they save", key)
		}
	}
	if l := root.entry("limits"); l != nil && multiNode {
		d.err(l.key, "limits", "remove it, and take permits in the program", "limits is for single tasks: the ranks of a multi-node job start together")
	}
}

func listItems(n *node) []*node {
	if n == nil {
		return nil
	}
	return n.items
}
