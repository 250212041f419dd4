// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newCoordinatorRepairCommand(a *app) *cobra.Command {
	var data, join string
	c := &cobra.Command{
		Use:   "repair --data DIR",
		Short: "Rebuild a damaged journal from the other coordinators",
		Long: `Move the damaged journal of a stopped coordinator aside and create an empty one,
which the others fill at its next start. Until then it has no vote, because it may
have acknowledged records that it no longer has. Certificates, job files and the
audit log are kept.

The other coordinators must have a leader. If there are none, use volley coordinator
restore with a backup.`,
		Example: "  volley coordinator repair --data /var/lib/volley/coordinator",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runRepair(cmd.Context(), a, data, join) },
	}
	c.Flags().StringVar(&data, "data", "", "state `directory` (required)")
	c.Flags().StringVar(&join, "join", "", "`addresses` of other coordinators, separated by commas (default: those given to join)")
	return c
}

func runRepair(ctx context.Context, a *app, data, join string) error {
	if data == "" {
		return usagef("--data is missing: name the directory of the coordinator's state")
	}
	dir := filepath.Join(data, identityDir)
	ca, err := pki.LoadCA(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return usagef("--data %s: it is not the directory of a cluster's coordinator: a standalone coordinator cannot be repaired, restore a backup", data)
	}
	if err != nil {
		return err
	}
	m, err := readMember(data)
	if err != nil {
		return err
	}
	if join != "" {
		m.Seeds = client.Addrs(join)
	}
	if len(m.Seeds) == 0 {
		return usagef("--join is missing: this coordinator created the cluster and knows no other's address; give one")
	}
	// The certificate may have expired while the coordinator was down.
	id, err := renewOwnIdentity(ca, dir)
	if err != nil {
		return err
	}
	if err := checkRepairAllowed(ctx, client.Options{Addr: strings.Join(m.Seeds, ","), Identity: dir, RetryFor: -1}, id.Name); err != nil {
		return err
	}
	// Write this first: with an empty journal, the coordinator needs addresses to ask.
	if err := writeMember(data, m); err != nil {
		return err
	}
	aside, err := journal.Repair(filepath.Join(data, "journal"), id.Name)
	if err != nil {
		return inUseError("", err)
	}
	a.printf("the damaged journal of coordinator %s is in %s; start it, and the others will fill the new one\n", id.Name, aside)
	return nil
}

// checkRepairAllowed asks the other coordinators first, so that repairing all of them cannot
// discard the last good journal.
func checkRepairAllowed(ctx context.Context, o client.Options, name string) error {
	c, err := client.Dial(ctx, o)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing was written
	r, err := c.Coordinators(ctx)
	if err != nil {
		return err
	}
	self := slices.IndexFunc(r.GetCoordinators(), func(m *volleyv1.Coordinator) bool { return m.GetId() == name })
	switch {
	case self < 0:
		return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("coordinator %s was removed from the cluster: join with a new directory", name)}
	case r.GetCoordinators()[self].GetLeader():
		return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("coordinator %s is running and is the leader: this directory is not the damaged one", name)}
	case r.GetCoordinators()[self].GetUnreachable() == "":
		return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("coordinator %s is running: stop it first", name)}
	}
	return nil
}
