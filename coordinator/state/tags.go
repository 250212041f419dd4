// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/tags"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// taggedResource is something that has tags.
type taggedResource struct {
	tags []*volleyv1.Tag
	// setTags replaces them.
	setTags func([]*volleyv1.Tag) error
}

// TagsOf returns the tags of a resource, which must not be written to. A job is named by its number.
func TagsOf(s *State, kind volleyv1.ResourceKind, name string) ([]*volleyv1.Tag, error) {
	r, err := findTagged(s, kind, name)
	return r.tags, err
}

func changeTags(s *State, op *volleyv1.ChangeTagsRequest) (Result, error) {
	r, err := findTagged(s, op.GetKind(), op.GetName())
	if err != nil {
		return Result{}, err
	}
	changed, err := tags.Change(r.tags, op.GetAdd(), op.GetRemoveKeys())
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if tags.Equal(changed, r.tags) {
		return Result{Existed: true}, nil
	}
	return Result{}, r.setTags(changed)
}

func findTagged(s *State, kind volleyv1.ResourceKind, name string) (taggedResource, error) {
	var noun string
	switch kind {
	case volleyv1.ResourceKind_RESOURCE_KIND_JOB:
		noun = "job"
		if id, err := strconv.ParseUint(name, 10, 64); err == nil && s.Job(id) != nil {
			return taggedResource{s.Job(id).Tags(), func(list []*volleyv1.Tag) error {
				s.jobs.writable(id).changedTags = &list
				return nil
			}}, nil
		}
	case volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION:
		d, err := s.definitions.findByID(name)
		return taggedResource{d.GetTags(), func(list []*volleyv1.Tag) error {
			s.definitions.replaceWithChanged(d, func(d *volleyv1.Definition) { d.Tags = list })
			return nil
		}}, err
	case volleyv1.ResourceKind_RESOURCE_KIND_QUEUE:
		noun = "queue"
		// The first tag gives the built-in queue settings, as it does to a pool.
		if q := s.queues[name]; q != nil || name == builtin.Queue {
			return taggedResource{q.GetTags(), func(list []*volleyv1.Tag) error {
				changed := cmp.Or(proto.CloneOf(q), &volleyv1.Queue{Name: name})
				changed.Tags = list
				_, err := s.putQueue(&journalv1.QueuePut{Queue: changed})
				return err
			}}, nil
		}
	case volleyv1.ResourceKind_RESOURCE_KIND_POOL:
		noun = "pool"
		if p := s.pools.Get(name); p.Configured() || slices.ContainsFunc(s.pools.List(), func(p *volleyv1.PoolInfo) bool { return p.GetPool().GetName() == name }) {
			return taggedResource{p.Settings().GetTags(), func(list []*volleyv1.Tag) error {
				changed := proto.CloneOf(p.Settings())
				changed.Tags = list
				_, err := s.putPool(changed)
				return err
			}}, nil
		}
	case volleyv1.ResourceKind_RESOURCE_KIND_LIMIT:
		noun = "limit"
		if l := s.limits.byName[name]; l != nil {
			return taggedResource{l.GetLimit().GetTags(), func(list []*volleyv1.Tag) error {
				limit := proto.CloneOf(l.GetLimit())
				limit.Tags = list
				s.limits.byName[name] = &journalv1.SnapshotLimit{Limit: limit, Ledger: l.GetLedger(), Tally: l.GetTally()}
				return nil
			}}, nil
		}
	case volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY, volleyv1.ResourceKind_RESOURCE_KIND_STACK:
		if noun = "scheduling policy"; kind == volleyv1.ResourceKind_RESOURCE_KIND_STACK {
			noun = "stack"
		}
		if r := s.aws.Record(kind, name); r != nil {
			return taggedResource{r.GetTags(), func(list []*volleyv1.Tag) error {
				s.aws.records[kind][name] = proto.CloneOf(r)
				s.aws.records[kind][name].Tags = list
				return nil
			}}, nil
		}
	default:
		return taggedResource{}, fmt.Errorf("%w: kind %s has no tags", ErrInvalid, kind)
	}
	return taggedResource{}, fmt.Errorf("%s %q: %w", noun, name, ErrNotFound)
}

// readJobTags restores the frame SnapshotFrame.job_tags, which follows its job.
func readJobTags(j *Job, m *volleyv1.ChangeTagsRequest) error {
	if j == nil {
		return errors.New("tags do not follow a job")
	}
	j.changedTags = new(m.GetAdd())
	return tags.Check(m.GetAdd())
}
