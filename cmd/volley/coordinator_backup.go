// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/finding"
)

func newCoordinatorSnapshotCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot FILE",
		Short: "Back up the state of the cluster",
		Long: `Write all committed state to a new file, with results, and with the files and images
that schedules, definitions and unfinished jobs need. Logs, checkpoints, the input files
of ended jobs and the content of a --store are not included.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return runSnapshot(cmd.Context(), a, args[0]) },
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
coordinator. Others join it with new directories; never start the old ones again.

New jobs get much larger numbers, so that none is taken for a job that ran after the
backup. The numbers come from this machine's clock, which must be right.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return runRestore(a, args[0], data, advertise) },
	}
	c.Flags().StringVar(&data, "data", "", "state `directory` (required)")
	c.Flags().StringVar(&advertise, "advertise", defaultListen, "`address` by which others will reach this coordinator")
	return c
}

func runRestore(a *app, path, data, advertise string) error {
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
	info, err := journal.RestoreAndAppend(filepath.Join(data, "journal"), id.Identity.Name, advertise, r, recordAfterRestore)
	if err != nil {
		return err
	}
	if err := coordinator.MarkRestored(data); err != nil {
		return err
	}
	blobs, err := blob.Open(filepath.Join(data, "blobs"))
	if err != nil {
		return err
	}
	if _, err := blobs.ReadArchive(r); err != nil {
		return fmt.Errorf("%w; the journal is restored, but files and results of jobs are missing", err)
	}
	if err := writeMember(data, member{}); err != nil {
		return err
	}
	fmt.Fprintf(a.out, "restored up to record %d; start it with `volley coordinator --data %s --listen HOST:PORT`\n", info.LastIndex, data)
	if time.Until(info.Created) > maxClockSkew {
		a.showWarnings(finding.ClockWrong.NewWithRemedy("", "this machine's clock is before the time of the backup, "+info.Created.UTC().Format(time.RFC3339),
			"set it and restore again, or new jobs may get the numbers of lost ones"))
	}
	return nil
}

// maxClockSkew is how far the clock of a machine that restores may be behind that of the one that wrote the backup.
const maxClockSkew = time.Minute

// recordAfterRestore is the journal.LastRecord that gives jobs and leases new numbers.
func recordAfterRestore(info journal.BackupInfo) (format uint32, data []byte, err error) {
	now := time.Now()
	if now.Before(info.Created) {
		now = info.Created
	}
	batch := state.BatchAfterRestore(now)
	data, err = proto.Marshal(batch)
	return batch.GetVersion(), data, err
}
