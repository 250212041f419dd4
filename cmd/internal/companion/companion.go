// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/apirelay"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Command is the first argument of the process. The number of its kind and the id of the served job follow.
const Command = "companion"

const (
	reconnectPause = 500 * time.Millisecond
	// credentialsTimeout is for a worker that restarts, or looks for its own credentials.
	credentialsTimeout = time.Minute
	// maxErrorBytes bounds the error that becomes the status reason of the served job.
	maxErrorBytes = 2000
)

// Task is what a Program works with.
type Task struct {
	// Job, User and Spec are those of the served job.
	Job, User string
	Spec      *volleyv1.JobSpec
	// Client uses Conn.
	Client *client.Client
	Conn   grpc.ClientConnInterface
}

// Program does the work of one kind of companion. It may be killed at any time, and is called again after that
// and after the coordinator was unreachable. Any other error fails the served job.
type Program func(context.Context, Task) error

// Main runs the program that the arguments after Command ask for, and returns the exit code.
func Main(args []string, programs map[volleyv1.CompanionKind]Program) int {
	socket := os.Getenv("VOLLEY_SOCKET")
	err := runProgram(context.Background(), socket, args, programs)
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, "volley:", err)
	if conn, dialErr := net.Dial("unix", socket); dialErr == nil { // else the exit code has to do
		_ = json.NewEncoder(conn).Encode(map[string]map[string]string{"result": {"error": text.Clip(err.Error(), maxErrorBytes)}})
		_ = conn.Close()
	}
	return 1
}

func runProgram(ctx context.Context, socket string, args []string, programs map[volleyv1.CompanionKind]Program) error {
	if len(args) != 2 || socket == "" {
		return errors.New("only a worker starts a companion")
	}
	kind, _ := strconv.Atoi(args[0]) // 0 is no kind
	program := programs[volleyv1.CompanionKind(kind)]
	if program == nil {
		return fmt.Errorf("this worker has no companion of kind %s: upgrade it", args[0])
	}
	conn, err := apirelay.Connect(socket)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the process ends
	c, parent := client.New(conn), os.Getppid()
	for {
		served, err := c.Job(ctx, client.Ref{ID: args[1]})
		if err == nil {
			ctx := remote.WithClient(ctx, newS3Client(conn, served.GetSpec()))
			err = program(ctx, Task{Job: args[1], User: served.GetJob().GetUser(), Spec: served.GetSpec(), Client: c, Conn: conn})
		}
		unreachable := client.Kind(err) == client.Unreachable || status.Code(err) == codes.Unavailable
		if !unreachable || os.Getppid() != parent { // nobody adopts an orphan
			return err
		}
		time.Sleep(reconnectPause)
	}
}

// newS3Client returns a client with the credentials of the submitter or the worker. nil stands for those of the job's variables.
func newS3Client(conn grpc.ClientConnInterface, spec *volleyv1.JobSpec) *remote.Client {
	askWorker := func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
		defer cancel()
		return apirelay.GetS3Credentials(ctx, conn)
	}
	findRenewed := func(ctx context.Context) (string, bool) {
		secret, _ := askWorker(ctx) // the refusal of the old ones is reported
		return secret, true
	}
	switch submitted := os.Getenv(remote.CredentialsSecret); {
	case submitted != "":
		return remote.NewClient(func(context.Context) (string, error) { return submitted, nil }, findRenewed)
	case spec.GetUsesWorkerCredentials():
		return remote.NewClient(askWorker, findRenewed)
	}
	return nil
}
