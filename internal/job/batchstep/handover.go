// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Command is the first argument that makes `volley` the step.
const Command = "batch-step"

// ProgramVariable has the path of `volley` on a task's node. The worker sets it.
const ProgramVariable = "VOLLEY_BATCH_PROGRAM"

var errNoBatchTask = errors.New("this is not a task of a batch script")

const (
	// jobVariable, followed by 0, 1 and so on, has the parts of an encoded Job.
	jobVariable  = "VOLLEY_BATCH_JOB_"
	taskVariable = "VOLLEY_BATCH_TASK"
	// maxVariableBytes is below the 128 KiB at which Linux refuses to start a program.
	maxVariableBytes = 96 << 10
)

// Job is what all tasks of a job on one worker have in common.
type Job struct {
	Script *volleyv1.BatchScript
	// ID is the job that users name, also in a task of an array on several nodes, which is a job itself.
	ID               uint64
	SubmitDir, Queue string
	// HasWorkdir says that tasks start in the user's own folder, and not in a copy of the project.
	HasWorkdir bool
	// CPUs are those of a task. 0: the script's options decide.
	CPUs           int
	Timeout, Grace time.Duration
	// Host is the result of ResolveOwnHost.
	Host string
	// ToolsDir has `volley`, which mpirun starts by that name. Empty: there is none.
	ToolsDir string
	// IsInSlurm says that the task runs in an allocation of a real Slurm, whose commands and variables it uses.
	IsInSlurm bool
	// HasDefaultThreads says that OMP_NUM_THREADS is not the user's choice.
	HasDefaultThreads bool
}

// Task is what differs between the attempts of a job.
type Task struct {
	// Index is the task's own index in an array.
	Index   uint64
	Attempt uint32
	// Token is random, and names the attempt's private folder.
	Token string
	// RequeueFile is the file to create, before an exit with ExitRequeue, to be queued again.
	RequeueFile string
	// Nodes are those of a multi-node job. Nil: all nodes that the script asks for are this machine.
	Nodes []Node
	// NodeIndex is that of the task among Nodes. The script runs on the first.
	NodeIndex int
}

// Node is a node of a multi-node job.
type Node struct {
	Worker, Address string
	// ShellHost is its name for `volley rsh`.
	ShellHost string
}

// Encode returns the job as variables, NAME=VALUE.
func (j *Job) Encode() ([]string, error) {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed) // the level is valid
	err := json.NewEncoder(w).Encode(j)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, fmt.Errorf("encode the batch script: %w", err)
	}
	var variables []string
	for part := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, packed.Bytes()), maxVariableBytes) {
		variables = append(variables, jobVariable+strconv.Itoa(len(variables))+"="+string(part))
	}
	return variables, nil
}

// Encode returns the task as a variable, NAME=VALUE.
func (t *Task) Encode() string {
	text, _ := json.Marshal(t) // it has only strings and numbers
	return taskVariable + "=" + string(text)
}

// takeHandover decodes what the worker has handed over, and removes it from env.
func takeHandover(env environment) (job Job, task Task, err error) {
	if env[taskVariable] == "" {
		return job, task, errNoBatchTask
	}
	var encoded strings.Builder
	for part := 0; env[jobVariable+strconv.Itoa(part)] != ""; part++ {
		encoded.WriteString(env.take(jobVariable + strconv.Itoa(part)))
	}
	packed := base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded.String()))
	jobErr := json.NewDecoder(flate.NewReader(packed)).Decode(&job)
	taskErr := json.Unmarshal([]byte(env.take(taskVariable)), &task)
	if err := errors.Join(jobErr, taskErr); err != nil {
		return job, task, fmt.Errorf("decode the batch script: %w", err)
	}
	return job, task, nil
}
