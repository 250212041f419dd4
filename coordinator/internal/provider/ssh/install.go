// SPDX-License-Identifier: Apache-2.0

package ssh

import (
	"context"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// configOfHost has no address, so that no tunnel is made.
func configOfHost(host string, options []string, binary string) provider.Config {
	ssh := &volleyv1.SshProvider{Hosts: []string{host}, Options: options}
	return provider.Config{Settings: &volleyv1.Provider{Binary: binary, Kind: &volleyv1.Provider_Ssh{Ssh: ssh}}}
}

// Install is coordinator.InstallOnHost.
func Install(ctx context.Context, host string, options []string, binary string) (string, error) {
	pool, err := New(configOfHost(host, options, binary))
	if err != nil {
		return "", err
	}
	defer func() { _ = pool.Close() }()
	return pool.(*sshProvider).hosts[0].prepare(ctx)
}

// Command is coordinator.SSHCommand.
func Command(host string, options []string, line string) ([]string, error) {
	c, err := newClient(configOfHost(host, options, ""), host)
	if err != nil {
		return nil, err
	}
	return c.sshArgs(line, nil), nil
}
