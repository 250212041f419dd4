// SPDX-License-Identifier: Apache-2.0

package inputcheck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Packages checks the environments that the tasks of one job use in place. Its methods may be called concurrently. A
// nil Packages has nothing to check.
type Packages struct {
	ctx       context.Context //nolint:containedctx // of the worker: ends the listing
	submitted time.Time
	// isLocal says that the job runs on its submitter's machine. Other nodes may have their own environment at the same
	// path, or reach it over a network, so they do not search for edits.
	isLocal bool

	mu           sync.Mutex
	environments []*jobEnvironment
}

type jobEnvironment struct {
	name      string
	shared    *sharedEnvironment
	submitted ownfiles.Packages
	compared  *environmentState
	// changed has the modules of each package that has differed at any look. Without modules, a package always counts.
	changed map[string][]string
}

// NewPackages returns nil if there is nothing to check. isUsed says whether tasks use an input at its original place, dir.
func NewPackages(ctx context.Context, all *Environments, spec *volleyv1.JobSpec, isLocal bool, isUsed func(in *volleyv1.Input, dir string) bool) *Packages {
	submitted := ownfiles.ListPackages(spec)
	if len(submitted) == 0 || spec.GetProvenance().GetTracking().GetLateChanges() == nil {
		return nil
	}
	p := &Packages{ctx: ctx, submitted: time.Now(), isLocal: isLocal}
	if at := spec.GetProvenance().GetWatchedAt(); at != 0 { // a job that is never reused has no such time
		p.submitted = time.UnixMilli(at)
	}
	for _, in := range spec.GetInputs() {
		name := sharding.InputName(in)
		if submitted[name] == nil || provenance.Ignores(spec.GetProvenance().GetIgnore(), name) {
			continue
		}
		if dir := provenance.AbsolutePath(spec, name); isUsed(in, dir) {
			shared := all.get(environmentKey{dir: cmp.Or(in.GetExternal(), dir), countsEdits: !sharding.IsOutside(in)})
			p.environments = append(p.environments, &jobEnvironment{name: name, shared: shared, submitted: submitted[name], changed: map[string][]string{}})
		}
	}
	return p
}

// NoteStart is called before a task starts, so that an install counts even if it is undone before the task ends.
func (p *Packages) NoteStart() {
	if p == nil {
		return
	}
	if !p.mu.TryLock() { // another task is looking now
		return
	}
	defer p.mu.Unlock()
	for _, e := range p.environments {
		p.compare(e, false)
	}
}

// Changed names an environment with those of its changed packages that a task may have used; empty: there is none.
func (p *Packages) Changed(mayHaveImported func(module string) bool) string {
	if p == nil {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.environments {
		p.compare(e, p.isLocal && e.shared.countsEdits)
		var used []string
		for name, modules := range e.changed {
			if len(modules) == 0 || slices.ContainsFunc(modules, mayHaveImported) {
				used = append(used, name)
			}
		}
		slices.Sort(used)
		if named := slices.DeleteFunc(slices.Clone(used), func(name string) bool { return name == "" }); len(named) > 0 {
			return e.name + " (" + render.FirstNames(named) + ")"
		}
		if len(used) > 0 {
			return e.name
		}
	}
	return ""
}

// compare adds to e.changed.
func (p *Packages) compare(e *jobEnvironment, findsEdits bool) {
	state := e.shared.currentState(p.ctx, p.submitted, findsEdits)
	if state == nil || state == e.compared {
		return
	}
	e.compared = state
	now := state.packages
	if !p.isLocal && !haveCommonInstall(now, e.submitted) {
		return
	}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(now)), maps.Keys(e.submitted)) {
		is := now[name]
		was := e.submitted[name]
		if ownfiles.IsSameCode(is, was) || now.IsChangedByUpgrade(e.submitted, name) {
			continue
		}
		e.changed[name] = slices.Concat(is.GetModules(), was.GetModules())
		if alwaysCounts(is) || alwaysCounts(was) {
			e.changed[name] = nil
		}
	}
}

func alwaysCounts(p *volleyv1.InstalledPackage) bool { return p != nil && len(p.GetModules()) == 0 }

// haveCommonInstall reports whether two lists are of one folder, and not of two with the same path on different machines.
func haveCommonInstall(a, b ownfiles.Packages) bool {
	for name, p := range a {
		if name != "" && p.GetChangedAt() == b[name].GetChangedAt() {
			return true
		}
	}
	return false
}
