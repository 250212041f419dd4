// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/output"
)

func newCheckpointGCCommand(a *app, store *string) *cobra.Command {
	var dry bool
	c := &cobra.Command{
		Use:   "gc",
		Short: "Free the space of unused blocks in the store",
		Long: `Delete blocks that no checkpoint uses, across all jobs and clusters that share the
store. Run it daily: an unused block is deleted only by a second run more than a day
later, because a running save may rely on it.

Checkpoints and output of jobs that this cluster has deleted are removed at once,
except for pinned checkpoints and what other jobs reuse or start from.`,
		Example: "  volley checkpoint gc --dry-run",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withSession(cmd.Context(), func(s *session) error {
				objects, err := openSessionStore(cmd.Context(), a, s.Location(), *store)
				if err != nil {
					return err
				}
				repo := checkpoint.NewRepo(objects)
				forgotten, err := deleteOrphanedCheckpoints(cmd.Context(), s, repo, dry)
				if err != nil {
					return err
				}
				c, err := repo.Collect(cmd.Context(), dry)
				if err != nil {
					return err
				}
				if forgotten > 0 {
					a.printf("%s of deleted jobs %s\n", render.Plural(forgotten, "checkpoint"), map[bool]string{false: "removed", true: "to be removed"}[dry])
				}
				amount := func(x checkpoint.Amount) string {
					return fmt.Sprintf("%s, %s", render.Plural(x.Blocks, "block"), render.Bytes(x.Bytes))
				}
				a.printf("in use: %s, of %s\n", amount(c.Live), render.Plural(c.Checkpoints, "checkpoint"))
				a.printf("%s: %s\n", map[bool]string{false: "deleted", true: "to be deleted now"}[dry], amount(c.Deleted))
				a.printf("unused, deleted in a day: %s\n", amount(c.Condemned.Plus(c.Waiting)))
				a.printf("not in a checkpoint yet, kept for now: %s\n", amount(c.Young))
				if c.Unknown > 0 {
					fmt.Fprintf(a.err, "kept below blocks/ and lines/: %s that Volley has not made\n", render.Plural(c.Unknown, "file"))
				}
				return collectOutput(cmd.Context(), a, s, objects, dry)
			})
		},
	}
	c.Flags().BoolVar(&dry, "dry-run", false, "report what would be deleted, and delete nothing")
	return c
}

// deleteOrphanedCheckpoints deletes the checkpoints that no job needs, except for tasks that have a
// pinned one, and returns how many.
func deleteOrphanedCheckpoints(ctx context.Context, s *session, repo *checkpoint.Repo, dry bool) (n int, err error) {
	info, err := s.ServerInfo(ctx)
	if err != nil {
		return 0, err
	}
	saved := newClusterCheckpoints(repo, info.GetClusterId())
	tasks, err := saved.tasksOf(ctx, "")
	if err != nil || len(tasks) == 0 {
		return 0, err
	}
	// List the store before the jobs, as in collectOutput.
	users, err := findResultUsers(ctx, s)
	if err != nil {
		return 0, err
	}
	for _, task := range tasks {
		if users.isNeeded(task) {
			continue
		}
		commits, pinned, err := saved.countCommits(ctx, task)
		if err != nil {
			return n, err
		}
		if pinned > 0 {
			continue
		}
		if n += commits; dry {
			continue
		}
		if _, err := repo.Drop(ctx, saved.historyName(task)); err != nil {
			return n, err
		}
	}
	return n, nil
}

// collectOutput removes the output that no job shows any more from the store. Workers do this
// themselves, unless they have exited by then.
func collectOutput(ctx context.Context, a *app, s *session, objects objstore.Store, dry bool) error {
	info, err := s.ServerInfo(ctx)
	if err != nil {
		return err
	}
	archive := output.NewArchive(objects, info.GetClusterId())
	// List the output before the jobs: a job that had output and is not listed afterwards has been
	// deleted, and is not merely new.
	packs, err := archive.Packs(ctx, "")
	if err != nil || len(packs) == 0 {
		return err
	}
	users, err := findResultUsers(ctx, s)
	if err != nil {
		return err
	}
	known, err := users.neededJobs()
	if err != nil {
		return err
	}
	var gone []output.Pack
	live, dead := int64(0), int64(0)
	for _, p := range packs {
		if p.MayContainAny(known) {
			live += p.Bytes
			continue
		}
		gone, dead = append(gone, p), dead+p.Bytes
	}
	if !dry && len(gone) > 0 {
		if err := archive.Delete(ctx, gone); err != nil {
			return err
		}
	}
	a.printf("output of tasks: %s of existing jobs, %s of deleted ones %s\n", render.Bytes(live), render.Bytes(dead), map[bool]string{false: "removed", true: "to be removed"}[dry])
	return nil
}
