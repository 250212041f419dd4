// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
)

const squeueUsage = `Usage: squeue [OPTIONS...]

This is Volley's squeue. It lists the jobs that wait or run.`

var squeueOptions = []option{
	{'A', "account", "NAMES", "only jobs of these accounts"},
	{'r', "array", "", "a line for each waiting task of an array"},
	{'o', "format", "FORMAT", `fields by letter, as in "%.18i %j %T"`},
	{'O', "Format", "FIELDS", "fields by name, as in JobID,Name:40,State"},
	{'j', "jobs", "IDS", "only these jobs, as in 16,17_3"},
	{'l', "long", "", "also the time limit"},
	{0, "me", "", "only your jobs"},
	{'n', "name", "NAMES", "only jobs with these names"},
	{'w', "nodelist nodes", "NODES", "only jobs on these nodes"},
	{'h', "noheader", "", "no header"},
	{'p', "partition partitions", "NAMES", "only jobs in these partitions"},
	{'q', "qos", "NAMES", "only jobs that have asked for these"},
	{'S', "sort", "LETTERS", "order by fields of --format, as in t,-i"},
	{0, "start", "", "waiting jobs, with the time of --begin"},
	{'t', "states", "STATES", "only these states; all includes jobs that have just ended"},
	{'u', "user users", "USERS", "only jobs of these users"},
	{'a', "all", "", ""},
	{0, "noconvert", "", ""},
}

// minJobAge is how long squeue knows a job after its end. It is Slurm's default.
const minJobAge = 300 * time.Second

func runSqueue(ctx context.Context, f *Face, line *commandLine) error {
	if err := line.refuseWords(); err != nil {
		return err
	}
	wanted, err := newFilter(line, line.list("jobs"))
	if err != nil {
		return err
	}
	format, order, states := chooseSqueueDefaults(line)
	if len(wanted.states) == 0 {
		wanted.states = states
	}
	forgottenBefore := time.Now().Add(-minJobAge)
	if slices.ContainsFunc(wanted.states, jobState.hasEnded) {
		wanted.endedSince = forgottenBefore
	}
	columns, err := chooseLayout(squeueFields, line, "SQUEUE", format)
	if err != nil {
		return err
	}
	compare, err := parseOrder(order)
	if err != nil {
		return err
	}
	var records []*record
	isKnown := false
	err = withQueue(ctx, f, func(s *folder.Session) error {
		jobs, err := wanted.findJobs(ctx, s)
		if err != nil {
			return err
		}
		isKnown = slices.ContainsFunc(jobs, func(j *job) bool { return !j.hasEnded() || j.GetStoppedAt() >= forgottenBefore.UnixMilli() })
		records, err = wanted.readRecords(ctx, s, jobs...)
		return err
	})
	if err != nil {
		return err
	}
	if len(wanted.ids) == 1 && !isKnown { // Slurm says nothing of an unknown id among several
		return failPlainly(f.Err, "slurm_load_jobs error: %v", errInvalidJobID)
	}
	if line.has("array") {
		records = unfoldAll(records)
	}
	slices.SortStableFunc(records, compare)
	printHeading(f.Out, line)
	return columns.print(f.Out, records, !line.has("noheader"))
}

func chooseSqueueDefaults(line *commandLine) (format, order string, states []jobState) {
	order = cmp.Or(line.last("sort"), "P,t,-p")
	switch {
	case line.has("start"):
		return "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R", cmp.Or(line.last("sort"), "S"), []jobState{pending}
	case line.has("long"):
		return "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R", order, unfinishedStates
	}
	return "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R", order, unfinishedStates
}

func unfoldAll(records []*record) (unfolded []*record) {
	for _, r := range records {
		unfolded = append(unfolded, r.unfold()...)
	}
	return unfolded
}

// parseOrder reads the value of --sort.
func parseOrder(text string) (func(a, b *record) int, error) {
	var keys []func(a, b *record) int
	for _, item := range splitList(text) {
		letter := strings.TrimLeft(item, "+-")
		f, ok := findFieldByLetter(squeueFields, (letter + " ")[0])
		if !ok || len(letter) != 1 {
			return nil, fmt.Errorf("--sort %s: want letters of --format, as in t,-i", item)
		}
		key := compareByField(f)
		if item[0] == '-' {
			keys = append(keys, func(a, b *record) int { return key(b, a) })
		} else {
			keys = append(keys, key)
		}
	}
	return func(a, b *record) int {
		for _, key := range keys {
			if order := key(a, b); order != 0 {
				return order
			}
		}
		return 0
	}, nil
}

func compareByField(f field[*record]) func(a, b *record) int {
	if f.letter == 'i' {
		return compareIDs
	}
	if number, ok := sortNumbers[f.letter]; ok {
		return func(a, b *record) int { return cmp.Compare(number(a), number(b)) }
	}
	return func(a, b *record) int { return strings.Compare(f.value(a), f.value(b)) }
}

// sortNumbers are for the fields whose texts have another order than their values.
var sortNumbers = map[byte]func(*record) int64{
	'A': func(r *record) int64 { return int64(r.jobNumber()) },
	'F': func(r *record) int64 { return int64(r.jobNumber()) },
	'K': func(r *record) int64 { return int64(r.index) },
	'C': func(r *record) int64 { return int64(r.job.cpuCount()) },
	'D': func(r *record) int64 { return int64(r.job.nodeCount()) },
	'm': func(r *record) int64 { return r.job.memoryPerNode() },
	'M': func(r *record) int64 { return int64(r.elapsed()) },
	'l': func(r *record) int64 { return int64(r.job.timeLimit()) },
	'L': func(r *record) int64 { return int64(r.job.timeLimit() - r.elapsed()) },
	'p': func(r *record) int64 { return int64(r.job.GetPriority()) },
	'Q': func(r *record) int64 { return int64(r.job.GetPriority()) },
}

var squeueFields = []field[*record]{
	{'a', "account", "ACCOUNT", func(r *record) string { return orNull(r.job.request.Account) }},
	{'A', "jobid", "JOBID", (*record).rawID},
	{'b', "tres-per-node gres", "TRES_PER_NODE", func(r *record) string { return formatGPUs("gres:", r.job.gpusPerNode(), notKnown) }},
	{'B', "batchhost", "EXEC_HOST", func(r *record) string { return cmp.Or(r.firstNode(), "n/a") }},
	{'c', "mincpus", "MIN_CPUS", func(r *record) string { return strconv.Itoa(r.job.cpusPerNode()) }},
	{'C', "numcpus", "CPUS", func(r *record) string { return strconv.Itoa(r.job.cpuCount()) }},
	{'d', "mintmpdisk", "MIN_TMP_DISK", fixed[*record]("0")},
	{'D', "numnodes", "NODES", func(r *record) string { return strconv.Itoa(r.job.nodeCount()) }},
	{'e', "endtime", "END_TIME", formatExpectedEnd},
	{'E', "dependency", "DEPENDENCY", func(r *record) string { return orNull(r.dependencies()) }},
	{'f', "feature", "FEATURES", func(r *record) string { return orNull(r.job.request.Constraint) }},
	{'F', "arrayjobid", "ARRAY_JOB_ID", func(r *record) string { return r.job.GetId() }},
	{'g', "groupname", "GROUP", func(r *record) string { return findAccount(r.job.GetUser()).group }},
	{'G', "groupid", "GROUP", func(r *record) string { return findAccount(r.job.GetUser()).gid }},
	{'i', "jobarrayid", "JOBID", (*record).id},
	{'j', "name", "NAME", func(r *record) string { return r.job.name() }},
	{'k', "comment", "COMMENT", func(r *record) string { return orNull(r.job.request.Comment) }},
	{'K', "arraytaskid", "ARRAY_TASK_ID", func(r *record) string { return cmp.Or(r.formatIndexes(), notKnown) }},
	{'l', "timelimit", "TIME_LIMIT", func(r *record) string { return formatLimit(r.job.timeLimit(), formatShortDuration, unlimited) }},
	{'L', "timeleft", "TIME_LEFT", formatTimeLeft},
	{'m', "minmemory", "MIN_MEMORY", func(r *record) string { return formatSize(r.job.memoryPerNode(), 0) }},
	{'M', "timeused", "TIME", func(r *record) string { return formatShortDuration(r.elapsed()) }},
	{'n', "reqnodes", "REQ_NODES", func(r *record) string { return r.job.options["--nodelist"] }},
	{'N', "nodelist", "NODELIST", (*record).nodeList},
	{'o', "command", "COMMAND", func(r *record) string { return orNull(r.job.command()) }},
	{'p', "priority", "PRIORITY", func(r *record) string { return fmt.Sprintf("%.14f", float64(r.job.GetPriority())/(1<<32-1)) }},
	{'P', "partition", "PARTITION", func(r *record) string { return r.job.partition() }},
	{'q', "qos", "QOS", func(r *record) string { return orNull(r.job.request.QOS) }},
	{'Q', "prioritylong", "PRIORITY", func(r *record) string { return fmt.Sprint(r.job.GetPriority()) }},
	{'r', "reason", "REASON", (*record).reason},
	{'R', "reasonlist", "NODELIST(REASON)", formatNodesOrReason},
	{'S', "starttime", "START_TIME", func(r *record) string { return formatTime(r.expectedStart(), notKnown) }},
	{'t', "statecompact", "ST", func(r *record) string { return stateCodes[r.state] }},
	{'T', "state", "STATE", func(r *record) string { return string(r.state) }},
	{'u', "username", "USER", func(r *record) string { return r.job.GetUser() }},
	{'U', "userid", "UID", func(r *record) string { return findAccount(r.job.GetUser()).uid }},
	{'v', "reservation", "RESERVATION", fixed[*record](null)},
	{'V', "submittime", "SUBMIT_TIME", func(r *record) string { return formatTime(r.submitTime(), notKnown) }},
	{'w', "wckey", "WCKEY", func(r *record) string { return orNull(r.job.options["--wckey"]) }},
	{'W', "licenses", "LICENSES", fixed[*record](null)},
	{'x', "excnodes", "EXC_NODES", func(r *record) string { return r.job.options["--exclude"] }},
	{'y', "nice", "NICE", fixed[*record]("0")},
	{'Y', "schednodes", "SCHEDNODES", fixed[*record](null)},
	{'z', "sct", "S:C:T", fixed[*record]("*:*:*")},
	{'Z', "workdir", "WORK_DIR", func(r *record) string { return orNull(r.job.workDir()) }},
	{0, "cluster", "CLUSTER", fixed[*record](clusterName)},
	{0, "cpus-per-task", "CPUS_PER_TASK", func(r *record) string { return strconv.Itoa(r.job.cpusPerRank()) }},
	{0, "eligibletime", "ELIGIBLE_TIME", func(r *record) string { return formatTime(r.eligibleTime(), notKnown) }},
	{0, "exit_code", "EXIT_CODE", formatWaitStatus},
	{0, "numtasks", "TASKS", func(r *record) string { return strconv.Itoa(r.job.rankCount()) }},
	{0, "restartcnt", "RESTART_COUNT", func(r *record) string { return strconv.Itoa(r.restarts()) }},
	{0, "stderr", "STDERR", func(r *record) string { return orNull(r.stderrPath()) }},
	{0, "stdin", "STDIN", func(r *record) string { return orNull(r.stdinPath()) }},
	{0, "stdout", "STDOUT", func(r *record) string { return orNull(r.stdoutPath()) }},
	{0, "tres-alloc tres", "TRES_ALLOC", func(r *record) string { return r.job.formatResources() }},
}

func formatExpectedEnd(r *record) string {
	if r.state == pending {
		return formatTime(r.expectedEnd(), notKnown)
	}
	return formatTime(r.expectedEnd(), "NONE")
}

func formatTimeLeft(r *record) string {
	if r.job.timeLimit() == 0 {
		return unlimited
	}
	return formatShortDuration(max(r.job.timeLimit()-r.elapsed().Truncate(time.Second), 0))
}

func formatNodesOrReason(r *record) string {
	if slices.Contains([]jobState{pending, failed, timedOut, outOfMemory}, r.state) {
		return "(" + r.reason() + ")"
	}
	return r.nodeList()
}

// formatWaitStatus returns the number that wait(2) gives.
func formatWaitStatus(r *record) string {
	code, signal := r.exitStatus()
	return fmt.Sprint(code<<8 | signal)
}
