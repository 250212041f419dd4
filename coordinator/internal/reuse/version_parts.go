// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxNamedParts bounds the parts of a version that a reason names.
const maxNamedParts = 3

// versionCase says how the parts of two versions differ. The names are in the order of their job's parts.
type versionCase struct {
	*pair
	hasParts, sharesParts   bool
	changed, added, removed []string
}

// versionRules word the reason for another Provenance.version.
var versionRules = Rules[versionCase, func(versionCase) string]{
	// The version is the text of a job file.
	{"version-without-parts", func(c versionCase) bool { return !c.hasParts }, func(c versionCase) string { return c.describe("reuse.version", "changed") }},
	// An older Python package has submitted one of the jobs.
	{"parts-not-comparable", func(c versionCase) bool { return !c.sharesParts }, describeUnknownPart},
	// Parts come and go with the edit of one that uses them, and that edit is the cause.
	{"changed-parts", func(c versionCase) bool { return len(c.changed) > 0 }, func(c versionCase) string { return c.describe(listParts(c.changed), "changed") }},
	// Nothing else tells of a module's variable that the script has begun to set.
	{"added-parts", func(c versionCase) bool { return len(c.added) > 0 }, func(c versionCase) string { return c.describeParts(c.added, "is new", "are new") }},
	// Nor of one that it no longer sets.
	{"removed-parts", func(c versionCase) bool { return len(c.removed) > 0 }, func(c versionCase) string { return c.describeParts(c.removed, "was removed", "were removed") }},
	// The version covers more than its parts, such as which of them are one object.
	{"same-parts", nil, describeUnknownPart},
}

func describeVersionChange(p *pair) string {
	c := newVersionCase(p)
	return decide(p.now, versionRules, c)(c)
}

func newVersionCase(p *pair) versionCase {
	now := listNamedParts(p.now)
	before := listNamedParts(p.job)
	c := versionCase{pair: p, hasParts: len(now)+len(before) > 0}
	digestsBefore := digestsByName(before)
	for _, part := range now {
		digest, wasThere := digestsBefore[part.GetName()]
		c.sharesParts = c.sharesParts || wasThere
		if !wasThere {
			c.added = append(c.added, part.GetName())
		} else if digest != part.GetDigest() {
			c.changed = append(c.changed, part.GetName())
		}
	}
	digestsNow := digestsByName(now)
	for _, part := range before {
		if _, isThere := digestsNow[part.GetName()]; !isThere {
			c.removed = append(c.removed, part.GetName())
		}
	}
	return c
}

func listNamedParts(j *Job) []*volleyv1.VersionPart {
	return slices.DeleteFunc(slices.Clone(j.Spec.GetProvenance().GetVersionParts()), func(part *volleyv1.VersionPart) bool {
		return part.GetName() == provenance.PortableVersionPart
	})
}

func digestsByName(parts []*volleyv1.VersionPart) map[string]string {
	digests := make(map[string]string, len(parts))
	for _, part := range parts {
		digests[part.GetName()] = part.GetDigest()
	}
	return digests
}

func describeUnknownPart(c versionCase) string {
	return c.describe("the function or something that it uses", "changed")
}

func (c versionCase) describeParts(names []string, singular, plural string) string {
	if len(names) == 1 {
		return c.describe(names[0], singular)
	}
	return c.describe(listParts(names), plural)
}

// listParts is "a", "a and b", or "a, b, c and 4 more".
func listParts(names []string) string {
	last := len(names) - 1
	switch {
	case last == 0:
		return names[0]
	case len(names) > maxNamedParts:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedParts], ", "), len(names)-maxNamedParts)
	default:
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
}
