// SPDX-License-Identifier: Apache-2.0

package export

import (
	"encoding/base64"
	"strings"

	"github.com/volley-batch/volley/internal/data/columntype"
	"github.com/volley-batch/volley/internal/data/pickle"
	"github.com/volley-batch/volley/internal/data/rows"
)

// Python's volley.map has an item and a result under these keys, or their pickles under the key with pickleSuffix.
const (
	ItemKey      = "item"
	ValueKey     = "value"
	pickleSuffix = "Pickle"
)

// Unpickled returns an object with the column that an export adds to a record (ItemKey) or to a row (ValueKey) of
// volley.map. It is empty if there is no such column.
func Unpickled(document, key string) string {
	if !strings.HasPrefix(document, `{"watched"`) && !strings.Contains(document, pickleSuffix) {
		return ""
	}
	members, _ := rows.AppendMembers(nil, document) // any other document has no column
	if json, _, ok := unpickleMember(members, key); ok {
		return `{"` + key + `":` + json + "}"
	}
	return ""
}

// unpickleMember returns the value for a key that the members have only as a pickle, or one level down. The type is
// nil if the value was stored as JSON.
func unpickleMember(members []rows.Member, key string) (json string, _ *columntype.Type, ok bool) {
	// An item that names files is stored beside their digest.
	isWatched := key == ItemKey && len(members) == 2 && members[0].Key == `"watched"` && members[1].Key == `"files"`
	if isWatched {
		members, _ = rows.AppendMembers(nil, members[0].Value)
	}
	encoded := ""
	for _, m := range members {
		switch suffix, hasKey := strings.CutPrefix(m.Key[1:], key); {
		case hasKey && suffix == `"`:
			return m.Value, nil, isWatched
		case hasKey && suffix == pickleSuffix+`"`:
			encoded = rows.Unquote(m.Value)
		}
	}
	data, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(data) == 0 {
		return "", nil, false
	}
	return pickle.ToJSON(string(data))
}
