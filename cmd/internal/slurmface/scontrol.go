// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/launch"
	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/batchstep"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const scontrolUsage = `Usage: scontrol [OPTIONS...] COMMAND

This is Volley's scontrol. Its commands are:

  show job [JOB]             all about a job, or about those that are in squeue
  show hostnames [LIST]      a line for each host of a list such as node[1-3]
  show hostlist HOSTS        the reverse
  show node|partition [NAME]
  show config
  hold JOBS                  start no further task
  release JOBS
  requeue JOBS               stop a script and queue it again, or run it once more
  update JobId=JOB [TimeLimit=[+|-]TIME] [Priority=N] [Nice=N] [ArrayTaskThrottle=N]
  ping`

var scontrolOptions = []option{
	{'d', "details", "", "show more of a job"},
	{'o', "oneliner", "", "a line for each job, node or partition"},
	{'a', "all", "", ""},
	{'Q', "quiet", "", ""},
}

func runScontrol(ctx context.Context, f *Face, line *commandLine) error {
	if len(line.words) == 0 {
		return errors.New("no command is given: --help lists them")
	}
	rest := line.words[1:]
	switch verb := strings.ToLower(line.words[0]); verb {
	case "show":
		return show(ctx, f, line, rest)
	case "hold", "uhold", "release":
		return changeJobs(ctx, f, rest, func(*job) *volleyv1.UpdateJobRequest { return &volleyv1.UpdateJobRequest{Held: new(verb != "release")} })
	case "update":
		ids, change, err := parseUpdate(rest)
		if err != nil {
			return err
		}
		if len(change.withoutEffect) > 0 {
			fmt.Fprintln(f.Err, "scontrol: without effect here: "+strings.Join(change.withoutEffect, ", "))
		}
		if change.isEmpty() {
			return nil
		}
		return changeJobs(ctx, f, ids, change.newRequest)
	case "requeue":
		return requeueJobs(ctx, f, rest)
	case "ping":
		return ping(ctx, f)
	case "version":
		_, err := fmt.Fprintln(f.Out, versionLine)
		return err
	}
	return fmt.Errorf("the command %q is not supported by Volley: --help lists those that are", line.words[0])
}

func ping(ctx context.Context, f *Face) error {
	host, _ := os.Hostname() // it is only shown
	if cluster, _ := f.Launcher.Opener.FindCluster(); cluster.Addr != "" {
		host = cluster.Addr
	}
	err := withQueue(ctx, f, func(s *folder.Session) error {
		_, err := s.ServerInfo(ctx)
		return err
	})
	state := "UP"
	if err != nil {
		state = "DOWN"
	}
	fmt.Fprintf(f.Out, "Slurmctld(primary) at %s is %s\n", host, state)
	return err
}

// parseJobWords reads ids that may have JobId= before them.
func parseJobWords(words []string) ([]jobID, error) {
	texts := splitList(strings.Join(words, ","))
	if len(texts) == 0 {
		return nil, errors.New("no job is given")
	}
	for i, text := range texts {
		texts[i] = strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(text), "jobid="), "job=")
	}
	return parseJobIDs(texts)
}

// forEachJob calls do for each id, and reports the errors as scontrol does.
func forEachJob(ctx context.Context, f *Face, ids []jobID, do func(*folder.Session, *job, jobID) error) (failure error) {
	report := func(id jobID, err error) {
		if err != nil {
			failure = failPlainly(f.Err, "%s for job %s", f.describe(err), id.text)
		}
	}
	hasQueue := false
	err := withQueue(ctx, f, func(s *folder.Session) error {
		hasQueue = true
		for _, id := range ids {
			j, err := findJob(ctx, s.Client, id)
			if err == nil {
				err = do(s, j, id)
			}
			report(id, err)
		}
		return nil
	})
	if err == nil && !hasQueue {
		report(ids[0], errInvalidJobID)
	}
	return cmp.Or(err, failure)
}

func changeJobs(ctx context.Context, f *Face, words []string, newRequest func(*job) *volleyv1.UpdateJobRequest) error {
	ids, err := parseJobWords(words)
	if err != nil {
		return err
	}
	return forEachJob(ctx, f, ids, func(s *folder.Session, j *job, id jobID) error {
		switch {
		case j.hasEnded():
			return errJobFinished
		case id.indexes == nil:
		case j.selectIndexes(id.indexes).Empty():
			return errInvalidJobID
		case j.selectIndexes(id.indexes).Len() < j.GetSize():
			return fmt.Errorf("Volley changes only the whole array, %s, so nothing is done", j.GetId()) //nolint:staticcheck // a name
		}
		request := newRequest(j)
		request.JobId = j.GetId()
		if request.GetTimeoutMs() < 0 {
			return errors.New("Invalid time limit specification") //nolint:staticcheck // Slurm's words
		}
		return s.UpdateJob(ctx, request)
	})
}

// jobChange is what `scontrol update` asks for. A nil field stays as it is.
type jobChange struct {
	timeLimit *time.Duration
	// isRelative says that timeLimit is added to the job's.
	isRelative  bool
	priority    *int32
	concurrency *uint64
	// withoutEffect are the words that only label a job or ask for mail. A script need not fail for those.
	withoutEffect []string
}

func (c *jobChange) isEmpty() bool {
	return c.timeLimit == nil && c.priority == nil && c.concurrency == nil
}

func parseUpdate(words []string) (ids []string, change jobChange, err error) {
	for _, word := range words {
		key, value, _ := strings.Cut(word, "=")
		number, numberErr := strconv.ParseInt(value, 10, 32)
		switch key := strings.ToLower(key); key {
		case "jobid", "job":
			ids = append(ids, value)
		case "timelimit", "time":
			err = change.setTimeLimit(value)
		case "timelimit+", "timelimit-":
			err = change.setTimeLimit(key[len(key)-1:] + value)
		case "priority":
			change.priority = new(int32(number))
			err = numberErr
		case "nice":
			change.priority = new(int32(min(-number, math.MaxInt32)))
			err = numberErr
		case "arraytaskthrottle":
			change.concurrency = new(uint64)
			*change.concurrency, err = strconv.ParseUint(value, 10, 32)
		case "jobname", "name", "comment", "mailtype", "mailuser":
			change.withoutEffect = append(change.withoutEffect, word)
		default:
			return nil, change, fmt.Errorf("%s: Volley can update only TimeLimit, Priority, Nice and ArrayTaskThrottle of a JobId", word)
		}
		if err != nil {
			return nil, change, fmt.Errorf("%s: the value is not valid", word)
		}
	}
	if change.isEmpty() && change.withoutEffect == nil {
		return nil, change, errors.New("no changes are given, as in: scontrol update JobId=17 TimeLimit=+30")
	}
	return ids, change, nil
}

func (c *jobChange) setTimeLimit(text string) error {
	unsigned := strings.TrimLeft(text, "+-")
	request, err := batchscript.NewRequest(batchscript.Options{"--time": unsigned})
	if strings.HasPrefix(text, "-") {
		request.Time = -request.Time
	}
	c.timeLimit = &request.Time
	c.isRelative = unsigned != text
	return err
}

// newRequest has a negative time limit if none would be left, or if the job has none to add to.
func (c *jobChange) newRequest(j *job) *volleyv1.UpdateJobRequest {
	request := &volleyv1.UpdateJobRequest{Priority: c.priority, Concurrency: c.concurrency}
	switch {
	case c.timeLimit == nil:
	case !c.isRelative:
		request.TimeoutMs = new(c.timeLimit.Milliseconds())
	case j.timeLimit() == 0, j.timeLimit()+*c.timeLimit <= 0:
		request.TimeoutMs = new(int64(-1))
	default:
		request.TimeoutMs = new((j.timeLimit() + *c.timeLimit).Milliseconds())
	}
	return request
}

func requeueJobs(ctx context.Context, f *Face, words []string) error {
	ids, err := parseJobWords(words)
	if err != nil {
		return err
	}
	// The caller's own job goes last, since it ends with that. Its node may have no way to the coordinator.
	others := slices.DeleteFunc(slices.Clone(ids), isOwnJob)
	if len(others) > 0 {
		err = forEachJob(ctx, f, others, func(s *folder.Session, j *job, id jobID) error { return requeueJob(ctx, f, s, j, id) })
	}
	if err == nil && len(others) < len(ids) {
		err = batchstep.RequeueOwnJob()
	}
	return err
}

func requeueJob(ctx context.Context, f *Face, s *folder.Session, j *job, id jobID) error {
	if j.hasEnded() && id.indexes == nil {
		return rerun(ctx, s, j, &volleyv1.RerunJobRequest{JobId: j.GetId()})
	}
	records, err := recordReader{client: s.Client, now: time.Now()}.read(ctx, j, id.indexes)
	if err != nil {
		return err
	}
	if len(records) == 0 {
		return errInvalidJobID
	}
	records = slices.DeleteFunc(records, func(r *record) bool { return r.state == pending })
	if len(records) == 0 {
		return errJobPending
	}
	for _, r := range moveOwnToEnd(records) {
		if r.state.hasEnded() {
			err = rerun(ctx, s, j, &volleyv1.RerunJobRequest{JobId: j.refer(r.index).String(), FailedOnly: true})
		} else {
			err = tellBatchStep(ctx, f, r, "requeue")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func rerun(ctx context.Context, s *folder.Session, j *job, request *volleyv1.RerunJobRequest) error {
	if _, err := s.RerunJob(ctx, request); err != nil {
		return err
	}
	launch.StartAgain(ctx, s, j.GetId(), func(string) {})
	return nil
}
