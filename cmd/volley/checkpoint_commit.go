// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/taskclient"
)

func newCheckpointCommitCommand(a *app) *cobra.Command {
	var step uint64
	var metrics []string
	c := &cobra.Command{
		Use:   "commit",
		Short: "In a task: save its checkpoint directory now",
		Long: `Save VOLLEY_CHECKPOINT_DIR and the task's outputs as they are now, and return when
they are stored. It works only inside a task whose job file has checkpoint:. Tasks
that never call it are saved automatically, at the job's interval, when their
directory is quiet.

In a multi-node job every rank calls it with the same --step, and it returns when
all have.`,
		Example: "  volley checkpoint commit --step 1200 --metric val_loss=0.31",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			note := map[string]any{}
			if cmd.Flags().Changed("step") {
				note["step"] = step
			}
			values := map[string]float64{}
			for _, m := range metrics {
				name, text, ok := strings.Cut(m, "=")
				v, err := strconv.ParseFloat(text, 64)
				if !ok || err != nil || name == "" || v != v || v-v != 0 {
					return usagef("--metric %s: want a name and a number, as in val_loss=0.31", m)
				}
				values[name] = v
			}
			if len(values) > 0 {
				note["metrics"] = values
			}
			n, err := commitCheckpoint(cmd.Context(), a, note)
			if err != nil {
				return err
			}
			a.printf("checkpoint %d\n", n)
			return nil
		},
	}
	c.Flags().Uint64Var(&step, "step", 0, "step `number` to record with the checkpoint")
	c.Flags().StringArrayVar(&metrics, "metric", nil, "metric to record with the checkpoint, as `name=number` (repeatable)")
	return c
}

// maxCommitTries are a second apart.
const maxCommitTries = 30

// commitCheckpoint asks the task's worker to commit a checkpoint, and returns its number.
func commitCheckpoint(ctx context.Context, a *app, note map[string]any) (uint64, error) {
	path := a.getenv("VOLLEY_SOCKET")
	if path == "" {
		return 0, usagef("checkpoint commit works in tasks only: VOLLEY_SOCKET is not set")
	}
	line, err := json.Marshal(map[string]any{"checkpoint": note})
	if err != nil {
		return 0, err
	}
	for tries := 1; ; tries++ {
		n, err := taskclient.Commit(ctx, path, append(line, '\n'))
		// Committing twice is harmless, so retry while the worker restarts, which keeps the socket's file. A rank
		// never gives up, since the others wait for it.
		mayRestart := tries < maxCommitTries && !errors.Is(err, fs.ErrNotExist)
		if client.Kind(err) != client.Unreachable || !mayRestart && a.getenv("VOLLEY_CHECKPOINT_RANKS") == "" {
			return n, err
		}
		a.logger().Warn("worker unreachable; retrying the commit", "error", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return 0, err
		}
	}
}
