// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	// socketVariable has the path of the step's socket.
	socketVariable = "VOLLEY_BATCH_SOCKET"
	// mainHostVariable is set in its place on the further nodes of a job. It has the name of the first for `volley rsh`.
	mainHostVariable = "VOLLEY_BATCH_MAIN_HOST"
	socketName       = "control"
	// stepStartPatience is how long a step may take to listen after its task counts as running.
	stepStartPatience = 10 * time.Second
)

// controlRequest is the first message on a connection to the step. One of its fields is set.
type controlRequest struct {
	Describe bool
	// Attach is Describe for an srun from outside. Its exitStatus follows.
	Attach bool
	// Claim waits for CPUs and GPUs, which are taken until the connection ends. Further replies have signals for the ranks.
	Claim   *claim
	Signal  *signalRequest
	Requeue bool
}

type signalRequest struct {
	Number            syscall.Signal
	ToScript, ToRanks bool
}

type controlReply struct {
	Error       string
	Description *description
	Grant       *grant
	Signal      syscall.Signal
}

// description is what srun must know of its job.
type description struct {
	Allocation *allocation
	// NodeEnv has the variables of the first node, and ScriptEnv those with which the script starts.
	NodeEnv, ScriptEnv rawStrings
	// These are the fields of folders on that node.
	SubmittedDir, TopDir, StartDir string
	PrivateDir                     string
	Grace                          time.Duration
	HasDefaultThreads              bool
}

// IsInJob reports whether this process belongs to a batch script that Volley runs.
func IsInJob() bool { return os.Getenv(socketVariable) != "" || os.Getenv(mainHostVariable) != "" }

// IsOwnJob reports whether an id such as 17, 17_3 or the value of SLURM_JOB_ID names the job of this process.
func IsOwnJob(id string) bool {
	if !IsInJob() || id == "" {
		return false
	}
	array := os.Getenv("SLURM_ARRAY_JOB_ID")
	isOwnArray := array != "" && (id == array || id == array+"_"+os.Getenv("SLURM_ARRAY_TASK_ID"))
	return isOwnArray || id == os.Getenv("SLURM_JOB_ID")
}

// SignalOwnJob sends a signal to the script of this process's task, to the ranks that its srun has started, or to both.
func SignalOwnJob(number syscall.Signal, toScript, toRanks bool) error {
	_, err := askStep(&controlRequest{Signal: &signalRequest{Number: number, ToScript: toScript, ToRanks: toRanks}})
	return err
}

// RequeueOwnJob has the script of this process's task stopped with SIGTERM, and the task queued again. The process ignores
// SIGTERM from then on, so that its caller sees it succeed.
func RequeueOwnJob() error {
	signal.Ignore(syscall.SIGTERM)
	_, err := askStep(&controlRequest{Requeue: true})
	return err
}

// askStep is callStep for a request with one reply.
func askStep(request *controlRequest) (*controlReply, error) {
	link, reply, err := callStep(request)
	if err == nil {
		link.close()
	}
	return reply, err
}

// callStep sends a request and blocks until its first reply. The caller closes the link, unless there is an error.
func callStep(request *controlRequest) (*link, *controlReply, error) {
	link, err := dialStep()
	if err != nil {
		return nil, nil, err
	}
	reply := &controlReply{}
	if err = link.send(request); err == nil {
		err = link.receive(reply)
	}
	if err != nil {
		err = fmt.Errorf("the job's script has ended: %w", err)
	} else if reply.Error != "" {
		err = errors.New(reply.Error)
	}
	if err != nil {
		link.close()
		return nil, nil, err
	}
	return link, reply, nil
}

func dialStep() (*link, error) {
	if host := os.Getenv(mainHostVariable); host != "" {
		link, _, err := startLinked(host, connectCommand) // it ends with the link, and this process soon after
		return link, err
	}
	conn, err := dialOwnNode()
	if err != nil {
		return nil, err
	}
	return newLink(conn, conn), nil
}

// dialOwnNode also works with the variables that the worker has given to the task, before the step has changed them.
func dialOwnNode() (conn net.Conn, err error) {
	paths := []string{os.Getenv(socketVariable)}
	deadline := time.Now()
	if paths[0] == "" {
		var task Task
		if json.Unmarshal([]byte(os.Getenv(taskVariable)), &task) != nil {
			return nil, errNoBatchTask
		}
		paths = nil
		for _, dir := range listPrivateDirs(os.Getenv("TMPDIR"), task.Token) {
			paths = append(paths, dir.path(socketName))
		}
		deadline = deadline.Add(stepStartPatience)
	}
	for {
		isBusy := false
		for _, path := range paths {
			if conn, err = new(net.Dialer).DialContext(context.Background(), "unix", path); err == nil {
				return conn, nil
			}
			isBusy = isBusy || errors.Is(err, syscall.EAGAIN)
		}
		if !isBusy && !time.Now().Before(deadline) {
			return nil, fmt.Errorf("the job's script does not run: %w", err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}
