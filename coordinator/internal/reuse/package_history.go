// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/sharding"
)

// packageHistory follows the Python environments of a new job back through the earlier ones, by name. Release 0.3.0
// recorded one digest of an environment, which an upgrade of Volley changes. Such a job gets the list of packages of
// the next newer job, if that had the same environment or if the times of the files show nothing but the upgrade.
type packageHistory map[string]environmentState

// environmentState is an environment as the last job that was judged had it.
type environmentState struct {
	identity []byte
	packages ownfiles.Packages
	// isAssumed says that the packages are from after an upgrade. No second change is explained by the same upgrade.
	isAssumed bool
}

func newPackageHistory(now *sentFiles) packageHistory {
	h := packageHistory{}
	for name, packages := range now.packages {
		h[name] = environmentState{identity: sharding.InputIdentity(now.inputs[name]), packages: packages}
	}
	return h
}

// completePackages adds to the files of a job the packages that it has not listed, and returns a hint for each
// environment that was judged by times. It must be called with each earlier job in turn.
func (h packageHistory) completePackages(j *Job, files *sentFiles) (hints []string) {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		newer := h[name]
		state := environmentState{identity: sharding.InputIdentity(files.inputs[name]), packages: files.packages[name]}
		switch {
		case files.inputs[name] == nil:
			continue
		case state.packages != nil:
		case bytes.Equal(state.identity, newer.identity):
			state = newer
		case !newer.isAssumed && newer.packages.HasOnlyUpgradeSince(j.Created):
			state.packages = maps.Clone(newer.packages)
			delete(state.packages, ownfiles.PackageName) // its earlier version is not known
			state.isAssumed = true
			hints = append(hints, fmt.Sprintf("warning: only Volley was installed in %s since job %d, so its results count; if you also removed a package, use --fresh", name, j.ID))
		default:
			continue
		}
		h[name] = state
		files.packages[name] = state.packages
	}
	return hints
}
