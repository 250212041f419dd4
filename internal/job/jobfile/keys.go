// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"
	"strings"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type jobSpec = *volleyv1.JobSpec

// maxOutput is the most that a worker keeps of a task's stdout or stderr, in
// bytes.
const maxOutput = 2 << 30

// jobFields are the keys at the top of a job file, in the order of the
// reference.
var jobFields = []field[jobSpec]{
	{
		key: "name", typ: "word", def: "name of the file",
		doc:     "1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit. Letters may be of any script, up to 200 bytes: `name: 月次締め`. If the name of the file has letters beyond ASCII, a digest takes their place: обучение.yaml is job-xe25a4d9f.",
		example: "name: digits-sweep",
		read:    readJobName,
	},
	{
		key: "queue", typ: "word", def: builtin.Queue, doc: "Queue that the job waits in.", example: "queue: gpu",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.Queue = d.name(n, path) },
	},
	{
		key: "command", typ: "list of words",
		doc:     "Program and arguments, started without a shell. `{name}` is replaced by the parameter of that name. A job has either command or run.",
		example: `command: [python3, train.py, --lr, "0.1"]`, read: readCommand,
	},
	{
		key: "run", typ: "text", doc: "A script for /bin/sh, or for the program named in its first line: `#!/bin/bash -e`, `#!/usr/bin/env python3`. In shell scripts `{name}` is replaced by the parameter of that name, quoted so that its value cannot run as code. In scripts for other programs braces are left alone: read VOLLEY_PARAM_NAME there.",
		example: "run: sort big.txt | head", read: readRun,
	},
	{
		key: "edition", typ: "year", example: "edition: 2027", read: readEdition,
		doc: "Has no effect, since all jobs have the same defaults.",
	},
	{
		key: "errexit", typ: "true | false", def: "true", doc: "A shell script in `run` stops at a command that fails, also before a pipe.", example: "errexit: false",
		read: func(d *decoder, n *node, path string, _ jobSpec) { d.boolean(n, path) }, // for applyErrexit
	},
	{
		key: "image", typ: "name | mapping", doc: "Container image that the tasks run in: see docs/concepts/environments.md. Without command and run, its ENTRYPOINT and CMD run in its WORKDIR.",
		example: "image: python:3.12", read: readImage,
	},
	{
		key: "environment", typ: "file | folder | node", def: "found by itself",
		doc:     "Python environment that every node builds for the tasks, this machine too: a requirements.txt, uv.lock, pyproject.toml or environment.yml, or the folder of an installed environment. With `node`, nothing is built. See docs/concepts/environments.md.",
		example: "environment: node", read: readEnvironment,
	},
	{
		key: "env", typ: "mapping of name to value", doc: "Environment variables of the tasks. `{name}` is replaced in values; `$HOME` is not, because no shell reads them.",
		example: `env: {OMP_NUM_THREADS: 4, MODE: "fast"}`, read: readEnv,
	},
	{
		key: "passEnv", typ: "list of names", doc: "Environment variables to copy from the submitter's shell; a variable that is not set is an error. As with env, a new value runs all tasks again, and everyone who may see the job sees the values. A pattern such as `WANDB_*` takes the variables that are set, and sends tokens and keys among them as secrets.",
		example: "passEnv: [HF_HOME, WANDB_*]",
		read:    readPassEnv,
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
		key: "credentials", typ: "worker | submitter", def: "submitter if the job writes to S3", example: "credentials: worker",
		doc:  "Whose AWS credentials and endpoint are used for the `s3://` URLs of `map`, `results` and `outputs`. worker: each node's own, such as an instance role. submitter: those of this shell, stored encrypted like `secrets`. Tasks get neither.",
		read: func(d *decoder, n *node, path string, _ jobSpec) { checkWhoseCredentials(d, n, path) },
	},
	{
		key: "shellEnv", typ: "true | false | list of names", def: "true", example: "shellEnv: false", read: readShellEnv,
		doc: "On this machine, tasks without an image get the variables of your shell. A change of one that the command or its programs name, or that is in the list, invalidates cached results. See docs/reference/tasks.md#variables-of-your-shell.",
	},
	{
		key: "loginEnv", typ: "true | false | auto", def: "auto", example: "loginEnv: false",
		doc: "On your own SSH hosts, Slurm or PBS, tasks get the variables of your login there, as `ssh HOST COMMAND` does. It has no effect on this machine, on a cluster's workers or in an image. Adding `true` runs finished tasks again; `auto` does so only if the programs name one of the variables. See docs/reference/environments.md#variables-of-your-login.",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			if n.text == "auto" {
				s.AutoLoginEnv = true
				return
			}
			s.LoginEnv = d.boolean(n, path)
			s.DeclinesLoginEnv = !s.GetLoginEnv()
		},
	},
	{
		key: "parameters", typ: "mapping of name to value",
		doc:     "Defaults for `Ref::name` in command, run and env; `--param name=value` gives other values. A name without a value has no default. A value is always text: in run it is quoted.",
		example: "parameters: {sample: s17, threads: 4}", read: readParameters,
	},
	{
		key: "sweep", typ: "mapping", doc: "A hyperparameter sweep: parameters to combine, one task for each point. A job has at most one of sweep, map and array.",
		example: "sweep: {params: {lr: [0.1, 0.2]}}", read: readSweep,
	},
	{
		key: "map", typ: "mapping", doc: "A data set to process, one task for each shard.",
		example: "map: {over: data/*.jpg}", read: readMap,
	},
	{
		key: "array", typ: "integer | indexes", example: "array: 1000", read: readArray,
		doc: "Number of tasks that differ only in their index, which counts from 0: 1 to 2^63-1. Or the indexes themselves, as in `1-100`, `1-9:2,20` (with a step of 2) or `7-7`.",
	},
	{
		key: "resources", typ: "mapping", doc: "What one task needs.", example: "resources: {cpu: 1, memory: 512MiB}",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.Resources = readResources(d, n, path) },
	},
	{
		key: "placement", typ: "mapping", doc: "Which nodes may run the tasks, and which are preferred.", example: "placement: {pool: a100, strategy: spread}",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Placement = &volleyv1.Placement{}
			readFields(d, n, path, placementFields, s.Placement)
		},
	},
	{
		key: "multiNode", typ: "mapping", doc: "Processes on several nodes that start and end together, for MPI and distributed training. With sweep, each point is such a job. Not with map or array.",
		example: "multiNode: {nodes: 4, ranksPerNode: 8}", read: readMultiNode,
	},
	{
		key: "concurrency", typ: "integer", def: "0", doc: "Largest number of tasks of the job that run at once; 0 is no limit.", example: "concurrency: 50",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			v, _ := d.integer(n, path, 0, math.MaxInt64)
			s.Concurrency = uint64(v)
		},
	},
	{
		key: "rate", typ: "AMOUNT/WINDOW", example: "rate: 5/1s", read: readStartRate,
		doc: "Largest number of tasks of the job that start in any interval of that length, on all machines together. Retries count too. See docs/guides/rate-limits.md.",
	},
	{
		key: "limits", typ: "name | mapping | list of them",
		doc:     "Up to 8 limits made with `volley limit create`. A task waits for a permit under each before it starts, and holds it until it ends. A mapping has the `name`, the `key` for a limit per key, `slotsPerTask` if a task holds several slots, and what a task costs in the limit's other dimensions.",
		example: "limits: [hub-api, {name: llm, tokens: 1800}, {name: web, key: example.com}]", read: readLimits,
	},
	{
		key: "proxy", typ: "mapping",
		doc:     "Up to 64 hosts, each with the limit under which a task's requests to it are sent. Programs keep their URLs. A host may have a port, or be a URL. `\"*\"` crawls all other hosts, under a limit per key. See docs/guides/rate-limits.md.",
		example: `proxy: {api.openai.com: llm, "*": web}`, read: readProxy,
	},
	{
		key: "renewAnswers", typ: "true | false", def: "true", example: "renewAnswers: false",
		doc:  "A task or record that has failed right after a cached response buys a new one when it runs again, in a retry or in the next run. That takes another task or record that has succeeded, unless the job has only one.",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.RenewsAnswers = d.boolean(n, path) },
	},
	{
		key: "retry", typ: "mapping", doc: "When and how often a failed task runs again.", example: "retry: {attempts: 3}",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Retry = &volleyv1.Retry{}
			if readFields(d, n, path, retryFields, s.Retry) && n.get("attempts") == nil && n.get("rules") != nil {
				d.errorf(n, path, "add `attempts: 3`", "%s.rules without %s.attempts has no effect", path, path)
			}
		},
	},
	{
		key: "maxFailures", typ: "integer | percentage", example: "maxFailures: 5%", read: readMaxFailures,
		doc: "How many tasks, or records of a map, may fail their last attempt. One more terminates the job; what is done stays done. Without it the job runs on.",
	},
	{
		key: "budget", typ: "number | mapping", example: "budget: 5", read: readBudget,
		doc: "What one run may use under limits: money by their prices, or a mapping with `cost`, `tokens` or `requests`. The run stops there, and the next one continues with a fresh budget. At the top of a flow it holds for all steps together.",
	},
	{
		key: "timeout", typ: "duration", doc: "Longest time of one attempt, from the start of its process, without its waits for permits.", example: "timeout: 10m",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.TimeoutMs, _ = d.duration(n, path) },
	},
	{
		key: "silenceTimeout", typ: "duration", example: "silenceTimeout: 10m", read: readSilenceTimeout,
		doc: "Ends and retries an attempt that has shown no output, metric, record or save for this long, and keeps its stacks. The first of these may take twice as long. Without `retry` there are 3 attempts.",
	},
	{
		key: "estimate", typ: "duration", def: "timeout, or what was measured", doc: "How long you expect an attempt to take. It lets short work run in the gap before a large job, and keeps a task without checkpoint off a worker that ends sooner. It stops nothing.", example: "estimate: 10m",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.EstimateMs, _ = d.duration(n, path) },
	},
	{
		key: "deadline", typ: "duration | time", example: "deadline: 12h", read: readDeadline,
		doc: "When the job should have ended: from its submit, or as in `2026-12-28 09:00` (local time). A pool waits for Spot machines while that leaves time, and then starts them on demand. It stops nothing.",
	},
	{
		key: "grace", typ: "duration", def: "30s", doc: "Time between SIGTERM and SIGKILL.", example: "grace: 5s",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.GraceMs, _ = d.duration(n, path) },
	},
	alwaysOn[jobSpec]("spareLoaders", "pass SIGTERM on to the processes that need it at once"),
	{
		key: "maxOutput", typ: "size", def: "1GiB", doc: "Most that is kept of a task's stdout, and of its stderr. Of longer output the beginning and the end are kept, and the task runs on. At most 2GiB, and at most `--max-output` of the worker.", example: "maxOutput: 50MB",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			var ok bool
			if s.MaxOutputBytes, ok = d.size(n, path); ok && s.MaxOutputBytes > maxOutput {
				d.errorf(n, path, "write 2GiB, or have the task write to a file", "%s: %s is more than 2GiB", path, n.describe())
			}
		},
	},
	{
		key: "checkpoint", typ: "mapping",
		doc:     "Save a directory of each task, from which its next attempt continues: see docs/concepts/checkpoints.md. `{}` takes the defaults.",
		example: "checkpoint: {every: 5m, keep: 2}", read: readCheckpoint,
	},
	{
		key: "dependsOn", typ: "job | mapping | list of them", doc: "Jobs that must succeed first.", example: "dependsOn: [prepare]",
		read: readDependencies,
	},
	{
		key: "flowTimeout", typ: "duration", doc: "Longest time of a whole flow, with its waits. The flow is then terminated, and fails.", example: "flowTimeout: 6h",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			if s.GetFlow() == nil {
				d.errorf(n, path, "for a job or a step, write `timeout`", "flowTimeout belongs at the top of a file with `steps`")
				return
			}
			s.Flow.TimeoutMs, _ = d.duration(n, path)
		},
	},
	alwaysOn[jobSpec]("cleanupAtBudget", "let a step that must not run after a stop follow only a success"),
	{
		key: "steps", typ: "mapping of name to step", doc: "Makes the file a workflow (a flow) of several jobs, for which the other keys are defaults: see docs/guides/workflows.md.",
		example: "steps: {load: {run: ./load.sh}, report: {after: load, run: ./report.sh}}",
		read: func(d *decoder, n *node, path string, _ jobSpec) { // decodeFlow takes those of a file
			d.errorf(n, path, "", "this job is no flow, so it has no steps to set")
		},
	},
	{
		key: "schedule", typ: "cron expression | mapping", doc: "When the job runs after `volley schedule create`: see docs/reference/calendars.md.", example: `schedule: {days: workday, at: "02:00", calendar: jp}`,
		read: func(d *decoder, n *node, _ string, _ jobSpec) { decodeSchedule(d, n) },
	},
	{
		key: "reuse", typ: "false | mapping", def: "true", doc: "What invalidates the cached results of earlier jobs: see docs/reference/reuse.md. With `false`, every run runs all tasks.",
		example: "reuse: {ignore: [/scratch/cache]}", read: readReuse,
	},
	{
		key: "submit", typ: "mapping", doc: "What `volley submit` does with the job in a .volley. It has no effect on a cluster.", example: "submit: {reuse: false}",
		read: func(d *decoder, n *node, _ string, _ jobSpec) { decodeSubmit(d, n) },
	},
	{
		key: "warnings", typ: "ignore | warn | error | mapping", def: "each kind has its own", example: "warnings: {all: error, output-not-delivered: warn}", read: readWarningRules,
		doc: "Hides kinds of warnings, or makes them errors. `all` stands for the kinds that are not named, except for those that are errors by default. `{ignore: [KIND, KIND]}` works too. See docs/reference/warnings.md.",
	},
	{
		key: "sbatch", typ: "true | false", def: "true for a script with #SBATCH lines, or a call of srun", example: "sbatch: false",
		doc:  "In a pool of Slurm, tasks get what sbatch gives: your variables, this folder, the real job id and srun. See docs/reference/batch-scripts.md#share-allocations-between-tasks.",
		read: func(d *decoder, n *node, path string, _ jobSpec) { d.boolean(n, path) }, // for newSbatchLoader
	},
	{
		key: "metric", typ: "mapping", doc: "A number that the tasks report, to rank results by.", example: "metric: {name: val_loss, goal: min}",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Metric = &volleyv1.Metric{}
			if readFields(d, n, path, metricFields, s.Metric) {
				requireKeys(d, n, path, metricFields, "name", "goal")
			}
		},
	},
	{
		key: "stop", typ: "asha | median | mapping", doc: "Early stopping: ends tasks whose metric is worse than that of the others: see docs/guides/sweeps.md.",
		example: "stop: asha", read: readStop,
	},
	{
		key: "results", typ: "mapping", doc: "Writes the results as a table in parts while the job runs: see docs/reference/results.md.", example: "results: {to: labels}", read: readResultTable,
	},
	{
		key: "notify", typ: "name | mapping | list", doc: "Sends a message when the job ends, is late or is stuck: see docs/reference/notifications.md.",
		example: "notify: {to: ops, on: [failed, stuck]}", read: readNotify,
	},
	{
		key: "priority", typ: "integer", def: "0", doc: "0 to 9999; among your own jobs, higher runs first.", example: "priority: 10",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			v, _ := d.integer(n, path, 0, 9999)
			s.Priority = int32(v)
		},
	},
	{
		key: "sendData", typ: "true | false", def: "sent to nodes that lack it",
		doc:     "Whether large files, large folders and the data of a map are sent. With false, each node uses what it has at the same path: see docs/reference/pools.md#when-data-is-sent.",
		example: "sendData: false",
		read:    func(d *decoder, n *node, path string, _ jobSpec) { d.boolean(n, path) },
	},
	{
		key: "workdir", typ: "directory", def: "a directory of its own for every attempt",
		doc:     "Directory that all tasks run in, relative to the job file. Files are then used in place, not copied; on several machines it must be on a shared file system.",
		example: "workdir: .",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			var ok bool
			if s.Workdir, ok = d.text(n, path); ok && s.Workdir == "" {
				d.errorf(n, path, "write `workdir: .` for the directory of the job file", "%s is empty", path)
			}
		},
	},
	{
		key: "inputs", typ: "list of paths and jobs",
		doc:     "Files, directories and globs (`**` crosses directories, `{a,b}` gives alternatives), relative to the job file, that the tasks read. Each task gets its own copy at the same relative path, as it was at submit; a change runs all tasks again. Files that `command` or `run` names, and what they import and open, are found automatically: see docs/concepts/files.md. `{job: train, files: [model.pt]}` gives tasks the outputs of a job: see docs/guides/workflows.md.",
		example: "inputs: [conf.yaml, lib, \"data/*.csv\"]", read: readInputs,
	},
	{
		key: "checksums", typ: "mapping of path to SHA-256",
		doc:     "Files and folders that must have this content, or the job is refused. `volley get --source` lists large data so. With `unknown`, a path only has to exist.",
		example: "checksums: {data/train.bin: unknown}", read: readChecksums,
	},
	{
		key: "outputs", typ: "list of paths | mapping", doc: "Files that are kept with the result of each task or record, for `volley get`: see docs/concepts/files.md.",
		example: `outputs: [model.pt, "plots/*.png"]`, read: readOutputs,
	},
	{
		key: "description", typ: "text", doc: "What the job, flow or step is for, in up to 1,000 characters. Changing it repeats no work.",
		example: "description: Books the day's sales", read: readDescription,
	},
	{
		key: "labels", typ: "mapping of key to value", doc: "Labels of your own, to filter by.", example: "labels: {team: vision}",
		read: readLabels,
	},
	{
		key: "tags", typ: "mapping of key to value", doc: "Up to 50 notes, as in AWS Batch, whose clients can change them later. Only those who may read the job see them.", example: "tags: {ticket: OPS-17}",
		read: readTags,
	},
	{
		key: "group", typ: "word", def: "your first group",
		doc: "One of your groups. The job uses its share and quota, and its members may read the job.", example: "group: vision",
		read: func(d *decoder, n *node, path string, s jobSpec) { s.Group = d.name(n, path) },
	},
	{
		key: "share", typ: "group | all", def: "group",
		doc: "Who may read the job's command, environment, files, output and results, beside you and operators: see docs/reference/security.md.", example: "share: all",
		read: func(d *decoder, n *node, path string, s jobSpec) {
			s.Shared, _ = oneOf(d, n, path, false, []string{"group", "all"}, []bool{false, true})
		},
	},
}

var metricFields = []field[*volleyv1.Metric]{
	{
		key: "name", typ: "word", def: "required", doc: "Name of the number; `eval.loss` is `loss` within `eval`.", example: "name: val_loss",
		read: func(d *decoder, n *node, path string, m *volleyv1.Metric) {
			var ok bool
			if m.Name, ok = d.text(n, path); ok && (m.Name == "" || len(m.Name) > 128) {
				d.errorf(n, path, "", "%s must have 1 to 128 bytes, not %d", path, len(m.Name))
			}
		},
	},
	{
		key: "goal", typ: "min | max", def: "required", doc: "Whether the lowest or the highest value is best.", example: "goal: min",
		read: func(d *decoder, n *node, path string, m *volleyv1.Metric) {
			m.Goal, _ = oneOf(d, n, path, false, []string{"min", "max"}, []volleyv1.Goal{volleyv1.Goal_GOAL_MIN, volleyv1.Goal_GOAL_MAX})
		},
	},
	{
		key: "pattern", typ: "regular expression", doc: "Finds the number in the lines that a task prints: see docs/reference/sweeps.md.", example: `pattern: 'val_loss=(\S+)'`,
		read: func(d *decoder, n *node, path string, m *volleyv1.Metric) { m.Pattern, _ = d.text(n, path) },
	},
	{
		key: "printed", typ: "true | false", def: "true, except in a map", example: "printed: false",
		doc:  "Without `pattern`, a number that a task reports in no other way is found by its name in what the task prints, as in `loss=0.3`.",
		read: func(d *decoder, n *node, path string, m *volleyv1.Metric) { m.Printed = d.boolean(n, path) },
	},
	{
		key: "score", typ: "last | best | mean of last N", def: "last", example: "score: best", read: readScore,
		doc: "Which of a task's values ranks it, also for `stop`. N is at most 100. A new score runs nothing again.",
	},
	{
		key: "over", typ: "parameter | list", example: "over: seed", read: readMetricOver,
		doc: "Points that differ only in these parameters rank together, by their mean score.",
	},
	{
		key: "per", typ: "parameter | list", example: "per: dataset", read: readMetricPer,
		doc: "Tasks rank, and `stop` compares them, only among those with the same values of these parameters.",
	},
}

var (
	nameRE   = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)
	digitsRE = lazyregexp.New(`^[0-9]+$`) // ids of jobs
)

const maxName = 128

func readCommand(d *decoder, n *node, path string, s jobSpec) { s.Command = d.argv(n, path) }

func readRun(d *decoder, n *node, path string, s jobSpec) { s.Run = d.script(n, path) }

func readEnv(d *decoder, n *node, path string, s jobSpec) { s.Env = d.variables(n, path) }

func readLabels(d *decoder, n *node, path string, s jobSpec) {
	s.Labels = d.labelList(n, path, "filters are")
}

func readInputs(d *decoder, n *node, path string, _ jobSpec) {
	items, ok := d.list(n, path, "paths")
	if !ok {
		return
	}
	for i, it := range items {
		if isJobInput(it) {
			continue // see readJobInputs
		}
		at := indexPath(path, i)
		w, ok := d.text(it, at)
		switch {
		case !ok:
		case w == "":
			d.errorf(it, at, "", "%s is empty", at)
		case hasPlaceholder(w):
			d.errorf(it, at, "inputs are the same for every task; name a directory or use a glob", "%s: %q contains a placeholder", at, clip(w, 60))
		case strings.Contains(w, "://"):
			d.errorf(it, at, "name files beside the job file", "%s: %q: remote inputs are not supported by this version", at, clip(w, 60))
		case strings.HasPrefix(w, "/"):
			d.errorf(it, at, "write a relative path, link it beside the job file, or set `workdir:` and let the tasks open it themselves",
				"%s: %q is an absolute path", at, clip(w, 60))
		}
	}
}
