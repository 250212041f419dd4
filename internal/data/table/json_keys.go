// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"fmt"

	"github.com/volley-batch/volley/internal/text/jsonscan"
)

// keySet collects the keys of JSON records, and checks those of each. Most
// records have the keys of the one before, which costs one comparison.
type keySet struct {
	last, now []byte // keys as written, one after the other

	names    []string
	overflow bool // there are more than MaxColumns, and names is empty
	// seen has for each key the last round, a check of a record, that had it.
	seen  map[string]*uint64
	round uint64
}

func (k *keySet) begin() { k.now = k.now[:0] }

func (k *keySet) add(key, _ []byte) { k.now = append(k.now, key...) }

// end checks the keys that were added since begin.
func (k *keySet) end() error {
	if bytes.Equal(k.now, k.last) {
		return nil
	}
	if k.seen == nil || len(k.seen) > MaxColumns {
		k.seen = map[string]*uint64{}
	}
	k.round++
	s := jsonscan.Scanner{Text: k.now}
	for n := 1; !s.AtEnd(); n++ {
		if n > MaxColumns {
			return fmt.Errorf("an object with more than %d keys", MaxColumns)
		}
		from := s.At
		s.Quoted()
		key := jsonscan.Unquote(k.now[from:s.At])
		switch round := k.seen[string(key)]; {
		case round == nil:
			name := string(key)
			k.seen[name] = new(k.round)
			if k.overflow = k.overflow || len(k.names) == MaxColumns; k.overflow {
				k.names = nil
			} else {
				k.names = append(k.names, name)
			}
		case *round == k.round:
			return fmt.Errorf("duplicate key %s", clip(string(key)))
		default:
			*round = k.round
		}
	}
	k.last, k.now = k.now, k.last
	return nil
}
