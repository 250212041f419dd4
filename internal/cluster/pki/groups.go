// SPDX-License-Identifier: Apache-2.0

package pki

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
)

// Bounds that keep the identity of a forwarded call within its header.
const (
	maxGroups    = 16
	maxGroupName = 64 // bytes
)

// A certificate has its groups in the subject, not in the URI: programs that know no groups
// refuse a URI with more in it, and ignore the subject.
var (
	oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}
	oidGroup      = asn1.ObjectIdentifier{2, 5, 4, 11} // organizationalUnitName
	oidLeads      = asn1.ObjectIdentifier{2, 5, 4, 12} // title
)

// CheckGroup validates the name of a group.
func CheckGroup(name string) error {
	if len(name) > maxGroupName || !nameRE.MatchString(name) {
		return fmt.Errorf("group %q: 1 to %d letters, digits, '-', '_' and '.', beginning with a letter or digit", truncate(name), maxGroupName)
	}
	return nil
}

func checkGroups(role Role, groups, leads []string) error {
	switch {
	case len(groups) > 0 && !role.IsUser():
		return fmt.Errorf("group %q: only people belong to groups, not role %s", truncate(groups[0]), role)
	case len(groups) > maxGroups:
		return fmt.Errorf("%d groups: at most %d are allowed", len(groups), maxGroups)
	}
	for i, group := range groups {
		if err := CheckGroup(group); err != nil {
			return err
		}
		if slices.Contains(groups[:i], group) {
			return fmt.Errorf("group %q is named twice", group)
		}
	}
	for i, group := range leads {
		switch {
		case !slices.Contains(groups, group):
			return fmt.Errorf("leads %q: a leader must be a member of the group", truncate(group))
		case slices.Contains(leads[:i], group):
			return fmt.Errorf("leads %q is named twice", group)
		case role == Viewer:
			return fmt.Errorf("leads %q: a leader changes the jobs of the group, which needs the role %s", group, Submitter)
		}
	}
	return nil
}

// subjectOf returns the subject of the identity's certificate. ExtraNames keep their order, which
// OrganizationalUnit would not.
func subjectOf(id Identity) pkix.Name {
	names := []pkix.AttributeTypeAndValue{{Type: oidCommonName, Value: id.String()}}
	for _, group := range id.Groups {
		names = append(names, pkix.AttributeTypeAndValue{Type: oidGroup, Value: group})
	}
	for _, group := range id.Leads {
		names = append(names, pkix.AttributeTypeAndValue{Type: oidLeads, Value: group})
	}
	return pkix.Name{ExtraNames: names}
}

// groupsOf reads what subjectOf has written.
func groupsOf(subject pkix.Name) (groups, leads []string) {
	for _, n := range subject.Names {
		value, _ := n.Value.(string)
		switch {
		case n.Type.Equal(oidGroup):
			groups = append(groups, value)
		case n.Type.Equal(oidLeads):
			leads = append(leads, value)
		}
	}
	return groups, leads
}
