// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// packageHistory follows the Python environments of a new job back through the earlier ones, by name. Release 0.3.0
// recorded one digest of an environment, which an upgrade of Volley changes. Such a job gets the list of packages of
// the next newer job, if that had the same environment or if the times of the files show nothing but the upgrade.
type packageHistory map[string]environmentState

// environmentState is an environment as the last job that was judged had it.
type environmentState struct {
	identity []byte
	// packages builds its map when that is first needed.
	packages func() ownfiles.Packages
	// isAssumed says that the packages are from after an upgrade. No second change is explained by the same upgrade.
	isAssumed bool
}

func newPackageHistory(now *Job) packageHistory {
	h := packageHistory{}
	for name, packages := range now.listPackages() {
		h[name] = environmentState{identity: sharding.InputIdentity(now.indexInputs().Find(name)), packages: func() ownfiles.Packages { return packages }}
	}
	return h
}

// completePackages sets the packages of the earlier job, also where it has not listed them, and returns a hint for
// each environment that was judged by times. It must be called with each earlier job in turn.
func (h packageHistory) completePackages(p *pair) (hints []*volleyv1.Finding) {
	if len(h) == 0 {
		return nil
	}
	j := p.job
	p.packagesBefore = map[string]func() ownfiles.Packages{}
	for _, name := range slices.Sorted(maps.Keys(h)) {
		newer := h[name]
		input := p.inputs.Find(name).Was
		state := environmentState{identity: sharding.InputIdentity(input)}
		isListed := slices.ContainsFunc(j.Spec.GetProvenance().GetTracking().GetPackages(), func(listed *volleyv1.InstalledPackage) bool {
			return listed.GetEnvironment() == name
		})
		switch {
		case input == nil:
			continue
		case isListed:
			state.packages = func() ownfiles.Packages { return j.listPackages()[name] }
		case bytes.Equal(state.identity, newer.identity):
			state = newer
		case !newer.isAssumed && newer.packages().HasOnlyUpgradeSince(j.Created):
			assumed := maps.Clone(newer.packages())
			delete(assumed, ownfiles.PackageName) // its earlier version is not known
			state.packages = func() ownfiles.Packages { return assumed }
			state.isAssumed = true
			hints = append(hints, finding.PackagesNotCompared.New(name, fmt.Sprintf("only Volley was installed in %s since job %d, so its results count", name, j.ID)))
		default:
			continue
		}
		h[name] = state
		p.packagesBefore[name] = state.packages
	}
	return hints
}
