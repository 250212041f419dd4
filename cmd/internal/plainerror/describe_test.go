// SPDX-License-Identifier: Apache-2.0

package plainerror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestDescribeKeepsTheCallersWords(t *testing.T) {
	t.Parallel()
	inUse := &net.OpError{Op: "listen", Addr: &net.TCPAddr{Port: 80}, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	for want, err := range map[string]error{
		"cannot create the folder a: permission denied":          &fs.PathError{Op: "mkdir", Path: "a", Err: syscall.EACCES},
		"cannot start ssh: it is not installed, or not in $PATH": &exec.Error{Name: "ssh", Err: exec.ErrNotFound},
		"cannot listen on :80: address already in use":           inUse,
		"no job 3":                 status.Error(codes.NotFound, "no job 3"),
		"no answer came in time":   status.FromContextError(context.DeadlineExceeded).Err(),
		"ours\nit was interrupted": errors.Join(errors.New("ours"), context.Canceled),
	} {
		if got := Describe(fmt.Errorf("before: %w; after", err)); got != "before: "+want+"; after" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMistakesInFlags(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"-n x":        `--limit "x": want a whole number from 0`,
		"-n 256":      `--limit "256": the number is too large`,
		"-n":          "--limit needs a value: the most rows",
		"--all=maybe": `--all "maybe": want true or false`,
		"--wait 5":    `--wait "5": want a duration`,
		`--by a"`:     "want values with commas",
		"-Z":          "unknown flag: -Z",
		"---a":        "---a is no flag",
		"-n 1 --all":  "--all and --limit: choose one",
	} {
		cmd := &cobra.Command{}
		cmd.Flags().Uint8P("limit", "n", 0, "the most `rows`")
		cmd.Flags().Bool("all", false, "")
		cmd.Flags().Duration("wait", 0, "")
		cmd.Flags().StringSlice("by", nil, "")
		cmd.MarkFlagsMutuallyExclusive("limit", "wait", "all")
		err := errors.Join(cmd.ParseFlags(strings.Fields(line)), CheckExclusiveFlags(cmd.Flags()))
		if err == nil || !strings.Contains(Describe(err), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
