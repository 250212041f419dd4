// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Users, groups, queues and pools are not created, so any name is accepted. The functions here warn of names
// that are likely mistakes. They say nothing if a call fails, since the command does not depend on them.

// warnOfUnknownSubjects warns of users and groups that have neither a certificate nor recent jobs, and of queues.
func warnOfUnknownSubjects(ctx context.Context, a *app, s *session, subjects ...state.Subject) {
	known, complete, err := knownSubjects(ctx, s)
	if err != nil {
		return
	}
	for _, of := range subjects {
		word := subjectWord(of)
		switch {
		case strings.HasSuffix(of.Name, "*"), slices.Contains(known, word):
			continue
		case of.Kind == volleyv1.SubjectKind_SUBJECT_KIND_QUEUE:
			a.showWarnings(submit.UnknownQueueWarning(ctx, s.Client, of.Name))
			continue
		}
		meant := sharding.NearestWord(word, known)
		for _, otherKind := range []string{"@" + of.Name, of.Name} {
			if slices.Contains(known, otherKind) {
				meant = otherKind
			}
		}
		if meant != "" || complete {
			a.showWarnings(finding.NameNotKnown.NewWithRemedy(word, "no "+of.String()+" is known yet", didYouMean(meant)))
		}
	}
}

// knownSubjects lists users and groups as arguments. complete is false where users need no certificate, so that
// only those with recent jobs are known.
func knownSubjects(ctx context.Context, s *session) (known []string, complete bool, err error) {
	shares, err := s.Shares(ctx)
	if err != nil {
		return nil, false, err
	}
	for _, info := range shares.GetShares() {
		if info.GetJobs() == 0 && info.GetCpu().GetUsedSeconds() == 0 && info.GetGpu().GetUsedSeconds() == 0 {
			continue // it is listed for its weight, whose name may be the mistake
		}
		if info.GetUser() != "" {
			known = append(known, info.GetUser())
		}
		if info.GetGroup() != "" {
			known = append(known, "@"+info.GetGroup())
		}
	}
	me, err := s.CertifiedUser(ctx)
	if me == nil {
		return known, false, err
	}
	identities, err := s.Identities(ctx, &volleyv1.ListIdentitiesRequest{})
	for _, i := range identities {
		if pki.Role(i.GetRole()).IsUser() {
			known = append(known, i.GetName())
		}
		for _, group := range slices.Concat(i.GetGroups(), i.GetEarlierGroups()) {
			known = append(known, "@"+group)
		}
	}
	return known, true, err
}

// warnOfUnknownPools warns of pools without a node.
func warnOfUnknownPools(ctx context.Context, a *app, s *session, pools []string) {
	if len(pools) == 0 {
		return
	}
	all, _ := s.Pools(ctx)
	var known []string
	for _, p := range all {
		if p.GetNodes() > 0 || p.GetPool().GetProvider() != nil {
			known = append(known, p.GetPool().GetName())
		}
	}
	for _, pool := range pools {
		if pool == "*" || slices.Contains(known, pool) || len(known) == 0 && pool != "default" {
			continue
		}
		hint := "'*' means all nodes, also those without a pool, and '' none"
		if meant := sharding.NearestWord(pool, known); meant != "" {
			hint = didYouMean(meant)
		}
		a.showWarnings(finding.NameNotKnown.NewWithRemedy(pool, "no node is in pool "+pool+" yet", hint))
	}
}

// didYouMean returns a remedy. It is empty if there is no name to suggest.
func didYouMean(name string) string {
	if name == "" {
		return ""
	}
	return "did you mean " + name + "?"
}
