// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// Source is a checkpoint of another task, with which a new history may begin.
type Source struct {
	History string
	// Number of the checkpoint. 0: the newest, if there is one.
	Number uint64
	// Required: without this checkpoint the task does not start.
	Required bool
}

// inherit copies the first of the sources that exists, and returns it as the first checkpoint of
// this history; nil: there is none. It copies the manifest only. So this history does not depend
// on the other one, which may be deleted.
func (l *History) inherit(ctx context.Context) (*checkpointv1.Commit, error) {
	for _, s := range l.attempt.From {
		begin := l.repo.now()
		commits, err := l.repo.Commits(ctx, s.History)
		if err != nil {
			return nil, err
		}
		i := len(commits) - 1
		if s.Number > 0 {
			i = slices.IndexFunc(commits, func(c *checkpointv1.Commit) bool { return c.GetNumber() == s.Number })
		}
		if i >= 0 {
			c, err := l.copyCheckpoint(ctx, s.History, commits[i])
			switch {
			case errors.Is(err, objstore.ErrNotFound): // it is being dropped
			case err != nil:
				return nil, err
			case l.repo.now().Sub(begin) > lookupValidFor:
				return nil, errSlow
			default:
				return c, nil
			}
		}
		if s.Required {
			return nil, fmt.Errorf("%w: %s, with which the task is to begin", ErrNoCheckpoint, s)
		}
	}
	return nil, nil //nolint:nilnil // as with Last
}

// errSlow: what was found at the beginning may be condemned by now.
var errSlow = errors.New("the store takes hours to answer")

func (s Source) String() string {
	if s.Number > 0 {
		return fmt.Sprintf("checkpoint %d of %s", s.Number, s.History)
	}
	return "the checkpoint of " + s.History
}

func (l *History) copyCheckpoint(ctx context.Context, history string, c *checkpointv1.Commit) (*checkpointv1.Commit, error) {
	m, err := l.repo.readManifest(ctx, history, c)
	if err != nil {
		return nil, err
	}
	for i, p := range m.GetBlocks() {
		b, err := blockOf(p)
		if err == nil {
			b, err = l.repo.blocks.renewIfCondemned(ctx, b)
		}
		if err != nil {
			return nil, err
		}
		m.Blocks[i] = b.toProto()
	}
	name := fmt.Sprintf("%d-%x", l.attempt.Lease, l.repo.now().UnixNano())
	if err := writeMessage(ctx, l.repo.store, manifestKey(l.name, name), m, objstore.Condition{Absent: true}); err != nil && !errors.Is(err, objstore.ErrCondition) {
		return nil, err
	}
	return &checkpointv1.Commit{
		Number: 1, Manifest: name, TimeMs: c.GetTimeMs(), Lease: l.attempt.Lease, Node: c.GetNode(), Note: c.GetNote(),
		Files: c.GetFiles(), Bytes: c.GetBytes(), Source: history, Ranks: c.GetRanks(), Of: c.GetOf(),
	}, nil
}
