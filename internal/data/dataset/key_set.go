// SPDX-License-Identifier: Apache-2.0

package dataset

import "github.com/volley-batch/volley/internal/data/table"

// maxKeyBytes bounds the names of all keys together, which are part of the job's spec.
const maxKeyBytes = 1 << 20

// keySet collects the keys of the JSON records of all files, in the order in which they first occur.
type keySet struct {
	names []string
	known map[string]bool
	bytes int
	// open says that there are too many to list: the keys are data.
	open bool
}

// add adds the keys of a file, as table.Reader.Keys returns them.
func (k *keySet) add(keys []string, all bool) {
	if k.known == nil {
		k.known = map[string]bool{}
	}
	for _, name := range keys {
		if !k.open && !k.known[name] {
			k.known[name], k.names, k.bytes = true, append(k.names, name), k.bytes+len(name)
		}
	}
	if !all || len(k.names) > table.MaxColumns || k.bytes > maxKeyBytes {
		k.open, k.names = true, nil
	}
}
