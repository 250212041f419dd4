// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
)

// withOthers is a wire type and the members that it has no field for. Compute environments and queues keep
// those and give them back, so that a client that compares works with a setting that AWS adds tomorrow.
type withOthers[T any] struct {
	known  T
	others jsonObject
}

func (w *withOthers[T]) UnmarshalJSON(data []byte) error {
	return unmarshalWithOthers(data, &w.known, &w.others)
}

func (w *withOthers[T]) MarshalJSON() ([]byte, error) { return marshalWithOthers(&w.known, w.others) }

func unmarshalWithOthers[T any](data []byte, known *T, others *jsonObject) error {
	err := unmarshalBoth(data, known, others)
	removeFieldsOf[T](*others)
	// It belongs to the call.
	delete(*others, "clientToken")
	return err
}

func marshalWithOthers(known any, others jsonObject) ([]byte, error) {
	data, err := json.Marshal(known)
	if err != nil || len(others) == 0 {
		return data, err
	}
	all := others.clone()
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, err
	}
	return json.Marshal(all)
}

// removeFieldsOf removes the members that the struct T has fields for. As in encoding/json, case does not count.
func removeFieldsOf[T any](o jsonObject) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		maps.DeleteFunc(o, func(member string, _ json.RawMessage) bool { return strings.EqualFold(member, name) })
	}
}

// replaceMembers returns o with the members of an update in place of its own. One that is empty is removed.
func replaceMembers(o, update jsonObject) jsonObject {
	out := o.clone()
	for name, value := range update {
		out[name] = value
		if text := string(mustMarshal(value)); text == "null" || text == "{}" || text == `""` {
			delete(out, name)
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// mergeMembers is replaceMembers for an object whose update cannot repeat all of it, down to so many levels below o.
func mergeMembers(o, update jsonObject, levels int) jsonObject {
	merged := update.clone()
	for name, value := range update {
		var old, part jsonObject
		if levels > 0 && json.Unmarshal(o[name], &old) == nil && json.Unmarshal(value, &part) == nil && len(part) > 0 {
			merged[name] = mustMarshal(mergeMembers(old, part, levels-1))
		}
	}
	return replaceMembers(o, merged)
}
