// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"slices"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ListPackages is environment.ListPackages for the input with a name.
func ListPackages(name, dir string, listing *environment.Listing) []*volleyv1.InstalledPackage {
	return DescribePackages(name, environment.ListPackages(dir, listing))
}

// DescribePackages is ListPackages for packages that are listed already.
func DescribePackages(name string, packages []*environment.Package) (list []*volleyv1.InstalledPackage) {
	for _, p := range packages {
		var modules []string
		for _, entry := range append(p.Entries, p.Name) {
			modules = append(modules, reads.ModuleOf(entry))
		}
		if p.IsPlugin {
			modules = append(modules, reads.PluginModule)
		}
		if p.ActsWithoutImport {
			modules = nil
		}
		slices.Sort(modules)
		list = append(list, &volleyv1.InstalledPackage{
			Environment: name, Name: p.Name, Version: p.Version, Digest: p.Digest, Modules: slices.Compact(modules), ChangedAt: p.ChangedAt,
			CodeDigest: p.CodeDigest, DataChangedAt: p.DataChangedAt,
		})
	}
	return list
}
