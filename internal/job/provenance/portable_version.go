// SPDX-License-Identifier: Apache-2.0

package provenance

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// PortableVersionPart names an entry of Provenance.version_parts that is no part, but the whole version with all paths
// into the project made relative. Only a function that has such a path has it.
const PortableVersionPart = "the version in any folder"

// PortableVersion returns the text that is equal for one function in two copies of its project.
func PortableVersion(p *volleyv1.Provenance) string {
	for _, part := range p.GetVersionParts() {
		if part.GetName() == PortableVersionPart {
			return part.GetDigest()
		}
	}
	return p.GetVersion()
}
