// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/cluster/pki"
)

func newCoordinatorSnapshotCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot FILE",
		Short: "Back up the state of the cluster",
		Long:  "Write all committed state to a new file. The input files of jobs are not included.",
		Args:  cobra.ExactArgs(1),
		RunE:  func(cmd *cobra.Command, args []string) error { return runSnapshot(cmd.Context(), a, args[0]) },
	}
}

func runSnapshot(ctx context.Context, a *app, path string) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return usagef("%s exists, and a backup never overwrites a file: name another file, or remove it", path)
	}
	if err != nil {
		return usagef("%w", err)
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			_ = os.Remove(path) // do not leave a partial backup
		}
	}()
	err = a.withCluster(ctx, func(c *client.Client) error { return c.Backup(ctx, f) })
	if err == nil {
		err = f.Sync()
	}
	return err
}

func newCoordinatorRestoreCommand(a *app) *cobra.Command {
	var data, advertise string
	c := &cobra.Command{
		Use:   "restore FILE --data DIR",
		Short: "Create a cluster from a backup",
		Long: `Restore a backup into a directory made by "volley coordinator init", or into that of
an old coordinator whose journal was moved away. The result is a cluster of one
coordinator. Others join it with new directories; never start the old ones again.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return runRestore(a.out, args[0], data, advertise) },
	}
	c.Flags().StringVar(&data, "data", "", "state `directory` (required)")
	c.Flags().StringVar(&advertise, "advertise", defaultListen, "`address` by which others will reach this coordinator")
	return c
}

func runRestore(stdout io.Writer, path, data, advertise string) error {
	if data == "" {
		return usagef("--data is missing: name the directory of the coordinator's state")
	}
	id, err := pki.Read(filepath.Join(data, identityDir))
	if errors.Is(err, fs.ErrNotExist) {
		return usagef("--data %s: it is not the directory of a cluster's coordinator: make one with `volley coordinator init`", data)
	}
	if err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return usagef("%w", err)
	}
	defer f.Close()
	r := bufio.NewReaderSize(f, 256<<10) // the blobs after the journal are read from the same buffer
	info, err := journal.Restore(filepath.Join(data, "journal"), id.Identity.Name, advertise, r)
	if err != nil {
		return err
	}
	blobs, err := blob.Open(filepath.Join(data, "blobs"))
	if err != nil {
		return err
	}
	if _, err := blobs.ReadArchive(r); err != nil {
		return fmt.Errorf("%w; the journal is restored, but results of tasks are missing", err)
	}
	if err := writeMember(data, member{}); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "restored up to record %d; start it with `volley coordinator --data %s --listen HOST:PORT`\n", info.LastIndex, data)
	return nil
}
