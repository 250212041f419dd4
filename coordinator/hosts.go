// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"io"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
	"github.com/volley-batch/volley/coordinator/internal/provider/ssh"
)

// HostRunner runs a line of the shell on a host of an SSH pool, in place of ssh. stdin may be nil. Its error has the
// method ExitCode, which is 255 for a host that cannot be reached.
type HostRunner = provider.HostRunner

// RunAsHost runs a line of a HostRunner on this machine.
func RunAsHost(ctx context.Context, stdin io.Reader, line string) (stdout string, status int, err error) {
	stdout, err = shell.Run(ctx, nil, stdin, "/bin/sh", "-c", line)
	return stdout, shell.ExitCode(err), err
}

// InstallOnHost gives a host the program as an SSH pool does: binary, or else that of this process. It returns the path there.
func InstallOnHost(ctx context.Context, host string, sshOptions []string, binary string) (string, error) {
	return ssh.Install(ctx, host, sshOptions, binary)
}

// SSHCommand returns the arguments with which an SSH pool runs a line on a host.
func SSHCommand(host string, sshOptions []string, line string) ([]string, error) {
	return ssh.Command(host, sshOptions, line)
}

// AddrsOfThisHost returns the addresses that launched workers are given for a listener on all interfaces.
func AddrsOfThisHost(listener string) []string { return addrsOfThisHost(listener) }
