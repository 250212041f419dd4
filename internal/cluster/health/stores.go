// SPDX-License-Identifier: Apache-2.0

package health

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/finding"
)

// OpenStoreRule reads only Facts.OpenStores, so the doctor also applies it to its own machine. It only informs, since
// a machine may have no other users.
func OpenStoreRule() Rule {
	return Rule{Kind: finding.StoreOpen, find: findOpenStores}
}

func findOpenStores(f *Facts) map[string]string {
	texts := map[string]string{}
	for dir, mode := range f.OpenStores {
		texts[dir] = fmt.Sprintf("the store is open to other users (mode %04o): whoever logs in may read everybody's outputs, checkpoints and logs", mode)
	}
	return texts
}
