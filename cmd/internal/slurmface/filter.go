// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"context"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/job/batchscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// filter selects records. An empty list lets all pass.
type filter struct {
	ids                                            []jobID
	users, names, partitions, accounts, qos, nodes []string
	states                                         []jobState
	// endedSince lets the records pass that have ended at that time or later. If it is zero, none of them does.
	endedSince time.Time
}

// newFilter reads the options that squeue, sacct and scancel have in common.
func newFilter(line *commandLine, ids []string) (f *filter, err error) {
	f = &filter{partitions: line.list("partition"), accounts: line.list("account"), qos: line.list("qos")}
	for _, names := range line.values["name"] { // a name may have spaces
		f.names = append(f.names, strings.Split(names, ",")...)
	}
	for _, name := range line.list("user") {
		if u, err := user.LookupId(name); err == nil {
			name = u.Username
		}
		f.users = append(f.users, name)
	}
	if line.has("me") {
		f.users = append(f.users, credential.LoginName())
	}
	f.ids, err = parseJobIDs(ids)
	if err != nil {
		return nil, err
	}
	f.states, err = parseStates(line.list("states"))
	if err != nil {
		return nil, err
	}
	if line.has("nodelist") {
		f.nodes, err = batchscript.ExpandHostList(line.last("nodelist"))
	}
	return f, err
}

// findJobs returns the jobs that may have records which pass, oldest first. With ids it reads no others.
func (f *filter) findJobs(ctx context.Context, s *folder.Session) ([]*job, error) {
	// On a cluster, the jobs of $USER have the name in the certificate.
	if slices.Contains(f.users, credential.LoginName()) {
		identity, err := s.CertifiedUser(ctx)
		if err != nil {
			return nil, err
		}
		if identity != nil {
			f.users = append(f.users, identity.GetName())
		}
	}
	var ids []string
	for _, id := range f.ids {
		ids = append(ids, id.job)
	}
	if len(ids) == 0 {
		var err error
		if ids, err = listJobIDs(ctx, s.Client, f.endedSince, func(j *volleyv1.Job) bool { return allows(f.users, j.GetUser()) }); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	return describeJobs(ctx, s.Client, slices.Compact(ids))
}

// readRecords returns those records of the jobs that pass, in the order of their ids.
func (f *filter) readRecords(ctx context.Context, s *folder.Session, jobs ...*job) ([]*record, error) {
	reader := recordReader{client: s.Client, now: time.Now(), withEnded: !f.endedSince.IsZero()}
	var records []*record
	for _, j := range jobs {
		if !f.passesJob(j) {
			continue
		}
		ofJob, err := reader.read(ctx, j, f.findIndexes(j))
		if err != nil {
			return nil, err
		}
		records = append(records, slices.DeleteFunc(ofJob, func(r *record) bool { return !f.passesRecord(r) })...)
	}
	slices.SortFunc(records, compareIDs)
	return records, nil
}

// findRecords is findJobs and then readRecords.
func (f *filter) findRecords(ctx context.Context, s *folder.Session) ([]*record, error) {
	jobs, err := f.findJobs(ctx, s)
	if err != nil {
		return nil, err
	}
	return f.readRecords(ctx, s, jobs...)
}

// findIndexes returns nil if the whole job is asked for.
func (f *filter) findIndexes(j *job) *sharding.Set {
	if len(f.ids) == 0 {
		return nil
	}
	indexes := sharding.NewSet()
	for _, id := range f.ids {
		switch {
		case id.job != j.GetId():
		case id.indexes == nil:
			return nil
		default:
			indexes.Union(id.indexes)
		}
	}
	return indexes
}

func (f *filter) passesJob(j *job) bool {
	return !slices.Contains([]bool{
		!j.hasEnded() || f.passesEnd(fromMillis(j.GetStoppedAt())),
		allows(f.users, j.GetUser()),
		allows(f.names, j.name()),
		allows(f.partitions, strings.Split(j.partition(), ",")...),
		allows(f.accounts, j.request.Account),
		allows(f.qos, j.request.QOS),
	}, false)
}

func (f *filter) passesRecord(r *record) bool {
	isRecent := !r.state.hasEnded() || f.passesEnd(r.endTime())
	return isRecent && allows(f.states, r.state) && allows(f.nodes, r.nodes...)
}

func (f *filter) passesEnd(end time.Time) bool {
	return !f.endedSince.IsZero() && !end.Before(f.endedSince)
}

// allows reports whether the list is empty, or has one of the values.
func allows[T comparable](list []T, values ...T) bool {
	return len(list) == 0 || slices.ContainsFunc(values, func(value T) bool { return slices.Contains(list, value) })
}
