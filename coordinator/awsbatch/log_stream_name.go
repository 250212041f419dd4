// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	defaultLogGroup = "/aws/batch/job"
	// maxStreamPrefix is how many characters of a definition's name AWS puts into the name of a stream.
	maxStreamPrefix = 200
)

// Names of log streams cannot have ':'. streamToTask undoes what appendECSTaskID does about that.
var streamToTask = strings.NewReplacer("-child", ":", "-node", "#")

// ecsTaskID identifies an attempt, counted from 1, of a job or task with Volley's id ("17", "17:3", "17#1").
// For the first attempt of a plain job it is the job's UUID, from which some clients build the stream's name.
func ecsTaskID(call *Call, id string, attempt uint32) string {
	job, task := awsid.SplitID(id)
	return string(appendECSTaskID(nil, awsid.JobID(call.JobPrefix, job), []byte(task), attempt))
}

// appendECSTaskID appends the ecsTaskID of a job's UUID and a task, which is like ":3" or "#1", or empty.
func appendECSTaskID(b []byte, uuid string, task []byte, attempt uint32) []byte {
	b = append(b, uuid...)
	switch {
	case len(task) == 0:
	case task[0] == ':':
		b = append(append(b, "-child"...), task[1:]...)
	default:
		b = append(append(b, "-node"...), task[1:]...)
	}
	if attempt > 1 {
		b = appendInt(b, "-attempt", uint64(attempt))
	}
	return b
}

// logStreamName returns the name of the log stream of an attempt; see ecsTaskID for id and attempt.
// logOptions are the options of the container's logConfiguration, and may be nil.
func logStreamName(call *Call, job *volleyv1.Job, logOptions map[string]string, id string, attempt uint32) string {
	return logStreamPrefix(job, logOptions) + ecsTaskID(call, id, attempt)
}

// logStreamPrefix returns what the names of a container's log streams begin with. A job without a definition
// has its own name there.
func logStreamPrefix(job *volleyv1.Job, logOptions map[string]string) string {
	definition, _, _ := strings.Cut(job.GetDefinition(), ":")
	prefix := []rune(cmp.Or(logOptions["awslogs-stream-prefix"], definition, job.GetName(), "volley"))
	prefix = prefix[:min(len(prefix), maxStreamPrefix)]
	for i, r := range prefix {
		if r == ':' || r == '*' {
			prefix[i] = '_'
		}
	}
	return string(prefix) + "/default/"
}

// logGroupName returns the group of a container's log streams.
func logGroupName(logOptions map[string]string) string {
	return cmp.Or(logOptions["awslogs-group"], defaultLogGroup)
}

// parseLogStreamName returns Volley's id and the attempt that the name of a stream ends with. The caller
// compares the rest of the name with that of the job.
func parseLogStreamName(call *Call, name string) (id string, attempt uint32, ok bool) {
	taskID := name[strings.LastIndexByte(name, '/')+1:]
	task, number, retried := strings.Cut(taskID, "-attempt")
	attempt = 1
	if retried {
		n, err := strconv.ParseUint(number, 10, 32)
		if err != nil {
			return "", 0, false
		}
		attempt = uint32(n)
	}
	id, ok = awsid.ParseJobID(call.JobPrefix, streamToTask.Replace(task))
	if !ok || ecsTaskID(call, id, attempt) != taskID {
		return "", 0, false
	}
	return id, attempt, true
}
