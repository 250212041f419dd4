// SPDX-License-Identifier: Apache-2.0

package columntype

// Type says what is at one place of the rows. Where rows differ, several of its parts are set. nil: nothing is known.
type Type struct {
	Scalar
	// Element is that of a list, or with Key the value of a map.
	Element *Type  `json:"element,omitempty"`
	Key     Scalar `json:"key,omitzero"`
	// Members are those of an object. Position orders them.
	Members  map[string]*Type `json:"members,omitempty"`
	Position int              `json:"position,omitempty"`
	// Arrow is what package parquetpart knows besides about a whole column. Merge leaves it out.
	Arrow string `json:"arrow,omitempty"`
}

// AddElement returns Element, which is new if there was none.
func (t *Type) AddElement() *Type {
	if t.Element == nil {
		t.Element = &Type{}
	}
	return t.Element
}

// AddMember returns the type of a member, which is new if there was none.
func (t *Type) AddMember(name string) *Type {
	if t.Members == nil {
		t.Members = map[string]*Type{}
	}
	if t.Members[name] == nil {
		t.Members[name] = &Type{Position: len(t.Members)}
	}
	return t.Members[name]
}

// AddScalar makes t hold such scalars too.
func (t *Type) AddScalar(s Scalar) { t.Scalar = commonScalar(t.Scalar, s) }

// Merge makes t hold the values of another type too. The two share nothing afterwards.
func (t *Type) Merge(other *Type) {
	if other == nil {
		return
	}
	t.AddScalar(other.Scalar)
	t.Key, t.Position = commonScalar(t.Key, other.Key), other.Position
	if other.Element != nil {
		t.AddElement().Merge(other.Element)
	}
	for name, member := range other.Members {
		t.AddMember(name).Merge(member)
	}
}
