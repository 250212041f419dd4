// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"slices"

	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/data/objstore"
)

// AppendOpenStores adds the stores among dirs that are open to the users of this machine, unless the report names them.
func AppendOpenStores(r Report, dirs []string) Report {
	facts := &health.Facts{OpenStores: new(objstore.ExposureChecker).FindOpen(dirs)}
	for _, f := range Problems(health.OpenStoreRule().FindProblems(facts)) {
		if !slices.Contains(r, f) {
			r = append(r, f)
		}
	}
	return r
}
