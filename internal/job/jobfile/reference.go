// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	_ "embed"
	"fmt"
	"strings"
)

// section is one mapping of the job file as the reference shows it.
type section struct {
	path, intro string
	rows        []row
}

type row struct{ key, typ, def, doc, example string }

func rowsOf[T any](fields []field[T]) []row {
	var rows []row
	for _, f := range fields {
		rows = append(rows, row{f.key, f.typ, f.def, f.doc, f.example})
	}
	return rows
}

func sections() []section {
	return []section{
		{"", "Keys of the job file:", rowsOf(jobFields)},
		{"image", "A name, or a mapping.", rowsOf(imageFields)},
		{"image.mounts[]", "", rowsOf(mountFields)},
		{"resources", "", rowsOf(resourceFields)},
		{"resources.gpu", "A number, auto, or a mapping.", rowsOf(gpuFields)},
		{"placement", "", rowsOf(placementFields)},
		{"multiNode", "Rank r runs on node r / ranksPerNode (rounded down).", rowsOf(multiNodeFields)},
		{"multiNode.groups[]", "If several groups name a node, the last one applies.", rowsOf(groupFields)},
		{"budget", "", rowsOf(budgetFields)},
		{"retry", "", rowsOf(retryFields)},
		{"retry.rules[]", "All conditions of a rule must match. A pattern may end with `*`.", rowsOf(ruleFields)},
		{"inputs[]", "", rowsOf(jobInputFields)},
		{"dependsOn[]", "", rowsOf(dependencyFields)},
		{"steps.NAME", "Beside all keys of a job but name, schedule and steps.", rowsOf(stepFields)},
		{"steps.NAME.late", "", rowsOf(lateFields)},
		{"steps.NAME.retry", "Beside attempts and rules.", rowsOf(stepRetryFields)},
		{"outputs", "A list in place of the mapping is `files`. Both keys take placeholders.", rowsOf(outputFields)},
		{"schedule", "A text in place of the mapping is `cron`.", rowsOf(scheduleFields)},
		{"reuse", "Relative paths start at the job file.", rowsOf(reuseFields)},
		{"submit", "", rowsOf(submitFields)},
		{"results", "", rowsOf(resultTableFields)},
		{"metric", "", rowsOf(metricFields)},
		{"notify", "`notify: ops` is short for `notify: {to: ops}`. A list names several receivers.", rowsOf(notifyFields)},
		{"stop", "`stop: asha` is short for `stop: {rule: asha}`.", rowsOf(stopFields)},
		{"checkpoint", "", rowsOf(checkpointFields)},
		{"sweep", "", rowsOf(sweepFields)},
		{"sweep.points", "As a mapping, it names the best points of a job.", rowsOf(bestOfJobFields)},
		{"sweep.params.NAME", "A list of values, one value, or a mapping with one of the forms log, float, int, range, repeat, values.", rowsOf(axisFields)},
		{"map", "", rowsOf(mapFields)},
		{"map.shard", "", rowsOf(shardFields)},
		{"map.grow", "", rowsOf(growFields)},
	}
}

const referenceHead = `The job file is strict YAML: a key that is not listed here is an error. One
file is one job.

  name: digits-sweep
  command: [python3, train.py, --lr, "{lr}", --depth, "{depth}"]
  sweep:
    params:
      lr: {log: [1e-4, 1e-1], steps: 8}
      depth: [2, 4, 8]
    exclude: depth == 8 && lr > 0.05
  resources: {cpu: 1, memory: 512MiB}
  retry: {attempts: 3}
  metric: {name: val_loss, goal: min}
`

// topics are the parts of the reference that are not about one key: Markdown that
// also reads well in a terminal.
//
//go:embed reference.md
var topics string

// taskVariables are the environment variables of a task. NAME stands for a name in
// upper case with '_' for all but letters and digits.
var taskVariables = []section{
	{intro: "Every task:", rows: []row{
		{key: "VOLLEY_JOB_ID, VOLLEY_JOB_NAME, VOLLEY_SIZE", doc: "Number and name of the job, and how many tasks it has."},
		{key: "VOLLEY_INDEX, VOLLEY_ATTEMPT", doc: "Index from 0, or as `array` lists it; attempt from 1."},
		{key: "VOLLEY_PARAMS, VOLLEY_PARAM_NAME", doc: "Parameters or fields of the record: all as a JSON object, and one by one."},
		{key: "VOLLEY_DAY", doc: "In flows and schedules: the business day, YYYY-MM-DD. Unlike `{day}`, it does not make a map run its records again."},
		{key: "VOLLEY_SUBMIT_DIR, VOLLEY_WORKDIR", doc: "Directory of the job file, and of the task."},
		{key: "VOLLEY_RESULTS_JSON", doc: "The task's own results.json, also in a workdir that tasks share."},
		{key: "VOLLEY_SOCKET", doc: "Unix socket for metrics, results, rows, checkpoints, permits and the records of a warm program."},
		{key: "VOLLEY_NODE, VOLLEY_LEASE", doc: "Name of the node; number of the lease, which only grows and so works as a fencing token."},
		{key: "OMP_NUM_THREADS", doc: "The task's whole CPUs, so that PyTorch, NumPy and OpenMP start as many threads. Not set with exclusive and no cpu. The job or its image may set another value."},
		{key: "PYTHONUNBUFFERED", doc: "1, so that the log has what Python printed before a timeout or crash. An empty value in env turns it off."},
		{key: "VOLLEY_WORKER", doc: "The worker process that started the task. Processes that a killed worker has left are found by it."},
		{key: "AWS_BATCH_JOB_ID, AWS_BATCH_JOB_ATTEMPT, AWS_BATCH_JOB_ARRAY_INDEX, AWS_BATCH_JOB_ARRAY_SIZE, AWS_BATCH_JQ_NAME, AWS_BATCH_CE_NAME, AWS_EXECUTION_ENV", doc: "As in AWS Batch; the two with ARRAY in arrays only."},
	}},
	{intro: "With the key or resource named:", rows: []row{
		{key: "VOLLEY_SERVE_PROTOCOL", doc: "map with serve: the version of the protocol on the socket, 2."},
		{key: "VOLLEY_SERVE_AGAIN", doc: "map with serve: 1 if the program may tell the worker that it repeats records."},
		{key: "VOLLEY_SERVE_REPLAY", doc: "map with serve: 1 if the program's requests pass the worker, which replays their answers."},
		{key: "VOLLEY_SERVE_FILES", doc: "map with serve: 1 if the program may ask the worker to read small files for it."},
		{key: "VOLLEY_SERVE_WARNINGS", doc: "map with serve: 1 if the program may send a warning for the summary."},
		{key: "VOLLEY_SERVE_WRITERS", doc: "map with serve: 1 if the program may say that its files are whole only after its exit."},
		{key: "VOLLEY_RECORDS", doc: "map with shard: the file with the records of the task."},
		{key: "VOLLEY_RESULTS", doc: "map: the file to which the task writes a JSON object a line, a row for each record. In the task's own directory it is results.jsonl."},
		{key: "VOLLEY_PART, VOLLEY_PARTS_DIR", doc: "map with results.writer: tasks: the Parquet file to which a task writes the rows of its shard, and the folder for the parts of a warm program."},
		{key: "CUDA_VISIBLE_DEVICES, NVIDIA_VISIBLE_DEVICES", doc: "On nodes with GPUs: the UUIDs of the task's GPUs, unless the job sets them or has byNumber. A task without any has '' and 'void'."},
		{key: "VOLLEY_GPU_SHARE, VOLLEY_GPU_MEMORY", doc: "gpu with a share: what the task has of each GPU, from 0 to 1 and in bytes."},
		{key: "XLA_PYTHON_CLIENT_PREALLOCATE, TF_FORCE_GPU_ALLOW_GROWTH", doc: "gpu with a share or auto: false and true, so that JAX and TensorFlow take memory as they need it. Not set if another variable gives the size of that library's reservation."},
		{key: "VOLLEY_CHECKPOINT_DIR, VOLLEY_REQUEUE", doc: "checkpoint: the directory that is saved; a file that the task creates to ask for its next attempt."},
		{key: "VOLLEY_CHECKPOINT_RANKS", doc: "checkpoint with multiNode: a directory with what all ranks have saved, a folder for each."},
		{key: "https_proxy, no_proxy, SSL_CERT_FILE, …", doc: "proxy: the worker's proxy, and the roots by which clients trust it. See docs/reference/rate-limits.md."},
		{key: "VOLLEY_LIMIT_URL_NAME, VOLLEY_LIMIT_PROXY", doc: "VOLLEY_UPSTREAM_NAME in env: a URL in place of the API's, and a proxy, that keep the limit NAME. See docs/reference/rate-limits.md."},
		{key: "SLURM_SUBMIT_DIR, SLURM_ARRAY_TASK_ID, SLURM_CPUS_PER_TASK, …", doc: "command or run with a script for Slurm: as sbatch sets them. See docs/reference/batch-scripts.md#a-script-in-a-job-file."},
		{key: "VOLLEY_CRAWL_URL", doc: "VOLLEY_CRAWL in env: a URL to put before that of a page."},
		{key: "VOLLEY_LIMIT_TOKEN_NAME", doc: "limits with a concurrency: the number of the task's slot, which only grows."},
	}},
	{intro: "Ranks of a multi-node job, whose index is the rank:", rows: []row{
		{key: "VOLLEY_RANK, VOLLEY_LOCAL_RANK, VOLLEY_RANKS_PER_NODE", doc: "Rank in the job, rank on its node, and ranks on each node."},
		{key: "VOLLEY_RANK_GPUS", doc: "The rank's own GPUs. CUDA_VISIBLE_DEVICES lists those of all ranks on its node."},
		{key: "VOLLEY_NODES, VOLLEY_NODE_RANK", doc: "Number of nodes of this attempt, and number of the node."},
		{key: "VOLLEY_HOSTFILE", doc: "File with the names of the nodes and their slots. Open MPI finds it by itself, through OMPI_MCA_… and PRTE_MCA_… variables."},
		{key: "VOLLEY_MPI_SHARED_HOST", doc: "Set if nodes of the job share a machine."},
		{key: "MASTER_ADDR, MASTER_PORT, RANK, WORLD_SIZE, LOCAL_RANK, LOCAL_WORLD_SIZE, NODE_RANK, GROUP_RANK, GROUP_WORLD_SIZE, ROLE_NAME, ROLE_RANK, ROLE_WORLD_SIZE, TORCHELASTIC_RUN_ID, TORCHELASTIC_RESTART_COUNT, TORCHELASTIC_MAX_RESTARTS, TORCHELASTIC_USE_AGENT_STORE", doc: "As torchrun sets them."},
		{key: "PET_NNODES, PET_NODE_RANK, PET_MASTER_ADDR, PET_MASTER_PORT", doc: "With one rank on each of several nodes: the defaults with which torchrun spans them."},
		{key: "OMP_NUM_THREADS", doc: "With several ranks on a node: the rank's whole CPUs, unless the job sets it."},
		{key: "AWS_BATCH_JOB_NUM_NODES, AWS_BATCH_JOB_NODE_INDEX, AWS_BATCH_JOB_MAIN_NODE_INDEX, AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS", doc: "As in AWS Batch; the address on all nodes but the main one."},
		{key: "SLURM_PROCID, SLURM_NTASKS, SLURM_NODEID, …", doc: "As srun sets them, with slurm: true."},
	}},
}

const otherVariables = "A task gets PATH, HOME, LANG, LC_ALL, TZ, USER, LOGNAME, TMPDIR and VOLLEY_BINARY from the worker (with .volley, from the submitter), what the setup of its pool exports, and nothing else without shellEnv or loginEnv; in an image, its ENV. " +
	"Add variables with env, passEnv, secrets and loginEnv. The submit warns of variables of your shell that are not sent although the code reads them, or a library such as Hugging Face, wandb, MLflow or PyTorch. A parameter above 96 KiB or with a zero byte gets no variable: a task whose command names that fails, others get a warning."

// Reference is the description of every key, for `volley help jobfile`. It is
// made of the tables that the decoder uses. docs/reference/jobfile.md has the same content.
func Reference() string {
	const indent, width = 4, 80
	var b strings.Builder
	b.WriteString(referenceHead)
	for _, s := range sections() {
		b.WriteString("\n")
		if s.path != "" {
			fmt.Fprintf(&b, "Keys of %s:\n", s.path)
		}
		if s.intro != "" {
			wrap(&b, s.intro, 0, width)
		}
		for _, r := range s.rows {
			fmt.Fprintf(&b, "  %s: %s", r.key, r.typ)
			if r.def != "" {
				if r.def == "required" || strings.HasPrefix(r.def, "required,") {
					fmt.Fprintf(&b, "  (%s)", r.def)
				} else {
					fmt.Fprintf(&b, "  (default: %s)", r.def)
				}
			}
			b.WriteString("\n")
			wrap(&b, r.doc, indent, width)
			fmt.Fprintf(&b, "%se.g.  %s\n", strings.Repeat(" ", indent), r.example)
		}
	}
	b.WriteString("\nEnvironment variables of a task\n")
	for _, s := range taskVariables {
		b.WriteString(s.intro + "\n")
		for _, r := range s.rows {
			wrap(&b, r.key, 2, width)
			wrap(&b, r.doc, indent, width)
		}
	}
	wrap(&b, otherVariables, 0, width)
	for line := range strings.Lines(topics) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			line = "\n" + title
		}
		b.WriteString(line)
	}
	return b.String()
}

// wrap writes text in lines of at most width columns.
func wrap(b *strings.Builder, text string, indent, width int) {
	col := 0
	for w := range strings.FieldsSeq(text) {
		n := len([]rune(w))
		switch {
		case col == 0:
			b.WriteString(strings.Repeat(" ", indent))
			col = indent
		case col+1+n > width:
			b.WriteString("\n" + strings.Repeat(" ", indent))
			col = indent
		default:
			b.WriteString(" ")
			col++
		}
		b.WriteString(w)
		col += n
	}
	b.WriteString("\n")
}
