// SPDX-License-Identifier: Apache-2.0

package visit

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// Command is the first argument of the program, and an encoded Request the second.
	Command = "visit-task"
	// DataFollows is the line before an archive or the bytes of a port. The user's rc files may print before it.
	DataFollows = "volley-data-follows\n"
	// SizeRecord is the PAX record with the size of a file that is only listed.
	SizeRecord = "VOLLEY.size"
)

// Attempt names an attempt as its node knows it.
type Attempt struct {
	Job, Index uint64
	Number     uint32
}

// Request asks for a connection to Port, or else for Files, or else for a shell in the only attempt.
type Request struct {
	// DataDir and KeptDir are those of a NodeLogin. The worker of a .volley has no KeptDir.
	DataDir, KeptDir string
	Attempts         []Attempt

	Port int
	// Files gives one archive, whose names begin with a position in Attempts.
	Files *volleyv1.LeftFilesQuery
	// StripsProject asks instead to take the copies of the project out of the DataDir of a dead worker.
	StripsProject bool `json:",omitempty"`

	// Name is what the user calls the task.
	Name      string
	IsRunning bool
	// Args replace the interactive shell.
	Args []string
	// NeedsNoLogin says that Args do not read the variables of the task's login, so nothing warns of missing ones.
	NeedsNoLogin bool `json:",omitempty"`
}

// Encode returns one word that no shell changes.
func (r Request) Encode() string {
	text, _ := json.Marshal(r) // its types cannot fail
	return base64.RawURLEncoding.EncodeToString(text)
}

// Decode is the inverse of Encode.
func Decode(word string) (r Request, _ error) {
	text, err := base64.RawURLEncoding.DecodeString(word)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// RunInForeground gives the standard streams and the signals of this process to cmd, and returns its exit status as a
// shell would. Earlier signal handlers stay off afterwards.
func RunInForeground(cmd *exec.Cmd) (status int, _ error) {
	signals := make(chan os.Signal, 4)
	defer close(signals)
	defer signal.Stop(signals)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP} {
		if !signal.Ignored(s) {
			signal.Reset(s)
			signal.Notify(signals, s)
		}
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go func() {
		for s := range signals {
			if s == syscall.SIGTERM || s == syscall.SIGHUP { // the terminal sends the others to both
				_ = cmd.Process.Signal(s)
			}
		}
	}()
	if err := cmd.Wait(); cmd.ProcessState == nil {
		return 0, err
	}
	if s := cmd.ProcessState.Sys().(syscall.WaitStatus); s.Signaled() {
		return 128 + int(s.Signal()), nil
	}
	return cmd.ProcessState.ExitCode(), nil
}
