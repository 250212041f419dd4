// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"maps"
)

// jsonObject has the members of an object as a client has written them.
type jsonObject map[string]json.RawMessage

// clone never returns nil.
func (o jsonObject) clone() jsonObject {
	out := make(jsonObject, len(o)+8)
	maps.Copy(out, o)
	return out
}

// withDefault returns a copy in which the named members have a value.
func (o jsonObject) withDefault(value string, names ...string) jsonObject {
	out := o.clone()
	for _, name := range names {
		if out[name] == nil || string(out[name]) == "null" {
			out[name] = json.RawMessage(value)
		}
	}
	return out
}

// objectAt returns nil for a member that is no object.
func (o jsonObject) objectAt(name string) (inner jsonObject) {
	_ = json.Unmarshal(o[name], &inner)
	return inner
}

// unmarshalBoth reads an object into a struct, and into members for writing it back.
func unmarshalBoth(data []byte, fields any, members *jsonObject) error {
	if err := json.Unmarshal(data, fields); err != nil {
		return err
	}
	return json.Unmarshal(data, members)
}

// mustMarshal encodes a value of a wire type, which cannot fail.
func mustMarshal(v any) json.RawMessage {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return data
}
