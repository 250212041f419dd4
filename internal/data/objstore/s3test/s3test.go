// SPDX-License-Identifier: Apache-2.0

package s3test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/porttest"
)

// The credentials that a server takes.
const (
	AccessKey = "volley"
	SecretKey = "a secret for tests"
)

// startTimeout is how long a server may take to start on a busy machine.
const startTimeout = time.Minute

// keeper is a script that runs the server until its standard input closes, so that the server dies with
// the test process.
const keeper = `"$@" & read -r _; kill -9 $!; wait`

// program is the path of versitygw.
var program = sync.OnceValues(func() (string, error) {
	mod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	file := filepath.Join(filepath.Dir(string(mod)), "internal", "tools", "s3", "go.mod")
	// -n builds the tool, and says where it is instead of running it.
	cmd := exec.Command("go", "tool", "-modfile="+file, "-n", "versitygw")
	cmd.Env = append(envtest.ShellEnviron(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			err = fmt.Errorf("%w: %s", err, exit.Stderr)
		}
		return "", fmt.Errorf("build versitygw: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
})

// Server is one server, with buckets of its own.
type Server struct {
	tb   testing.TB
	addr string
	root string
	stop func()        // nil when it does not run
	cpu  time.Duration // see CPUTime
}

// Start starts a server, which ends with the test.
func Start(tb testing.TB) *Server {
	tb.Helper()
	envtest.RefuseQuickTier(tb, "an S3 server")
	s := &Server{tb: tb, addr: porttest.Addr(tb), root: tb.TempDir()}
	tb.Cleanup(s.Kill)
	s.Restart()
	return s
}

// Bucket makes a bucket, and returns its URL.
func (s *Server) Bucket(name string) string {
	s.tb.Helper()
	if err := os.Mkdir(filepath.Join(s.root, name), 0o755); err != nil {
		s.tb.Fatal(err)
	}
	return s.URL(name)
}

// Remove deletes a bucket with all that is in it.
func (s *Server) Remove(name string) {
	s.tb.Helper()
	if err := os.RemoveAll(filepath.Join(s.root, name)); err != nil {
		s.tb.Fatal(err)
	}
}

// URL is that of a bucket, whether there is one or not.
func (s *Server) URL(name string) string {
	return "s3://" + name + "?region=us-east-1&endpoint=" + url.QueryEscape("http://"+s.addr)
}

// Endpoint is the value for AWS_ENDPOINT_URL_S3.
func (s *Server) Endpoint() string { return "http://" + s.addr }

// Env is an AWS environment, as NAME=VALUE, that reaches this server and nothing else.
func (s *Server) Env() []string {
	return []string{
		"AWS_ENDPOINT_URL=" + s.Endpoint(), "AWS_ENDPOINT_URL_S3=" + s.Endpoint(), "AWS_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, "AWS_SESSION_TOKEN=",
		"AWS_PROFILE=", "AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
		"AWS_EC2_METADATA_DISABLED=true",
	}
}

// Setenv gives the test process the variables of Env, until the test ends.
func (s *Server) Setenv() {
	for _, v := range s.Env() {
		name, value, _ := strings.Cut(v, "=")
		s.tb.Setenv(name, value)
	}
}

// Client returns a client with which a test puts and deletes objects.
func (s *Server) Client() *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: aws.String("http://" + s.addr), UsePathStyle: true, Region: "us-east-1",
		Credentials: credentials.NewStaticCredentialsProvider(AccessKey, SecretKey, ""),
	})
}

// Kill ends the server as a crash would.
func (s *Server) Kill() {
	if s.stop != nil {
		s.stop()
		s.stop = nil
	}
}

// CPUTime is what a server that was killed has used since its last start.
func (s *Server) CPUTime() time.Duration { return s.cpu }

// Restart starts a server that was killed, on its old address with its old buckets, and
// returns when it answers.
func (s *Server) Restart() {
	s.tb.Helper()
	path, err := program()
	if err != nil {
		s.tb.Fatal(err)
	}
	// Metadata are in extended attributes, and so always of the same version as the content.
	// With --sidecar they are in other files, and a reader may get them of the next one.
	cmd := exec.Command("sh", "-c", keeper, "sh", path, "--port", s.addr, "--keep-alive", "--quiet",
		"posix", s.root)
	cmd.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+AccessKey, "ROOT_SECRET_KEY="+SecretKey)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	alive, err := cmd.StdinPipe()
	if err != nil {
		s.tb.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		s.tb.Fatal(err)
	}
	s.stop = func() {
		end(cmd, alive)
		s.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if err := s.wait(); err != nil {
		s.Kill()
		s.tb.Fatalf("versitygw does not answer: %v\n%s", err, output.String())
	}
}

func end(cmd *exec.Cmd, alive io.Closer) {
	alive.Close()
	_ = cmd.Wait() // it was killed
}

// wait returns when the server accepts connections.
func (s *Server) wait() error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for begin := time.Now(); ; <-tick.C {
		c, err := net.Dial("tcp", s.addr)
		if err == nil {
			return c.Close()
		}
		if time.Since(begin) > startTimeout {
			return err
		}
	}
}
