// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
)

// adminTokenTTL leaves time to start the coordinators.
const adminTokenTTL = time.Hour

func newCoordinatorAdminTokenCommand(a *app) *cobra.Command {
	var data string
	c := &cobra.Command{
		Use:   "admin-token --data DIR",
		Short: "Print an admin's token, without a login",
		Long: `Print a token with which "volley login" makes you admin/admin, even if that login has
expired or was revoked. The command only reads the data directory of any coordinator,
which may be running. The token works once, within an hour, and its use is audited.`,
		Example: "  sudo volley coordinator admin-token --data /var/lib/volley | volley login 10.0.0.1:7480 --token -",
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return printAdminToken(a, data) },
	}
	c.Flags().StringVar(&data, "data", "", "state `directory` (required)")
	return c
}

func printAdminToken(a *app, data string) error {
	if data == "" {
		return usagef("--data is missing: name the directory of the coordinator's state")
	}
	ca, err := pki.LoadCA(filepath.Join(data, identityDir))
	if errors.Is(err, fs.ErrNotExist) {
		return &client.Error{Kind: client.NotFound, Err: err, Msg: data + " is not the data directory of a cluster's coordinator"}
	}
	if err != nil {
		return err
	}
	token, err := pki.NewAdminToken(ca, time.Now().Add(adminTokenTTL))
	if err != nil {
		return err
	}
	a.printf("%s\n", token.Text())
	fmt.Fprintln(a.err, "use it once, within an hour: volley login HOST:PORT --token TOKEN")
	return nil
}
