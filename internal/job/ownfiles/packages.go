// SPDX-License-Identifier: Apache-2.0

package ownfiles

import (
	"bytes"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// PackageName is the Python distribution, as installers spell it in the names of folders.
	PackageName = "volley_batch"
	// requiredPackage is the only one that the distribution requires.
	requiredPackage = "cloudpickle"
)

// Packages are the packages of one Python environment, by name.
type Packages map[string]*volleyv1.InstalledPackage

// ListPackages returns the packages that a job has recorded, by their environment.
func ListPackages(spec *volleyv1.JobSpec) map[string]Packages {
	all := map[string]Packages{}
	for _, p := range spec.GetProvenance().GetTracking().GetPackages() {
		if all[p.GetEnvironment()] == nil {
			all[p.GetEnvironment()] = Packages{}
		}
		all[p.GetEnvironment()][p.GetName()] = p
	}
	return all
}

// DescribeChange words how a package differs. One of is and was may be nil. It returns "" for the files that belong to no package.
func DescribeChange(name string, is, was *volleyv1.InstalledPackage) string {
	switch {
	case name == "":
		return ""
	case was == nil:
		return name + " " + is.GetVersion() + " is new"
	case is == nil:
		return name + " was removed"
	case is.GetVersion() != was.GetVersion():
		return name + " " + was.GetVersion() + " is now " + is.GetVersion()
	default:
		return "files of " + name
	}
}

// IsSameCode leaves out the data files, which a task may be writing. The next submit judges those by their times.
func IsSameCode(is, was *volleyv1.InstalledPackage) bool {
	if len(was.GetCodeDigest()) > 0 {
		return bytes.Equal(is.GetCodeDigest(), was.GetCodeDigest())
	}
	return bytes.Equal(is.GetDigest(), was.GetDigest())
}

// IsChangedByUpgrade reports whether installing Volley explains how a package differs from an earlier state.
func (now Packages) IsChangedByUpgrade(before Packages, name string) bool {
	switch {
	case !now.differs(before, PackageName):
		return false
	case name == requiredPackage: // pip install --force-reinstall writes it anew
		return now[name].GetVersion() == before[name].GetVersion()
	default:
		return name == PackageName
	}
}

// HasOnlyUpgradeSince reports whether Volley was installed after a time in Unix milliseconds, and no other package
// was. It cannot tell that a package was removed.
func (now Packages) HasOnlyUpgradeSince(at int64) bool {
	for name, p := range now {
		if name != PackageName && (p.GetChangedAt() > at || len(DataChangesSince(p, at)) > 0) {
			return false
		}
	}
	return now[PackageName].GetChangedAt() > at
}

// differsOnlyByOwnFiles reports whether two states differ, but only by Volley and by data that tasks may have written.
// at is the time of the older one.
func (now Packages) differsOnlyByOwnFiles(other Packages, at int64) bool {
	hasOwnChange := false
	for _, packages := range []Packages{now, other} {
		for name := range packages {
			switch {
			case now.IsChangedByUpgrade(other, name), HasOnlyNewData(now[name], other[name], at), HasOnlyNewData(other[name], now[name], at):
				hasOwnChange = true
			case now.differs(other, name):
				return false
			}
		}
	}
	return hasOwnChange
}

func (now Packages) differs(before Packages, name string) bool {
	return !bytes.Equal(now[name].GetDigest(), before[name].GetDigest())
}
