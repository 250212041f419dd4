// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/memberlist"
)

// Role is what a member does in the cluster.
type Role string

// The roles of a machine.
const (
	Coordinator Role = "coordinator"
	Worker      Role = "worker"
)

const (
	metaVersion = 1
	// The longest meta that memberlist carries; it panics above.
	maxMeta = memberlist.MetaMaxSize

	maxID = 128
	// maxText is the length to which Tidy cuts a text, so that three of them, a
	// pool and an address fit.
	maxText = 48
)

// Meta is a member's rarely changing metadata.
type Meta struct {
	// Format is the version of the encoding, set by the decoder. For an unknown
	// version it is the only field that is set.
	Format uint8
	Role   Role
	// Name is the node's display name.
	Name string
	// GRPC and HTTP are its listen addresses, host:port; empty if not served.
	GRPC string
	HTTP string
	Pool string
	Zone string
	Spot bool
	// Devices is the number of its accelerators.
	Devices uint32
	// Version is that of its program.
	Version string
}

// Tidy makes user-supplied texts encodable: it clears those that are not
// printable and truncates long ones.
func (m Meta) Tidy() Meta {
	for _, text := range []*string{&m.Name, &m.Zone, &m.Version} {
		if !printable(*text) {
			*text = ""
		}
		*text = strings.ToValidUTF8((*text)[:min(len(*text), maxText)], "")
	}
	return m
}

type metaField struct {
	name  string
	value string
}

func (m Meta) fields() []metaField {
	return []metaField{
		{"role", string(m.Role)},
		{"name", m.Name},
		{"grpc", m.GRPC},
		{"http", m.HTTP},
		{"pool", m.Pool},
		{"zone", m.Zone},
		{"version", m.Version},
	}
}

// encode fails with the name of the field that is wrong or too long: memberlist
// would panic, or cut it silently.
func (m Meta) encode() ([]byte, error) {
	var longest metaField
	for _, f := range m.fields() {
		if !printable(f.value) {
			return nil, fmt.Errorf("gossip meta: %s %q: has characters that cannot be printed", f.name, f.value)
		}
		if len(f.value) > len(longest.value) {
			longest = f
		}
	}
	if m.Role != Coordinator && m.Role != Worker {
		return nil, fmt.Errorf("gossip meta: role %q: must be %s or %s", m.Role, Coordinator, Worker)
	}
	b := []byte{metaVersion}
	b = appendField(b, 1, m.Role)
	b = appendField(b, 2, m.Name)
	b = appendField(b, 3, m.GRPC)
	b = appendField(b, 4, m.HTTP)
	b = appendField(b, 5, m.Pool)
	b = appendField(b, 6, m.Zone)
	b = appendBool(b, 7, m.Spot)
	b = appendNumber(b, 8, uint64(m.Devices))
	b = appendField(b, 9, m.Version)
	if len(b) > maxMeta {
		return nil, fmt.Errorf("gossip meta: %d bytes, at most %d: %s takes %d of them, shorten it",
			len(b), maxMeta, longest.name, len(longest.value))
	}
	return b, nil
}

// decodeMeta decodes another member's Meta. For an unknown version only Format
// is set.
func decodeMeta(b []byte) (Meta, error) {
	if len(b) == 0 {
		return Meta{}, errors.New("meta: empty")
	}
	m := Meta{Format: b[0]}
	if m.Format != metaVersion {
		return m, nil
	}
	err := eachField(b[1:], func(tag byte, v []byte) error {
		switch tag {
		case 1:
			return decodeText(v, (*string)(&m.Role))
		case 2:
			return decodeText(v, &m.Name)
		case 3:
			return decodeText(v, &m.GRPC)
		case 4:
			return decodeText(v, &m.HTTP)
		case 5:
			return decodeText(v, &m.Pool)
		case 6:
			return decodeText(v, &m.Zone)
		case 7:
			return decodeBool(v, &m.Spot)
		case 8:
			return decodeNumber(v, &m.Devices)
		case 9:
			return decodeText(v, &m.Version)
		}
		return nil
	})
	if err != nil {
		return Meta{Format: m.Format}, fmt.Errorf("meta: %w", err)
	}
	return m, nil
}

// memberName is the name of a process for memberlist.
func memberName(id string, epoch uint64) string {
	return id + "#" + strconv.FormatUint(epoch, 10)
}

func splitName(name string) (id string, epoch uint64, err error) {
	id, number, ok := strings.Cut(name, "#")
	if !ok {
		return "", 0, fmt.Errorf("member %q: no epoch", name)
	}
	if err := checkID(id); err != nil {
		return "", 0, err
	}
	epoch, err = strconv.ParseUint(number, 10, 64)
	if err != nil || number != strconv.FormatUint(epoch, 10) {
		return "", 0, fmt.Errorf("member %q: bad epoch", name)
	}
	return id, epoch, nil
}

// checkID restricts ids to what is safe in a member name, a file and a log
// line.
func checkID(id string) error {
	bad := func(r rune) bool {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.':
			return false
		}
		return true
	}
	if id == "" || len(id) > maxID || strings.ContainsFunc(id, bad) {
		return fmt.Errorf("member id %.80q: must be 1 to %d letters, digits, '-', '_' or '.'", id, maxID)
	}
	return nil
}
